# ruff: noqa: ARG001 - asking for `autojump_clock` makes waits pass at once
"""Links between nodes: validation of handshakes, dialling, reconnection and relaying."""

from dataclasses import replace
from typing import Any

import cbor2
import pytest
import trio
from kit.unit.fake_core import CLUSTER, FakeCore
from kit.unit.fake_world import FakeWorld
from trio.testing import MockClock, wait_all_tasks_blocked

from phantomdb.base.errors import IdentityTaken
from phantomdb.base.settings import Limits, Network
from phantomdb.base.world import Address
from phantomdb.control.cluster.detours.relay import Relay
from phantomdb.control.cluster.detours.service import Detours
from phantomdb.control.cluster.dialling import Dialler
from phantomdb.control.cluster.formation import LocalIdentity
from phantomdb.control.cluster.greetings import Greetings, MemberServices
from phantomdb.control.cluster.links import STREAMS, AddressSources, Links
from phantomdb.control.cluster.membership import Membership
from phantomdb.control.cluster.nodes import NodeEntry, NodeState
from phantomdb.core import FEATURES, REQUIRED_FEATURES, messages
from phantomdb.core.events import Answered, DialFailed, FirstMessage, LinkDown, LinkUp
from phantomdb.core.messages import Hello, MalformedMessage, Message, Refusal
from phantomdb.core.messages.detours import Splice, Spliced

NAME, OTHER = b"a" * 16, b"b" * 16
LIFE, TWIN = b"life" * 4, b"twin" * 4
HERE, THERE = Address("127.0.0.1", 7002), Address("127.0.0.1", 7003)


def hello(node: int, stream: int = 0, **fields: Any) -> Hello:
    """Return a peer's handshake message."""
    cluster = CLUSTER.to_bytes(8, "big")
    low, high = messages.PROTOCOL_MIN, messages.PROTOCOL_MAX
    said = Hello(low, high, "0.3.0", cluster, node, 1, NAME, stream, 1, LIFE, "", REQUIRED_FEATURES)
    return replace(said, **fields)


class Fixture:
    """The links of node 2 of three, over a fake reactor that the test drives."""

    def __init__(self, number: int = 2) -> None:
        world = FakeWorld(1)
        self.core = FakeCore(world)
        self.reactor = self.core.reactor()
        self.node = self.core.node(self.reactor, number)
        network: Any = world.network
        dialler = Dialler(self.reactor, network)
        self.rows: dict[int, Address] = {}
        self.list = [HERE, THERE]
        self.peer = THERE
        self.membership = Membership(self.node, LocalIdentity(b"", "", HERE, HERE, HERE))
        self.links = Links(
            self.node,
            self.reactor,
            dialler,
            world.random,
            Limits(),
            "0.1",
            where=AddressSources(Address("127.0.0.1", 7000 + number), self.rows.get, self.list),
            membership=self.membership,
        )
        detours = Detours(self.node, self.links, dialler, lambda: Network.LAN)
        self.relay = Relay(self.node, self.links, detours, dialler)
        self.greetings = Greetings(self.reactor, self._answer)
        self._connection = 0
        #: The name in the certificate that dialled peers present.
        self.certified: str | None = None
        self.reactor.on_event = self._take

    def _answer(self, message: Message) -> Message:
        raise MalformedMessage(f"{type(message).__name__} is not a request")

    def _take(self, event: object) -> None:
        match event:
            case LinkUp():
                self.links.on_link_up(event)
            case LinkDown():
                self.links.on_link_down(event)
            case _:
                raise AssertionError(event)

    def greet(self, said: Hello, certified: str | None = None) -> Message | None:
        """Send a Hello on a new connection, and return the refusal, if any."""
        self._connection += 1
        self.links.greeted(self._connection, said, certified)
        for connection, answer in self.core.take("say_last"):
            assert connection == self._connection
            return messages.decode(answer)
        return None

    def adopted(self) -> list[tuple[Any, ...]]:
        """Return (connection, peer, stream) for each stream adopted since the last call."""
        return [(conn, peer, at) for conn, (peer, *_), _, at, _ in self.core.take("adopt")]

    async def dialled(self) -> tuple[int, Hello]:
        """Return the token and the hello of the next dial."""
        dials: list[tuple[Any, ...]] = []
        with trio.fail_after(10):
            while not dials:
                await trio.sleep(0.01)
                dials = self.core.take("dial")
        [(token, to, said)] = dials
        assert to == str(self.peer)
        decoded = messages.decode(said)
        assert isinstance(decoded, Hello)
        return token, decoded

    async def answer(self, answer: Message) -> Hello:
        """Answer the pending dial, and return its Hello."""
        token, said = await self.dialled()
        self._connection += 1
        self.core.emit(Answered(token, self._connection, self.certified, messages.encode(answer)))
        await wait_all_tasks_blocked()
        return said


