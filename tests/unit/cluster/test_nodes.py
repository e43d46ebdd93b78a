"""The list of nodes: its ids, its bytes, and whom a member lets in."""

from dataclasses import replace

import cbor2
import pytest

from phantomdb.base.errors import LimitExceeded
from phantomdb.control.cluster.joining.admission import JoinRefused, check_joiner, decide
from phantomdb.control.cluster.nodes import ID_MAX, NodeEntry, NodeList, NodeState
from phantomdb.core import FEATURES, REQUIRED_FEATURES, messages
from phantomdb.core.messages import Form, MalformedMessage
from phantomdb.core.messages.membership import Join

NEW = NodeEntry(0, b"n" * 16, "new", "h:1")
JOIN = Join(b"j" * 16, "n4", "h:4", {"zone": "a"}, FEATURES, 1, messages.PROTOCOL_MAX)


def founded(size: int) -> NodeList:
    members = [[n, bytes([n]) * 16, f"n{n}", f"h:{n}", "", ""] for n in range(1, size + 1)]
    return NodeList.founding(Form(b"", b"", members))


@pytest.mark.parametrize(("size", "founders"), [(1, 1), (2, 1), (3, 3), (4, 3), (32, 3)])
def test_the_first_nodes_found_a_cluster_and_the_others_join(size: int, founders: int) -> None:
    states = [entry.state for entry in founded(size).entries]
    assert states == [NodeState.UP] * founders + [NodeState.JOINING] * (size - founders)


def test_ids_are_never_reused_and_fit_pids_and_transaction_numbers() -> None:
    nodes, given = founded(31), set(range(1, 32))
    for _ in range(100):
        nodes = nodes.with_joiner(NEW)
        node = nodes.entries[-1].id
        assert node not in given
        assert node % 1_024
        assert len({it % 32 for it in nodes.live}) == 32
        given.add(node)
        nodes = nodes.with_state(node, NodeState.REMOVED)
    assert max(given) > 2_048
    assert len(nodes.entries) == 31 + 32, "old removals are forgotten"
    assert {it for it in given if nodes.is_removed(it)} == given - set(range(1, 32))
    assert not nodes.is_removed(nodes.next_id)


def test_a_cluster_has_limits() -> None:
    with pytest.raises(LimitExceeded, match="at most 32 nodes"):
        founded(32).with_joiner(NEW)
    with pytest.raises(LimitExceeded, match="node ids"):
        replace(founded(1), next_id=ID_MAX + 1).with_joiner(NEW)


def test_a_list_round_trips_even_with_fields_of_a_newer_release() -> None:
    nodes = decide(founded(3), JOIN).with_state(2, NodeState.REMOVED)
    assert NodeList.decode(nodes.encode()) == nodes
    version, next_id, entries = cbor2.loads(nodes.encode())
    newer = [version, next_id, [[*entry, "more"] for entry in entries], "more"]
    assert NodeList.decode(cbor2.dumps(newer)) == nodes


ENTRY = [1, b"", "n1", "h:1", "up", {}, 0]


@pytest.mark.parametrize(
    "value",
    [
        None,
        [1, 2, []],
        [-1, 2, [ENTRY]],
        [1, 1, [ENTRY]],
        [1, 3, [ENTRY, ENTRY]],
        *([1, 2, [[*ENTRY[:at], [1], *ENTRY[at + 1 :]]]] for at in range(len(ENTRY))),
        [1, 2, [[*ENTRY[:3], "nowhere", *ENTRY[4:]]]],
        [1, 40, [[n, *ENTRY[1:]] for n in range(1, 34)]],
    ],
)
def test_an_invalid_list_is_malformed(value: object) -> None:
    with pytest.raises(MalformedMessage):
        NodeList.decode(cbor2.dumps(value))


@pytest.mark.parametrize(
    ("at", "value"), [(1, b""), (2, "a b"), (2, 5), (3, "h"), (3, [1]), (4, {"a": 1}), (4, 7)]
)
def test_a_request_that_the_list_could_not_hold_is_malformed(at: int, value: object) -> None:
    fields = cbor2.loads(messages.encode(JOIN))
    fields[at] = value
    with pytest.raises(MalformedMessage):
        messages.decode(cbor2.dumps(fields))


def test_a_repeated_request_gets_the_same_id() -> None:
    nodes = decide(founded(3), JOIN)
    assert nodes.live[4] == NodeEntry(
        4, JOIN.uuid, "n4", "h:4", NodeState.JOINING, {"zone": "a"}, FEATURES
    )
    assert decide(nodes, JOIN) is nodes


def test_a_replacement_has_the_old_name_and_a_new_id_even_in_a_full_cluster() -> None:
    join = replace(JOIN, name="n2", replaces=True)
    nodes = decide(founded(32), join)
    assert nodes.is_removed(2)
    assert nodes.named("n2").id == 34
    assert decide(nodes, join) is nodes


@pytest.mark.parametrize(
    ("size", "fields", "code"),
    [
        (3, {"name": "n2"}, "NAME_TAKEN"),
        (3, {"name": "n2", "uuid": bytes([2]) * 16}, "NAME_TAKEN"),
        (3, {"uuid": bytes([2]) * 16}, "COPIED"),
        (3, {"replaces": True}, "NO_SUCH_NAME"),
        (32, {"name": "n33"}, "FULL"),
    ],
)
def test_a_request_is_refused_with_its_reason(size: int, fields: dict, code: str) -> None:
    with pytest.raises(JoinRefused) as refused:
        decide(founded(size), replace(JOIN, **fields))
    assert refused.value.refusal.code == code


def test_a_joiner_proves_its_name_and_has_the_features_in_use() -> None:
    check_joiner(JOIN, "n4", FEATURES)
    check_joiner(replace(JOIN, features=REQUIRED_FEATURES), None, REQUIRED_FEATURES)
    for join, certified, why in (
        (JOIN, "n5", "the certificate is for n5"),
        (replace(JOIN, features=FEATURES - 4), None, "n4 runs a release before"),
        (replace(JOIN, features=REQUIRED_FEATURES), None, r"lacks features .*0x2000000000000000"),
        (replace(JOIN, protocol_max=1), None, "speaks protocol"),
    ):
        with pytest.raises(JoinRefused, match=why):
            check_joiner(join, certified, FEATURES)


def test_a_rejoin_replaces_only_its_own_former_id() -> None:
    rejoin = replace(JOIN, name="n3", replaces=True, former_id=3)
    replaced = decide(founded(3), rejoin)
    assert list(replaced.live) == [1, 2, 4]
    assert decide(replaced, rejoin) is replaced
    for nodes in (replaced, founded(3).with_state(3, NodeState.REMOVED)):
        with pytest.raises(JoinRefused, match="node 3, which was removed or replaced"):
            decide(nodes, replace(rejoin, uuid=b"s" * 16))
