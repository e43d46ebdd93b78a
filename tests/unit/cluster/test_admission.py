# ruff: noqa: ARG001 - asking for `autojump_clock` makes waits pass at once
"""Joiners and members in a world in memory: discovery, concurrent joins, and refusals."""

from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest
import trio
from kit.unit.fake_world import FakeNetwork
from trio.testing import MockClock

from phantomdb.base.errors import Conflict, NoLeader, Refused, UsageError
from phantomdb.base.settings import Source
from phantomdb.base.world import Address
from phantomdb.control.cluster.availability.roster import MemberView
from phantomdb.control.cluster.formation import LocalIdentity, cluster_of
from phantomdb.control.cluster.joining.admission import Admission
from phantomdb.control.cluster.joining.discovery import ADDRESSES_MAX, Discovery
from phantomdb.control.cluster.joining.joiner import Joiner, has_cluster
from phantomdb.control.cluster.membership import Membership
from phantomdb.control.cluster.nodes import NodeList, NodeState
from phantomdb.core import FEATURES, REQUIRED_FEATURES, messages
from phantomdb.core.messages import Form, MalformedMessage
from phantomdb.core.messages.membership import Beacon, Join, NodeListUpdate
from phantomdb.core.rows import Row

HERE = Address("new", 1)
PROD = [Source("lan", "prod")]


class Founded:
    """A cluster of three on the hosts `<prefix>1` to `<prefix>3`, and the row of its list."""

    def __init__(self, prefix: str = "h", lans: tuple[str, ...] = ()) -> None:
        founders = [[n, bytes([n]) * 16, f"n{n}", f"{prefix}{n}:1", "", ""] for n in (1, 2, 3)]
        self.form = Form(b"", b"", founders)
        self.rows: list[Row] = []
        self.has_quorum = True
        self.away: set[int] = set()
        self.announced = dict.fromkeys((1, 2, 3), FEATURES)
        self.members = {Address(f"{prefix}{n}", 1): self._member(n, prefix, lans) for n in (1, 2)}

    def _member(self, number: int, prefix: str, lans: tuple[str, ...]) -> SimpleNamespace:
        node = SimpleNamespace(
            id=number,
            cluster=cluster_of(self.form),
            bootstrap_record=messages.encode(self.form),
            formation=[(it.node, it.name, it.peer) for it in self.form.listed()],
            stored_nodes=b"",
            announced=self.announced,
            read_rows=self._read,
            write_rows=self._write,
            set_peers=lambda _: None,
            send_control=lambda *_: None,
        )
        address = Address(f"{prefix}{number}", 1)
        membership = Membership(node, LocalIdentity(b"", "", address, address, address))
        roster = SimpleNamespace(
            member=lambda n: MemberView(
                n, "", "unreachable" if n in self.away else "running", None
            ),
            members=list,
            away_s=lambda _: trio.current_time(),
        )
        return SimpleNamespace(
            membership=membership, admission=Admission(node, membership, roster, lans)
        )

    async def _read(self, _group: int, _spans: object) -> list[list[Row]]:
        await trio.sleep(0.001)
        if not self.has_quorum:
            raise NoLeader("group 1 has no leader")
        return [self.rows]

    async def _write(self, _group: int, writes: list) -> None:
        await trio.sleep(0.001)
        [write] = writes
        if write.seen != (self.rows[0].version if self.rows else 0):
            raise Conflict("the row has changed")
        self.rows = [Row(write.value, write.seen + 7)]

    @property
    def names(self) -> dict[str, int]:
        nodes = NodeList.decode(self.rows[0].value) if self.rows else NodeList.founding(self.form)
        return {entry.name: entry.id for entry in nodes.live.values()}


def asking(*clusters: Founded):
    async def ask(address: Address, message: messages.Message) -> messages.Message:
        await trio.lowlevel.checkpoint()
        for cluster in clusters:
            if member := cluster.members.get(address):
                is_join = isinstance(message, Join)
                return await member.admission.answer(message, None) if is_join else cluster.form
        raise ConnectionRefusedError

    return ask


