"""Key prefixes that belong to SQL tables. They apply to database 0.

A *bound* key is a row (`commands/rows.py`). A *followed* key is a string that is stored with a
version of its row, and is visible only while the row has that version.

An application computes a followed value between a miss and its SET, the *fill*. A fill is kept only
if its own connection has missed, and the row has not changed since. The row must not have been
locked for writing at any time in between either: a writer may compute the value from changes that
it never commits. A pool may lend the connection to another thread, so the recent misses of all
connections must have seen the same state of the row.
"""

import math
import zlib
from collections import OrderedDict
from collections.abc import Sequence
from string.templatelib import Template

import trio

from phantomdb.base.errors import PhantomError
from phantomdb.base.retries import CONFLICT, LOCK_TIMEOUT
from phantomdb.base.sql_templates import cached_text
from phantomdb.core.resp import Binding
from phantomdb.core.sql.pool import Pool, integer_rows
from phantomdb.server.redis.store.entry import Entry

#: How long a miss is remembered.
FILL_S = 10.0
MISSES_MAX = 200_000
#: The class of SQLSTATEs for a text that is no value of its type.
INVALID_DATA = "22"

#: A row's version and its `phantom.lock_token()`; `None` for a missing or a locked row.
type RowState = tuple[int, int] | None


def table_of(binding: Binding) -> Template:
    """Return a table's name in SQL, with a comment that changes with the types of its columns.

    A session prepares each text once, and the parameters keep the types that they got then.
    """
    shape = zlib.crc32(repr((binding.table, binding.columns)).encode())
    return t"{binding.schema:i}.{binding.name:i} /* {shape:l} */"


def from_row(binding: Binding) -> Template:
    """Return the clauses that select the row with the key `$1`."""
    return t"FROM {table_of(binding):q} WHERE {binding.key_column:i} = $1"


@cached_text
def select_json(binding: Binding) -> Template:
    """Return the statement that reads the row with the key `$1` as JSON."""
    alias = "r"
    while alias in dict(binding.columns):  # A column of that name would hide the row.
        alias += "r"
    return (
        t"SELECT row_to_json({Template(alias):q}) FROM {table_of(binding):q} "
        t"AS {Template(alias):q} WHERE {binding.key_column:i} = $1"
    )


@cached_text
def _select_function(binding: Binding, function: str) -> Template:
    return t"SELECT phantom.{Template(function):q}() {from_row(binding):q}"


def as_text(data: bytes) -> str | None:
    """Return bytes as text that SQL accepts, or `None`."""
    try:
        return None if b"\0" in data else data.decode()
    except UnicodeDecodeError:
        return None


class Misses:
    """The states of rows that recent misses have seen."""

    def __init__(self, unknown_until: float) -> None:
        """No fill is accepted before `unknown_until`, because earlier misses were forgotten."""
        self._unknown_until = unknown_until
        #: By key, the time of the last miss in each state. The key missed longest ago is first.
        self._seen: OrderedDict[bytes, dict[RowState, float]] = OrderedDict()
        #: By connection and key, the time of the last miss. The oldest is first.
        self._own: OrderedDict[tuple[int, bytes], float] = OrderedDict()

    def record(self, connection: int, key: bytes, state: RowState, now: float) -> None:
        """Remember a miss."""
        seen, own = self._seen, self._own
        own.pop((connection, key), None)
        own[connection, key] = now
        # Expire up to two old misses for each new one, which keeps up without a long pause.
        for _ in range(2):
            if seen and max(next(iter(seen.values())).values()) + FILL_S < now:
                seen.popitem(last=False)
            if len(own) > MISSES_MAX or next(iter(own.values())) + FILL_S < now:
                own.popitem(last=False)
        if key not in seen and len(seen) >= MISSES_MAX:
            self._unknown_until = now + FILL_S
            return
        # The newest other state blocks fills for as long as all older ones would.
        others = [(at, other) for other, at in seen.pop(key, {}).items() if other != state]
        latest = sorted(others, key=lambda other: other[0])[-1:]
        seen[key] = {other: at for at, other in latest} | {state: now}

    def allows_fill(self, connection: int, key: bytes, state: RowState, now: float) -> bool:
        """Whether a connection has just missed a key, and all recent misses saw `state`."""
        if now > self._own.get((connection, key), -math.inf) + FILL_S:
            return False
        recent = [seen for seen, at in self._seen.get(key, {}).items() if now <= at + FILL_S]
        # A missing row has no version, so it could have existed in between.
        return state is not None and recent == [state] and now >= self._unknown_until


