"""Ends a dispute for the witnesses that are absent, whose rows may be the wrong ones.

The leader logs a *rejection* for each. Raft lets no replica pass its own rejection, so that replica
wins no election and passes no barrier until a snapshot has replaced its rows.
"""

from contextlib import suppress

import trio

from phantomdb.base.errors import PhantomError, Refused
from phantomdb.control.cluster.availability.roster import Roster
from phantomdb.control.consensus.snapshots import DISPUTED
from phantomdb.control.repair.peers import Peers
from phantomdb.control.repair.record import RecordFile
from phantomdb.control.repair.sources import verify_files
from phantomdb.core import GroupStatus, Node
from phantomdb.core.status import Step

#: How long a leader waits for the commit of a rejection, and how often it checks.
COMMIT_S = 10.0
COMMIT_LOOK_S = 0.02
#: A disputed replica that passes no barrier for this long may have been rejected.
BARRIER_S = 3.0
#: How long the verification of a sender's files holds, while another replica has the claim.
VERIFIED_S = 30.0


async def reject(node: Node, group: int, absent: list[int]) -> bool:
    """Commit the rejections of some replicas; return false if this node does not lead the group."""
    status = node.find_group(group)
    if status is None or status.leader != node.id:
        return False
    status = await _wait_for_commit(node, group, status.term, 0)
    for member in sorted(set(absent) & set(status.committed.nodes)):
        index = await node.change_members(group, status.committed.index, Step.REJECT, member)
        status = await _wait_for_commit(node, group, status.term, index)
    return True


async def has_copy(node: Node, group: int, commit: int) -> list[object]:
    """Answer whether this node can send a snapshot to a replica with this commit index."""
    await node.look()
    status = node.find_group(group)
    if status is None or status.too_far_behind or status.is_installing:
        return [False]
    return [status.applied >= max(1, commit)]


async def _wait_for_commit(node: Node, group: int, term: int, index: int) -> GroupStatus:
    """Wait until this leader has committed an entry of its term, and may change the members."""
    with trio.move_on_after(COMMIT_S):
        await node.look()
        while (status := node.find_group(group)) and status.term == term:
            if status.can_change and status.committed.index >= index:
                return status
            await trio.sleep(COMMIT_LOOK_S)
            await node.look()
    raise Refused(f"group {group} has lost its leader or its majority")


