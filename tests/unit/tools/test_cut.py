"""The timestamp of a recovery, its replicas, and the outcomes of unfinished commits."""

import pytest

from phantomdb.core.changes.survivor import Part, Replica
from phantomdb.tools.recovery.cut import decide, find_cut, source_at


def replica(frontier, *, node=1, last=(1, 1), floor=0, newest=0, parts=()):
    return Replica(node, 0, last, frontier, floor, newest, parts)


def groups(*frontiers):
    return {group: [replica(it) for it in each] for group, each in enumerate(frontiers, 1)}


def test_the_cut_is_the_least_of_each_used_groups_best_frontier():
    replicas = groups([90], [80], [20, 70], [5])
    assert find_cut(replicas, lambda _: [3]) == 70
    assert find_cut(replicas, lambda _: []) == 80


def test_a_table_that_existed_at_the_cut_lowers_it():
    replicas = groups([90], [80], [70], [50])
    assert find_cut(replicas, lambda at: [3, 4] if at < 75 else [3]) == 50


def test_the_source_has_every_commit_and_every_version_at_the_cut():
    behind, collected = replica(40, last=(3, 9)), replica(90, last=(2, 9), floor=60, newest=70)
    fit, idle = replica(50, node=3), replica(90, node=4, floor=60, newest=10)
    assert source_at([behind, collected, fit], 50) == fit
    assert source_at([behind, collected, idle], 50) == idle
    assert source_at([behind, collected], 50) is None


def prepared(vote):
    return (Part(b"t", vote, (2, 3), is_prepared=True),)


def committed(ts):
    return (Part(b"t", ts, (2, 3), is_prepared=False),)


@pytest.mark.parametrize(
    ("second", "third", "outcome"),
    [
        (prepared(5), prepared(7), [(7, (2, 3), ())]),
        (prepared(5), committed(7), [(7, (2,), ())]),
        (prepared(5), (), [(None, (2,), (3,))]),
        (committed(7), (), [(7, (), (3,))]),
        (committed(7), committed(7), []),
    ],
)
def test_a_transaction_commits_if_one_part_has_or_all_are_prepared(second, third, outcome):
    decisions = decide({2: replica(0, parts=second), 3: replica(0, parts=third)})
    assert [(it.commit, it.prepared, it.silent) for it in decisions] == outcome
