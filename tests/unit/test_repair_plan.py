"""The decisions of repairs and scrubs."""

from dataclasses import replace
from unittest.mock import AsyncMock, Mock

import pytest

from phantomdb.base.errors import PhantomError
from phantomdb.control.repair.claims import CLAIM_S, Claims
from phantomdb.control.repair.faults import Faults
from phantomdb.control.repair.files import Files, Step
from phantomdb.control.repair.plan import (
    BAD_DISK,
    REPAIRS_MAX,
    REPAIRS_WINDOW_S,
    Fault,
    Peer,
    Plan,
    Replica,
    Situation,
    blames_disk,
    outvoted,
    plan,
)
from phantomdb.control.repair.record import Record, RecordFile
from phantomdb.control.repair.scrub import pause_s
from phantomdb.core.integrity import File, Integrity

FILE = Fault("a table", frozenset({3, 4}), 7)
LOG = Fault("a segment", is_of_node=True)
FOLLOWS, LEADS = Replica(2, (1, 2, 3)), Replica(1, (1, 2, 3))
INSTALLS = replace(FOLLOWS, is_installing=True)
ONLY = Replica(1, (1,))


def planned(*faults, replicas=None, peers=None, **more):
    replicas = dict.fromkeys(range(1, 7), FOLLOWS) | (replicas or {})
    return plan(Situation(1, faults, replicas, peers or {2: Peer(), 3: Peer()}, **more))


def damaged(*groups):
    return Peer(frozenset(groups), is_eligible=False)


def test_only_the_groups_within_a_file_are_replaced():
    assert planned(FILE, replicas={5: LEADS}) == Plan({3, 4}, sources={3: 2, 4: 2})


def test_a_leader_first_hands_over_to_a_whole_copy():
    steps = planned(FILE, replicas={3: LEADS}, peers={2: damaged(6), 3: damaged(3)})
    assert (steps.transfers, steps.sources) == ({3: 2}, {})


def test_a_damaged_catalog_moves_all_leaderships_and_keeps_the_primary_whole():
    steps = planned(Fault("", frozenset({2}), 7), replicas=dict.fromkeys((1, 2, 5), LEADS))
    assert steps.transfers == {1: 2, 2: 2, 5: 3}


def test_nothing_is_copied_from_a_damaged_leader():
    assert not planned(FILE, peers={2: damaged(4), 3: Peer()}).sources


def test_a_file_is_discarded_only_after_all_its_replicas_are_emptied():
    assert planned(FILE, replicas={3: INSTALLS}).discards == []
    assert planned(FILE, replicas={3: INSTALLS, 4: INSTALLS}).discards == [7]


def test_a_last_copy_stays_and_so_do_the_files_that_share_its_replicas():
    neighbour, apart = Fault("", frozenset({4, 5}), 8), Fault("", frozenset({6}), 9)
    steps = planned(FILE, neighbour, apart, replicas={3: ONLY})
    assert set(steps.obstacles) == {FILE, neighbour}
    assert (steps.last_copies, steps.quarantine, steps.sources) == ({7}, {4, 5, 6}, {6: 2})


@pytest.mark.parametrize(
    "third",
    [{}, {3: Peer(can_append=False)}, {3: Peer(suspect=frozenset({3}))}],
    ids=["absent", "full", "rejected"],
)
def test_a_repair_that_would_stop_writes_waits_for_the_third_voter(third):
    steps = planned(FILE, peers={2: Peer()} | third)
    assert not steps.sources
    assert "no majority without this node" in steps.obstacles[FILE]


def test_a_last_copy_is_set_aside_and_its_other_groups_are_then_repaired():
    assert planned(FILE, replicas={3: ONLY}).to_set_aside == [7]
    assert not planned(FILE, replicas={3: ONLY}, hindrance="no").to_set_aside
    aside = replace(FILE, is_set_aside=True)
    steps = planned(aside, replicas={3: ONLY})
    assert (steps.sources, steps.last_copies, steps.to_set_aside) == ({4: 2}, {7}, [])
    assert not planned(aside, replicas={3: ONLY, 4: INSTALLS}).discards
    assert planned(aside, replicas={3: ONLY, 4: replace(ONLY, learners=(2,))}).withheld == {3}


