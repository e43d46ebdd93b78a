"""A job's moves start a few at a time, follow the nodes, and can be cancelled."""

from collections import Counter
from dataclasses import replace

from kit.unit.placements import founded, hosts_of

from phantomdb.control.consensus.members import Actual
from phantomdb.control.sharding import jobs, store
from phantomdb.control.sharding.jobs import INCOMING_MAX, ClusterState, Progress, Rebalancing
from phantomdb.control.sharding.planner import Rules


class Run:
    """A job that spreads the shards of three nodes over five."""

    def __init__(self, rules=Rules()):  # noqa: B008 - frozen
        self.first = {it.group: it for it in founded(3)}
        self.cluster = ClusterState("now", hosts_of(5), self.first, {}, {})
        self.settle()
        moves = self.cluster.plan(Rules())
        self.job = jobs.begin(Rebalancing(), self.cluster, moves, rules, "me").job

    def change(self, **fields):
        self.cluster = replace(self.cluster, **fields)

    def settle(self):
        """Let every group reach its placement."""
        actual = {
            group: Actual(it.leader, frozenset(it.voters), frozenset(it.learners), it.nodes)
            for group, it in self.cluster.placements.items()
        }
        self.change(actual=actual | {2: actual[1]})

    def step(self, decide=jobs.advance):
        job, placed = decide(self.job, self.cluster)
        # As if another node led by now.
        self.job = store.decode(store.encode(Rebalancing(job))).job
        assert self.job == job
        self.change(placements={**self.cluster.placements, **{it.group: it for it in placed}})
        return placed

    def finish(self):
        for _ in range(200):
            if not self.job.is_running:
                return Counter(
                    n for it in self.cluster.placements.values() for n in it.nodes if it.is_shard
                )
            self.settle()
            self.step()
        raise AssertionError("the job does not end")


def test_a_node_receives_few_copies_at_once_and_the_job_ends():
    run = Run()
    run.step()
    running = [it for moves in run.job.moves(Progress.RUNNING).values() for it in moves]
    assert Counter(it.target for it in running if it.copies_data) == dict.fromkeys(
        (4, 5), INCOMING_MAX
    )
    assert run.step() == []
    assert sorted(run.finish().values()) == [19, 19, 19, 19, 20]
    assert {task.state for task in run.job.tasks} == {run.job.state} == {Progress.FINISHED}


def test_a_job_waits_for_a_restarting_node():
    run = Run()
    run.step()
    run.change(hosts=hosts_of(5, n5="unavailable"), excused=frozenset({5}))
    for _ in range(50):
        run.settle()
        assert all(5 not in it.nodes for it in run.step())
    assert run.job.is_running
    run.change(hosts=hosts_of(5), excused=frozenset())
    assert run.finish()[5] == 19


def test_moves_to_a_dead_node_are_undone_and_planned_again():
    run = Run()
    run.step()
    run.change(hosts=hosts_of(5, n5="unavailable"))
    for _ in range(INCOMING_MAX):
        run.step()
    shares = run.finish()
    assert sorted(shares) == [1, 2, 3, 4]
    assert max(shares.values()) <= 25
    assert run.job.state is Progress.FINISHED
    assert run.job.error.endswith("n5 is unavailable")


def test_fixed_moves_to_a_dead_node_fail_their_job():
    run = Run(rules=None)
    run.change(hosts=hosts_of(5, n5="lost"))
    assert 5 not in run.finish()
    assert run.job.state is Progress.FAILED


def test_a_drain_joins_the_running_job():
    run = Run()
    run.step()
    run.change(hosts=hosts_of(5, n1="draining"))
    assert not jobs.is_empty(1, run.cluster)
    assert 1 not in run.finish()
    assert jobs.is_empty(1, run.cluster)


def test_cancelling_restores_the_groups_that_have_not_moved_yet():
    run = Run()
    assert run.step()
    run.step(jobs.cancel)
    assert run.cluster.placements == run.first
    assert {task.state for task in run.job.tasks} == {Progress.CANCELLED}


def test_cancelling_keeps_a_copy_that_votes_already():
    run = Run()
    run.step()
    run.settle()
    assert all(it.nodes == run.cluster.placements[it.group].nodes for it in run.step(jobs.cancel))
    assert {4, 5} <= {node for it in run.cluster.placements.values() for node in it.nodes}