@pytest.fixture
def fixture() -> Fixture:
    return Fixture()


# Incoming connections.


async def test_two_streams_with_the_same_link_name_form_a_link(fixture: Fixture) -> None:
    assert fixture.greet(hello(1, 1)) is None
    assert fixture.greet(hello(1, 0)) is None
    said = fixture.core.said.copy()
    assert fixture.adopted() == [(1, 1, 1), (2, 1, 0)]
    for command, _, peer, link, stream, answer in said:
        assert (command, peer, link) == ("adopt", (1, 1, REQUIRED_FEATURES), NAME)
        own = messages.decode(answer)
        assert isinstance(own, Hello)
        assert (own.node, own.link, own.stream, own.features) == (2, NAME, stream, FEATURES)
    assert fixture.links.connected == frozenset()
    fixture.links.on_link_up(LinkUp(1, NAME))
    assert fixture.links.connected == {1}


@pytest.mark.parametrize(
    ("fields", "code"),
    [
        ({"cluster": bytes(8)}, "WRONG_CLUSTER"),
        ({"cluster": b""}, "WRONG_CLUSTER"),
        ({"protocol_min": messages.PROTOCOL_MAX + 1, "protocol_max": 99}, "WRONG_VERSION"),
        ({"protocol_min": 0, "protocol_max": messages.PROTOCOL_MIN - 1}, "WRONG_VERSION"),
        ({"node": 7}, "NOT_MEMBER"),
        ({"node": 2}, "NOT_MEMBER"),
        ({"stream": 2}, "WRONG_VERSION"),
    ],
)
def test_a_bad_hello_is_refused(fixture: Fixture, fields: dict[str, Any], code: str) -> None:
    answer = fixture.greet(replace(hello(1), **fields))
    assert isinstance(answer, Refusal)
    assert answer.code == code
    assert fixture.adopted() == []


def test_a_peer_that_lacks_any_required_feature_is_told_how_to_upgrade(fixture: Fixture) -> None:
    bits = [1 << it for it in range(64) if REQUIRED_FEATURES >> it & 1]
    assert len(bits) == 49
    for features in (0, *(FEATURES & ~bit for bit in bits)):
        answer = fixture.greet(hello(1, software="0.2.0", features=features))
        assert isinstance(answer, Refusal)
        assert answer.code == "WRONG_VERSION"
        assert "node 1 runs release 0.2.0" in answer.detail
        assert "Upgrade all nodes to 0.3.0 first, or stop all" in answer.detail
    assert fixture.adopted() == []


def test_a_repeated_stream_or_one_from_another_process_is_refused(fixture: Fixture) -> None:
    assert fixture.greet(hello(1, 0)) is None
    for again in (hello(1, 0), hello(1, 1, incarnation=2), hello(3, 1)):
        answer = fixture.greet(again)
        assert isinstance(answer, Refusal)
        assert answer.code == "NOT_MEMBER"
    # The streams of a failed link are forgotten.
    fixture.links.on_link_down(LinkDown(1, NAME, "it timed out"))
    assert fixture.greet(hello(1, 0)) is None


def test_a_short_link_name_is_malformed(fixture: Fixture) -> None:
    with pytest.raises(MalformedMessage, match="a link's name"):
        fixture.greet(hello(1, link=b"short"))