@pytest.mark.parametrize("obstacle", [{"peers": {2: Peer()}}, {"hindrance": BAD_DISK}])
def test_a_file_whose_repair_waits_is_set_aside_before_writes_slow_down(obstacle):
    assert planned(FILE, is_compaction_behind=True, **obstacle).to_set_aside == [7]
    assert not planned(FILE, has_lasted=True, **obstacle).to_set_aside
    assert not planned(FILE, is_compaction_behind=True).to_set_aside
    assert not planned(FILE, is_compaction_behind=True, hindrance="no").to_set_aside


def test_a_node_without_peers_sets_no_file_aside_for_a_passing_error():
    seen = Situation(1, [FILE], {3: ONLY, 4: ONLY}, {})
    assert not plan(seen).to_set_aside
    assert plan(replace(seen, has_lasted=True)).to_set_aside == [7]


def test_a_file_that_has_counted_against_the_disk_is_repaired_to_its_end():
    begun = replace(FILE, is_set_aside=True, is_partly_repaired=True)
    assert planned(begun, hindrance=BAD_DISK).sources
    assert not planned(begun, hindrance="no").sources
    assert not planned(FILE, hindrance=BAD_DISK).sources


def test_no_damaged_group_is_handed_to_a_disputed_copy():
    fault, replicas = Fault("", frozenset({2}), 7), {1: LEADS, 2: LEADS}
    rejected = Peer(damaged=frozenset({2}), is_eligible=False)
    assert not planned(fault, replicas=replicas, disputed={2}).transfers
    assert not planned(fault, replicas=replicas, peers={2: rejected}).transfers
    assert not planned(fault, replicas=replicas, peers={2: Peer(has_reported=False)}).transfers
    assert planned(fault, replicas=replicas, peers={2: rejected, 3: Peer()}).transfers[2] == 3


def test_one_of_two_voters_is_repaired():
    assert planned(FILE, replicas={3: Replica(2, (1, 2))}).sources


@pytest.mark.parametrize("fault", [FILE, LOG])
def test_no_replica_of_a_disputed_group_is_given_up(fault):
    steps = planned(fault, disputed={4})
    assert (steps.sources, steps.rejoins) == ({}, False)
    assert "no majority agrees" in steps.obstacles[fault]


def test_only_a_rejoin_needs_room_for_a_second_copy():
    assert "no room" in planned(LOG, has_room=False).obstacles[LOG]
    assert planned(FILE, has_room=False).sources


def test_a_whole_learner_is_reported():
    fault, replicas = Fault("", frozenset({2}), 7), {2: replace(ONLY, learners=(2,))}
    assert "only a learner" in planned(fault, replicas=replicas).obstacles[fault]
    assert not planned(fault, replicas=replicas).last_copies
    assert planned(fault, replicas=replicas, peers={2: damaged(2)}).last_copies == {7}


@pytest.mark.parametrize(
    "obstacle",
    [
        {"hindrance": "no"},
        {"disputed": {2}},
        {"peers": {2: Peer(is_eligible=False)}},
        {"peers": {2: Peer(damaged=frozenset({2}))}},
        {"peers": {2: Peer(has_reported=False)}},
    ],
    ids=["hindered", "disputed", "nofailover", "rejected", "unreported"],
)
def test_a_learner_that_no_repair_can_use_neither_votes_nor_counts_as_a_copy(obstacle):
    fault = Fault("", frozenset({2}), 7)
    replicas = dict.fromkeys((1, 2, 5), replace(ONLY, learners=(2,)))
    steps = planned(fault, replicas=replicas, **obstacle)
    assert steps.last_copies == {7}
    assert steps.withheld == {1, 2, 5}
    assert not planned(fault, replicas=replicas).withheld


