"""A node's tasks that find and repair damage."""

from functools import partial

import trio

from phantomdb.base.groups import SYSTEM_GROUP
from phantomdb.base.periodic import FREQUENT_S, every
from phantomdb.base.world import Random
from phantomdb.control.cluster.availability.roster import AWAY, Roster
from phantomdb.control.cluster.links import Links
from phantomdb.control.repair.audits import local_audit
from phantomdb.control.repair.compare import local_digest, local_progress, local_tables
from phantomdb.control.repair.faults import Faults
from phantomdb.control.repair.files import Files
from phantomdb.control.repair.healer import LOOK_S, Healer
from phantomdb.control.repair.peers import Peers
from phantomdb.control.repair.record import Record, RecordFile
from phantomdb.control.repair.rejections import has_copy, reject
from phantomdb.control.repair.rejoins import Rejoins
from phantomdb.control.repair.scrub import Scrub
from phantomdb.control.sharding.rebalancing.survey import Survey
from phantomdb.core.integrity import Integrity
from phantomdb.server.admin.verification import Verifier

#: The interval at which a changed record is written.
RECORD_S = 2.0


class RepairServices:
    """Runs those tasks."""

    def __init__(
        self,
        survey: Survey,
        roster: Roster,
        links: Links,
        random: Random,
        *,
        record: Record,
        scrub_interval_s: float,
    ) -> None:
        node = self._node = survey.node
        self._survey = survey
        self._roster = roster
        self._links = links
        core = Integrity(node.reactor)
        self._stored = RecordFile(core, record)
        self._files = Files(core, self._stored)
        self._faults = Faults(node, self._files, self._stored)
        self.peers = Peers(node, self._responsive)
        self.healer = Healer(self.peers, roster, self._faults, self._stored, random)
        self.healer.hindrance = self._hindrance
        self.rejoins = Rejoins(self.peers, survey, roster, self._hindrance)
        self._scrub = Scrub(self.peers, record, scrub_interval_s)
        self.verifier = Verifier(self.peers, survey)
        self.peers.procedures = {
            "files": self._files.step,
            "digest": partial(local_digest, node),
            "tables": partial(local_tables, node),
            "progress": partial(local_progress, node),
            "has_copy": partial(has_copy, node),
            "indexes": core.indexes,
            "audit": partial(local_audit, core),
            "dispute": self._faults.dispute_of,
            "spans": self._faults.spans_of,
            "ended_at": self._faults.ended_at,
            "was_disputed": self._faults.was_disputed,
            "hindrance": self._on_hindrance,
            "reject": self._reject,
            "settled": self._faults.on_settled,
            "verdict": self._faults.on_verdict,
            "claim": self.healer.on_claim,
            "rejoin": self.rejoins.on_check,
        }

    def start_healing(self, nursery: trio.Nursery) -> None:
        """Start the tasks that a node may need before it can serve."""
        nursery.start_soon(every, "watch for damage", LOOK_S, self.healer.look)
        nursery.start_soon(every, "repair this node", FREQUENT_S, self.healer.repair)
        nursery.start_soon(
            every, "check the disputed replicas", FREQUENT_S, self.healer.disputed.step
        )
        nursery.start_soon(every, "record the peers", RECORD_S, self._update_record)
        nursery.start_soon(every, "check a rejoin", FREQUENT_S, self.rejoins.verify_pending)
        nursery.start_soon(self.verifier.run)

    def start_scrubbing(self, nursery: trio.Nursery) -> None:
        """Start the scrub."""
        nursery.start_soon(every, "end the scrub", self._scrub.look_s, self._scrub.step)

    def stats(self) -> dict[str, int]:
        """Return the counts for `/metrics`."""
        day_ago_s = self._node.now().timestamp() - 86_400
        found = self._node.stats().get("damaged_files_found", 0) + self._files.segments_found
        unrepaired = self._faults.current(), self._faults.lost_shards, self._stored.record.disputed
        return {
            "unrepaired_damage": sum(map(len, unrepaired)),
            "damaged_files_found": found,
            "repairs": self.healer.repair_count,
            "recent_repairs": sum(at > day_ago_s for at in self._stored.record.repairs),
            "verified_bytes": self._files.read_bytes,
            "scrub_age_seconds": self._scrub.age_s(),
        }

    def _responsive(self) -> list[int]:
        return [
            peer for peer in self._links.connected if self._roster.member(peer).state not in AWAY
        ]

    def _hindrance(self) -> str:
        return "maintenance mode is on" if self._survey.configured.known.is_paused else ""

    async def _on_hindrance(self) -> list[object]:
        return [self._hindrance()]

    async def _reject(self, group: int, absent: list[int]) -> list[object]:
        return [await reject(self._node, group, absent)]

    async def _update_record(self) -> None:
        """Record all that this node needs in order to rejoin without its log."""
        node, membership, record = self._node, self._survey.membership, self._stored.record
        system, own = node.find_group(SYSTEM_GROUP), membership.nodes.live.get(node.id)
        if own is None and record.next_uuid:
            return  # Its own rejoin may have removed the node, and needs the recorded peers.
        is_needed = system and 2 * len(set(system.voters) - {node.id}) <= len(system.voters)
        others = [
            membership.peer_address(peer) for peer in membership.nodes.live if peer != node.id
        ]
        record.cluster = node.cluster
        record.node = node.id
        record.is_repairing = False
        record.name = membership.own.name
        record.labels = dict(own.labels) if own else {}
        record.peers = (
            [str(address) for address in others if address] if own and not is_needed else []
        )
        self._scrub.age_s()
        await self._stored.save()
