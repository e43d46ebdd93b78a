"""`Node`: the state and the commands of an open data directory, which a reactor serves.

Methods that read state do not wait. They return a recent snapshot, at least as new as any reply
received before the call.

Cancelling a wait discards the reply. A cancelled write may still be applied.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass
from datetime import UTC, datetime
from functools import lru_cache
from typing import Any, cast

import cbor2
import msgspec

from phantomdb import _core  # noqa: TID251 - only this package may import it
from phantomdb.base.errors import NotFormed, Notice, PhantomError, Refused
from phantomdb.base.settings import LOG_BYTES_DEFAULT, Network
from phantomdb.base.world import World
from phantomdb.core.answers import answers
from phantomdb.core.distributions import Distributions
from phantomdb.core.reactor import Reactor
from phantomdb.core.resp import Resp
from phantomdb.core.rows import Row, RowSpan, RowWrite
from phantomdb.core.security import KnownRole
from phantomdb.core.sql import SqlSession
from phantomdb.core.status import GroupStatus, LockWait, Members, StatusCache, Step

#: Every node has the groups up to this number.
_EVERYWHERE = 2


def claim(directory: str, fresh: bytes) -> bytes:
    """Return the name of a directory that is not yet formed, storing `fresh` if it has none.

    The name is durable on return. Raises `PhantomError` if the directory cannot be created or read.
    """
    with answers():
        return bytes(_core.NodeCore.claim(directory, fresh))


class TemporarySchema(msgspec.Struct, frozen=True, array_like=True):
    """A session's schema of temporary tables; `life` is the incarnation of the session's node.

    `lives` says whether the session is still open. It is known only for the current incarnation of
    this node.
    """

    name: str
    node: int
    life: int
    lives: bool


@dataclass(frozen=True, slots=True)
class LeaderLoad:
    """The work of a leader so far."""

    group: int
    term: int
    requests: int
    keys: int
    #: The samples since the previous reading, each a relation's OID and 16 hash bits.
    samples: list[int]
    #: Each gateway with its requests. This node's reads under the lease are not among them.
    senders: list[tuple[int, int]]
    has_advisory_locks: bool


class Identity(msgspec.Struct, frozen=True):
    """The facts that an open data directory stores. `Node` describes them."""

    cluster: int
    node: int
    incarnation: int
    founders: list[tuple[int, str, str]]
    bootstrap_record: bytes
    stored_nodes: bytes
    announced: dict[int, int]


class Node:
    """The core of one node."""

    def __init__(self, reactor: Reactor, identity: bytes, placement: bytes) -> None:
        """`identity` and `placement` are CBOR, from the `NodeCore` methods of those names."""
        self._reactor = reactor
        self.reactor = reactor
        self._core = reactor.core
        #: The Redis listener.
        self.resp = Resp(_core.Resp(reactor.core))
        stored = msgspec.convert(cbor2.loads(identity), Identity)
        self.cluster = stored.cluster
        self.id = stored.node
        self.incarnation = stored.incarnation
        #: The id, name and peer address of each founder: the first voters of groups 1 and 2.
        self.formation = stored.founders
        self.founders: tuple[int, ...] = tuple(node for node, _, _ in stored.founders)
        #: The list of nodes that the directory held when it was opened; empty if it had none.
        self.stored_nodes = stored.stored_nodes
        #: The features that each peer announced when it was last linked.
        self.announced = stored.announced
        #: Node id to (name, peer address). `Membership` keeps it equal to the list of nodes.
        self.members = {node: (name, address) for node, name, address in stored.founders}
        #: The bootstrap record: the message that formed the cluster. Empty if none is stored.
        self.bootstrap_record = stored.bootstrap_record
        self._status = StatusCache(self._core.status)
        #: Colocation set to the group that holds its rows.
        self.groups: dict[int, int] = {of: group for of, [[group, _]] in cbor2.loads(placement)}

    @staticmethod
    def form(
        directory: str,
        cluster: int,
        node: int,
        members: Sequence[tuple[int, str, str]],
        *,
        bootstrap_record: bytes,
        peers: bytes | None = None,
    ) -> None:
        """Initialise a directory as a node of a cluster, once only; durable on return.

        `members` are the founders, as (node id, name, peer address). `peers`, as for `set_peers`,
        is needed if the cluster has other nodes too.
        """
        with answers():
            formation = cbor2.dumps([cluster, node, [list(member) for member in members]])
            _core.NodeCore.form(directory, formation, bootstrap_record, peers)

    @classmethod
    def open(
        cls,
        directory: str,
        reactor: Reactor,
        world: World,
        *,
        memory_bytes: int,
        sql_memory_bytes: int,
        cores: int,
        sessions_max: int,
        network: Network,
        slow_statement_ms: int = 0,
        log_bytes: int = LOG_BYTES_DEFAULT,
        tracked_statements: int = 0,
        session_threads: int = 0,
        open_tables_max: int = 128,
    ) -> Node:
        """Open a formed directory, replay its log, and attach the core to the reactor.

        `memory_bytes` is the storage engine's budget, and `sql_memory_bytes` is shared by all
        statements. A statement that takes `slow_statement_ms` or longer is reported as an event; 0
        turns that off. The log is kept for absent members up to `log_bytes`.
        `pg_stat_statements` has room for `tracked_statements`. Without `session_threads`, the
        reactor's thread serves the clients.

        Raises `NotFormed`, `InUse` or `Corrupted`.
        """
        seed = world.random.randbytes(32)
        with answers():
            settings = cbor2.dumps(
                {
                    "memory_bytes": memory_bytes,
                    "cores": cores,
                    "sessions_max": sessions_max,
                    "sql_memory_bytes": sql_memory_bytes,
                    "slow_statement_ms": slow_statement_ms,
                    "network": str(network),
                    "log_bytes": log_bytes,
                    "tracked_statements": tracked_statements,
                    "session_threads": session_threads,
                    "open_tables_max": open_tables_max,
                }
            )
            try:
                core = _core.NodeCore.open(directory, settings, seed)
            except _core.CoreError as error:
                if error.args[0] == Refused.sqlstate:
                    raise NotFormed(f"{directory} belongs to no cluster yet") from error
                raise
            node = cls(reactor, core.identity(), core.placement())
            reactor.core.attach(core)
        return node

    # State.

    def hlc(self) -> int:
        """Return the hybrid clock."""
        return self._core.hlc()

    def now(self) -> datetime:
        """Return the wall clock's time. The hybrid clock stands still while all nodes are down."""
        return datetime.fromtimestamp(self.stats()["wall_clock_ms"] / 1_000, UTC)

    def status(self) -> list[GroupStatus]:
        """Return the status of every group."""
        return list(self._status.groups().values())

    def group(self, number: int) -> GroupStatus:
        """Return the status of one group."""
        if (group := self._status.find(number)) is None:
            raise KeyError(number)
        return group

    def find_group(self, number: int) -> GroupStatus | None:
        """Return the status of one group, or `None` if this node has no replica of it."""
        return self._status.find(number)

    def stats(self) -> dict[str, int]:
        """Return counters and sizes by name."""
        return _decoded_stats(self._core.stats()) | self._core.counters()

    def distributions(self) -> Distributions:
        """Return the latency histograms and the error counts."""
        return Distributions.decode(self._core.distributions())

    def led(self) -> list[int]:
        """Return the groups that this node leads."""
        return [group.id for group in self.status() if group.leader == self.id]

    async def look(self) -> None:
        """Wait until the snapshot of the node's state is at least as new as this call."""
        await self._reactor.ask(self._core.look)

    # Groups.

    def add_group(self, group: int) -> None:
        """Like `found_group` with the cluster's founders, but without waiting for the result."""
        self._core.add_group(group)

    async def found_group(self, group: int, founders: Sequence[int], additions: int = 0) -> bool:
        """Make this node's replica of a new group, as one of the nodes that found it."""
        return await self.add_replica(group, Members.founding(founders, additions=additions))

    async def add_replica(self, group: int, members: Members) -> bool:
        """Make an empty replica for a committed list that names this node.

        Returns false if the node has or had that replica. An older one is dropped first, and
        `Refused` is raised until it is purged.
        """
        return bool(await self._replica("add_replica", group=group, members=asdict(members)))

    async def drop_replica(self, group: int, members: Members) -> bool:
        """Drop the local replica if a committed list proves its removal; return whether it did."""
        return bool(await self._replica("drop_replica", group=group, members=asdict(members)))

    async def follow_members(self, group: int, members: Members) -> bool:
        """Make or drop the local replica to match a committed list; return whether it did."""
        if members.replica_of(self.id):
            return await self.add_replica(group, members)
        return group > _EVERYWHERE and await self.drop_replica(group, members)

    async def change_members(self, group: int, expected_index: int, step: Step, node: int) -> int:
        """Change the list at `expected_index` by one step, and return the new list's index.

        The new list is in this leader's log, and not yet committed. Raises `Refused`, and changes
        nothing, unless this node leads the group and the step is safe now.
        """
        index = await self._replica(
            "change_members", group=group, expected_index=expected_index, step=str(step), node=node
        )
        return cast("int", index)

    async def _replica(self, command: str, **arguments: object) -> object:
        encoded = cbor2.dumps({command: arguments})
        return await self._reactor.ask(lambda token: self._core.replica(token, encoded))

    def campaign(self, groups: Sequence[int]) -> None:
        """Start elections in these groups, skipping any where this node cannot campaign."""
        self._core.campaign(list(groups))

    async def leave(self, group: int, target: int = 0, *, pause_s: float = 0.0) -> bool:
        """Transfer leadership of a group once `target` has caught up; 0 is any member.

        The group proposes nothing meanwhile. Its open transactions get `pause_s` to end, and may
        fail with 40001 afterwards. Returns false if this node does not lead the group, or if no
        member can take over.
        """
        if pause_s and await self.leave_when_idle(group, target, pause_s):
            return True
        return bool(await self._reactor.ask(lambda token: self._core.leave(token, group, target)))

    async def leave_when_idle(self, group: int, target: int, pause_s: float) -> bool:
        """Like `leave`, but return false unless the open transactions end within `pause_s`.

        New transactions wait during that pause. It is skipped if an open one is older than that.
        """
        leave, pause_ns = self._core.leave_when_idle, int(pause_s * 1e9)
        return bool(await self._reactor.ask(lambda token: leave(token, group, target, pause_ns)))

    # Snapshots. Each of these raises `Refused` if it is not possible now.

    async def prepare_install(self, group: int) -> tuple[int, int, int, int]:
        """Empty a replica that is too far behind, and return its request for `open_snapshot`."""
        request = await self._replica("prepare_install", group=group)
        return msgspec.convert(request, tuple[int, int, int, int])

    async def open_snapshot(self, group: int, request: tuple[int, int, int, int]) -> int:
        """Pin the local replica's state for another replica, and return the snapshot's name."""
        return cast("int", await self._replica("open_snapshot", group=group, request=request))

    async def read_snapshot(self, name: int) -> tuple[bytes, bool]:
        """Return the next chunk of a snapshot, and whether it is the last."""
        return msgspec.convert(await self._replica("read_snapshot", name=name), tuple[bytes, bool])

    def close_snapshot(self, name: int) -> None:
        """Abandon a snapshot before its last chunk."""
        self._core.replica(0, cbor2.dumps({"close_snapshot": {"name": name}}))

    async def install_chunk(self, group: int, chunk: bytes) -> bool:
        """Write the next chunk into an emptied replica; return whether the snapshot is whole."""
        return bool(await self._replica("install_chunk", group=group, chunk=chunk))

    # Other nodes.

    def send_bulk(self, peer: int, message: bytes) -> None:
        """Like `send_control`, for a large message that must not delay Raft's."""
        self._core.bulk(peer, message)

    def set_peers(self, peers: bytes) -> None:
        """Store a newer list of nodes (`NodeList.for_core`), and cut links to nodes it lacks."""
        self._core.set_peers(peers)

    def send_control(self, peer: int, message: bytes) -> None:
        """Send a message to a peer's control plane. It is dropped if the peer is unreachable."""
        self._core.control(peer, message)

    # Rows of system tables.

    async def barrier(self, group: int) -> None:
        """Wait until this node has applied all that was committed in a group before the call."""
        await self._reactor.ask(lambda token: self._core.barrier(token, group))

    async def read_rows(self, group: int, spans: Sequence[RowSpan]) -> list[list[Row]]:
        """Read rows at a group's leader: for each span its rows in key order.

        Raises `NoLeader` after 10 s without one.
        """
        encoded = cbor2.dumps([[span.relation, span.key] for span in spans])
        found = await self._reactor.ask(lambda token: self._core.read_rows(token, group, encoded))
        return [[Row(*row) for row in rows] for rows in cast("list[list[Any]]", found)]

    async def write_rows(self, group: int, writes: Sequence[RowWrite]) -> int:
        """Write rows in one log entry and return its commit timestamp.

        Raises `Conflict` if a row's version differs from `seen`, `UnknownOutcome` if leadership was
        lost before the commit, and `NoLeader` after 10 s without a leader.
        """
        encoded = cbor2.dumps([[w.relation, w.key, w.value, w.seen] for w in writes])
        at = await self._reactor.ask(lambda token: self._core.write_rows(token, group, encoded))
        return cast("int", at)

    # Internal statements.

    async def run(self, statement: str) -> None:
        """Run a statement as the bootstrap superuser, and raise its error if it fails.

        The statement may still take effect after cancellation.
        """
        await self._reactor.ask(lambda token: self._core.run(token, statement))

    async def connect(
        self, role: str = "", timeout_s: float = 10.0, *, database: str = ""
    ) -> SqlSession:
        """Open a session as `role`, which the caller must have authenticated, and must close.

        The defaults are the bootstrap superuser and the first database. `timeout_s` limits each
        statement.
        """
        return await SqlSession.open(self._reactor, role, database, timeout_s)

    async def temporary_schemas(self) -> list[TemporarySchema]:
        """Return the schemas of temporary tables that this node knows of."""
        found = await self._reactor.ask(self._core.temporary_schemas)
        return msgspec.convert(cbor2.loads(cast("bytes", found)), list[TemporarySchema])

    async def distributed_tables(self, *, with_sequences: bool = False) -> list[tuple[str, bytes]]:
        """Return the database and the descriptor of each distributed or reference table.

        `with_sequences` adds the sequences in homes.
        """
        found = await self._reactor.ask(self._core.distributed_tables)
        return [
            (database, table)
            for database, table, is_sequence in cbor2.loads(cast("bytes", found))
            if with_sequences or not is_sequence
        ]

    async def leader_loads(self) -> list[LeaderLoad]:
        """Return the work of each group that this node leads."""
        encoded = cast("bytes", await self._reactor.ask(self._core.leader_loads))
        return [LeaderLoad(*counts, *others) for counts, *others in cbor2.loads(encoded)]

    async def shard_sizes(self) -> list[tuple[int, int, int]]:
        """Return the table's OID, the group and the estimated bytes of each distributed shard."""
        found = cbor2.loads(cast("bytes", await self._reactor.ask(self._core.shard_sizes)))
        return [(table, number + 1, size_bytes) for table, number, size_bytes in found]

    def clear_indexes(self, oids: Iterable[int] | None) -> None:
        """Let queries read only these indexes of earlier releases, or all of them for `None`."""
        self._core.clear_indexes(None if oids is None else list(oids))

    async def statement_statistics(self, *, resets: bool = False) -> bytes:
        """Return this node's counters of `pg_stat_statements` as CBOR; `resets` empties them."""
        found = await self._reactor.ask(lambda it: self._core.statement_statistics(it, resets))
        return cast("bytes", found)

    async def churn(self, *, of_all: bool) -> list[list[Any]]:
        """Return the fields of `cluster.churn.Churn` for the written tables, or for all."""
        found = await self._reactor.ask(lambda token: self._core.churn(token, of_all))
        return cast("list[list[Any]]", cbor2.loads(cast("bytes", found)))

    async def role(self, name: str, whence: str) -> KnownRole:
        """Look up a role in this node's catalog, for a login from the address `whence`."""
        found = await self._reactor.ask(lambda token: self._core.role(token, name, whence))
        return KnownRole(*cast("list[Any]", found))

    # Transactions across shards.

    def command_commits(
        self, numbers: list[int], commands: Sequence[tuple[str, Sequence[int]]]
    ) -> None:
        """Give each of some commits the same actions, each for some participants."""
        self._core.commit(numbers, cbor2.dumps([(str(it), groups) for it, groups in commands]))

    async def commit_held(self, transaction: bytes, participants: list[int]) -> int:
        """Commit the held parts of a transaction, and return the commit timestamp.

        That is 0 if no part remains and no participant knows of a commit. Raises `UnknownOutcome`
        if a participant has not voted within 10 s.
        """
        at = await self._reactor.ask(
            lambda it: self._core.commit_held(it, transaction, participants)
        )
        return cast("int", at)

    async def discard_held(self, transaction: bytes, group: int) -> None:
        """Discard a transaction's part for good. Raises `PhantomError` if it may remain."""
        if not await self._reactor.ask(lambda it: self._core.discard_held(it, transaction, group)):
            raise PhantomError(f"group {group} has kept its part of a prepared transaction")

    async def lock_waits(self) -> list[LockWait]:
        """Return the requests that wait for locks, from all groups that have a leader."""
        return msgspec.convert(await self._reactor.ask(self._core.lock_waits), list[LockWait])

    async def break_deadlock(self, wait: LockWait) -> None:
        """Fail a request with 40P01 if it still waits."""
        await self._reactor.ask(
            lambda token: self._core.break_deadlock(
                token, wait.group, wait.transaction, wait.request
            )
        )

    # Sessions.

    def plan_session(self, session: int, event: int, plan: bytes) -> None:
        """Answer a `PlanWanted`."""
        self._core.resume(session, event, cbor2.dumps([0, plan]))

    def change_schema(
        self,
        session: int,
        event: int,
        objects: Mapping[int, bytes | None],
        notices: Sequence[Notice],
        steps: Sequence[str] = (),
        *,
        template: Sequence[object] | None = None,
    ) -> None:
        """Answer a `SchemaWanted` with new descriptors by OID; `None` drops the object."""
        fields = [_fields(notice) for notice in notices]
        changed = [[oid, it] for oid, it in objects.items()]
        copied = [template] if template else []
        self._core.resume(session, event, cbor2.dumps([1, changed, fields, steps, *copied]))

    def request_lookups(self, session: int, event: int, lookups: Sequence[object]) -> None:
        """Answer a `SchemaWanted` with look-ups. The core repeats it with their results."""
        self._core.resume(session, event, cbor2.dumps([9, cbor2.dumps(lookups)]))

    def answer_call(
        self,
        session: int,
        event: int,
        rows: Sequence[Sequence[str | None]],
        notices: Sequence[Notice],
    ) -> None:
        """Answer a `CallWanted` with the function's rows, as text."""
        fields = [_fields(notice) for notice in notices]
        self._core.resume(session, event, cbor2.dumps([7, rows, fields]))

    def answer_compile(self, session: int, event: int, program: str) -> None:
        """Answer a `CompileWanted` with the program."""
        self._core.resume(session, event, cbor2.dumps([8, program]))

    def answer_replication(
        self, session: int, event: int, output: bytes, snapshot: str | None, *, is_streaming: bool
    ) -> None:
        """Answer a `ReplicationWanted` with protocol messages, and a snapshot to import."""
        self._core.resume(session, event, cbor2.dumps([10, output, is_streaming, snapshot]))

    def answer_positions(
        self, session: int, event: int, end: int | None, rows: Sequence[Sequence[str | None]]
    ) -> None:
        """Answer a `PositionsWanted` with the journal's end, and the rows of views."""
        self._core.resume(session, event, cbor2.dumps([11, end, rows]))

    def fail_session(self, session: int, event: int, error: PhantomError) -> None:
        """Answer a session's request with an error."""
        self._core.resume(session, event, cbor2.dumps([2, _fields(error)]))


def _fields(what: PhantomError | Notice) -> list[str | int]:
    """Return the fields of an error or notice."""
    if isinstance(what, PhantomError) and (what.position or what.context or what.is_refusal):
        place = what.position, what.context
        return [what.sqlstate, what.message, what.hint, what.detail, *place, what.is_refusal]
    return [what.sqlstate, what.message, what.hint, *([what.detail] if what.detail else [])]


@lru_cache(maxsize=1)
def _decoded_stats(encoded: bytes) -> dict[str, int]:
    """Decode a snapshot's counters, which one task often reads several times."""
    return dict(cbor2.loads(encoded))