def joiner(*clusters, name="n4", hosts=("h1",), discovery=None, **fields) -> Joiner:
    uuid = name.encode().ljust(16)
    join = Join(uuid, name, f"{name}:1", {}, FEATURES, 1, messages.PROTOCOL_MAX)
    addresses = [Address(host, 1) for host in hosts]
    discovery = discovery or Discovery(FakeNetwork(), addresses, (), HERE)
    return Joiner(replace(join, **fields), discovery, asking(*clusters))


async def waits(node: Joiner) -> dict[str, str]:
    with trio.move_on_after(2) as scope:
        await node.run()
    assert scope.cancelled_caught
    return node.missing


async def test_concurrent_joins_through_different_members_get_different_ids(
    autojump_clock: MockClock,
) -> None:
    cluster = Founded()
    async with trio.open_nursery() as nursery:
        for n in range(4, 14):
            nursery.start_soon(joiner(cluster, name=f"n{n}", hosts=[f"h{n % 2 + 1}"]).run)
    assert sorted(cluster.names.values()) == list(range(1, 14))


async def test_a_joiner_waits_for_a_quorum_and_says_so(autojump_clock: MockClock) -> None:
    cluster = Founded()
    cluster.has_quorum = False
    node = joiner(cluster, hosts=["h3", "h1"])
    assert await waits(node) == {
        "h3:1": "does not answer",
        "h1:1": "cannot add a node yet: group 1 has no leader",
    }
    cluster.has_quorum = True
    welcome, _ = await node.run()
    assert (welcome.node, node.missing) == (4, {})


@pytest.mark.parametrize("stored", [0, 1])
async def test_a_joiner_needs_the_required_features_whatever_is_stored_for_a_member(
    stored: int, autojump_clock: MockClock
) -> None:
    cluster = Founded()
    cluster.announced[3] = stored
    with pytest.raises(Refused, match=r"n4 runs a release before 0\.3\.0.* Upgrade all nodes"):
        await joiner(cluster, features=REQUIRED_FEATURES - 1).run()
    assert cluster.rows == []
    await joiner(cluster, features=REQUIRED_FEATURES).run()
    assert cluster.names["n4"] == 4


async def test_level_2_waits_for_the_last_member_and_is_then_required_of_joiners(
    autojump_clock: MockClock,
) -> None:
    cluster = Founded()
    membership = cluster.members[Address("h1", 1)].membership
    cluster.announced[3] = REQUIRED_FEATURES
    assert not membership.has_feature(messages.LEVEL_2)
    cluster.announced[3] = FEATURES
    assert membership.has_feature(messages.LEVEL_2)
    with pytest.raises(Refused, match="n4 lacks features that the cluster uses"):
        await joiner(cluster, features=REQUIRED_FEATURES).run()


async def test_only_a_node_that_is_gone_and_not_needed_is_replaced(
    autojump_clock: MockClock,
) -> None:
    cluster = Founded()
    node = joiner(cluster, name="n3", replaces=True)
    with pytest.raises(Refused, match="n3 is running"):
        await node.run()

    async def keep(_node: int) -> None:
        raise Refused("n3 has the only copy of shard 7")

    cluster.away = {3}
    cluster.members[Address("h1", 1)].membership.check_removal = keep
    with pytest.raises(Refused, match="only copy of shard 7"):
        await node.run()
    assert cluster.rows == []


async def test_the_address_of_a_running_node_is_refused(autojump_clock: MockClock) -> None:
    cluster = Founded()
    with pytest.raises(Refused, match="n2 has the address h2:1"):
        await joiner(cluster, address="h2:1").run()


async def test_addresses_of_two_clusters_lead_into_neither(autojump_clock: MockClock) -> None:
    one, other = Founded(), Founded("x")
    with pytest.raises(UsageError, match="different clusters"):
        await joiner(one, other, hosts=["h1", "x1"]).run()
    assert one.rows == other.rows == []


async def test_a_name_is_looked_up_until_it_leads_to_a_member(autojump_clock: MockClock) -> None:
    cluster, network = Founded(), FakeNetwork()
    node = joiner(cluster, discovery=Discovery(network, (), [Source("dns", "db:1")], HERE))
    network.names["db"] = ["n4"]
    assert await waits(node) == {"a member": "--join leads only to this node"}
    network.names["db"] = ["n4", "h3", "h2"]
    await node.run()
    assert cluster.names["n4"] == 4


