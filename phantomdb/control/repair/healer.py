"""Carries out `plan`: keeps reads and leaders away from damage, and replaces damaged replicas.

`look` is quick, and runs often. `repair` may take as long as a leader needs to read its files. Once
a replica is emptied, `consensus.snapshots` fills it like any other that is too far behind.
"""

import logging
from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from functools import partial

import trio

from phantomdb.base.errors import Refused
from phantomdb.base.periodic import every
from phantomdb.base.world import Random
from phantomdb.control.cluster.availability.roster import AWAY, Roster
from phantomdb.control.cluster.availability.switchover import PAUSE_S
from phantomdb.control.cluster.reports import actual_of
from phantomdb.control.repair.claims import CLAIM_S, Claims
from phantomdb.control.repair.faults import Faults
from phantomdb.control.repair.files import read_files
from phantomdb.control.repair.peers import Peers
from phantomdb.control.repair.plan import (
    BAD_DISK,
    REPAIRS_MAX,
    Fault,
    Peer,
    Plan,
    Replica,
    Situation,
    blames_disk,
    plan,
    status_line,
)
from phantomdb.control.repair.record import RecordFile
from phantomdb.control.repair.rejections import DisputedReplicas
from phantomdb.control.repair.sources import Source, verify_sources
from phantomdb.core import GroupStatus
from phantomdb.core.integrity import Integrity

logger = logging.getLogger("phantomdb.repair")
_EVENT = {"fields": {"event": "repair"}}

#: The interval of `look`.
LOOK_S = 0.25
#: How often damaged files are read again, and for how long a leader's verification counts.
VERIFY_AGAIN_S = 30.0
VERIFIED_S = 600.0
#: The depth of level 0 at which compactions count as held up. Writes slow down above it.
BEHIND_SUBLEVELS = 8
#: The most faults that a node describes to the others.
REPORTED_MAX = 5
#: Stands for the node's own files among its damaged groups.
_OWN_FILES = 0
#: A group with this many voters survives no failure. A stand-in's promotion leads to one.
_PAIR = 2


def _ready_learners(group: GroupStatus) -> frozenset[int]:
    """Return the learners that have caught up. Only a leader knows of any."""
    actual = actual_of(group)
    return actual.learners & actual.ready


