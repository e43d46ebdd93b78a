"""Statements that take long are in the log of the node that was asked."""

import json
from collections.abc import Iterator
from pathlib import Path
from threading import Timer
from typing import Any

import psycopg
import pytest
from kit.cluster.gauges import metric
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster, session, wait_until

from phantomdb.tools.processes import COMMAND, NodeProcess

pytestmark = pytest.mark.slow

#: A cross join that takes seconds; the test gives it one.
JOIN = "SELECT count(*) FROM slow a, slow b, slow c WHERE a.k + b.k + c.k = $1"
TIMED_OUT = "57014"


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[NodeProcess]:
    command = (*COMMAND, "--slow-statement-ms", "900")
    top = tmp_path_factory.mktemp("slow")
    with running_cluster(top, nodes=1, command=command) as cluster:
        with session(cluster.nodes[0]) as db:
            db.execute("CREATE TABLE slow (k int4 PRIMARY KEY)")
            values = ", ".join(f"({k})" for k in range(3_000))
            db.execute(f"INSERT INTO slow VALUES {values}")
        yield cluster.nodes[0]


def slow_lines(path: Path) -> list[dict[str, Any]]:
    """Return what the log says of statements."""
    lines = [json.loads(line) for line in path.read_text().splitlines() if line.startswith("{")]
    return [line for line in lines if line.get("logger") == "phantomdb.node.logs.statements"]


def join_log_lines(path: Path) -> list[dict[str, Any]]:
    """Return the log lines about the join."""
    return [line for line in slow_lines(path) if line["statement"] == JOIN]


def test_a_slow_statement_is_in_the_log_once(node: NodeProcess) -> None:
    before = metric(node, "phantomdb_slow_statements_total")
    with session(node) as db:
        db.execute("SET application_name = 'till'")
        db.execute("SET statement_timeout = 1000")
        with pytest.raises(psycopg.errors.QueryCanceled):
            db.execute(JOIN, (-654321,))
        assert db.execute("SELECT k FROM slow WHERE k = 1").fetchone() == (1,)
        pid = db.info.backend_pid
    counted = "phantomdb_slow_statements_total"
    while metric(node, counted) == before:
        node.watch(0.01)
    # Others may have been slow too, on a machine that has much to do.
    wait_until(node, "it is told", lambda: len(join_log_lines(node.log)) > 0)
    [line] = join_log_lines(node.log)
    assert line["level"] == "warning"
    assert line["statement"] == JOIN
    assert (line["sqlstate"], line["rows"]) == (TIMED_OUT, 0)
    assert (line["user"], line["database"]) == ("postgres", "postgres")
    assert (line["application_name"], line["session"]) == ("till", pid)
    assert line["client"].startswith("127.0.0.1:")
    assert line["duration_ms"] >= 1_000
    assert line["waited_ms"]["leader"] >= 900
    assert line["message"].startswith(f"a statement took {line['duration_ms']} ms, failed with ")
    assert "654321" not in json.dumps(line)


def test_a_slow_commit_has_waited_for_the_leader(tmp_path: Path) -> None:
    with running_cluster(tmp_path, command=(*COMMAND, "--slow-statement-ms", "300")) as cluster:
        leader = leader_of(cluster, ROWS_GROUP)
        gateway = next(node for node in cluster.nodes if node is not leader)
        with session(gateway) as db:
            db.execute("CREATE TABLE slow (k int4 PRIMARY KEY)")
            with db.transaction():
                db.execute("INSERT INTO slow VALUES (1)")
                leader.pause()
                Timer(0.4, leader.resume).start()

        def commits():
            return [line for line in slow_lines(gateway.log) if line["statement"] == "COMMIT"]

        wait_until(gateway, "it is logged", commits)
        assert commits()[0]["waited_ms"].get("leader", 0) >= 300


def test_nothing_is_logged_if_the_log_is_turned_off(tmp_path: Path) -> None:
    command = (*COMMAND, "--slow-statement-ms", "0")
    with running_cluster(tmp_path, nodes=1, command=command) as cluster:
        [node] = cluster.nodes
        with session(node) as db:
            db.execute("CREATE TABLE slow (k int4 PRIMARY KEY)")
        assert metric(node, "phantomdb_slow_statements_total") == 0
        assert slow_lines(node.log) == []


def test_the_log_has_no_literal_or_comment_of_a_slow_statement(node: NodeProcess) -> None:
    secrets = "'key-5f2c9e', E'key\\'5f2c9e', "
    secrets += "E'a' -- b\n 'it\\'s 5f2c9e', $k$5f2c9e$k$, 59293 /* 5f2c9e */"
    with session(node) as db:
        db.execute("DO 'BEGIN PERFORM pg_sleep(1), ''5f2c9e''; END'")
        db.execute(f"SELECT pg_sleep($1), {secrets} AS masked", (1,))

    def statements():
        return [line["statement"] for line in slow_lines(node.log)]

    wait_until(node, "it is logged", lambda: any("masked" in it for it in statements()))
    assert "SELECT pg_sleep($1), $2, $3, $4, $5, $6 AS masked" in statements()
    assert "5f2c9e" not in node.log.read_text()
