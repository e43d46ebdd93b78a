"""A member's side of a join: decides on the request, and commits the new list of nodes.

Any member can admit a node. `decide` is a pure function of the latest list, and its result is
written by compare and set, so concurrent joins through different members are safe.
"""

import logging
from collections.abc import Awaitable, Callable, Sequence

import trio

from phantomdb.base.errors import Conflict, LimitExceeded, NoLeader, PhantomError, Refused
from phantomdb.base.retries import retrying
from phantomdb.control.cluster.availability.roster import AWAY, Roster
from phantomdb.control.cluster.membership import Membership, too_old
from phantomdb.control.cluster.nodes import NodeEntry, NodeList, NodeState
from phantomdb.core import REQUIRED_FEATURES, Node, messages
from phantomdb.core.messages import Refusal
from phantomdb.core.messages.membership import Join, Welcome

logger = logging.getLogger("phantomdb.cluster.joining.admission")

#: How long a member works on a request. The joiner repeats one that was not finished.
ADMIT_S = 3.0
#: How long a node must have been unreachable before it is replaced. A member that has just started
#: reaches no one yet.
REPLACE_AFTER_S = 2.0


class JoinRefused(Exception):
    """The request is not granted. Only after the code NOT_READY is it worth repeating."""

    def __init__(self, code: str, detail: str) -> None:
        super().__init__(detail)
        self.refusal = Refusal(code, detail)


def check_joiner(join: Join, certified: str | None, features: int) -> None:
    """Raise `JoinRefused` unless the joiner proves its name and has the cluster's `features`."""
    if certified not in (None, join.name):
        raise JoinRefused("WRONG_NAME", f"the certificate is for {certified}, not for {join.name}")
    if max(join.protocol_min, messages.PROTOCOL_MIN) > min(
        join.protocol_max, messages.PROTOCOL_MAX
    ):
        spoken = f"{messages.PROTOCOL_MIN} to {messages.PROTOCOL_MAX}"
        raise JoinRefused("WRONG_VERSION", f"the cluster speaks protocol {spoken}")
    if REQUIRED_FEATURES & ~join.features:
        # A request to join has no version number.
        release = f"a release before {messages.PREVIOUS_RELEASE}"
        raise JoinRefused("WRONG_VERSION", too_old(join.name, release))
    if missing := features & ~join.features:
        why = f"{join.name} lacks features that the cluster uses ({missing:#x})"
        raise JoinRefused("WRONG_VERSION", why)


def decide(nodes: NodeList, join: Join) -> NodeList:
    """Return the list with the joiner in it; `nodes` itself for a repeated request.

    A node that the joiner replaces is removed, whether or not it is reachable. Raises
    `JoinRefused`.
    """
    twin = next((entry for entry in nodes.live.values() if entry.uuid == join.uuid), None)
    if twin and twin.name != join.name:
        raise JoinRefused("COPIED", f"its data directory is a copy of that of {twin.name}")
    # A node that has served may have voted, so with an empty directory it is a new node.
    if twin and twin.state == NodeState.JOINING:
        return nodes
    former = nodes.named(join.name)
    if join.former_id and (former is None or former.id != join.former_id):
        why = f"its directory is that of node {join.former_id}, which was removed or replaced"
        raise JoinRefused("REMOVED", why)
    if former and not join.replaces:
        raise JoinRefused("NAME_TAKEN", f"the cluster already has a node named {join.name}")
    if join.replaces and all(entry.name != join.name for entry in nodes.entries):
        names = ", ".join(entry.name for entry in nodes.live.values())
        raise JoinRefused("NO_SUCH_NAME", f"there is no {join.name} to replace, only {names}")
    if former:
        nodes = nodes.with_state(former.id, NodeState.REMOVED)
    entry = NodeEntry(
        0, join.uuid, join.name, join.address, NodeState.JOINING, join.labels, join.features
    )
    try:
        return nodes.with_joiner(entry)
    except LimitExceeded as error:
        raise JoinRefused("FULL", error.message) from error


class Admission:
    """Answers `Join` requests."""

    def __init__(
        self, node: Node, membership: Membership, roster: Roster, lans: Sequence[str]
    ) -> None:
        """`lans` are the cluster names that this node announces in beacons."""
        self._node = node
        self._membership = membership
        self._roster = roster
        self._lans = lans
        self._admission_lock = trio.Lock()
        #: Raises `Refused` while the damaged node with this id must keep its copies.
        self.check_rejoin: Callable[[int], Awaitable[None]] = membership.check_removal

    async def answer(self, join: Join, certified: str | None) -> Welcome | Refusal:
        """Admit a node or refuse it. `certified` is the name in its certificate, if TLS is used."""
        if join.lan and join.lan not in self._lans:
            return Refusal("NOT_READY", "does not belong to the cluster that its beacon names")
        proposed = trio.Event()
        why = "it reaches no majority of its cluster"
        try:
            check_joiner(join, certified, self._membership.common_features())
            with trio.move_on_after(ADMIT_S):
                async with self._admission_lock:
                    async for attempt in retrying(Conflict, pause_s=0):
                        with attempt:
                            return await self._admit(join, proposed)
        except JoinRefused as error:
            # A node that rejoins keeps asking while it is needed, and logs the reason itself.
            transient_codes = ("NOT_READY", "NEEDED") if join.former_id else ("NOT_READY",)
            if error.refusal.code not in transient_codes:
                logger.warning("%s at %s may not join: %s", join.name, join.address, error)
            return error.refusal
        except PhantomError as error:
            why = f"{error.message}. {error.hint}" if error.hint else error.message
        # A node that rejoins must not return to an id whose removal may still commit.
        code = "IN_DOUBT" if join.former_id and proposed.is_set() else "NOT_READY"
        return Refusal(code, f"cannot add a node yet: {why}")

    async def _admit(self, join: Join, proposed: trio.Event) -> Welcome:
        seen = await self._membership.read()
        nodes = decide(seen, join)
        if nodes is not seen:
            await self._check_displaced(seen, join)
            proposed.set()
            nodes = await self._membership.update(nodes)
        node = self._node
        return Welcome(
            node.cluster.to_bytes(8, "big"),
            next(entry.id for entry in nodes.live.values() if entry.uuid == join.uuid),
            [list(founder) for founder in node.formation],
            node.bootstrap_record,
            nodes.encode(),
        )

    async def _check_displaced(self, seen: NodeList, join: Join) -> None:
        """Raise `JoinRefused` if the joiner takes the name or the address of a node in use."""
        former = seen.named(join.name)
        for entry in seen.live.values():
            if entry is former or self._roster.member(entry.id).state in AWAY:
                continue
            if str(self._membership.peer_address(entry.id)) == join.address:
                raise JoinRefused("ADDRESS_TAKEN", f"{entry.name} has the address {join.address}")
        if former is None:
            return
        if self._roster.member(former.id).state not in AWAY:
            raise JoinRefused("RUNNING", f"{former.name} is running, so it cannot be replaced")
        others = [
            member
            for member in self._roster.members()
            if member.report and member.state not in AWAY
        ]
        is_heard = any(member.report and former.id in member.report.linked for member in others)
        if is_heard or self._roster.away_s(former.id) < REPLACE_AFTER_S:
            raise JoinRefused("NOT_READY", f"has to make sure that the former {join.name} is gone")
        try:
            await self._membership.check_removal(former.id)
            if join.former_id:
                await self.check_rejoin(former.id)
        except Conflict, NoLeader:
            raise
        except Refused as error:
            raise JoinRefused("NEEDED", f"{error.message}. {error.hint}".strip()) from error
