"""A group reaches any wanted placement by single, safe steps."""

from dataclasses import replace

from hypothesis import given
from hypothesis import strategies as st

from phantomdb.control.consensus.members import Actual
from phantomdb.control.sharding.steps import Action, TargetMembers, next_step

NODES = st.frozensets(st.integers(1, 8), min_size=1, max_size=5)


def group(voters, learners=(), *, leader=1, lagging=()):
    voters, learners = frozenset(voters), frozenset(learners)
    return Actual(leader, voters, learners, (voters | learners) - set(lagging))


def steps(wanted, actual):
    """Take all steps, refusing those that the core refuses. Learners catch up at once."""
    taken = []
    while step := next_step(wanted, actual):
        action, node = step
        voters, learners, leader = set(actual.voters), set(actual.learners), actual.leader
        assert (node in actual.nodes) == (action is not Action.ADD_LEARNER)
        assert node != leader
        if action is Action.TRANSFER:
            assert node in voters
            leader = node
        else:
            voters = voters | {node} if action is Action.PROMOTE else voters - {node}
            learns = action in (Action.ADD_LEARNER, Action.DEMOTE)
            learners = learners | {node} if learns else learners - {node}
        actual = group(voters, learners, leader=leader)
        taken.append((step, actual))
        assert len(taken) < 30
    return taken


@given(NODES, NODES, NODES, NODES, st.data())
def test_any_group_reaches_any_placement(voters, learners, new_voters, new_learners, data):
    leaders = [data.draw(st.sampled_from(sorted(it))) for it in (voters, new_voters)]
    wanted = TargetMembers(new_voters, new_learners - new_voters, leaders[1])
    states = [group(voters, learners - voters, leader=leaders[0])]
    states += [state for _, state in steps(wanted, states[0])]
    assert states[-1] == group(wanted.voters, wanted.learners, leader=wanted.leader)
    counts = [len(state.voters) for state in states]
    assert min(len(voters), len(new_voters)) <= min(counts) <= max(counts) <= 6


def test_a_leader_that_must_go_transfers_once_and_to_the_wanted_leader():
    taken = steps(TargetMembers(frozenset({2, 3, 4}), leader=4), group({1, 2, 3}))
    assert [step for step, _ in taken] == [
        (Action.ADD_LEARNER, 4),
        (Action.PROMOTE, 4),
        (Action.TRANSFER, 4),
        (Action.REMOVE, 1),
    ]


def test_no_voter_goes_before_its_successor_has_caught_up():
    assert (
        next_step(TargetMembers(frozenset({1, 2, 4})), group({1, 2, 3}, {4}, lagging={4})) is None
    )


def test_a_sole_voter_promotes_neither_learner_before_both_have_caught_up():
    wanted, actual = TargetMembers(frozenset({1, 2, 3})), group({1}, {2, 3}, lagging={3})
    assert next_step(wanted, actual) is None
    assert next_step(wanted, replace(actual, ready=actual.nodes)) == (Action.PROMOTE, 2)


def test_a_dead_voter_goes_before_a_live_one():
    wanted = TargetMembers(frozenset({1}), frozenset({2}))
    assert next_step(wanted, group({1, 2, 3}, lagging={3})) == (Action.REMOVE, 3)
