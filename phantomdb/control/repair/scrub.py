"""Reads all of a node's files on a schedule, and compares the replicas of its share of the groups.

Rows that no query reads could otherwise decay on one node after another.
"""

import logging
from functools import partial

import trio

from phantomdb.base.errors import Refused
from phantomdb.control.consensus.elections import succession
from phantomdb.control.repair.compare import Comparison
from phantomdb.control.repair.files import read_files
from phantomdb.control.repair.peers import Peers
from phantomdb.control.repair.record import Record

logger = logging.getLogger("phantomdb.repair")

#: The lowest rate of a scrub. A large node reads its files within this part of the interval.
BYTES_PER_S_MIN = 8 << 20
INTERVAL_PART = 4
#: The longest pause between two checks of the schedule.
LOOK_S = 60.0


def pause_s(read_bytes: int, stored_bytes: int, interval_s: float) -> float:
    """Return the pause after a step of a scrub."""
    return read_bytes / max(BYTES_PER_S_MIN, stored_bytes * INTERVAL_PART / interval_s)


class Scrub:
    """The scrub of one node. Its position is in the record, so it goes on after a restart."""

    def __init__(self, peers: Peers, record: Record, interval_s: float) -> None:
        """An `interval_s` of 0 turns it off."""
        self._node = peers.node
        self._peers = peers
        self._record = record
        self.interval_s = interval_s
        self.look_s = min(LOOK_S, interval_s or LOOK_S)
        #: The groups that this scrub has compared after one that it could not compare.
        self._compared: set[int] = set()

    def age_s(self) -> int:
        """Return the time since the last scrub has ended, or else since the first start."""
        now_s = int(self._node.now().timestamp())
        # A clock that was ahead must not postpone the next scrub.
        self._record.scrubbed_at = min(self._record.scrubbed_at or now_s, now_s)
        return now_s - self._record.scrubbed_at

    async def step(self) -> None:
        """Run a scrub if one is due. Raises `PhantomError` if some of it must be tried again."""
        record, age_s = self._record, self.age_s()
        if not self.interval_s or age_s < self.interval_s:
            return
        while not record.scrub_group:
            step = await read_files(self._peers, self._node.id, record.scrub_file)
            for failure in step.failures:
                logger.error("the scrub cannot verify a file: %s", failure)
            record.scrub_file = step.position
            record.scrub_group = 0 if step.position else 1
            await self._pause(step.read_bytes)

        # An absent replica is awaited, but only until the files are due again.
        failure = await self._compare_groups(awaits_absent=age_s < 2 * self.interval_s)
        if failure:
            raise Refused(failure)
        self._compared.clear()
        record.scrub_group = 0
        record.scrubbed_at = int(self._node.now().timestamp())
        logger.info("the scrub has ended", extra={"fields": {"event": "scrub"}})

    async def _compare_groups(self, *, awaits_absent: bool) -> str:
        """Compare the groups in which this node campaigns first. Return why any is left."""
        why_left = ""
        for group in self._node.status():
            is_own = succession(group.id, group.voters)[0] == self._node.id
            if not is_own or group.id < self._record.scrub_group or group.id in self._compared:
                continue
            if awaits_absent and not all(map(self._peers.reaches, group.committed.nodes)):
                why_left = why_left or f"a replica of group {group.id} is unreachable"
                continue
            comparison = Comparison(self._peers, group.id, partial(self._members, group.id))
            await comparison.run(self._pause)
            for failure in comparison.failures:
                logger.warning("the scrub has not compared all of group %d: %s", group.id, failure)
            self._compared.add(group.id)
            if not why_left:
                self._record.scrub_group = group.id + 1
        return why_left

    def _members(self, group: int) -> tuple[int, ...]:
        status = self._node.find_group(group)
        return status.committed.nodes if status else ()

    async def _pause(self, read_bytes: int) -> None:
        stats = self._node.stats()
        for_log_s = stats["bulk_pause_ms"] / 1_000
        await trio.sleep(pause_s(read_bytes, stats["table_bytes"], self.interval_s) + for_log_s)