class Bindings:
    """The current prefixes."""

    def __init__(self, pool: Pool, misses: Misses) -> None:
        self._pool = pool
        self._misses = misses
        self.bound: dict[bytes, Binding] = {}
        self.followed: dict[bytes, Binding] = {}
        self._bound_prefixes: tuple[bytes, ...] = ()

    def replace(self, bindings: Sequence[Binding]) -> None:
        """Adopt the catalog's bindings."""
        self.bound = {
            binding.key_prefix.encode(): binding for binding in bindings if binding.key_prefix
        }
        self.followed = {
            binding.follow_prefix.encode(): binding for binding in bindings if binding.follow_prefix
        }
        self._bound_prefixes = tuple(self.bound)

    def is_bound(self, number: int, key: bytes) -> bool:
        """Whether a key of a database is a table's row."""
        return number == 0 and key.startswith(self._bound_prefixes)

    def is_followed(self, number: int, key: bytes) -> bool:
        """Whether a key of a database follows a table's row."""
        return number == 0 and key.startswith(tuple(self.followed))

    def row_of(self, key: bytes) -> tuple[Binding, str | None]:
        """Return the table of a bound or followed key, and its primary key if that is text."""
        prefixes = self.bound | self.followed
        prefix = next(prefix for prefix in prefixes if key.startswith(prefix))
        return prefixes[prefix], as_text(key[len(prefix) :])

    async def validate(self, entry: Entry) -> None:
        """Hide an entry of database 0 unless it matches the row that its key follows, if any."""
        if self.is_followed(0, entry.key):
            entry.row_version = await self._row_version(entry.key)
            is_valid = entry.follows is not None and entry.follows == entry.row_version
        else:
            is_valid = entry.follows is None
        if not is_valid:
            entry.reset()
            entry.is_changed, entry.version = False, 0

    async def on_miss(self, entry: Entry, connection: int) -> None:
        """Record that a client was told that a followed key is missing."""
        state = await self._state(entry)
        self._misses.record(connection, entry.key, state, trio.current_time())

    async def accept_fill(self, entry: Entry, connection: int) -> bool:
        """Tie a followed key's new value to its row, or delete it if it may be stale."""
        state = await self._state(entry)
        if self._misses.allows_fill(connection, entry.key, state, trio.current_time()):
            entry.follows = entry.row_version
        else:
            entry.reset()
        return entry.exists

    async def _state(self, entry: Entry) -> RowState:
        if entry.row_version is None:
            return None
        try:
            rows = await self._select(entry.key, "lock_token")
        except PhantomError as error:
            if error.sqlstate in LOCK_TIMEOUT or error.sqlstate in CONFLICT:
                return None
            raise
        return (entry.row_version, rows[0][0]) if rows else None

    async def _row_version(self, key: bytes) -> int | None:
        try:
            rows = await self._select(key, "row_version")
        except PhantomError as error:
            if error.sqlstate.startswith(INVALID_DATA):
                return None  # The rest of the key is no value of the column's type.
            raise
        return rows[0][0] if rows else None

    async def _select(self, key: bytes, function: str) -> list[list[int]]:
        """Call a function of the schema `phantom` on the row that a key follows."""
        binding, primary_key = self.row_of(key)
        return integer_rows(
            await self._pool.query(_select_function(binding, function), primary_key)
        )
