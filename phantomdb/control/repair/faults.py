"""Collects and logs a node's damage: from its core, its checks of files, and comparisons."""

import logging
import re
from collections.abc import Sequence

import trio

from phantomdb.control.repair.compare import listed
from phantomdb.control.repair.disputes import SpanFields, bounded, read_spans
from phantomdb.control.repair.files import Files, log_damage
from phantomdb.control.repair.plan import Fault
from phantomdb.control.repair.record import RecordFile
from phantomdb.core import Node
from phantomdb.core.integrity import DamagedTable, File, Integrity

logger = logging.getLogger("phantomdb.repair")

#: A job that keeps failing is logged this often.
FAILURE_AGAIN_S = 60.0
#: How long a node waits for the release of a damaged log segment, and how often it checks.
RELEASE_S = 10.0
RELEASE_LOOK_S = 0.5
#: The incident of `Catalog::lose_shard` in the core.
_LOST_SHARD = re.compile(r"group (\d+) has lost its list of tables")


class Faults:
    """The damage of one node."""

    def __init__(self, node: Node, files: Files, stored: RecordFile) -> None:
        self._node = node
        self._core = Integrity(node.reactor)
        self._files = files
        self._stored = stored
        self._record = stored.record
        #: The tables that were damaged before the start, until they have been verified again.
        self._damaged_before_start = list(stored.record.tables)
        #: The damaged tables by number, each with a message that names its SQL tables.
        self._tables: dict[int, tuple[DamagedTable, str]] = {}
        self._incident_count = 0
        #: The shards that started without their lists of tables. A restored file does not help
        #: them before the next start.
        self.lost_shards: set[int] = set()
        self._failure_logged_at: dict[str, float] = {}

    def current(self) -> list[Fault]:
        """Return the faults as of the last refresh."""
        faults = [Fault(error, is_of_node=True) for error in self._record.segments.values()]
        for number, (table, message) in self._tables.items():
            if table.is_replaceable:
                groups = frozenset(
                    group.id for group in self._node.status() if table.file.holds(group.id)
                )
                fault = Fault(
                    message,
                    groups,
                    number,
                    is_set_aside=table.file.is_set_aside,
                    is_partly_repaired=bool(table.file.purged_groups),
                )
                faults.append(fault)
            else:
                faults.append(Fault(message, is_of_node=True))
        for group, message in self._record.diverged.items():
            if self._node.find_group(int(group)):
                faults.append(Fault(message, frozenset([int(group)])))
        return faults

    def is_partly_repaired(self, group: int) -> bool:
        """Whether a group has a damaged table whose repair has begun with other groups."""
        return any(
            damage.file.purged_groups and damage.file.holds(group)
            for damage, _ in self._tables.values()
        )

    async def refresh(self) -> None:
        """Log the core's new incidents, and update the record."""
        while self._damaged_before_start:
            await self._files.verify(File("table", self._damaged_before_start.pop()))
        stats = self._node.stats()
        count = stats.get("damaged_files_found", 0) + stats.get("background_errors", 0)
        if count != self._incident_count or self._record.tables:
            self._incident_count = count
            await self.read_core()
        record = self._record
        for findings in (record.diverged, record.disputed, record.spans, record.judged_at):
            for group in [key for key in findings if not self._node.find_group(int(key))]:
                del findings[group]
        lost = filter(None, map(self._node.find_group, self.lost_shards))
        self.lost_shards = {group.id for group in lost if not group.is_installing}

    async def verify_again(self) -> None:
        """Read the damaged files again. The error may have been transient, or the file restored."""
        await self._release_segments()
        files = [table.file for table, _ in self._tables.values()]
        for file in files + [File("log", int(number)) for number in self._record.segments]:
            await self._files.verify(file)
        await self.read_core()

    async def _release_segments(self) -> None:
        """Let the log drop its damaged segments, which spares the node a rejoin.

        Their records are still in memory. The newest segment stays, as do entries for peers.
        """
        if not self._record.segments or await self._is_newest_damaged():
            return
        await self._core.flush()
        with trio.move_on_after(RELEASE_S):
            while self._record.segments.keys() & set(map(str, await self._segments())):
                await trio.sleep(RELEASE_LOOK_S)

    async def _is_newest_damaged(self) -> bool:
        return str(max(await self._segments())) in self._record.segments

    async def _segments(self) -> list[int]:
        return [file.number for file in await self._core.files() if file.kind == "log"]

    async def read_core(self) -> None:
        """Take the core's incidents and its damaged tables."""
        for job, message in await self._core.take_incidents():
            if job is None:
                log_damage(message)
                if lost := _LOST_SHARD.match(message):
                    self.lost_shards.add(int(lost[1]))
            else:
                self._log_failure(job, message)
        messages = {number: message for number, (_, message) in self._tables.items()}
        self._tables = {
            damage.file.number: (
                damage,
                messages.get(damage.file.number) or await self._describe(damage),
            )
            for damage in await self._core.damaged()
        }
        self._record.tables = sorted(self._tables)

    async def _describe(self, table: DamagedTable) -> str:
        names = await self._core.tables(*table.relations) if table.relations else {}
        return table.message + (f" (rows of {listed(set(names.values()))})" if names else "")

    def _log_failure(self, job: str, message: str) -> None:
        now = trio.current_time()
        if now >= self._failure_logged_at.get(job, float("-inf")) + FAILURE_AGAIN_S:
            self._failure_logged_at[job] = now
            fields = {"fields": {"event": "background_error"}}
            logger.warning("a background job has failed: %s: %s", job, message, extra=fields)

    async def dispute_of(self, group: int) -> list[object]:
        """Return the recorded difference without a majority in a group, or an empty text."""
        return [self._record.disputed.get(str(group), "")]

    async def spans_of(self, group: int) -> list[object]:
        """Return the recorded spans of a group's dispute."""
        return list(self._record.spans.get(str(group), ()))

    async def was_disputed(self, group: int) -> list[object]:
        """Return whether this node has ever recorded a dispute in a group, or the end of one."""
        return [str(group) in self._record.judged_at]

    async def ended_at(self, group: int) -> list[object]:
        """Return the hybrid time at which a group's last dispute has ended, or 0."""
        record, key = self._record, str(group)
        return [0 if key in record.disputed else record.judged_at.get(key, 0)]

    async def on_settled(
        self, group: int, settled: Sequence[SpanFields], has_ended: int
    ) -> list[object]:
        """Forget some spans of a dispute. It `has_ended` if no reachable replica has others."""
        record, key = self._record, str(int(group))
        if remaining := set(read_spans(record.spans.get(key, ()))) - set(read_spans(settled)):
            record.spans[key] = sorted(remaining)
        else:
            record.end_dispute(group, self._node.hlc() if has_ended else 0)
        await self._stored.save()
        return []

    async def on_verdict(
        self,
        group: int,
        finding: str,
        outvoted: list[int],
        is_conclusive: int,
        spans: Sequence[SpanFields] = (),
    ) -> list[object]:
        """Record the result of a comparison. A finding that outvotes no node has no majority."""
        record, key = self._record, str(int(group))
        old_finding = record.disputed.get(key) or record.diverged.get(key)
        if is_conclusive:
            record.end_dispute(group)
        if spans:
            record.judged_at[key] = self._node.hlc()
            record.spans[key] = bounded(read_spans([*record.spans.get(key, ()), *spans]))
        if not finding:
            # The wrong rows may be in a range that this replica could not read.
            if not any(damage.file.holds(group) for damage in await self._core.damaged()):
                record.diverged.pop(key, None)
        elif self._node.id in outvoted or not outvoted:
            findings = record.diverged if outvoted else record.disputed
            findings[key] = str(finding)
            if finding != old_finding:
                log_damage(finding)
        await self._stored.save()
        return []
