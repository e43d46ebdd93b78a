"""The choice of the next primary, and the reasons given for the other members."""

from phantomdb.control.cluster.availability.candidates import choose
from phantomdb.control.cluster.availability.roster import MemberView
from phantomdb.core.messages import NodeReport


def member(node: int, lag: int = 0, ms: int = 0, state: str = "running", **tags: str) -> MemberView:
    report = NodeReport(
        "serving", "", 0, has_caught_up=True, lag_bytes=lag, lag_ms=ms, read_port=0, tags=tags
    )
    return MemberView(node, f"n{node}", state, report)


MEMBERS = [
    member(1),
    member(2, 9),
    member(3, 5),
    member(4, 11),
    member(5, ms=6_000),
    member(6, state="stalled"),
    member(7, nofailover="true"),
]


def test_the_least_lagging_member_is_chosen_and_the_others_get_a_reason() -> None:
    choice = choose(MEMBERS, 1, wanted="", lag_bytes_max=10)
    assert choice.chosen is MEMBERS[2]
    assert choice.rejected == {
        "n2": "it has no less lag than the chosen member",
        "n4": "it lags by 11 bytes",
        "n5": "it has not caught up",
        "n6": "it is stalled",
        "n7": "it is tagged nofailover",
    }


def test_a_requested_member_is_never_substituted() -> None:
    assert choose(MEMBERS, 1, wanted="n2", lag_bytes_max=10).chosen is MEMBERS[1]
    assert choose(MEMBERS, 1, wanted="n4", lag_bytes_max=10).chosen is None
