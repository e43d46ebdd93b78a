"""The rows of the system group that say where shards belong, and one node's copy of them.

    SHARD_RANGES [first set]  [first set, count]: the allocated sets, without gaps
    PLACEMENTS   [group]      `Placement.to_wire`
    REBALANCING  [0]          the job, the state of automatic rebalancing, and the policy

Every write includes the `REBALANCING` row, conditional on its version. So a writer whose copy is
stale changes nothing. A group without a placement row belongs on the cluster's founders, as all
groups of older releases do.
"""

from collections.abc import Callable, Sequence
from typing import Any

import cbor2

from phantomdb.base.groups import SYSTEM_GROUP
from phantomdb.control.catalog.keys import FIRST_SHARD_SET, PLACEMENTS, REBALANCING, SHARD_RANGES
from phantomdb.control.sharding.jobs import Job, Progress, Rebalancing, Task
from phantomdb.control.sharding.placement import Placement
from phantomdb.control.sharding.planner import Move, MoveKind, Rules
from phantomdb.control.sharding.policy import DEFAULT_POLICY, Policy, Survive
from phantomdb.core import Node
from phantomdb.core.rows import Row, RowSpan, RowWrite


class PlacementStore:
    """One node's copy of the rows. Its attributes are replaced together, and never mutated."""

    def __init__(self, node: Node) -> None:
        self._node = node
        #: Called when the copy has changed.
        self.on_change: Callable[[], None] = lambda: None
        #: The version of the `REBALANCING` row; 0 if there is none.
        self.version = 0
        self.state = Rebalancing()
        #: The first set that is not allocated.
        self.end = FIRST_SHARD_SET
        #: By group, in ascending order; empty until the first read. Group 1 stands for 1 and 2.
        self.placements: dict[int, Placement] = {}

    async def refresh(self) -> None:
        """Read the rows at the system group's leader. Raises as `Node.read_rows` does."""
        spans = [RowSpan(REBALANCING, [0]), RowSpan(SHARD_RANGES)]
        if not self._is_newer(*await self._node.read_rows(SYSTEM_GROUP, spans)):
            return
        heads, ranges, rows = await self._node.read_rows(
            SYSTEM_GROUP, [*spans, RowSpan(PLACEMENTS)]
        )
        if not self._is_newer(heads, ranges):
            return  # A concurrent read was newer.
        stored = {
            placement.group: placement
            for placement in (Placement.from_wire(_load(row)) for row in rows)
        }
        families = {SYSTEM_GROUP: SYSTEM_GROUP}
        for first, count, *_ in map(_load, ranges):
            families |= dict.fromkeys(range(first + 1, first + 1 + count), first + 1)
        self.placements = {
            group: stored.get(group) or Placement.founded(group, self._node.founders, family)
            for group, family in families.items()
        }
        self.end = _end(ranges)
        if heads:
            self.version, self.state = heads[0].version, decode(heads[0].value)
        self.on_change()

    def _is_newer(self, heads: Sequence[Row], ranges: Sequence[Row]) -> bool:
        version = heads[0].version if heads else 0
        return not self.placements or version > self.version or _end(ranges) > self.end

    def writes(self, state: Rebalancing, placements: Sequence[Placement] = ()) -> list[RowWrite]:
        """Return the writes of a change, which conflict unless this copy is current.

        Call it without awaiting anything after reading the copy.
        """
        rows = [
            RowWrite(PLACEMENTS, [placement.group], cbor2.dumps(placement.to_wire()), None)
            for placement in placements
        ]
        return [RowWrite(REBALANCING, [0], encode(state), self.version), *rows]


def _load(row: Row) -> list[Any]:
    return list(cbor2.loads(row.value))


def _end(ranges: Sequence[Row]) -> int:
    return sum(_load(ranges[-1])[:2]) if ranges else FIRST_SHARD_SET


def _listed(nodes: frozenset[int] | None) -> list[int] | None:
    return None if nodes is None else sorted(nodes)


def _set_of(nodes: list[int] | None) -> frozenset[int] | None:
    return None if nodes is None else frozenset(nodes)


def encode(state: Rebalancing) -> bytes:
    """Encode the `REBALANCING` row."""
    job = state.job and _job_to_wire(state.job)
    fields = [job, state.is_paused, _listed(state.balanced), dict(state.leaving)]
    fields.append([str(state.policy.survive), state.policy.prefer])
    return cbor2.dumps([*fields, sorted(state.pinned)] if state.pinned else fields)


def decode(value: bytes) -> Rebalancing:
    """Decode the `REBALANCING` row. A newer node may have appended fields to any of its arrays."""
    job, is_paused, balanced, leaving, *rest = cbor2.loads(value)
    policy = Policy(Survive(rest[0][0]), rest[0][1]) if rest else DEFAULT_POLICY
    pinned = frozenset(rest[1] if len(rest) > 1 else ())
    return Rebalancing(
        job and _job_from_wire(job), is_paused, _set_of(balanced), leaving, policy, pinned
    )


def _job_to_wire(job: Job) -> list[Any]:
    moves = ((task.state, task.move) for task in job.tasks)
    tasks = [
        [
            str(state),
            move.group,
            str(move.kind),
            move.source,
            move.target,
            move.reason,
            move.size_bytes,
        ]
        for state, move in moves
    ]
    rules = job.rules and [job.rules.balances, job.rules.threshold, _listed(job.rules.groups)]
    previous = [placement.to_wire() for placement in job.previous.values()]
    end = [str(job.state), job.finished_at, job.error]
    return [job.id, job.kind, job.author, job.started_at, tasks, rules, job.basis, previous, *end]


def _job_from_wire(fields: list[Any]) -> Job:
    number, kind, author, started_at, tasks, rules, basis, previous, state, ended, error, *_ = (
        fields
    )
    return Job(
        number,
        kind,
        author,
        started_at,
        tuple(
            Task(Move(group, MoveKind(action), *rest[:4]), Progress(progress))
            for progress, group, action, *rest in tasks
        ),
        rules and Rules(rules[0], rules[1], groups=_set_of(rules[2])),
        basis,
        {placement.group: placement for placement in map(Placement.from_wire, previous)},
        Progress(state),
        ended,
        error,
    )
