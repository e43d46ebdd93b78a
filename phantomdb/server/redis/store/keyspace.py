"""The keys of one database as a transaction sees them.

A writer locks its keys by upsert, in the order of their IDs, because `FOR UPDATE` does not lock a
missing row. Commands then change entries in memory, and the changes are written with the COMMIT.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from functools import cached_property, partial
from itertools import chain
from string.templatelib import Template
from typing import Protocol, cast

from phantomdb.base.budget import charge
from phantomdb.base.sql_templates import (
    Parameter,
    Statement,
    cached_text,
    join,
    placeholders,
    render,
)
from phantomdb.base.world import Random
from phantomdb.core.pacing import Pacer, Slices
from phantomdb.core.resp import kv_id
from phantomdb.core.sql.pool import integer_rows
from phantomdb.server.redis.limits import ELEMENT_BYTES, KEY_BYTES_MAX
from phantomdb.server.redis.replies import ReplyError
from phantomdb.server.redis.store.bindings import Bindings
from phantomdb.server.redis.store.entry import KINDS, Entry, EntryState, Items
from phantomdb.server.redis.store.tables import (
    HASH_BYTES,
    LIVE,
    KeyKind,
    Tables,
    in_bounded_chunks,
    in_chunks,
    items_table,
    keys_table,
)
from phantomdb.server.redis.store.transaction import Access, Restart, Transaction

#: A database's number and a key.
type Key = tuple[int, bytes]
#: A database's number, the name of a keyspace notification, and a key.
type Event = tuple[int, str, bytes]
type _Row = tuple[
    bytes, int, bytes | None, int | None, int, int | None, int | None, int | None, int | None, int
]

#: The keys of one round trip.
_READ_AT_ONCE_MAX = 512
#: The messages after a commit, before other tasks run.
_EFFECTS_AT_ONCE = 128
_STORED = (t"kind", t"value", t"expires", t"version", t"generation", t"count", t"bytes", t"head")
_READ = t"id, {join(', ', _STORED):q}, phantom.clock()"
#: How long the commands of one transaction, which may need no I/O, run without a pause.
_SLICE_S = 0.02
#: The kinds for whose first element a client may wait.
_AWAITED = (KeyKind.LIST, KeyKind.ZSET)


def wrong_type() -> ReplyError:
    """Return the error for a command on a key of another type."""
    return ReplyError("WRONGTYPE Operation against a key holding the wrong kind of value")


def check_keys(keys: list[bytes]) -> None:
    """Refuse keys that do not fit a row."""
    if max(map(len, keys)) > KEY_BYTES_MAX:
        raise ReplyError(f"ERR key is longer than {KEY_BYTES_MAX} bytes")


def _is_as_assumed(first: int) -> Template:
    """Return the condition for a remembered row, whose parameters begin with number `first`.

    An UPDATE in SQL need not change the version, so the content is compared too.
    """
    return (
        t"version = ${first:l} AND kind = ${first + 1:l} AND coalesce(value, '') = ${first + 2:l} "
        t"AND expires IS NOT DISTINCT FROM ${first + 3:l}::int8 AND {LIVE:q}"
    )


@cached_text
def _select_keys(number: int, count: int) -> Template:
    return t"SELECT {_READ:q} FROM {keys_table(number):q} WHERE id IN ({placeholders(1, count):q})"


@cached_text
def _lock_keys(number: int, count: int) -> Template:
    rows = join(", ", (t"(0, ${at + 1:l})" for at in range(count)))
    return (
        t"INSERT INTO {keys_table(number):q} AS k (kind, id) VALUES {rows:q} "
        t"ON CONFLICT (id) DO UPDATE SET kind = k.kind RETURNING {_READ:q}"
    )


@cached_text
def _upsert_keys(number: int, count: int) -> Template:
    width = 1 + len(_STORED)
    rows = join(", ", (t"({placeholders(1 + at * width, width):q})" for at in range(count)))
    assignments = join(", ", (t"{column:q} = excluded.{column:q}" for column in _STORED))
    return (
        t"INSERT INTO {keys_table(number):q} VALUES {rows:q} "
        t"ON CONFLICT (id) DO UPDATE SET {assignments:q}"
    )


@cached_text
def _delete_keys(number: int, count: int) -> Template:
    return t"DELETE FROM {keys_table(number):q} WHERE id IN ({placeholders(1, count):q})"


@cached_text
def _conditional_lock(number: int, *, is_assumed: bool) -> Template:
    condition = _is_as_assumed(2) if is_assumed else LIVE
    # FOR UPDATE refuses a role that may only read.
    return t"SELECT 1 FROM {keys_table(number):q} WHERE id = $1 AND {condition:q} FOR UPDATE"


@cached_text
def _conditional_delete(number: int) -> Template:
    return t"DELETE FROM {keys_table(number):q} WHERE id = $1 AND {_is_as_assumed(2):q}"


@cached_text
def _conditional_write(number: int, *, is_update: bool) -> Template:
    """Return a statement that takes a row, a time to live or NULL, and an update's old row."""
    table, expires = keys_table(number), t"coalesce(phantom.clock() + $10::int8, $4::int8)"
    if is_update:
        return (
            t"UPDATE {table:q} SET kind = $2, value = $3, expires = {expires:q}, version = $5, "
            t"generation = $6, count = $7, bytes = $8, head = $9 "
            t"WHERE id = $1 AND {_is_as_assumed(11):q} RETURNING expires"
        )

    # The update never happens. It makes the statement need the rights that a lock does.
    return (
        t"INSERT INTO {table:q} AS k VALUES ($1, $2, $3, {expires:q}, $5, $6, $7, $8, $9) "
        t"ON CONFLICT (id) DO UPDATE SET kind = k.kind WHERE k.id IS NULL RETURNING expires"
    )