async def test_an_older_incarnation_and_a_copy_of_a_node_are_refused(
    fixture: Fixture,
) -> None:
    for stream in STREAMS:
        assert fixture.greet(hello(1, stream, incarnation=5)) is None
    fixture.links.on_link_up(LinkUp(1, NAME))
    for fields in ({"incarnation": 4}, {"incarnation": 5, "life": TWIN}):
        answer = fixture.greet(hello(1, link=OTHER, **fields))
        assert isinstance(answer, Refusal)
        assert answer.code == "TAKEN"
    for fields in ({"incarnation": 5}, {"incarnation": 6, "life": TWIN}):
        assert fixture.greet(hello(1, link=bytes([len(fields)]) * 16, **fields)) is None


async def test_a_second_process_is_refused_while_the_first_one_sends(
    fixture: Fixture, autojump_clock: MockClock
) -> None:
    for stream in STREAMS:
        fixture.greet(hello(1, stream))
    fixture.links.on_link_up(LinkUp(1, NAME))
    second = hello(1, link=OTHER, incarnation=2, life=TWIN)
    for code in ("NOT_READY", "TAKEN"):
        fixture.links.heard(1)
        assert fixture.greet(second).code == code
        await trio.sleep(1.5)
    await trio.sleep(1)
    assert fixture.greet(second) is None, "the first has fallen silent: it was a restart"


def test_links_follow_the_list_of_nodes(fixture: Fixture) -> None:
    nodes = fixture.membership.nodes.with_joiner(NodeEntry(0, b"", "n4", "h:4"))
    fixture.membership.adopt(replace(nodes.with_state(1, NodeState.REMOVED), version=1))
    assert fixture.greet(hello(1)) == Refusal("REMOVED", "n1 was removed from this cluster")
    assert fixture.greet(hello(4)) is None


def test_an_early_or_invalid_first_message_closes_the_connection(fixture: Fixture) -> None:
    early = FirstMessage(8, "127.0.0.1:9", None, messages.encode(hello(1)))
    fixture.greetings.heard(early)
    assert fixture.core.take("close") == [(8,)], "it has no links yet"
    fixture.greetings.services = MemberServices(fixture.links, fixture.membership, None, None, None)
    fixture.greetings.heard(early)
    assert fixture.adopted() == [(8, 1, 0)]
    for message in (b"", b"GET /", messages.encode(Refusal("TAKEN", ""))):
        fixture.greetings.heard(FirstMessage(9, "127.0.0.1:9", None, message))
        assert fixture.core.take("close") == [(9,)]


def test_a_certificate_must_name_the_member_that_presents_it(fixture: Fixture) -> None:
    answer = fixture.greet(hello(1), certified="n3")
    assert answer == Refusal("NOT_MEMBER", "the certificate is for n3, but node 1 is n1")
    assert fixture.greet(hello(1), certified="n1") is None
    assert fixture.adopted() == [(2, 1, 0)]


def test_a_node_that_has_moved_is_dialled_at_its_announced_address(fixture: Fixture) -> None:
    first, second, listed = (Address("10.0.0.3", port) for port in (1, 2, 3))
    assert fixture.links.addresses(3) == [THERE]
    fixture.list[:] = [Address("127.0.0.1", 7001), HERE, listed]
    assert fixture.links.addresses(3) == [THERE, listed], "other nodes' addresses are left out"
    fixture.rows[3] = first
    assert fixture.links.addresses(3) == [first, THERE, listed]
    fixture.greet(hello(3, address=str(second)))
    assert fixture.links.addresses(3) == [second, first, THERE, listed]
    assert second not in fixture.links.addresses(1)
    # A refused Hello changes no address.
    fixture.greet(hello(3, address="6.6.6.6:6", cluster=b"other"))
    fixture.greet(hello(3, address="6.6.6.6:6"), certified="n1")
    assert fixture.links.addresses(3) == [second, first, THERE, listed]