class Healer:
    """Repairs one node."""

    def __init__(
        self, peers: Peers, roster: Roster, faults: Faults, stored: RecordFile, random: Random
    ) -> None:
        self._node = peers.node
        self._core = Integrity(peers.node.reactor)
        self._peers = peers
        self._roster = roster
        self._faults = faults
        self._stored = stored
        self._random = random
        self._claims = Claims()
        #: Each claim replaces the node's last one, so only one task at a time may claim and empty.
        self._claim_lock = trio.Lock()
        #: Returns why the cluster allows no repair now, if it does not.
        self.hindrance: Callable[[], str] = str
        #: Restarts the process, which then finds its files damaged, and rejoins.
        self.restart: Callable[[], None] = lambda: None
        #: Receives `Plan.withheld` whenever that or the damaged groups have changed.
        self.on_damage: Callable[[Collection[int]], None] = lambda _: None
        self._announced_damage: tuple[set[int], set[int]] = (set(), set())
        #: The repairs that have ended since the start.
        self.repair_count = 0
        #: The groups that were emptied, until their snapshots are installed.
        self._emptied: set[int] = set()
        if stored.record.tables or stored.record.diverged:
            # A crash has interrupted the repair.
            self._emptied = {group.id for group in self._node.status() if group.is_installing}
        self._verify_again_at = float("-inf")
        #: The leaders that have verified their copies, and until when that counts.
        self._verified: tuple[Mapping[int, int], float] = ({}, 0.0)
        self._quarantine: tuple[set[int], set[int] | None] = (set(), None)
        self._obstacles: set[str] = set()
        #: How often the present damage was read again.
        self._recheck_count = 0
        self.disputed = DisputedReplicas(peers, roster, stored)
        # Even the first report must name the suspects, or a peer could trust their rows.
        suspects = self.disputed.suspects()
        roster.set_damage(self._dispute_lines()[:REPORTED_MAX], suspects, suspects)

    def _dispute_lines(self) -> list[str]:
        suspects = sorted(self.disputed.suspects())
        lines = [
            f"its disputed replica of group {suspect} has not caught up" for suspect in suspects
        ]
        return [*self._stored.record.disputed.values(), *lines]

    def _plan(self) -> Plan:
        return plan(self._situation()) if self._faults.current() else Plan()

    def _situation(self) -> Situation:
        node, record, stats = self._node, self._stored.record, self._node.stats()
        replicas = {
            group.id: Replica(
                group.leader, group.voters, group.is_installing, _ready_learners(group)
            )
            for group in node.status()
        }
        peers = {
            member.node: Peer(
                member.damaged_groups,
                is_eligible=member.state == "running" and not member.is_nofailover,
                can_append=member.state not in ("degraded", "stalled"),
                has_reported=member.report is not None,
                suspect=member.suspect_groups,
            )
            for member in self._roster.members()
            if member.node != node.id and member.state not in (*AWAY, "stopping")
        }
        is_blamed = blames_disk(record.repairs, node.now().timestamp())
        return Situation(
            node.id,
            self._faults.current(),
            replicas,
            peers,
            hindrance=self.hindrance() or (BAD_DISK if is_blamed else ""),
            disputed=set(map(int, record.disputed)),
            has_room=stats["disk_free_bytes"] - stats["disk_reserve_bytes"] > stats["table_bytes"],
            is_compaction_behind=stats["level0_sublevels"] >= BEHIND_SUBLEVELS,
            has_lasted=self._recheck_count > 1,
        )

    async def look(self) -> None:
        """Report the damage, and take the steps that need no other node's consent."""
        await self._faults.refresh()
        steps = self._plan()
        self._report(self._faults.current(), steps)
        steps.quarantine |= self.disputed.suspects()
        quarantine = steps.quarantine, steps.last_copies if len(self._node.members) > 1 else None
        if quarantine != self._quarantine:
            await self._core.quarantine(*quarantine)
            self._quarantine = quarantine
        if steps.transfers:
            async with trio.open_nursery() as nursery:
                for group, target in steps.transfers.items():
                    nursery.start_soon(partial(self._node.leave, group, target, pause_s=PAUSE_S))
        for table in steps.discards:
            # A snapshot that is still arriving in one of its groups must end first.
            with suppress(Refused):
                await self._core.discard(table)

    def _report(self, faults: list[Fault], steps: Plan) -> None:
        lines, groups = [], self._emptied | self.disputed.suspects()
        for fault in faults:
            lines.append(status_line(fault, steps, self._has_two_voters))
            groups |= fault.groups or {_OWN_FILES}
        if self._emptied and not faults:
            lines.append("snapshots are replacing its damaged replicas")
        lines += self._dispute_lines()
        for group in sorted(self._faults.lost_shards):
            lines.append(f"group {group} has lost its list of tables")
        self._roster.set_damage(lines[:REPORTED_MAX], groups, self.disputed.suspects())
        if (groups, steps.withheld) != self._announced_damage:
            self._announced_damage = groups, steps.withheld
            self.on_damage(steps.withheld)

        for why in sorted(set(steps.obstacles.values()) - self._obstacles):
            logger.error(
                'cannot repair: %s. See "Data is corrupt" in the runbooks', why, extra=_EVENT
            )
        self._obstacles = set(steps.obstacles.values())

    async def repair(self) -> None:
        """Replace the replicas that the plan names. Raises `PhantomError` if a peer objects."""
        if self._emptied:
            async with self._claim_lock:
                await self._follow_installs()
        if self._faults.current():
            await self._stored.save()
            if trio.current_time() >= self._verify_again_at:
                await self._faults.verify_again()
                self._recheck_count += 1
                self._verify_again_at = trio.current_time() + VERIFY_AGAIN_S
            for table in self._plan().to_set_aside:
                await self._core.set_aside(table)
        else:
            self._recheck_count = 0
            self._verify_again_at = float("-inf")
            self._verified = {}, 0.0
        sources = self._plan().sources
        if not sources or self._emptied & sources.keys():
            return

        await self._verify_sources(sources)
        async with self._claim_lock:
            await self._replace(sources)

    async def before_purge(self, status: GroupStatus, sender: int) -> None:
        """Raise `PhantomError` if a replica that awaits a snapshot must stay. Empty a suspect."""
        if not await self.disputed.verify_sender(status, sender):
            return
        async with self._claim_lock:
            await self.disputed.check_hindrance(status)
            # The claim names no source, or two rejected replicas would refuse each other.
            await self._claim({}, rejected=[status.id])
            current = self._node.find_group(status.id)
            if current is None or current.leader != sender or not current.too_far_behind:
                await self._renew_claim()
                raise Refused("the group has changed while its leader's files were verified")
            await self._core.empty(status.id)
            self._emptied.add(status.id)
            await self._node.look()

    async def _replace(self, sources: Mapping[int, int]) -> None:
        await self._claim(sources)
        steps = self._plan()
        if steps.sources != sources:
            await self._renew_claim()
        elif steps.rejoins:
            # Without the record, the next start could overlook the damage, and vote again.
            await self._stored.save()
            if not self._stored.is_saved:
                raise Refused("the damage is not recorded yet")
            logger.warning("this node restarts, to rejoin as its own replacement", extra=_EVENT)
            self._emptied = set(sources)
            self.restart()
            await every("renew the claim to repair", LOOK_S, self._renew_claim, errors=())
        else:
            await self._empty(sorted(sources))

    async def _verify_sources(self, sources: Mapping[int, int]) -> None:
        """Verify the leaders' copies of the groups, unless that was done recently."""
        verified, until = self._verified
        if verified == sources and trio.current_time() < until:
            return

        # A purge cannot pass a damaged file, so the plan must know all those of the groups.
        position = None
        while position != []:
            step = await read_files(self._peers, self._node.id, position or [], sorted(sources))
            position = step.position
        await self._faults.read_core()

        situation = self._situation()
        wanted = [
            Source(
                group.id, sources[group.id], group.committed.nodes, situation.whole_voters(group.id)
            )
            for group in self._node.status()
            if group.id in sources
        ]
        await verify_sources(self._peers, wanted)
        self._verified = sources, trio.current_time() + VERIFIED_S

    async def _claim(self, sources: Mapping[int, int], rejected: Collection[int] = ()) -> None:
        nodes = {*filter(self._peers.reaches, self._node.members), *sources.values()}
        claim = self._node.id, sorted(self._emptied.union(rejected)), dict(sources)
        began = trio.current_time()
        _, errors = await self._peers.call_all(nodes, "claim", *claim)
        if trio.current_time() > began + CLAIM_S / 2:
            # A grant's time runs from when it was made, and its answer may have been lost and
            # repeated.
            errors.setdefault(self._node.id, Refused("the other nodes answered too late"))
        if errors:
            await self._renew_claim()
            # Two nodes that have refused each other must not try again together.
            await trio.sleep(self._random.random())
            raise errors[min(errors)]

    async def _renew_claim(self) -> None:
        """Claim just the emptied groups. A refusal changes nothing, since they are empty anyway."""
        nodes = filter(self._peers.reaches, self._node.members)
        await self._peers.call_all(nodes, "claim", self._node.id, sorted(self._emptied), {})

    async def on_claim(
        self, node: int, emptied: list[int], sources: dict[int, int]
    ) -> list[object]:
        """Let a node empty its replicas of the groups in `sources`, or raise `Refused`."""
        if sources and node != self._node.id:
            await self._faults.read_core()
            damaged = {group for fault in self._faults.current() for group in fault.groups}
            for group, source in dict(sources).items():
                if self._is_installing(group):
                    raise Refused(f"it is installing a snapshot of group {group}")
                if dispute := self._stored.record.disputed.get(str(group)):
                    raise Refused(dispute)
                if source == self._node.id and group in damaged:
                    raise Refused(f"its copy of group {group} is damaged too")
        if not self._claims.grant(node, {*emptied, *sources}, trio.current_time()):
            raise Refused("another node is repairing one of the groups")
        return []

    def _has_two_voters(self, group: int) -> bool:
        status = self._node.find_group(group)
        return status is not None and len(status.voters) == _PAIR

    def _is_installing(self, group: int) -> bool:
        status = self._node.find_group(group)
        return status is not None and status.is_installing

    async def _empty(self, groups: Collection[int]) -> None:
        record = self._stored.record
        self._verified = {}, 0.0
        # One file counts once against the disk, in however many steps it is repaired.
        counts = not all(map(self._faults.is_partly_repaired, groups))
        for group in groups:
            await self._core.empty(group)
            if not self._emptied:
                logger.warning("the repair of groups %s begins", groups, extra=_EVENT)
            if counts and not self._emptied:
                record.repairs = [*record.repairs, int(self._node.now().timestamp())][-REPAIRS_MAX:]
            self._emptied.add(group)
        await self._node.look()
        await self._stored.save()

    async def _follow_installs(self) -> None:
        await self._node.look()
        installed = {group for group in self._emptied if not self._is_installing(group)}
        for group in installed:
            self._stored.record.diverged.pop(str(group), None)
        self._emptied -= installed
        self._faults.lost_shards -= installed
        if not self._emptied:
            self.repair_count += 1
            logger.info("the repair has ended", extra=_EVENT)
        await self._faults.read_core()
        await self._renew_claim()
