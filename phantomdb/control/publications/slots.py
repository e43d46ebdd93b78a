"""Replication slots, as rows of the system group. So they survive the loss of any node.

A session holds a slot under a lease, which its node renews. Each write compares the row's version,
so a former holder cannot move the slot.
"""

import json
import re
from collections.abc import Callable
from dataclasses import asdict, dataclass, field, replace

from phantomdb.base.decoding import from_json
from phantomdb.base.errors import Conflict, InUse, Refused, UnknownOutcome, by_sqlstate
from phantomdb.base.groups import SYSTEM_GROUP
from phantomdb.base.retries import retrying
from phantomdb.control.catalog.decisions import DuplicateObject, UndefinedObject
from phantomdb.control.catalog.keys import SLOTS
from phantomdb.control.catalog.statements.databases import InvalidName
from phantomdb.core import Node
from phantomdb.core.changes import seconds
from phantomdb.core.rows import Row, RowSpan, RowWrite

#: The value of `max_replication_slots`.
SLOTS_MAX = 64
#: The slots of a node that is silent for this long are free.
LEASE_S = 8


@dataclass(frozen=True, slots=True)
class Slot:
    """A slot. It is stored as JSON, so a field may be added with a default, but never renamed."""

    name: str
    #: The timestamp of its creation, which distinguishes it from an earlier slot with the same
    #: name.
    created: int
    #: The cluster that created it. A restored cluster is another one.
    cluster: int
    database: int
    database_name: str
    #: Every slot is temporary until its creation has finished.
    is_temporary: bool = True
    #: The identifier of the snapshot that its creator has requested.
    snapshot: str | None = None
    #: It is 0 until the decoder has chosen the slot's start.
    confirmed_lsn: int = 0
    #: The oldest chunk of the journal that it needs, and its LSN.
    restart_chunk: int = 0
    restart_lsn: int = 0
    #: The reason why it cannot be read any more.
    loss: str | None = None
    #: The identifier of the connection that holds it, and its process id.
    holder: str | None = None
    pid: int | None = None
    #: Columns of `pg_stat_replication`, while it streams.
    sender: dict[str, str | int | None] = field(default_factory=dict)
    sent_transactions: int = 0
    sent_bytes: int = 0
    #: The timestamp of its row.
    version: int = 0

    @property
    def key(self) -> str:
        """A text that no other slot has ever had."""
        return f"{self.name} {self.created}"

    def is_active(self, now: int) -> bool:
        """Whether a connection holds it at a timestamp."""
        return self.holder is not None and seconds(now, self.version) < LEASE_S

    def at_position_of(self, other: Slot) -> Slot:
        """Return it with the position of another slot."""
        return replace(
            self,
            confirmed_lsn=other.confirmed_lsn,
            restart_chunk=other.restart_chunk,
            restart_lsn=other.restart_lsn,
        )

    def check_not_lost(self) -> None:
        """Raise `Refused` if changes that it has not confirmed are gone."""
        if self.loss:
            raise Refused(
                f'cannot read from logical replication slot "{self.name}"',
                detail=f"This slot has been invalidated because {self.loss}.",
                hint="Drop the slot, create it again, and copy the tables anew.",
            )


class Slots:
    """Reads and writes the slots' rows.

    Its methods raise as `Node.read_rows` and `write_rows` do.
    """

    def __init__(self, node: Node) -> None:
        self._node = node
        self._applied: int | None = None
        #: The result of this node's last read.
        self.known: list[Slot] = []

    @property
    def needs_read(self) -> bool:
        """Whether this node knows of slots, or has not looked yet and has a leader to ask."""
        if self.known:
            return True
        group = self._node.find_group(SYSTEM_GROUP)
        return self._applied is None and group is not None and bool(group.leader)

    async def follow(self) -> None:
        """Refresh `known` if the system group has changed."""
        applied = self._node.group(SYSTEM_GROUP).applied
        if applied != self._applied:
            await self.read()
            self._applied = applied

    async def read(self) -> list[Slot]:
        """Return the slots of all databases."""
        [rows] = await self._node.read_rows(SYSTEM_GROUP, [RowSpan(SLOTS)])
        self.known = list(map(self._decode, rows))
        return self.known

    async def named(self, name: str) -> Slot:
        """Return a slot. Raises `UndefinedObject`."""
        for slot in await self.read():
            if slot.name == name:
                return slot
        raise _absent(name)

    async def add(self, slot: Slot) -> None:
        """Store a new slot."""
        if not re.fullmatch(r"[a-z0-9_]{1,63}", slot.name):
            hint = "Use up to 63 lower case letters, numbers and underscores."
            raise InvalidName(f'replication slot name "{slot.name}" is invalid', hint=hint)
        if len(await self.read()) >= SLOTS_MAX:
            hint = f"A cluster can have {SLOTS_MAX}. Drop one."
            raise by_sqlstate("53400", "all replication slots are in use", hint=hint)
        try:
            await self._write(slot, slot)
        except Conflict:
            raise DuplicateObject(f'replication slot "{slot.name}" already exists') from None

    async def update(self, slot: Slot, change: Callable[[Slot], Slot]) -> Slot:
        """Apply an idempotent change to a slot's newest state. Raises `UndefinedObject`."""
        async for attempt in retrying((Conflict, UnknownOutcome), pause_s=0):
            if (old := await self.named(slot.name)).key != slot.key:
                raise _absent(slot.name)
            new = change(old)
            with attempt:
                version = await self._write(old, new)
        return replace(new, version=version)

    async def remove(self, slot: Slot) -> None:
        """Delete a slot. Raises `Conflict` if it has changed since it was read."""
        await self._write(slot, None)

    async def inactive_in(self, database: int, name: str) -> list[Slot]:
        """Return the slots of a database that is being dropped. Raises `InUse` if one is active."""
        slots = [slot for slot in await self.read() if slot.database == database]
        if any(slot.is_active(self._node.hlc()) for slot in slots):
            raise InUse(f'database "{name}" is used by an active logical replication slot')
        return slots

    async def drop_all_in(self, database: int, name: str) -> None:
        """Drop the slots that `inactive_in` returns."""
        for slot in await self.inactive_in(database, name):
            await self.remove(slot)

    async def _write(self, old: Slot, new: Slot | None) -> int:
        value = None if new is None else json.dumps(asdict(new)).encode()
        write = RowWrite(SLOTS, [old.name], value, old.version)
        return await self._node.write_rows(SYSTEM_GROUP, [write])

    def _decode(self, row: Row) -> Slot:
        slot = replace(from_json(row.value, Slot), version=row.version)
        if slot.cluster == self._node.cluster:
            return slot
        loss = "the cluster has been restored"
        return replace(slot, cluster=self._node.cluster, loss=loss, holder=None)


def _absent(name: str) -> UndefinedObject:
    return UndefinedObject(f'replication slot "{name}" does not exist')
