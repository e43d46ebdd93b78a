"""Runs `phantomdb verify` on one node: files, replicas, search and vector indexes, and tables.

A run is not paced, and is kept only in memory. The nodes repair damaged files and replicas.
"""

import logging
from collections import deque
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from functools import partial

import trio

from phantomdb.base.errors import PhantomError
from phantomdb.base.groups import ROWS_GROUP, SYSTEM_GROUP
from phantomdb.base.periodic import Wakeup
from phantomdb.control.repair.audits import audit, list_indexes
from phantomdb.control.repair.compare import Comparison
from phantomdb.control.repair.files import read_files
from phantomdb.control.repair.peers import Peers
from phantomdb.control.scaling.operations import NotFound
from phantomdb.control.sharding.rebalancing.survey import Survey
from phantomdb.server.admin.check import Check
from phantomdb.server.admin.consistency import check_tables
from phantomdb.server.admin.consistency.derived import Required, required_indexes

logger = logging.getLogger("phantomdb.repair")

#: The checks, in the order in which they run.
CHECKS = ("files", "replicas", "search", "tables")
#: The most groups that are compared at once. A small group costs only round trips, which are slow
#: between busy or distant nodes.
COMPARISONS_MAX = 4
#: How long a node may take to open a new index, and how often it is asked.
OPEN_S = 5.0
OPEN_LOOK_S = 0.25


@dataclass(slots=True)
class Run:
    """One verification. `state` is `running`, `ended` or `cancelled`."""

    id: str
    wanted: list[str]
    state: str = "running"
    #: The checks that have begun.
    checks: list[Check] = field(default_factory=list)


