"""A new node's side of a join: finds a member and asks it until it is admitted or refused.

Every round probes all addresses at once, and then sends `Join` to one member at a time, so that a
node never enters two clusters.
"""

import math
from dataclasses import replace

import trio

from phantomdb.base.errors import Refused, UsageError
from phantomdb.base.world import Address
from phantomdb.control.cluster.formation import (
    ROUND_S,
    Ask,
    LocalIdentity,
    Waiting,
    cluster_of,
    try_asking,
)
from phantomdb.control.cluster.joining.admission import ADMIT_S
from phantomdb.control.cluster.joining.discovery import Discovery
from phantomdb.control.cluster.nodes import NodeList
from phantomdb.core import FEATURES, Node, messages
from phantomdb.core.messages import Form, MalformedMessage, Probe, Refusal
from phantomdb.core.messages.membership import Join, Welcome

_HINTS = {
    "NAME_TAKEN": "Give this node another --name. If that node has lost its data, add --replace.",
    "NO_SUCH_NAME": "Correct --name, or leave out --replace to add a node.",
    "RUNNING": "Stop the old node first, or give this one another --name without --replace.",
    "ADDRESS_TAKEN": "Set --listen-peer or --advertise-peer to an address of this node alone.",
    "COPIED": "Start a new node with an empty data directory.",
    "WRONG_NAME": "Give the node a certificate for its own name.",
    "WRONG_VERSION": "Install the release that the cluster runs.",
    "FULL": "Remove a node first.",
}


async def probe_all(ask: Ask, addresses: list[Address]) -> dict[Address, int | str]:
    """Return for each address the id of its node's cluster, or why there is none."""
    probe = Probe(b"", b"", messages.PROTOCOL_MIN, messages.PROTOCOL_MAX)
    clusters: dict[Address, int | str] = dict.fromkeys(addresses, "belongs to no cluster yet")

    async def probe_one(address: Address) -> None:
        answer = await try_asking(ask, address, probe)
        if isinstance(answer, Form | str):
            clusters[address] = cluster_of(answer) if isinstance(answer, Form) else answer

    async with trio.open_nursery() as nursery:
        for address in addresses:
            nursery.start_soon(probe_one, address)
    return clusters


async def has_cluster(discovery: Discovery, ask: Ask, own: Address) -> bool:
    """Whether discovery leads to a running cluster now."""
    await trio.sleep(discovery.warm_up_s)
    others = [address for address in (await discovery.find()).addresses if address != own]
    return any(isinstance(answer, int) for answer in (await probe_all(ask, others)).values())


def join_request(own: LocalIdentity, labels: dict[str, str], *, replaces: bool) -> Join:
    """Return this node's request to join."""
    protocols = messages.PROTOCOL_MIN, messages.PROTOCOL_MAX
    return Join(own.uuid, own.name, str(own.peer), labels, FEATURES, *protocols, replaces)


def store_welcome(directory: str, welcome: Welcome, nodes: NodeList) -> None:
    """Durably turn an empty directory into the directory of the node that a member has admitted."""
    Node.form(
        directory,
        int.from_bytes(welcome.cluster, "big"),
        welcome.node,
        welcome.founders,
        bootstrap_record=welcome.bootstrap_record,
        peers=nodes.for_core(),
    )


class NotAdmitted(Exception):
    """The joiner's patience has run out, and none of its requests can take effect."""


class Joiner:
    """Joins one empty node to an existing cluster."""

    def __init__(self, join: Join, discovery: Discovery, ask: Ask, *, rejoins: int = 0) -> None:
        """`rejoins` is the ID of the cluster that the node rejoins, or 0.

        A node that rejoins asks no other cluster, and waits while its own still needs its old data.
        """
        self._rejoins = rejoins
        self._join = join
        self._discovery = discovery
        self._ask = ask
        self._may_be_admitted = False
        #: The sources and addresses that have not led to a cluster, and why.
        self.missing: dict[str, str] = {}

    async def run(self, patience_s: float = math.inf) -> tuple[Welcome, NodeList]:
        """Return once a member has admitted this node. Raises `Refused` or `UsageError`.

        Raises `NotAdmitted` after `patience_s`, unless the outcome of a request is unknown.
        """
        deadline = trio.current_time() + patience_s
        waiting = Waiting()
        while (admitted := await self._round()) is None:
            waiting.say(self.missing)
            if trio.current_time() >= deadline and not self._may_be_admitted:
                raise NotAdmitted
            await trio.sleep(ROUND_S)
        return admitted

    async def _round(self) -> tuple[Welcome, NodeList] | None:
        found = await self._discovery.find()
        others = [address for address in found.addresses if str(address) != self._join.address]
        answers = await probe_all(self._ask, others)
        for at, cluster in answers.items():
            if isinstance(cluster, int) and self._rejoins not in (0, cluster):
                answers[at] = "belongs to another cluster"
        members = {at: cluster for at, cluster in answers.items() if isinstance(cluster, int)}
        # Anyone can send a beacon, so beacons prove nothing about the operator's intent.
        named = {cluster: at for at, cluster in members.items() if not found.addresses[at]}
        if len(named) > 1:
            which = " and ".join(f"{at} ({cluster:016x})" for cluster, at in named.items())
            raise UsageError(
                f"--join leads to different clusters: {which}", hint="Name the nodes of only one."
            )
        missing = found.problems | {
            str(at): answer for at, answer in answers.items() if isinstance(answer, str)
        }
        for address in members:
            answer = await self._request(address, found.addresses[address])
            if not isinstance(answer, str):
                self.missing = {}
                return answer
            missing[str(address)] = answer
            self.missing |= missing
        self.missing = missing or {"a member": "--join leads only to this node"}
        return None

    async def _request(self, address: Address, lan: str) -> tuple[Welcome, NodeList] | str:
        """Return a member's admission, or why to ask again. Raises `Refused`."""
        join = replace(self._join, lan=lan)
        answer = await try_asking(self._ask, address, join, timeout_s=ADMIT_S + 1)
        self._may_be_admitted |= not isinstance(answer, Refusal) or answer.code == "IN_DOUBT"
        if isinstance(answer, str):
            return "does not answer requests to join"
        transient_codes = ("NOT_READY", "NEEDED", "IN_DOUBT") if self._rejoins else ("NOT_READY",)
        if isinstance(answer, Refusal) and answer.code in transient_codes:
            return answer.detail
        if isinstance(answer, Refusal):
            raise Refused(
                f"{address} refuses {join.name}: {answer.detail}", hint=_HINTS.get(answer.code, "")
            )
        if not isinstance(answer, Welcome):
            return f"answers with {type(answer).__name__}"
        try:
            nodes = NodeList.decode(answer.nodes)
        except MalformedMessage as error:
            return str(error)
        own = nodes.live.get(answer.node)
        is_founder = any(answer.node == node for node, *_ in answer.founders)
        if own is None or own.uuid != join.uuid or is_founder:
            return "sends a list of nodes without this one"
        return answer, nodes
