"""Links between nodes: dialling, validating peers, and tracking which links are up.

The reactor moves a link's bytes on two streams: 0 for consensus and control, and 1 for bulk data,
so that a large result never delays a vote. The handshake is one `Hello` each way on each stream.

Both nodes of a pair dial, the one with the lower ID first and the other a second later. The newest
link wins. A failed link is redialled after 0.1 to 3 s, one attempt at a time. `detours` replaces
a link that is silent or stays down.

A data directory that was copied and started twice could vote twice. So each node remembers every
peer's newest incarnation, and refuses an older one or a second process with the same one (TAKEN).
It also refuses a newer one for as long as the linked process keeps sending. The refused process
exits.

Two nodes that disagree on who is a member exchange their lists of nodes. That is how a node that
was away learns of joiners, or of its own removal.
"""

import hmac
import logging
import math
from collections import defaultdict
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace

import trio

from phantomdb.base.errors import IdentityTaken
from phantomdb.base.settings import Limits
from phantomdb.base.world import Address, Random
from phantomdb.control.cluster.dialling import Dialler, LinkRefused
from phantomdb.control.cluster.membership import Membership, too_old
from phantomdb.core import FEATURES, REQUIRED_FEATURES, Node, Reactor, Stream, messages
from phantomdb.core.events import Answered, LinkDown, LinkUp
from phantomdb.core.messages import Hello, MalformedMessage, Message, Refusal
from phantomdb.core.messages.detours import DIRECT, Splice
from phantomdb.core.messages.membership import NodeListUpdate

logger = logging.getLogger("phantomdb.cluster.links")

#: Streams of a pair of nodes.
STREAMS = (0, 1)
#: The length of a link's ID.
NAME_BYTES = 16
_RETRY_FIRST_S = 0.1
_RETRY_MAX_S = 3.0
_HIGHER_DIALS_AFTER_S = 1.0
#: A linked process that has sent no control message for this long may have been restarted.
_SILENT_S = 2.0
#: A message this long after a rival's first `Hello` was sent while both processes ran.
_OVERLAP_S = 1.0


@dataclass(slots=True, eq=False)
class _Peer:
    """The state of the link to a peer."""

    #: The address from the peer's last `Hello`.
    advertised: Address | None = None
    #: When its last control message arrived.
    heard_at: float = -math.inf
    #: The process token of another process that claims to be this peer, and when it first did.
    rival: tuple[bytes, float] = (b"", 0.0)
    #: The ID of the link that is up.
    up: bytes | None = None
    #: When that link came up, and its relay.
    up_at: float = -math.inf
    via: int = DIRECT
    #: Set, and replaced, whenever a link of this peer has come or gone.
    changed: trio.Event = field(default_factory=trio.Event)

    def change(self, up: bytes | None) -> None:
        self.up = up
        self.changed.set()
        self.changed = trio.Event()


@dataclass(slots=True, eq=False)
class _PendingLink:
    """A link whose handshake is incomplete: the claimed peer, and the streams so far."""

    node: int
    incarnation: int
    life: bytes
    via: int
    streams: set[int] = field(default_factory=set)


@dataclass(frozen=True, slots=True)
class AddressSources:
    """Sources of peer addresses other than the links themselves."""

    #: This node's advertised peer address.
    own: Address
    #: Returns the address in a member's row of the system group.
    in_rows: Callable[[int], Address | None]
    #: The list that this node was started with.
    join: Sequence[Address] = ()