@dataclass(slots=True)
class CommandCounts:
    """Totals of the commands that Python has served on this node."""

    commands: int = 0
    hits: int = 0
    misses: int = 0
    bytes_written: int = 0
    connections: int = 0
    errors: int = 0
    unknown_outcomes: int = 0
    expired: int = 0
    evicted: int = 0
    dropped_fills: int = 0
    published: int = 0
    scripts: int = 0
    script_exchanges: int = 0


@dataclass(slots=True)
class Store:
    """The state that all transactions of a node share."""

    tables: Tables
    bindings: Bindings
    random: Random
    #: Publishes a keyspace notification, given the database, its name and keys.
    on_event: Callable[[int, str, list[bytes]], None]
    #: Records the use of keys by their IDs; set only under an LRU or LFU policy.
    touch: Callable[[list[bytes]], None] | None = None
    counts: CommandCounts = field(default_factory=CommandCounts)
    #: Whether `maxmemory` is exceeded, and nothing can be evicted.
    is_full: bool = False
    #: The names of the keyspace notifications that are enabled.
    published_events: frozenset[str] = frozenset()

    def new_version(self) -> int:
        """Return a random version or generation: positive as an int8, and never 0."""
        return int.from_bytes(self.random.randbytes(8)) >> 1 | 1


class Caller(Protocol):
    """The client of a command."""

    number: int

    async def require(self, command: str, *roles: str) -> None:
        """Raise NOPERM unless the client is a member of one of `roles`."""
        ...


