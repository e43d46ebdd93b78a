"""Properties of `decide` under drawn policies and loads, and examples of its reasons."""

from dataclasses import replace

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from phantomdb.control.cluster.usage import Metric, Sample, Usage
from phantomdb.control.scaling.planner import GAP_S, Situation, decide
from phantomdb.control.scaling.policies import NODES_MIN, Mode, Policy, check, default_marks
from phantomdb.control.scaling.state import Action, Scaling, Stage

BUSY = Policy("busy", Metric.STATEMENTS, 100, 125, 60, 3, 8, 10, 30, Mode.AUTO)
WINDOW = 12


def rate(statements):
    return Usage(0, 0, 0, statements)


def samples(nodes, *totals):
    return [Sample(float(at), nodes, total) for at, total in enumerate(totals)]


def steady(nodes, total):
    return samples(nodes, *[total] * WINDOW)


@st.composite
def policy_sets(draw):
    """Draw automatic policies whose bounds have a size in common, as `check` demands."""
    common, drawn = draw(st.integers(3, 12)), []
    for number in range(draw(st.integers(1, 3))):
        target = draw(st.floats(1, 60))
        policy = Policy(
            f"p{number}",
            draw(st.sampled_from(Metric)),
            target,
            target * draw(st.just(1.001) | st.floats(1.001, 1.6)),
            target * draw(st.just(0.999) | st.floats(0, 0.999)),
            draw(st.integers(1, common)),
            draw(st.integers(common, 32)),
            draw(st.integers(1, WINDOW - 1)),
            draw(st.integers(0, 60)),
            Mode.AUTO,
        )
        check(policy, drawn)
        drawn.append(policy)
    return drawn


FIGURES = st.floats(0, 1_000)
TOTALS = st.builds(Usage, FIGURES, FIGURES, st.integers(0, 1_000), FIGURES)
#: Constant load, which crosses the marks, or noise, which seldom does.
LOADS = TOTALS.map(lambda it: [it] * WINDOW) | st.lists(TOTALS, max_size=WINDOW)
SIZES = st.integers(1, 32)


def bounds(policies):
    return max(it.min_nodes for it in policies), min(it.max_nodes for it in policies)


@given(policy_sets(), SIZES, LOADS, st.floats(0, 100), st.integers(1, 5))
def test_bounds_always_hold(policies, nodes, load, rested_s, copies):
    situation = Situation(nodes, copies=copies, rested_s=rested_s)
    plan = decide(samples(nodes, *load), policies, situation)
    least, most = bounds(policies)
    assert min(least, nodes) <= plan.wanted <= max(most, nodes)
    assert plan.wanted >= least, "a cluster that is too small grows at once"
    assert plan.wanted >= min(nodes, max(NODES_MIN, copies, nodes - 1))
    assert plan.wanted < nodes or nodes <= max(most, copies), "one that is too large shrinks"
    assert (plan.policy is None) == (plan.wanted == nodes)


@given(policy_sets(), SIZES, TOTALS, st.floats(0, 14))
@example([replace(BUSY, low=99)], 4, rate(0), 3.9)
def test_constant_load_comes_to_rest_without_turning_back(policies, nodes, total, needed):
    # The first policy's load is near the sizes that it allows.
    total = replace(total, **{policies[0].metric: needed * policies[0].target})
    sizes = [nodes]
    while (wanted := decide(steady(nodes, total), policies, Situation(nodes)).wanted) != nodes:
        sizes.append(nodes := wanted)
        assert len(sizes) <= 32, sizes
    assert sizes in (sorted(sizes), sorted(sizes, reverse=True))
    least, most = bounds(policies)
    assert least <= nodes <= most
    is_enough = all(total.of(it.metric) / nodes <= it.high * (1 + 1e-9) for it in policies)
    assert is_enough or nodes == most


def test_a_load_that_exactly_fills_some_nodes_is_not_rounded_up_to_one_more():
    for target in (tenths / 10 for tenths in range(10, 200)):
        policy = replace(BUSY, target=target, high=1.2 * target, low=0)
        assert decide(steady(3, rate(7 * target)), [policy], Situation(3)).wanted == 7, target