class Links:
    """All links of a node, whoever dialled them; at most one is up for each peer."""

    def __init__(
        self,
        node: Node,
        reactor: Reactor,
        dialler: Dialler,
        random: Random,
        limits: Limits,
        software: str,
        *,
        where: AddressSources,
        membership: Membership,
    ) -> None:
        self._membership = membership
        self._node = node
        self._reactor = reactor
        self._dialler = dialler
        self._random = random
        self._limits = limits
        self._software = software
        self._address_sources = where
        self._peers: defaultdict[int, _Peer] = defaultdict(_Peer)
        self._pending: dict[bytes, _PendingLink] = {}
        #: A random value that distinguishes this process from any other with the same directory.
        #: Messages call it `life`.
        self._process_token = random.randbytes(16)
        #: Each peer's newest incarnation, with that process's token.
        self._newest_processes: dict[int, tuple[int, bytes]] = {}
        self._is_finishing = False

    @property
    def connected(self) -> frozenset[int]:
        """Peers that are linked."""
        return frozenset(number for number, peer in self._peers.items() if peer.up is not None)

    def routes(self, silent_s: float) -> dict[int, int]:
        """Return the relay, or `DIRECT`, of each link that has not been silent for so long."""
        since = trio.current_time() - silent_s
        return {
            number: peer.via
            for number, peer in self._peers.items()
            if peer.up is not None and max(peer.heard_at, peer.up_at) > since
        }

    def is_linked_process(self, number: int, process_token: bytes, certified: str | None) -> bool:
        """Whether a process token and a certificate's name are those of a linked peer."""
        name, _ = self._node.members.get(number, ("", ""))
        _, linked_token = self._newest_processes.get(number, (0, b""))
        is_known = bool(linked_token) and hmac.compare_digest(linked_token, process_token)
        return number in self.connected and is_known and certified in (None, name)

    async def finish(self) -> None:
        """Flush and half-close all links, and wait until the peers have closed them.

        Closing at once would reset the connections and lose the last responses.
        """
        self._is_finishing = True
        self._reactor.finish_links()
        for peer in list(self._peers.values()):
            while peer.up is not None:
                await peer.changed.wait()

    # Events from the reactor.

    def on_link_up(self, event: LinkUp) -> None:
        """Record that a link is up."""
        link, peer = self._pending.pop(event.link, None), self._peers[event.peer]
        peer.via, peer.up_at = link.via if link else DIRECT, trio.current_time()
        if peer.via == DIRECT:
            logger.info("peer %d is up", event.peer)
        else:
            logger.warning("peer %d is up, but only through peer %d", event.peer, peer.via)
        peer.change(event.link)
        self._membership.send_list(event.peer)

    def heard(self, peer: int) -> None:
        """Record that a peer's control plane has sent a message."""
        self._peers[peer].heard_at = trio.current_time()

    def on_link_down(self, event: LinkDown) -> None:
        """Record that a link is down, or failed during its handshake."""
        self._pending.pop(event.link, None)
        peer = self._peers[event.peer]
        if peer.up == event.link:
            logger.info("peer %d is down: %s", event.peer, event.why)
            peer.change(None)
        else:
            logger.debug("a link to peer %d failed: %s", event.peer, event.why)
            peer.change(peer.up)

    def greeted(self, connection: int, hello: Hello, certified: str | None) -> None:
        """Accept a stream that a peer has dialled, or send it a `Refusal`.

        `certified` is the node named by the peer's certificate, if links use TLS. Raises
        `MalformedMessage` for an invalid link ID.
        """
        if self._is_finishing:
            self._reactor.close(connection)
            return
        refusal = self._refusal(hello, certified)
        if refusal is None and len(hello.link) != NAME_BYTES:
            raise MalformedMessage(f"a link's name has {NAME_BYTES} bytes, not {len(hello.link)}")
        if refusal is not None:
            logger.warning("peer %d refused: %s: %s", hello.node, refusal.code, refusal.detail)
        elif not self._adopt(connection, hello, self._hello(hello.link, hello.stream)):
            refusal = Refusal("NOT_MEMBER", "this stream is already connected")
        if refusal is not None:
            self._reactor.send_and_close(connection, messages.encode(refusal))

    def _adopt(self, connection: int, hello: Hello, answer: Hello | None) -> bool:
        """Add a connection to its link as a stream. Return false if it conflicts with another."""
        link = self._pending.get(hello.link)
        if link is None:
            link = _PendingLink(hello.node, hello.incarnation, hello.life, hello.via)
        is_same = (link.node, link.incarnation) == (hello.node, hello.incarnation)
        if hello.stream in link.streams or not is_same:
            return False
        if hello.address:
            self._peers[hello.node].advertised = Address.parse(hello.address)
        self._pending[hello.link] = link
        self._node.announced[hello.node] = hello.features
        link.streams.add(hello.stream)
        if len(link.streams) == len(STREAMS):
            self._newest_processes[hello.node] = (link.incarnation, link.life)
        stream = Stream(
            connection, hello.node, hello.incarnation, hello.features, hello.link, hello.stream
        )
        self._reactor.adopt(stream, messages.encode(answer) if answer else None)
        return True

    # Dialling.

    async def run(self) -> None:
        """Keep a link to every other node of the list until cancelled. Raises as `keep` does."""
        scopes: dict[int, trio.CancelScope] = {}

        async def keep_in(scope: trio.CancelScope, number: int) -> None:
            with scope:
                await self.keep(number)

        async with trio.open_nursery() as nursery:
            while True:
                nodes = self._membership.nodes
                for number in sorted(nodes.live.keys() - scopes.keys() - {self._node.id}):
                    scopes[number] = trio.CancelScope()
                    nursery.start_soon(keep_in, scopes[number], number)
                for number in sorted(scopes.keys() - nodes.live.keys()):
                    scopes.pop(number).cancel()
                await self._membership.changed(nodes.version)

    async def keep(self, number: int) -> None:
        """Keep a link to a peer up until this node finishes.

        Raises `IdentityTaken` if the peer knows another process as this node.
        """
        peer = self._peers[number]
        later_s = _HIGHER_DIALS_AFTER_S if number < self._node.id else 0.0
        retry_s = 0.0
        await trio.sleep(later_s)
        while not self._is_finishing:
            while peer.up is not None:
                await peer.changed.wait()
                retry_s = _RETRY_FIRST_S + later_s
            # A link that the peer has dialled may be about to come up.
            await trio.sleep(retry_s * (0.5 + self._random.random()))
            retry_s = min(max(retry_s * 2, _RETRY_FIRST_S), _RETRY_MAX_S)
            if number not in self.connected:
                await self.connect(number, DIRECT)

    async def connect(self, number: int, via: int) -> None:
        """Make one attempt at a new link, which replaces the current one. Raises as `keep` does."""
        peer = self._peers[number]
        old = peer.up
        for address in self.addresses(number if via == DIRECT else via):
            if peer.up not in (None, old) or self._is_finishing:
                break
            try:
                await self._dial(number, address, via)
            except (OSError, trio.TooSlowError) as error:
                logger.debug("peer %d at %s: %r", number, address, error)
            except (LinkRefused, MalformedMessage) as error:
                logger.warning("peer %d at %s: %s", number, address, error)

    def addresses(self, number: int) -> list[Address]:
        """Return the addresses at which a peer may be, the most recent first.

        A node that has moved announces its address when it dials. If all nodes have moved, only the
        `--join` list has the new addresses.
        """
        entries = {
            entry.id: Address.parse(entry.address) for entry in self._membership.nodes.entries
        }
        newest = [
            self._peers[number].advertised,
            self._address_sources.in_rows(number),
            entries.get(number),
        ]
        others = {self._address_sources.own, *(entries[n] for n in entries if n != number)}
        others |= {
            peer.advertised
            for n, peer in self._peers.items()
            if n != number and peer.advertised is not None
        }
        listed = [address for address in self._address_sources.join if address not in others]
        # A later node may have been given the address of one that is down.
        in_use = {
            self._address_sources.own,
            *(self._peers[n].advertised for n in self.connected if n != number),
        }
        known = [address for address in newest if address is not None and address not in in_use]
        return list(dict.fromkeys([*known, *listed]))

    async def _dial(self, number: int, address: Address, via: int) -> None:
        """Dial all streams of one link, and return once it is up or another is."""
        name, peer = self._random.randbytes(NAME_BYTES), self._peers[number]
        old, hellos = peer.up, [replace(self._hello(name, stream), via=via) for stream in STREAMS]
        answers: dict[int, Answered] = {}
        try:
            with trio.fail_after(self._limits.handshake_s):
                if via != DIRECT:
                    await self._dial_through(address, number, hellos, answers)
                for sent in hellos:
                    if via == DIRECT and peer.up not in (None, old):
                        return
                    if via == DIRECT:
                        answers[sent.stream] = await self._dialler.dial(address, sent)
                    await self._on_answer(number, address, sent, answers[sent.stream])
                while name in self._pending:
                    await peer.changed.wait()
        finally:
            if peer.up != name:
                for answered in answers.values():
                    self._reactor.close(answered.connection)

    async def _dial_through(
        self, relay: Address, target: int, hellos: Sequence[Hello], answers: dict[int, Answered]
    ) -> None:
        """Dial all streams at once: one by one, they would miss the deadline on a slow network."""
        request = Splice(self._node.id, self._process_token, target)

        async def dial(hello: Hello) -> None:
            answers[hello.stream] = await self._dialler.dial_through(relay, request, hello)

        try:
            async with trio.open_nursery() as nursery:
                for hello in hellos:
                    nursery.start_soon(dial, hello)
        except BaseExceptionGroup as group:
            errors = [
                exception
                for exception in group.exceptions
                if not isinstance(exception, trio.Cancelled)
            ]
            raise (errors[0] if errors else group) from None

    async def _on_answer(
        self, number: int, address: Address, sent: Hello, answered: Answered
    ) -> None:
        answer = messages.decode(answered.message)
        if isinstance(answer, Refusal) and self._may_know_other_nodes(answer):
            await self._exchange_lists(address)
        checked = self._checked_hello(answer, number, answered.certified)
        # The peer supplies its identity, but the dialler names the link.
        hello = replace(checked, link=sent.link, stream=sent.stream, via=sent.via)
        if not self._adopt(answered.connection, hello, None):
            raise LinkRefused("the peer restarted during the handshake")

    def _may_know_other_nodes(self, refusal: Refusal) -> bool:
        """Whether a refusal may come from a node with another version of the list of nodes."""
        has_changed = self._membership.nodes.version > 0
        return refusal.code == "REMOVED" or (refusal.code == "NOT_MEMBER" and has_changed)

    async def _exchange_lists(self, address: Address) -> None:
        answer = await self._dialler.ask(address, self._membership.message())
        if isinstance(answer, NodeListUpdate):
            self._membership.on_update(answer)

    def _hello(self, link: bytes, stream: int) -> Hello:
        node = self._node
        return Hello(
            messages.PROTOCOL_MIN,
            messages.PROTOCOL_MAX,
            self._software,
            node.cluster.to_bytes(8, "big"),
            node.id,
            node.incarnation,
            link,
            stream,
            node.hlc(),
            self._process_token,
            str(self._address_sources.own),
            FEATURES,
        )

    def _checked_hello(self, answer: Message, peer: int, certified: str | None) -> Hello:
        if isinstance(answer, Refusal) and answer.code == "TAKEN":
            raise IdentityTaken(
                f"node {peer} is linked to another process with this identity: {answer.detail}",
                hint="Run only one process per data directory. A copy is not a new node.",
            )
        if isinstance(answer, Refusal):
            raise LinkRefused(f"{answer.code}: {answer.detail}")
        if not isinstance(answer, Hello):
            raise LinkRefused(f"it answers with {type(answer).__name__}")
        refusal = self._refusal(answer, certified)
        if refusal is None and answer.node != peer:
            refusal = Refusal(
                "NOT_MEMBER", f"expected node {peer}, but node {answer.node} answered"
            )
        if refusal is not None:
            raise LinkRefused(f"{refusal.code}: {refusal.detail}")
        return answer

    # Validation of peers.

    def _refusal(self, hello: Hello, certified: str | None) -> Refusal | None:
        """Return the reason to reject a peer, if any."""
        node = self._node
        if hello.cluster != node.cluster.to_bytes(8, "big"):
            return Refusal("WRONG_CLUSTER", f"this is cluster {node.cluster:016x}")
        low = max(hello.protocol_min, messages.PROTOCOL_MIN)
        high = min(hello.protocol_max, messages.PROTOCOL_MAX)
        if low > high:
            spoken = f"{messages.PROTOCOL_MIN} to {messages.PROTOCOL_MAX}"
            return Refusal("WRONG_VERSION", f"this node speaks protocol {spoken}")
        if REQUIRED_FEATURES & ~hello.features:
            release = f"release {hello.software}"
            return Refusal("WRONG_VERSION", too_old(f"node {hello.node}", release))
        if hello.stream not in STREAMS:
            return Refusal("WRONG_VERSION", f"there is no stream {hello.stream}")
        if (nodes := self._membership.nodes).is_removed(hello.node):
            return Refusal("REMOVED", f"{nodes.name_of(hello.node)} was removed from this cluster")
        if hello.node == node.id or hello.node not in nodes.live:
            return Refusal("NOT_MEMBER", f"node {hello.node} is not another member of this cluster")
        name, _ = node.members[hello.node]
        if certified not in (None, name):
            why = f"the certificate is for {certified}, but node {hello.node} is {name}"
            return Refusal("NOT_MEMBER", why)
        taken = self._why_taken(hello.node, hello.incarnation, hello.life)
        return Refusal("TAKEN", taken) if taken else self._refuse_rival(hello)

    def _refuse_rival(self, hello: Hello) -> Refusal | None:
        """Refuse a second process while the linked one is alive. A restart ends the first."""
        peer, (_, linked_token) = (
            self._peers[hello.node],
            self._newest_processes.get(hello.node, (0, b"")),
        )
        if peer.up is None or hello.life == linked_token or peer.heard_at == -math.inf:
            return None
        now = trio.current_time()
        if peer.rival[0] != hello.life:
            peer.rival = (hello.life, now)
        if now - peer.heard_at > _SILENT_S:
            return None
        if peer.heard_at > peer.rival[1] + _OVERLAP_S:
            return Refusal("TAKEN", f"node {hello.node} is running, so this is a copy of it")
        return Refusal("NOT_READY", f"another process of node {hello.node} is still linked")

    def _why_taken(self, peer: int, incarnation: int, process_token: bytes) -> str:
        """Return why a process cannot be the peer's current one, or "" if it can."""
        newest, newest_token = self._newest_processes.get(peer, (0, b""))
        if incarnation < newest:
            return f"node {peer} was started {newest} times, and this is start {incarnation}"
        if incarnation == newest and newest_token and process_token != newest_token:
            return f"node {peer} was copied before its start {incarnation}"
        return ""