class Databases:
    """All keyspaces of one transaction."""

    #: The client of the running command.
    caller: Caller

    def __init__(self, store: Store, transaction: Transaction) -> None:
        self.store = store
        self.transaction = transaction
        #: The keys that blocked clients may now be served from, and whether each is a stream.
        self.filled: dict[Key, bool] = {}
        self.events: list[Event] = []
        self.keyspaces: dict[int, Keyspace] = {}

    def __getitem__(self, number: int) -> Keyspace:
        if number not in self.keyspaces:
            self.keyspaces[number] = Keyspace(self, number)
        return self.keyspaces[number]

    def take_events(self) -> list[Event]:
        """Remove and return the keyspace notifications so far."""
        events, self.events = self.events, []
        return events

    def publish_after_events(self, publish: Callable[[], None]) -> None:
        """Publish a message after the commit, behind the keyspace notifications so far."""
        self._schedule_events()
        self.transaction.on_commit.append([publish])

    def _schedule_events(self) -> None:
        publish, events = self.store.on_event, self.take_events()
        self.transaction.on_commit.append(
            partial(publish, number, name, [key]) for number, name, key in events
        )

    async def finish(self) -> None:
        """Write all changes and end the transaction."""
        transaction, keyspaces = self.transaction, self.keyspaces.values()
        entries = [entry for keyspace in keyspaces for entry in keyspace.entries.values()]
        if transaction.access is Access.OPTIMISTIC:
            await next(iter(keyspaces)).commit_if_unchanged()
        # A failover drops locks, and only a commit notices that. One key needs no lock to be read.
        elif transaction.writes and (
            transaction.has_changes
            or len(entries) > 1
            or any(entry.is_changed for entry in entries)
        ):
            for keyspace in keyspaces:
                await keyspace.flush(is_final=True)
            await transaction.commit()
        else:
            await transaction.roll_back()
        if self.events:
            self._schedule_events()
        if transaction.on_commit:
            async for effects in Slices(
                chain.from_iterable(transaction.on_commit), _EFFECTS_AT_ONCE
            ):
                for effect in effects:
                    effect()