async def test_a_file_is_read_until_it_leads_to_a_member(
    autojump_clock: MockClock, tmp_path: Path
) -> None:
    cluster, file = Founded(), tmp_path / "peers"
    node = joiner(cluster, discovery=Discovery(None, (), [Source("file", str(file))], HERE))
    assert await waits(node) == {f"file:{file}": "there is no such file"}
    for text, why in (
        (b"# h1:1\n", "the file has no address"),
        (b"\n\xff\0\n", "line 2 is not HOST:PORT"),
        (b"h1:1\n" * 20_000, "the file has more than 64 KiB"),
    ):
        file.write_bytes(text)
        assert await waits(node) == {f"file:{file}": why}
    file.write_text("# members\nh3:1, h2:1  # and more\n")
    await node.run()
    assert cluster.names["n4"] == 4


async def test_forged_beacons_lead_into_no_cluster_and_hide_no_real_one(
    autojump_clock: MockClock, nursery: trio.Nursery
) -> None:
    prod, other, network = Founded(lans=("prod",)), Founded("x", lans=("test",)), FakeNetwork()

    async def forge() -> None:
        while True:
            await trio.sleep(0.5)
            for port in range(2, 80):
                network.deliver(messages.encode(Beacon("prod", port)), "nobody")
            for datagram in (b"", b"\xff" * 50, messages.encode(Beacon("prod", 1))):
                network.deliver(datagram, "x1")
            network.deliver(messages.encode(Beacon("test", 1)), "x2")

    nursery.start_soon(forge)
    discovery = Discovery(network, (), PROD, HERE)
    nursery.start_soon(discovery.listen)
    node = joiner(prod, other, discovery=discovery)
    missing = await waits(node)
    assert missing["x1:1"] == "does not belong to the cluster that its beacon names"
    assert "x2:1" not in missing
    assert len(missing) <= ADDRESSES_MAX
    nursery.start_soon(Discovery(network, (), PROD, Address("h2", 1)).announce)
    with trio.fail_after(30):
        await node.run()
    assert (prod.names["n4"], other.rows) == (4, [])


async def test_a_first_node_notices_that_its_cluster_exists(
    autojump_clock: MockClock, nursery: trio.Nursery
) -> None:
    network, ask = FakeNetwork(), asking(Founded(lans=("prod",)))
    discovery = Discovery(network, [HERE], PROD, HERE)
    nursery.start_soon(discovery.listen)
    assert not await has_cluster(discovery, ask, HERE)
    nursery.start_soon(Discovery(network, (), PROD, Address("h2", 1)).announce)
    assert await has_cluster(discovery, ask, HERE)


async def test_a_state_changes_only_from_the_list_that_was_seen(autojump_clock: MockClock) -> None:
    first, second = (member.membership for member in Founded().members.values())
    seen = await second.read()
    await first.set_state(3, NodeState.DRAINING, seen=await first.read())
    with pytest.raises(Conflict):
        await second.set_state(1, NodeState.DRAINING, seen=seen)
    assert (await second.changed(0)).live[3].state == NodeState.DRAINING


async def test_a_newer_list_wins_unless_it_cannot_be_true(autojump_clock: MockClock) -> None:
    first, second = (member.membership for member in Founded().members.values())
    older = first.message()
    await first.set_state(3, NodeState.REMOVED, seen=await first.read())
    for update in (first.message(), older):
        second.on_update(update)
        assert list(second.members) == [1, 2]
    revived = replace(NodeList.decode(older.nodes), version=9).encode()
    for update in (replace(older, nodes=revived), NodeListUpdate(bytes(8), first.nodes.encode())):
        with pytest.raises(MalformedMessage):
            second.on_update(update)


async def test_a_founder_writes_the_list_only_for_its_labels(autojump_clock: MockClock) -> None:
    cluster = Founded()
    membership = cluster.members[Address("h1", 1)].membership
    await membership.register(None)
    assert cluster.rows == []
    for labels, kept in (({"zone": "a"}, {"zone": "a"}), (None, {"zone": "a"}), ({}, {})):
        await membership.register(labels)
        assert membership.nodes.live[1].labels == kept
