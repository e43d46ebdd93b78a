"""How soon nodes serve after a stop and after a kill: promises and clocks are waited for, not more.

After a stop a start waits for nothing: the log says what was really stamped and promised. After a
kill it waits until its clock has passed what was kept in reserve. Time limits are generous, to
allow for loaded machines; the waits that the node itself reports are checked exactly.
"""

import re
import time
from collections.abc import Sequence
from pathlib import Path

import pytest
from kit.cluster.gauges import metric
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster, session, wait_until

from phantomdb.tools.processes import NodeProcess

pytestmark = pytest.mark.timed

#: The time of a start apart from its waits: Python, log replay and an election.
SLACK_S = 10.0
#: The clock's reserve is five times the duration of a sync, within these bounds, in seconds. Syncs
#: vary on a real machine; the clock's unit tests check the exact values.
RESERVE_MIN_S, RESERVE_MAX_S = 1.0, 10.0
CAUSES = ("silence", "support_withdrawn", "handover", "farewell", "alone")


def started(nodes: Sequence[NodeProcess]) -> float:
    """Start nodes; returns how long it took until all serve."""
    begin = time.monotonic()
    for node in nodes:
        node.start()
    for node in nodes:
        node.wait_ready()
    return time.monotonic() - begin


def clock_waits_s(node: NodeProcess) -> float:
    """Return the longest clock wait that the latest start has logged."""
    said = re.findall(r"the clock waits up to ([0-9.]+) s", node.log.read_text())
    return float(said[-1])


def elections(nodes: Sequence[NodeProcess]) -> dict[str, int]:
    """Return how many elections running nodes have begun to campaign in, by cause."""
    name = "phantomdb_elections_total"
    counted = {c: sum(metric(n, f'{name}{{cause="{c}"}}') for n in nodes) for c in CAUSES}
    return {cause: count for cause, count in counted.items() if count}


def reads_by_lease(node: NodeProcess) -> None:
    """Read until a read is served by lease. Earlier ones use read-index rounds."""
    opened = metric(node, "phantomdb_barriers_by_lease_total")
    with session(node) as db:

        def is_opened() -> bool:
            assert db.execute("SELECT v FROM t WHERE k = 1").fetchall() == [("one",)]
            return metric(node, "phantomdb_barriers_by_lease_total") > opened

        wait_until(node, "a lease opens a read", is_opened)


def filled(node: NodeProcess) -> None:
    """Make a table with a row."""
    with session(node) as db:
        db.execute("CREATE TABLE t (k int4 PRIMARY KEY, v text)")
        db.execute("INSERT INTO t VALUES (1, 'one')")


def test_a_cluster_of_one_waits_for_nothing_after_a_stop(tmp_path: Path) -> None:
    with running_cluster(tmp_path, nodes=1) as cluster:
        [node] = cluster.nodes
        filled(node)
        for _ in range(2):
            assert node.stop() == 0
            assert started([node]) < 1 + SLACK_S
            assert clock_waits_s(node) == 0
            reads_by_lease(node)
            # One immediate election in each of the two groups.
            assert elections([node]) == {"silence": 2}


def test_a_cluster_of_one_waits_for_its_clock_after_a_kill(tmp_path: Path) -> None:
    with running_cluster(tmp_path, nodes=1) as cluster:
        [node] = cluster.nodes
        filled(node)
        for _ in range(2):
            node.kill()
            assert started([node]) < clock_waits_s(node) + SLACK_S
            assert RESERVE_MIN_S <= clock_waits_s(node) <= RESERVE_MAX_S
            reads_by_lease(node)


def test_three_that_were_killed_serve_soon_and_say_why_they_elected(tmp_path: Path) -> None:
    with running_cluster(tmp_path) as cluster:
        filled(cluster.nodes[0])
        for node in cluster.nodes:
            node.kill()
        took_s = started(cluster.nodes)
        waits_s = [clock_waits_s(node) for node in cluster.nodes]
        assert all(RESERVE_MIN_S <= wait_s <= RESERVE_MAX_S for wait_s in waits_s)
        # Promises made before the kill run out too; they grow with slow syncs as the reserve does.
        assert took_s < 5 * max(waits_s) + SLACK_S
        reads_by_lease(leader_of(cluster, ROWS_GROUP))

        # Each group's first election has one of these causes. On a busy machine more may follow,
        # for instance when a leader with slow syncs transfers leadership.
        def has_counted_both_groups() -> bool:
            begun = elections(cluster.nodes)
            return begun.get("silence", 0) + begun.get("support_withdrawn", 0) >= 2

        wait_until(cluster.nodes[0], "both elections are counted", has_counted_both_groups)


def test_the_transfer_target_of_a_leader_that_was_stopped_says_so(tmp_path: Path) -> None:
    with running_cluster(tmp_path) as cluster:
        leading = leader_of(cluster, ROWS_GROUP)
        others = [node for node in cluster.nodes if node is not leading]
        assert leading.stop() == 0
        leader_of(cluster, ROWS_GROUP, without=[leading])
        assert elections(others).get("handover", 0) >= 1