class Keyspace:
    """The keys of one database. `load` must precede the other methods for each key."""

    def __init__(self, databases: Databases, number: int) -> None:
        self.databases = databases
        self.store = databases.store
        self.transaction = databases.transaction
        self.number = number
        self.entries: dict[bytes, Entry] = {}
        self._now_ms = 0
        #: The collections that the running command has opened.
        self._opened: list[Items] = []
        self._hidden: set[bytes] = set()
        #: The keys that the running command may create, while the event `new` is enabled.
        self.absent: set[bytes] = set()
        #: The keys that a writer has found expired. Its commit replaces or deletes their rows.
        self._expired: list[bytes] = []
        #: The parameters of `_is_as_assumed`, if an optimistic transaction assumes a row.
        self._assumed: tuple[Parameter, ...] = ()

    @property
    def now_ms(self) -> int:
        """The cluster's time at the first row that was read. A writer always reads one."""
        self.transaction.require_locks()
        return self._now_ms

    def note_time(self, now_ms: int) -> None:
        """Record the time of a read, if that is the first."""
        self._now_ms = self._now_ms or now_ms

    @cached_property
    def pacer(self) -> Pacer:
        """Lets other tasks run between commands. Its first slice starts with the first command."""
        return Pacer(_SLICE_S)

    def __getitem__(self, key: bytes) -> Entry:
        return self.entries[key]

    async def load(self, keys: Iterable[bytes]) -> None:
        """Read keys, and lock them if the transaction writes."""
        missing = [key for key in keys if key not in self.entries]
        if not missing:
            return
        check_keys(missing)
        await self.store.tables.ensure(self.number, self.transaction.role)
        if len(missing) == 1:
            await self._load_ids([kv_id(missing[0])])
            return
        ids: list[bytes] = []
        async for some in Slices(dict.fromkeys(missing)):
            ids += map(kv_id, some)
        ids.sort()
        if self.transaction.access is Access.READ and len(ids) > _READ_AT_ONCE_MAX:
            raise Restart(Access.SNAPSHOT)
        async for some in Slices(ids, _READ_AT_ONCE_MAX):
            await self._load_ids(some)

    async def _load_ids(self, some: list[bytes]) -> None:
        bindings = self.store.bindings
        entries = {row_id: Entry(row_id[HASH_BYTES:], row_id) for row_id in some}
        for result in await self.transaction.run(self._loading(some)):
            for row in cast("list[_Row]", result.rows):
                self._fill(entries[row[0]], row)
        charge(sum(len(entry.id) + len(entry.value) + ELEMENT_BYTES for entry in entries.values()))
        for entry in entries.values():
            if self.number == 0 and (bindings.followed or entry.follows is not None):
                await bindings.validate(entry)
            self.entries[entry.key] = entry
            if entry.key in self._hidden:
                self.hide(entry.key)

    def hide(self, key: bytes) -> None:
        """Delete a followed key whose row this transaction changed, now or once it is loaded."""
        self._hidden.add(key)
        if entry := self.entries.get(key):
            entry.reset()
            entry.row_version = None

    def string(self, key: bytes) -> bytes | None:
        """Return a string's value. Raises WRONGTYPE for a collection."""
        entry = self.entries[key]
        if entry.kind is KeyKind.STRING:
            return entry.value
        if entry.exists:
            raise wrong_type()
        return None

    def items(self, key: bytes, kind: KeyKind) -> Items:
        """Return a collection, which is empty for a missing key. Raises WRONGTYPE for another."""
        entry = self.entries[key]
        if entry.kind is not kind and entry.exists:
            raise wrong_type()
        entry.kind = kind
        if entry.items is None:
            entry.items = Items(entry, self.transaction, self.number, self.store.new_version)
        if not entry.count and self.transaction.writes and kind in _AWAITED:
            self.databases.filled.setdefault((self.number, key), False)
        self._opened.append(entry.items)
        return entry.items

    def replace(self, key: bytes, kind: KeyKind) -> Items:
        """Delete a key, and return an empty collection in its place."""
        self.entries[key].reset()
        return self.items(key, kind)

    def delete(self, key: bytes) -> bool:
        """Delete a key, and return whether it existed."""
        entry = self.entries[key]
        # A missing collection has a kind while a command has it open.
        existed = entry.kind is KeyKind.STRING or entry.count > 0
        if existed:
            if entry.kind is KeyKind.STREAM:
                self.wake_readers(key)
            entry.reset()
            self.notify("del", key)
        return existed

    def notify(self, event: str, key: bytes) -> None:
        """Publish a keyspace notification after the commit, if it is enabled."""
        if key in self.absent:
            self.absent.remove(key)
            if event != "new":
                self.notify("new", key)
        if event in self.store.published_events:
            charge(ELEMENT_BYTES + len(key))
            self.databases.events.append((self.number, event, key))

    def notify_removal(self, event: str, key: bytes) -> None:
        """Notify that a collection has lost elements, and that it is deleted if none are left."""
        self.notify(event, key)
        if not self.entries[key].count:
            self.notify("del", key)

    def replace_with_result(self, key: bytes, kind: KeyKind, size: int, event: str) -> Items:
        """Return the empty collection in which a command stores `size` elements, and notify."""
        if size:
            self.notify(event, key)
        else:
            self.delete(key)
        return self.replace(key, kind)

    def wake_readers(self, key: bytes) -> None:
        """Record a change of a stream that blocked clients may wait for."""
        self.databases.filled[self.number, key] = True

    async def end_command(self) -> None:
        """Delete the collections that a command has left empty."""
        if self.absent:
            for key in sorted(self.absent):
                if self.entries[key].kind is KeyKind.STRING or self.entries[key].count:
                    self.notify("new", key)  # It was created without an event of its own.
            self.absent.clear()
        opened, self._opened = self._opened, []
        for items in opened:
            entry = items.entry
            if entry.items is items and not entry.count:
                await items.flush()
                was_changed = entry.is_changed
                entry.reset()
                entry.is_changed = was_changed

    async def clock_ms(self) -> int:
        """Return the agreed wall time, in Unix milliseconds."""
        if not self._now_ms:
            [[self._now_ms]] = integer_rows(await self.transaction.query("SELECT phantom.clock()"))
        return self._now_ms

    async def sync(self) -> None:
        """Prepare for a statement over the whole table."""
        await self.store.tables.ensure(self.number, self.transaction.role)
        if self.transaction.writes:
            await self.flush(is_final=False)

    async def truncate(self) -> None:
        """Delete all keys."""
        await self.store.tables.ensure(self.number, self.transaction.role)
        keys, items = keys_table(self.number), items_table(self.number)
        await self.transaction.write(*render(t"TRUNCATE {keys:q}, {items:q}"))
        for entry in self.entries.values():
            entry.reset()

    async def flush(self, *, is_final: bool) -> None:
        """Queue the writes of changed entries. The final flush deletes the rows of missing keys."""
        version, write = self.store.new_version(), self.transaction.write
        if is_final and self._expired:
            self.store.counts.expired += len(self._expired)
            notify = partial(self.store.on_event, self.number, "expired", self._expired)
            self.transaction.on_commit.insert(0, [notify])
        async for entries in Slices(self.entries.values()):
            changed = [
                entry for entry in entries if entry.is_changed and (entry.exists or not is_final)
            ]
            for chunk in in_bounded_chunks(changed, lambda entry: len(entry.value)):
                values: list[Parameter] = []
                for entry in chunk:
                    values += await self._row(entry, version)
                size_bytes = sum(len(entry.value) for entry in chunk)
                await write(_upsert_keys(self.number, len(chunk)), values, size_bytes)
            missing = [entry.id for entry in entries if is_final and not entry.exists]
            for ids in in_chunks(missing):
                await write(_delete_keys(self.number, len(ids)), ids)

    async def state_of(self, entry: Entry) -> EntryState:
        """Return an entry's content, after queueing the writes of its items."""
        if entry.is_changed and (items := entry.items) is not None:
            await items.flush()
            self.store.counts.bytes_written += items.written_bytes
            items.written_bytes = 0
        return entry.state()

    def assume(self, state: EntryState) -> None:
        """Use a remembered row as the only key of an optimistic transaction."""
        entry = Entry.from_state(state)
        entry.version = entry.version if entry.exists else 0
        self.entries[entry.key] = entry
        if entry.version:
            self._assumed = (entry.version, int(entry.kind), entry.value, entry.expires)

    async def commit_if_unchanged(self) -> None:
        """Write that key, on the condition that it is stored as assumed. Raises `Restart`."""
        [entry] = self.entries.values()
        assumed = self._assumed
        if not entry.is_changed or not (assumed or entry.exists):
            text = _conditional_lock(self.number, is_assumed=bool(assumed))
            await self.transaction.confirm((text, (entry.id, *assumed)), [[1]] if assumed else [])
        elif not entry.exists:
            await self.transaction.commit_if(
                (_conditional_delete(self.number), (entry.id, *assumed))
            )
        else:
            row = await self._row(entry, self.store.new_version())
            text = _conditional_write(self.number, is_update=bool(assumed))
            result = await self.transaction.commit_if((text, (*row, entry.ttl_ms, *assumed)))
            if result is None:
                # Its expiry time is unknown, and a row without a version is not remembered.
                entry.version = 0
            else:
                [[entry.expires]] = result.rows

    def _loading(self, ids: list[bytes]) -> list[Statement]:
        if self.transaction.writes:
            return [(_lock_keys(self.number, len(chunk)), chunk) for chunk in in_chunks(ids)]
        # One statement is one snapshot. Repeats fill its list up to a power of two.
        padded = ids + ids[-1:] * ((1 << (len(ids) - 1).bit_length()) - len(ids))
        return [(_select_keys(self.number, len(padded)), padded)]

    def _fill(self, entry: Entry, row: _Row) -> None:
        _, kind, value, expires, version, generation, count, size_bytes, head, now_ms = row
        self._now_ms = self._now_ms or now_ms
        if not kind:
            return
        if expires is not None and expires <= max(now_ms, self._now_ms):
            self._expired.append(entry.key)
            return
        entry.kind, entry.value, entry.expires = KINDS[kind], value or b"", expires
        entry.version, entry.generation = version, generation
        entry.count, entry.items_bytes, entry.head = count or 0, size_bytes or 0, head or 0
        if kind == KeyKind.FOLLOWER:
            entry.kind, entry.follows = KeyKind.STRING, head

    async def _row(self, entry: Entry, version: int) -> tuple[Parameter, ...]:
        counts, items = self.store.counts, entry.items
        entry.is_changed, entry.version = False, version
        if entry.kind is KeyKind.STRING:
            counts.bytes_written += entry.size_bytes
            kind = KeyKind.STRING if entry.follows is None else KeyKind.FOLLOWER
            rest: tuple[Parameter, ...] = (None, None, None, entry.follows)
            return (entry.id, int(kind), entry.value, entry.expires, version, *rest)
        if items is not None:
            await items.flush()
            counts.bytes_written += items.written_bytes
            items.written_bytes = 0
        counts.bytes_written += entry.size_bytes - entry.items_bytes
        rest = (entry.generation, entry.count, entry.items_bytes, entry.head)
        return (entry.id, int(entry.kind), entry.value, entry.expires, version, *rest)