@pytest.mark.parametrize("address", ["nowhere", "a:b", "1.2.3.4:99999", [1]])
def test_a_hello_with_an_invalid_address_is_malformed(address: str) -> None:
    said = cbor2.loads(messages.encode(hello(1, address="a:1")))
    assert messages.decode(cbor2.dumps(said)) == hello(1, address="a:1")
    with pytest.raises(MalformedMessage):
        messages.decode(cbor2.dumps([*said[:-1], address]))


# Dialling.


@pytest.fixture
async def dialling(nursery: trio.Nursery) -> Fixture:
    """Return node 2, which keeps a link to node 3."""
    made = Fixture()
    nursery.start_soon(made.reactor.run)
    nursery.start_soon(made.links.keep, 3)
    return made


async def up(fixture: Fixture) -> bytes:
    """Complete the pending dial, and return the link's name."""
    first = await fixture.answer(hello(3, link=b"of its own"))
    second = await fixture.answer(hello(3, link=b"of its own"))
    assert (first.link, first.stream, second.stream) == (second.link, 0, 1)
    assert [(peer, at) for _, peer, at in fixture.adopted()] == [(3, 0), (3, 1)]
    fixture.core.emit(LinkUp(3, first.link))
    await wait_all_tasks_blocked()
    assert fixture.links.connected == {3}
    return first.link


async def test_a_dialled_peer_that_lacks_a_required_feature_is_refused(
    dialling: Fixture, autojump_clock: MockClock, caplog: pytest.LogCaptureFixture
) -> None:
    await dialling.answer(hello(3, software="0.2.0", features=REQUIRED_FEATURES - 1))
    assert "WRONG_VERSION: node 3 runs release 0.2.0" in caplog.text
    assert dialling.adopted() == []


async def test_a_link_that_fails_is_dialled_again(
    dialling: Fixture, autojump_clock: MockClock
) -> None:
    link = await up(dialling)
    await trio.sleep(1_000)
    assert dialling.core.take("dial") == []
    dialling.core.emit(LinkDown(3, link, "the peer has hung up"))
    await trio.sleep(1)
    assert await up(dialling) != link


async def test_a_peer_that_has_connected_meanwhile_is_not_dialled_again(
    dialling: Fixture, autojump_clock: MockClock
) -> None:
    token, _ = await dialling.dialled()
    for stream in STREAMS:
        assert dialling.greet(hello(3, stream)) is None
    dialling.core.emit(LinkUp(3, NAME))
    dialling.core.emit(DialFailed(token, "refused"))
    await trio.sleep(1_000)
    assert dialling.core.take("dial") == []
    assert dialling.links.connected == {3}


async def test_a_failed_dial_is_retried_with_backoff(
    dialling: Fixture, autojump_clock: MockClock
) -> None:
    waits = []
    for _ in range(12):
        before = trio.current_time()
        token, _ = await dialling.dialled()
        waits.append(trio.current_time() - before)
        dialling.core.emit(DialFailed(token, "refused"))
        await wait_all_tasks_blocked()
    assert waits[0] < 0.1 < max(waits[1:3]) < 0.5
    assert all(1.4 < wait < 4.6 for wait in waits[7:])


async def test_a_peer_that_refuses_is_asked_again_and_its_connection_closed(
    dialling: Fixture, autojump_clock: MockClock
) -> None:
    await dialling.answer(Refusal("NOT_MEMBER", "go away"))
    assert len(dialling.core.take("close")) == 1
    await trio.sleep(1)
    await up(dialling)


@pytest.mark.parametrize(
    "wrong", [hello(1), hello(3, cluster=bytes(8)), Refusal("WRONG_CLUSTER", "")]
)
async def test_an_answer_from_the_wrong_node_or_cluster_is_rejected(
    dialling: Fixture, wrong: Message, autojump_clock: MockClock
) -> None:
    await dialling.answer(wrong)
    assert dialling.adopted() == []
    assert len(dialling.core.take("close")) == 1


async def test_streams_of_two_incarnations_make_no_link(
    dialling: Fixture, autojump_clock: MockClock
) -> None:
    await dialling.answer(hello(3))
    await dialling.answer(hello(3, incarnation=2))
    assert len(dialling.adopted()) == 1
    assert len(dialling.core.take("close")) == 2


