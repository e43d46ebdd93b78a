"""The core's status of its groups is decoded correctly."""

from dataclasses import asdict

import cbor2

from phantomdb.core.status import MemberStatus, StatusCache

MEMBER = {"node": 2, "matched": 9, "applied": 8, "too_far_behind": False}
GROUP = {
    "id": 1,
    "leader": 1,
    "term": 3,
    "role": "leader",
    "commit": 9,
    "applied": 9,
    "hash": 77,
    "too_far_behind": False,
    "members": [MEMBER],
    "position": 0,
    "membership": {"index": 7, "additions": 1, "voter_replicas": [1], "learner_replicas": [65_538]},
    "committed": {"index": 0, "additions": 0, "voter_replicas": [1], "learner_replicas": []},
    "replica": 1,
    "can_change": False,
    "is_installing": False,
    "installed_bytes": 0,
    "snapshot_bytes": 0,
}


def test_groups_and_their_members_are_read_and_shown_in_the_same_order() -> None:
    [group] = StatusCache(lambda _: cbor2.dumps([1, [GROUP], []])).groups().values()
    member = MemberStatus(2, 9, 8, too_far_behind=False)
    assert (group.term, group.hash, group.members) == (3, 77, (member,))
    assert (group.voters, group.membership.learners, group.committed.nodes) == ((1,), (2,), (1,))
    assert list(asdict(group)) == list(GROUP)


def test_only_the_groups_that_have_changed_are_decoded() -> None:
    answers = {
        0: [3, [GROUP | {"id": it} for it in (3, 1, 2)], []],
        3: [5, [GROUP | {"term": 4}], [2]],
    }
    cache = StatusCache(lambda since: cbor2.dumps(answers[since]))
    before = dict(cache.groups())
    after = cache.groups()
    assert (list(before), list(after), after[1].term) == ([1, 2, 3], [1, 3], 4)
    assert after[3] is before[3]


def test_a_lookup_keeps_the_changes_of_other_groups():
    def groups(term, *numbers):
        return [GROUP | {"id": number, "term": term} for number in numbers]

    answers = [[1, groups(1, 3, 1, 2), []], [2, groups(2, 1, 2, 3), []], [3, [], [3]], [3, [], []]]
    cache = StatusCache(lambda since: cbor2.dumps(answers[since]))
    assert [cache.find(2).term, cache.find(2).term, cache.find(3)] == [1, 2, None]
    assert [(it.id, it.term) for it in cache.groups().values()] == [(1, 2), (2, 2)]
