"""While a node's Python thread is stuck, statements by key, votes and leaderships continue.

A statement that needs a decision waits, and then fails. Each case runs with the GIL free and with
it held, since no thread of the core may need it.
"""

from pathlib import Path

import psycopg
import pytest
from kit.clients.frontend import Frontend, cancel, query
from kit.cluster.gauges import metric
from kit.cluster.nodes import (
    ROWS_GROUP,
    leader_of,
    running_cluster,
    session,
    wait_ready,
    wait_until,
)
from kit.cluster.runbooks import quoted_in
from kit.cluster.stuck_node import Stuck
from kit.transactions.steady import settled

from phantomdb.tools.processes import Cluster

#: Statements of each kind, through each node.
STATEMENTS = 50
#: Needs a plan, which is asked of Python.
PLANNED = "SELECT count(*) FROM stuck WHERE v >= 0 AND k > $1"
#: 10^12 rows: it does not end before it is cancelled.
ENDLESS = "SELECT count(*) FROM stuck a, stuck b, stuck c, stuck d WHERE a.k + b.k + c.k + d.k < -1"
RUNBOOK = "The control plane is unresponsive"

pytestmark = pytest.mark.parametrize("holds_lock", [False, True], ids=["lock free", "lock held"])


def fill(cluster: Cluster) -> None:
    with session(cluster.nodes[0]) as db:
        settled(lambda: db.execute("CREATE TABLE stuck (k int4 PRIMARY KEY, v int4)"))
        settled(lambda: db.execute("INSERT INTO stuck VALUES (1, 0), (2, 0), (3, 0)"))


def count(cluster: Cluster, at: int, key: int) -> None:
    """Add one to a row again and again through a node, on a new connection, and read it back."""
    with session(cluster.nodes[at]) as db:
        for n in range(1, STATEMENTS + 1):
            db.execute("UPDATE stuck SET v = v + 1 WHERE k = $1", (key,))
            found = db.execute("SELECT v FROM stuck WHERE k = $1", (key,)).fetchone()
            assert found == (n,)


@pytest.mark.timeout(120)
def test_statements_by_key_go_on(tmp_path: Path, holds_lock: bool) -> None:  # noqa: FBT001 - pytest gives it by name
    stuck = Stuck(tmp_path, holds_lock=holds_lock)
    with running_cluster(tmp_path, command=stuck.command) as cluster:
        fill(cluster)
        with stuck.these(cluster.nodes):
            for at in range(3):
                count(cluster, at, at + 1)
        for node in cluster.nodes:
            wait_ready(node)


@pytest.mark.timeout(120)
def test_elections_are_held(tmp_path: Path, holds_lock: bool) -> None:  # noqa: FBT001 - pytest gives it by name
    stuck = Stuck(tmp_path, holds_lock=holds_lock)
    with running_cluster(tmp_path, command=stuck.command) as cluster:
        fill(cluster)
        leader = leader_of(cluster, ROWS_GROUP)
        others = [node for node in cluster.nodes if node is not leader]
        with stuck.these(others):
            leader.kill()
            with session(others[0]) as db:
                # The read waits for a leader, and only the stuck nodes can be elected.
                sql = "SELECT v FROM stuck WHERE k = 1"
                assert settled(lambda: db.execute(sql).fetchone()) == (0,)
        assert leader_of(cluster, ROWS_GROUP, without=[leader]) in others
        counter = quoted_in(RUNBOOK, "phantomdb_elections_alone_total")
        assert sum(metric(node, counter) for node in others) > 0


@pytest.mark.timeout(120)
def test_a_statement_is_cancelled_through_another_node(tmp_path: Path, holds_lock: bool) -> None:  # noqa: FBT001 - pytest gives it by name
    stuck = Stuck(tmp_path, holds_lock=holds_lock)
    with running_cluster(tmp_path, command=stuck.command) as cluster:
        fill(cluster)
        home, *others = cluster.nodes
        with session(home) as db:
            values = ", ".join(f"({k}, 0)" for k in range(10, 1_010))
            settled(lambda: db.execute(f"INSERT INTO stuck VALUES {values}"))
        with Frontend.connect(home.pg.port) as db:
            for other in others:
                db.send(query(ENDLESS))
                # Its plan was asked for, and it has gone to its leader.
                wait_until(home, "it runs", lambda: metric(home, "phantomdb_flows") > 0)
                with stuck.these(cluster.nodes):
                    cancel(other.pg.port, db.key)
                    assert db.answer().sqlstate == "57014"


@pytest.mark.timeout(120)
def test_leadership_moves_and_statements_that_need_a_decision_fail(
    tmp_path: Path,
    holds_lock: bool,  # noqa: FBT001 - pytest gives it by name
) -> None:
    stuck = Stuck(tmp_path, holds_lock=holds_lock)
    with running_cluster(tmp_path, command=stuck.command) as cluster:
        fill(cluster)
        leader = leader_of(cluster, ROWS_GROUP)
        with stuck.these([leader]), session(leader) as db:
            with pytest.raises(psycopg.Error, match="control plane") as raised:
                db.execute(PLANNED, (0,))
            assert raised.value.sqlstate == quoted_in(RUNBOOK, "57P03")
            leader_of(cluster, ROWS_GROUP, without=[leader])
            # The session survives. Statements that need a decision fail at once, and others
            # succeed.
            assert settled(lambda: db.execute("SELECT v FROM stuck WHERE k = 1").fetchone()) == (0,)
            with pytest.raises(psycopg.errors.CannotConnectNow, match="control plane"):
                db.execute(PLANNED, (0,))
        wait_ready(leader)
        with session(leader) as db:
            assert settled(lambda: db.execute(PLANNED, (1,)).fetchone()) == (2,)