async def test_a_link_that_does_not_come_up_is_given_up(
    dialling: Fixture, autojump_clock: MockClock
) -> None:
    first = await dialling.answer(hello(3))
    await dialling.answer(hello(3))
    dialling.core.emit(LinkDown(3, first.link, "it timed out"))
    await wait_all_tasks_blocked()
    assert len(dialling.core.take("close")) == 2
    await trio.sleep(1)
    assert dialling.adopted() != []
    await up(dialling)


async def test_a_process_ends_if_its_identity_is_taken(autojump_clock: MockClock) -> None:
    made = Fixture()
    with pytest.RaisesGroup(IdentityTaken):
        async with trio.open_nursery() as nursery:
            nursery.start_soon(made.reactor.run)
            nursery.start_soon(made.links.keep, 3)
            await made.answer(Refusal("TAKEN", "node 2 was copied"))


async def test_the_node_with_the_higher_number_dials_later(autojump_clock: MockClock) -> None:
    made = Fixture(3)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(made.reactor.run)
        nursery.start_soon(made.links.keep, 2)
        await trio.sleep(0.9)
        assert made.core.take("dial") == []
        await trio.sleep(0.2)
        assert len(made.core.take("dial")) == 1
        nursery.cancel_scope.cancel()


async def test_finishing_waits_for_peers_to_disconnect_and_accepts_no_new_link(
    dialling: Fixture, autojump_clock: MockClock
) -> None:
    link = await up(dialling)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(dialling.links.finish)
        await trio.sleep(10)
        assert dialling.core.take("finish_links") == [()]
        assert dialling.greet(hello(1)) is None
        assert len(dialling.core.take("close")) == 1
        dialling.core.emit(LinkDown(3, link, "the peer has hung up"))
    await trio.sleep(100)
    assert dialling.core.take("dial") == []


# Relaying.


@pytest.mark.parametrize(
    ("asked", "certified", "routed", "why"),
    [
        (Splice(1, LIFE, 3), "n1", None, None),
        (Splice(1, TWIN, 3), None, None, "not a linked member"),
        (Splice(1, LIFE, 3), "n3", None, "not a linked member"),
        (Splice(9, b"", 3), None, None, "not a linked member"),
        (Splice(1, LIFE, 9), None, None, "no direct link to node 9"),
        (Splice(1, LIFE, 2), None, None, "no direct link to node 2"),
        (Splice(1, LIFE, 1), None, None, "the target is the sender"),
        (Splice(1, LIFE, 3), None, 1, "no direct link to node 1"),
        (Splice(1, LIFE, 3), None, 3, "no direct link to node 3"),
    ],
)
async def test_a_node_relays_only_between_members_and_for_one_hop(asked, certified, routed, why):
    made = Fixture()
    for peer in (1, 3):
        for stream in STREAMS:
            made.greet(hello(peer, stream, via=4 if peer == routed else 0))
        made.links.on_link_up(LinkUp(peer, NAME))
    first = FirstMessage(connection=77, whence="there", certified=certified, message=b"")
    await made.relay.splice(first, asked)
    if why is None:
        assert made.core.take("splice") == [(77, str(THERE), messages.encode(Spliced()))]
    else:
        [(_, refusal)] = made.core.take("say_last")
        assert why in messages.decode(refusal).detail
        assert made.core.take("splice") == []


async def test_a_relay_cannot_pose_as_the_node_behind_it(nursery, autojump_clock, caplog):
    made = Fixture()
    nursery.start_soon(made.reactor.run)
    nursery.start_soon(made.links.connect, 3, 1)
    for command, answer in (("dial", Spliced()), ("dial_through", hello(3))):
        await trio.sleep(0.1)
        for connection, (token, *_) in enumerate(made.core.take(command)):
            made.core.emit(Answered(token, connection, "n1", messages.encode(answer)))
    await trio.sleep(0.1)
    assert (made.adopted(), len(made.core.take("close"))) == ([], 2)
    assert "the certificate is for n1, but node 3 is n3" in caplog.text