class DisputedReplicas:
    """Finds out whether the disputes of this node have ended in its absence."""

    def __init__(self, peers: Peers, roster: Roster, stored: RecordFile) -> None:
        self._node = peers.node
        self._peers = peers
        self._roster = roster
        self._stored = stored
        #: By group: the sender and term whose files were verified, and until when that holds.
        self._verified: dict[int, tuple[tuple[int, int], float]] = {}
        for group in stored.record.disputed:
            self._suspect(int(group))

    def _suspect(self, group: int) -> None:
        record = self._stored.record
        record.unconfirmed = sorted({*record.unconfirmed, group})

    def _trust(self, group: int) -> None:
        record = self._stored.record
        record.unconfirmed = [other for other in record.unconfirmed if other != group]

    def _watched(self) -> set[int]:
        record = self._stored.record
        return {*record.unconfirmed, *map(int, record.disputed)}

    def suspects(self) -> set[int]:
        """Return the groups whose local replicas may have been rejected. A sole voter never is."""
        replicas = filter(None, map(self._node.find_group, self._stored.record.unconfirmed))
        return {group.id for group in replicas if group.voters != (self._node.id,)}

    async def step(self) -> None:
        """Check each disputed replica."""
        if watched := self._watched():
            async with trio.open_nursery() as nursery:
                for group in sorted(watched):
                    nursery.start_soon(self._confirm, group)

    async def _confirm(self, group: int) -> None:
        status = self._node.find_group(group)
        if status is None:
            self._trust(group)
        elif status.too_far_behind or not await self._passes_barrier(group):
            self._suspect(group)
        else:
            self._trust(group)
            record = self._stored.record
            judged_at = record.judged_at.get(str(group))
            # Only a barrier that follows the end proves that this replica is past its rejection.
            is_over = await self._has_ended(status) and await self._passes_barrier(group)
            if is_over and record.judged_at.get(str(group)) == judged_at:
                record.end_dispute(group, self._node.hlc())
                await self._stored.save()

    async def _passes_barrier(self, group: int) -> bool:
        with trio.move_on_after(BARRIER_S), suppress(PhantomError):
            await self._node.barrier(group)
            return True
        return False

    async def _has_ended(self, status: GroupStatus) -> bool:
        """Whether a peer has recorded an end since this node recorded the dispute."""
        record, key = self._stored.record, str(status.id)
        if key not in record.disputed:
            return False
        reached = filter(self._peers.reaches, {status.leader, *status.membership.nodes})
        ends, _ = await self._peers.call_all(reached, "ended_at", status.id)
        return any(at > record.judged_at.get(key, 0) for [at] in ends.values())

    async def verify_sender(self, status: GroupStatus, sender: int) -> bool:
        """Raise `PhantomError` if a replica that awaits a snapshot must keep its rows for now.

        Returns whether its replacement is a repair, since it has missed the end of a dispute.
        """
        group = status.id
        is_disputed = str(group) in self._stored.record.disputed
        if is_disputed and not await self._has_ended(status):
            raise Refused(DISPUTED)
        # An empty replica has nothing to lose.
        if not (is_disputed or status.applied):
            return False
        is_repair = group in self._watched()
        if is_repair:
            if sender != status.leader:
                raise Refused("the group has no reachable leader")
            await self.check_hindrance(status)
        elif not await self._was_disputed(status, sender):
            return False
        await self._check_copy(status, sender)
        return is_repair

    async def _check_copy(self, status: GroupStatus, sender: int) -> None:
        """Raise `PhantomError` unless a sender has a whole copy that is not in dispute."""
        group, name, sender_view = (
            status.id,
            self._peers.name_of(sender),
            self._roster.member(sender),
        )
        leads = sender == status.leader
        # A leader has all committed entries, but may learn of their commit only from the request
        # for a snapshot. Another sender is asked at each attempt, until it catches up or one leads.
        if not leads and await self._peers.call(sender, "has_copy", group, status.commit) != [True]:
            raise Refused(f"{name} has no whole copy")
        # A suspect leader may need this replica for the barrier that clears it.
        if group in sender_view.damaged_groups and not (
            leads and group in sender_view.suspect_groups
        ):
            raise Refused(f"the copy on {name} is damaged too")
        [newer_dispute] = await self._peers.call(sender, "dispute", group)
        if newer_dispute:
            raise Refused(DISPUTED)

        source, until = self._verified.get(group, (None, 0.0))
        is_recent = source == (sender, status.term) and trio.current_time() < until
        if not is_recent or group in sender_view.damaged_groups:
            await verify_files(self._peers, sender, [group])
            self._verified[group] = (sender, status.term), trio.current_time() + VERIFIED_S

    async def check_hindrance(self, status: GroupStatus) -> None:
        """Raise `Refused` if no repair may begin. A rejected replica's own settings may be old."""
        others = [
            voter
            for voter in status.voters
            if voter != self._node.id and self._peers.reaches(voter)
        ]
        if 2 * len(others) <= len(status.voters):
            return  # Without this replica the group commits nothing, not even the end of a pause.
        [hindrance] = await self._peers.call(status.leader, "hindrance")
        if hindrance:
            raise Refused(hindrance)

    async def _was_disputed(self, status: GroupStatus, sender: int) -> bool:
        """Ask the members, since a witness may have stopped before it recorded the dispute."""
        asked = {sender, *filter(self._peers.reaches, status.membership.nodes)}
        answers, errors = await self._peers.call_all(asked, "was_disputed", status.id)
        if sender in errors:
            raise errors[sender]
        judged_at = self._stored.record.judged_at
        if any(was_disputed for [was_disputed] in answers.values()):
            # The member that knows of it may be away at the next attempt.
            judged_at.setdefault(str(status.id), 0)
        return str(status.id) in judged_at
