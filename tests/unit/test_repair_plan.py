"""The decisions of repairs and scrubs."""

from dataclasses import replace

import pytest

from phantomdb.control.repair.claims import CLAIM_S, Claims
from phantomdb.control.repair.plan import (
    ABSENCE_WAIT_S,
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
from phantomdb.control.repair.record import Record
from phantomdb.control.repair.scrub import pause_s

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


def test_a_repair_that_would_stop_writes_waits_a_while_for_an_absent_voter():
    assert not planned(FILE, peers={2: Peer()}).sources
    assert planned(FILE, peers={2: Peer()}, damaged_s=ABSENCE_WAIT_S).sources


def test_a_node_rejoins_only_while_the_others_have_a_majority_in_all_its_groups():
    assert planned(LOG).rejoins
    assert not planned(LOG, peers={2: Peer()}, damaged_s=1e9).rejoins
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