class Verifier:
    """Runs one verification at a time."""

    def __init__(self, peers: Peers, survey: Survey) -> None:
        self._peers = peers
        self._survey = survey
        self.latest: Run | None = None
        self._count = 0
        self._scope = trio.CancelScope()
        self._is_due = Wakeup()

    def start(self, wanted: list[str]) -> Run:
        """Start a run of some `CHECKS`, or return the one that is running."""
        if self.latest is None or self.latest.state != "running":
            node = self._peers.node
            self._count += 1
            self.latest = Run(f"{node.id}.{node.incarnation}.{self._count}", wanted)
            self._scope = trio.CancelScope()
            self._is_due.set()
        return self.latest

    def cancel(self) -> None:
        """Cancel the running verification, if there is one."""
        self._scope.cancel()

    async def end_dispute(self, group: int) -> list[str]:
        """Run `Comparison.end_dispute`, and return the names of the nodes whose rows now count."""
        if group not in await self._groups():
            raise NotFound(f"there is no group {group}")
        comparison = Comparison(self._peers, group, partial(self._members, group))
        return list(map(self._peers.name_of, await comparison.end_dispute()))

    async def run(self) -> None:
        """Carry out the runs until cancelled."""
        runners: dict[str, Callable[[Check], Awaitable[None]]] = {
            "files": self._check_files,
            "replicas": self._check_replicas,
            "search": self._check_search,
            "tables": partial(check_tables, self._peers.node),
        }
        while True:
            await self._is_due.wait()
            run = self.latest
            assert run is not None, "a run was started"
            with self._scope:
                for name in run.wanted:
                    run.checks.append(check := Check(name))
                    try:
                        await runners[name](check)
                    except PhantomError as error:
                        check.add([], [error.message])
                    except Exception:
                        # A bug in a check must not end the node.
                        logger.exception("the check of %s has failed", name)
                        check.add([], ["internal error; the node's log has the cause"])
            run.state = "cancelled" if self._scope.cancelled_caught else "ended"

    async def _check_files(self, check: Check) -> None:
        check.unit = "MiB"
        left_bytes: dict[int, int] = {}

        async def check_node(node: int) -> None:
            name, position = self._peers.name_of(node), None
            while position != []:
                try:
                    step = await read_files(self._peers, node, position or [])
                except PhantomError as error:
                    check.add([], [f"the files of {name}: {error.message}"])
                    return
                position = step.position
                left_bytes[node] = step.left_bytes
                check.read_bytes += step.read_bytes
                check.done = -(-check.read_bytes >> 20)
                check.total = check.done + (sum(left_bytes.values()) >> 20)
                failures = [f"the files of {name}: {failure}" for failure in step.failures]
                check.add([f"{name}: {damage}" for damage in step.damage], failures)

        async with trio.open_nursery() as nursery:
            for node in self._peers.node.members:
                nursery.start_soon(check_node, node)

    async def _groups(self) -> list[int]:
        await self._survey.store.refresh()
        return sorted({SYSTEM_GROUP, ROWS_GROUP, *self._survey.store.placements})

    async def _check_replicas(self, check: Check) -> None:
        groups = await self._groups()
        check.unit, check.total = "groups", len(groups)

        async def count(read_bytes: int) -> None:
            check.read_bytes += read_bytes
            await trio.lowlevel.checkpoint()

        waiting, unreported = iter(groups), deque(groups)
        results: dict[int, tuple[list[str], list[str]]] = {}

        async def compare_next() -> None:
            for group in waiting:
                comparison = Comparison(self._peers, group, partial(self._members, group))
                finding = await comparison.run(count)
                failures = [f"group {group}: {failure}" for failure in comparison.failures]
                results[group] = [finding] if finding else [], failures
                check.done += 1

                # Findings are listed in the order of their groups, whichever ends first.
                while unreported and unreported[0] in results:
                    check.add(*results.pop(unreported.popleft()))

        try:
            async with trio.open_nursery() as nursery:
                for _ in range(COMPARISONS_MAX):
                    nursery.start_soon(compare_next)
        finally:
            # A cancelled run keeps the findings that waited behind an unfinished group.
            for group in sorted(results):
                check.add(*results[group])

    async def _check_search(self, check: Check) -> None:
        check.unit, check.counts = "indexes", {"rows": 0}
        required = await self._required(check)
        missed: dict[int, set[tuple[int, int]]] = {}

        async def check_node(node: int) -> None:
            try:
                missed[node] = await self._audit_node(check, node, required.get(node, {}))
            except PhantomError as error:
                check.add([], [f"the indexes of {self._peers.name_of(node)}: {error.message}"])

        async with trio.open_nursery() as nursery:
            for node in self._peers.node.members:
                nursery.start_soon(check_node, node)

        # An index that was dropped or moved meanwhile needs no audit.
        if any(missed.values()):
            for node, indexes in (await self._required(check)).items():
                names = [
                    name for index_id, name in indexes.items() if index_id in missed.get(node, ())
                ]
                check.add(
                    [], [f"{name} is not open on {self._peers.name_of(node)}" for name in names]
                )

    async def _required(self, check: Check) -> dict[int, Required]:
        """Return the derived indexes that each node must have, or report why that is unknown."""
        by_node: dict[int, Required] = {}
        try:
            indexes = await required_indexes(self._peers.node)
            await self._survey.store.refresh()
        except PhantomError as error:
            check.add([], [f"the list of indexes: {error.message}"])
            return by_node
        for (relation, storage_id), name in indexes.items():
            for node in self._members((relation >> 32) + 1):
                by_node.setdefault(node, {})[relation, storage_id] = name
        return by_node

    async def _audit_node(
        self, check: Check, node: int, required: Required
    ) -> set[tuple[int, int]]:
        """Audit a node's open indexes, and return the required ones that were not audited."""
        name = self._peers.name_of(node)
        indexes = await list_indexes(self._peers, node)
        with trio.move_on_after(OPEN_S):
            while required.keys() - {index.id for index in indexes}:
                await trio.sleep(OPEN_LOOK_S)
                indexes = await list_indexes(self._peers, node)

        check.total += len(indexes)
        for index in indexes:
            try:
                rows, finding = await audit(self._peers, index)
            except PhantomError as error:
                check.add([], [f"{index.name or 'a search index'} on {name}: {error.message}"])
            else:
                check.counts["rows"] += rows
                check.add([f"{name}: {finding}"] if finding else [])
            check.done += 1

        # The audit of an index that was closed meanwhile has no findings.
        still_open = {index.id for index in await list_indexes(self._peers, node)}
        return required.keys() - (still_open & {index.id for index in indexes})

    def _members(self, group: int) -> tuple[int, ...]:
        """Return the nodes with a replica. The learner of a shard is arriving or leaving."""
        if group <= ROWS_GROUP:
            local = self._peers.node.find_group(group)
            return local.committed.nodes if local else ()
        reported = self._survey.reports.groups.get(group)
        if reported:
            return reported.members.voters
        return tuple(self._survey.store.placements[group].voters)