@given(policy_sets(), SIZES, LOADS)
def test_nothing_shrinks_while_a_quorum_is_at_risk(policies, nodes, load):
    plan = decide(samples(nodes, *load), policies, Situation(nodes, risk="n2 lags"))
    assert all(it.wanted >= nodes for it in (plan, *plan.advice))


@given(policy_sets(), SIZES, LOADS)
def test_nothing_changes_during_an_obstacle_or_a_pause_or_by_recommendation(policies, nodes, load):
    history, free = samples(nodes, *load), Situation(nodes)
    assert decide(history, policies, replace(free, obstacle="job 1 runs")).wanted == nodes
    for change in ({"paused": "it failed"}, {"mode": Mode.RECOMMEND}):
        assert decide(history, [replace(it, **change) for it in policies], free).wanted == nodes


@pytest.mark.parametrize(
    ("nodes", "total", "wanted", "why"),
    [
        (3, 450, 5, "150/s per node for 10 s, above the high mark of 125/s; the target of 100/s"),
        (3, 5_000, 8, "needs 50 nodes, and the maximum is 8"),
        (8, 5_000, 8, "has its maximum of 8 nodes"),
        (3, 375, 3, "between the marks of 60/s and 125/s"),
        (5, 300, 5, "between the marks"),
        (5, 0, 4, "below the low mark of 60/s"),
        (3, 0, 3, "has its minimum of 3 nodes"),
        (1, 0, 3, "below the minimum"),
        (9, 5_000, 8, "above the maximum"),
    ],
)
def test_a_plan_says_why(nodes, total, wanted, why):
    plan = decide(steady(nodes, rate(total)), [BUSY], Situation(nodes))
    assert plan.wanted == wanted
    assert why in plan.why


def test_a_decision_needs_a_whole_window_since_the_last_change():
    high = steady(3, rate(450))
    stalled = [replace(it, at_s=it.at_s + GAP_S * (it.at_s > 5)) for it in high]
    broken = [
        [*high[:5], replace(high[5], **change), *high[6:]]
        for change in ({"is_steady": False}, {"nodes": 4})
    ]
    for history in ([], high[:10], stalled, *broken):
        assert decide(history, [BUSY], Situation(3)).why.startswith("measuring statements")
    assert decide(high[:11], [BUSY], Situation(3)).wanted == 5


def test_a_single_dip_or_spike_is_ignored():
    def wanted(*totals):
        return decide(samples(3, *map(rate, totals)), [BUSY], Situation(3)).wanted

    assert wanted(*[450] * 5, 0, *[450] * 5) == 5
    assert wanted(*[450] * 10, 0) == 3, "the load may be over"
    assert wanted(*[300] * 9, 9_000, 9_000) == 3


def test_the_cooldown_delays_a_decision():
    plan = decide(steady(3, rate(450)), [BUSY], Situation(3, rested_s=20))
    assert plan.wanted == 3
    assert plan.why.endswith("the cooldown lasts another 10 s")


def test_a_node_stays_if_another_policy_needs_it():
    policies = [BUSY, Policy("space", Metric.DISK, 50, 70, 30, for_s=10, mode=Mode.AUTO)]
    assert decide(steady(5, Usage(0, 200, 0, 0)), policies, Situation(5)).wanted == 4
    plan = decide(steady(5, Usage(0, 201, 0, 0)), policies, Situation(5))
    assert plan.wanted == 5
    assert plan.why.endswith("policy space cannot spare a node")


def test_the_stored_row_reads_back_and_tolerates_newer_fields():
    action = Action(1, "busy", 4, 3, "idle", "2030-01-01T00:00:00+00:00", Stage.DRAINING, "n4")
    state = Scaling({"busy": BUSY}, action, 1, 5.5)
    read = Scaling.decode(state.encode().replace(b'"why"', b'"newer": 1, "why"'))
    assert read == state
    assert read.action.stage is Stage.DRAINING
    assert read.policies["busy"].mode is Mode.AUTO


@pytest.mark.parametrize(
    ("metric", "target", "marks"),
    [
        ("cpu", 60, (75, 36)),
        ("cpu", 80, (95, 48)),
        ("disk", 96, (98, 57.6)),
        ("statements", 80, (100, 48)),
    ],
)
def test_the_default_high_mark_of_a_percentage_can_be_reached(metric, target, marks):
    assert default_marks(Metric(metric), target) == marks