def test_stand_ins_vote_only_once_all_groups_of_the_file_have_one():
    copied = replace(ONLY, learners=(2,))
    steps = planned(FILE, replicas={3: ONLY, 4: copied})
    assert steps.obstacles[FILE] == "no other node has a whole copy of group 3"
    assert steps.withheld == {3, 4}
    assert not planned(FILE, replicas={3: copied, 4: copied}).withheld


def test_a_file_is_no_last_copy_while_one_of_its_groups_is_being_handed_over():
    assert not planned(FILE, replicas={3: ONLY, 4: LEADS}).last_copies


async def test_only_a_conclusive_comparison_ends_a_dispute():
    stored = RecordFile(AsyncMock(Integrity), Record(disputed={"2": "no majority"}))
    faults = Faults(Mock(id=1), Mock(), stored)
    await faults.on_verdict(2, "n3 differs", [3], is_conclusive=False)
    assert await faults.dispute_of(2) == ["no majority"]
    await faults.on_verdict(2, "n3 differs", [3], is_conclusive=True)
    assert await faults.dispute_of(2) == [""]


def test_a_node_rejoins_only_while_the_others_have_a_majority_in_all_its_groups():
    assert planned(LOG).rejoins
    assert not planned(LOG, peers={2: Peer()}).rejoins
    assert not planned(LOG, replicas={6: Replica(2, (1, 2))}).rejoins
    assert not planned(LOG, replicas={6: ONLY}).rejoins


def test_a_hindrance_stops_only_repairs_that_have_not_begun():
    assert planned(FILE, hindrance="no") == Plan({3, 4}, obstacles={FILE: "no"})
    assert planned(FILE, replicas={3: INSTALLS}, hindrance="no").sources == {4: 2}


def test_the_disk_is_blamed_for_repeated_repairs_within_the_window():
    assert not blames_disk(range(REPAIRS_MAX - 1), 10)
    assert blames_disk(range(REPAIRS_MAX), 10)
    assert not blames_disk(range(REPAIRS_MAX), REPAIRS_WINDOW_S)


@pytest.mark.parametrize(
    ("digests", "copies", "losers"),
    [
        ("aaa", 3, set()),
        ("aa", 5, set()),
        ("baa", 3, {0}),
        ("abc", 3, None),
        ("ab", 2, None),
        ("aab", 5, None),
    ],
)
def test_only_a_majority_of_all_copies_outvotes(digests, copies, losers):
    assert outvoted(dict(enumerate(digests)), copies) == losers


def test_a_claim_excludes_others_until_it_is_released_or_expires():
    claims = Claims()
    assert claims.grant(1, [3, 4], 0)
    assert not claims.grant(2, [4, 5], 0)
    assert claims.grant(1, [3], 0)
    assert claims.grant(2, [4, 5], 0)
    assert claims.grant(3, [3, 4], CLAIM_S)


def test_a_scrub_is_slow_but_ends_within_its_interval():
    week_s = 7 * 86_400
    assert pause_s(8 << 20, 1 << 30, week_s) == 1
    assert pause_s(100 << 40, 100 << 40, week_s) == pytest.approx(week_s / 4)


def test_any_flipped_byte_of_the_record_is_noticed():
    record = Record(cluster=7, peers=["a:1"], diverged={"2": "differs"})
    stored = record.encode()
    assert Record.decode(stored) == record
    for at in range(len(stored)):
        assert Record.decode(stored[:at] + bytes([stored[at] ^ 1]) + stored[at + 1 :]) is None


async def test_a_check_goes_on_past_an_unreadable_file_and_stores_log_damage_at_once():
    core = AsyncMock(Integrity)
    core.files.return_value = [File("log", 1), File("log", 2), File("table", 3)]
    core.verify.side_effect = [PhantomError("unreadable"), "bad frame", "bad block"]
    step = Step(*await Files(core, RecordFile(core, Record())).step([], []))
    assert (step.failures, step.damage) == (["unreadable"], ["bad frame", "bad block"])
    core.save.assert_awaited_once_with(Record(segments={"2": "bad frame"}).encode())
