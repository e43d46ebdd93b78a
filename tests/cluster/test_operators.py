"""What operators do to a running cluster, and what its clients notice of it."""

import asyncio
import json
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing
from datetime import UTC, datetime, timedelta
from http.client import HTTPConnection
from pathlib import Path

import asyncpg
import psycopg
import pytest
from kit.cluster.availability import (
    balanced,
    command,
    get,
    routed,
    settled,
    status,
    wait_decided,
)
from kit.cluster.nodes import running_cluster, session, wait_until
from kit.cluster.shims.troubled import Trouble
from kit.cluster.stuck_node import Stuck
from kit.transactions.writer import writing
from prometheus_client.openmetrics.parser import (
    text_string_to_metric_families as openmetrics_families,
)
from prometheus_client.parser import text_string_to_metric_families

from phantomdb.base.world import Address
from phantomdb.client.admin import Admin
from phantomdb.tools.demo.sessions import connect
from phantomdb.tools.processes import COMMAND, Cluster, NodeProcess

pytestmark = [pytest.mark.slow, pytest.mark.timeout(180)]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with running_cluster(tmp_path_factory.mktemp("operated")) as running:
        yield running


def said(node: NodeProcess, *words: str) -> str:
    ran = command(node, *words)
    assert ran.returncode == 0, ran.stderr
    return ran.stdout


def restart(node: NodeProcess, *options: str) -> None:
    assert said(node, "stop", "--now", "--yes") == f"{node.name} has stopped\n"
    assert node.wait_stopped() == 0
    node.start(*options)
    node.wait_ready()


def soon() -> datetime:
    return datetime.now(UTC) + timedelta(seconds=3)


def test_a_switchover_is_asked_for_anywhere_and_explained(cluster: Cluster) -> None:
    old, new, asked = settled(cluster.nodes)
    assert command(asked, "ha", "switchover").returncode == 1, "nobody has said yes"
    with session(old) as db:
        db.execute("SET phantom.show_node_role = on")
        said(asked, "ha", "switchover", "--candidate", new.name, "--yes")
        db.execute("SET work_mem = '1MB'; RESET ALL")
        assert db.info.parameter_status("in_hot_standby") == "on"
        assert db.execute("SHOW transaction_read_only").fetchall() == [("off",)]
    assert json.loads(said(new, "node", "show", new.name, "--json"))["leads"] == [1, 2]
    wait_decided(new, f"{new.name} is the primary", "switchover: postgres has asked")
    *_, number = (it["id"] for it in get(old, "/v1/decisions") if it["kind"] == "switchover")
    assert f"Not {asked.name}: {new.name} was asked for." in said(
        old, "decision", "explain", str(number)
    )
    assert (
        json.loads(said(old, "ha", "history", "--json").splitlines()[-1])["New Leader"] == new.name
    )
    assert f"+ {old.name}" in said(new, "ha", "topology")
    assert command(old, "decision", "explain", "9999").returncode == 1


def test_an_impossible_action_is_refused_and_leaves_no_row(cluster: Cluster) -> None:
    primary, other, _ = settled(cluster.nodes)
    before, leader = get(primary, "/v1/audit"), {"leader": primary.name}
    times = ("never", "2000-01-01T00:00Z", "2999-01-01T00:00", "9999-12-31T23:59-23:00")
    parameters = ({"no_such": 1}, {"lock_timeout": "x"}, {"ROLE": "postgres"}, {"a.b": "\0"}, [])
    for request, wanted, bodies in (
        ("POST /switchover", 412, [{"leader": other.name}, leader | {"candidate": "x"}]),
        ("POST /switchover", 400, [{}, [], {"leader": 1}, {"leader": "\ud800"}, {"x": 1}]),
        ("POST /switchover", 400, [leader | {"scheduled_at": at} for at in times]),
        ("POST /failover", 412, [{"candidate": primary.name}]),
        ("POST /restart", 503, [{"role": "primary"}]),
        ("POST /sigterm", 400, [{"grace_s": it} for it in (-1, True, 10**400, float("nan"))]),
        ("PATCH /config", 400, [{"ttl": 30}, {"pause": 1}, {"postgresql": 1}]),
        ("PATCH /config", 400, [{"postgresql": {"parameters": it}} for it in parameters]),
        ("POST /v1/tokens", 400, [{"role": "x"}, {"role": "postgres", "seconds": 10**30}]),
        ("GET /v1/audit?limit=-1", 400, [None]),
        ("DELETE /switchover", 404, [None]),
        ("POST /reinitialize", 501, [None]),
    ):
        for body in bodies:
            assert Admin(other.admin).exchange(*request.split(), body)[0] == wanted, (request, body)
    assert get(primary, "/v1/audit") == before


def test_a_scheduled_action_waits_for_the_end_of_maintenance(cluster: Cluster) -> None:
    old, new, third = settled(cluster.nodes)
    api, at = Admin(third.admin), soon()
    api.ask(
        "POST",
        "/switchover",
        {"leader": old.name, "candidate": new.name, "scheduled_at": at.isoformat()},
    )
    api.ask("POST", "/restart", {"schedule": at.isoformat()})
    api.ask("PATCH", "/config", {"pause": True})
    assert "Maintenance mode: on\nSwitchover scheduled at" in said(third, "ha", "list")
    wait_until(
        old,
        "it is overdue",
        lambda: get(old, "/patroni")["hlc"] >> 16 > 1_000 * (at.timestamp() + 1),
    )
    assert (status(old, "/primary"), status(third, "/health")) == (200, 200)
    said(old, "ha", "resume")
    third.wait_ready()
    wait_decided(new, f"{new.name} is the primary", "it was scheduled")


def test_sessions_of_all_nodes_begin_with_the_clusters_parameters(cluster: Cluster) -> None:
    first, second, _ = cluster.nodes

    def shown() -> str:
        with session(second) as db:
            return str(db.execute("SHOW lock_timeout").fetchall()[0][0])

    for value, wanted in ((7_000, "7s"), (None, "0")):
        Admin(first.admin).ask(
            "PATCH", "/config", {"postgresql": {"parameters": {"lock_timeout": value}}}
        )
        wait_until(second, f"it is {wanted}", lambda wanted=wanted: shown() == wanted)


def test_tags_keep_readers_and_leadership_away_and_readers_have_a_listener(
    cluster: Cluster,
) -> None:
    primary, tagged, other = settled(cluster.nodes)
    restart(tagged, "--tags", "nofailover,noloadbalance", "--listen-pg-read", "127.0.0.1:0")
    restart(other, "--tags", "zone=a")
    settled(cluster.nodes)
    assert status(tagged, "/replica") == 503
    assert [status(other, f"/replica?tag_zone={zone}") for zone in "ab"] == [200, 503]
    refused = command(primary, "ha", "failover", "--candidate", tagged.name, "--yes")
    assert (refused.returncode, "tagged nofailover" in refused.stderr) == (3, True)
    port = max(it["read_port"] for it in get(primary, "/cluster")["members"])
    assert f"server {tagged.name} 127.0.0.1:{port} " in said(primary, "proxy", "haproxy")
    with connect(Address("127.0.0.1", port)) as db:
        assert db.execute("SHOW phantom.follower_reads").fetchall() == [("bounded",)]
        with pytest.raises(psycopg.errors.ReadOnlySqlTransaction):
            db.execute("CREATE TABLE never ()")
    # It alone has the last entries, so it has to be elected; then it hands over.
    other.kill()
    Admin(primary.admin).ask("POST", "/reload")
    primary.kill()
    other.start()
    other.wait_ready()
    wait_decided(other, f"{other.name} is the primary", "tagged nofailover")
    primary.start()
    primary.wait_ready()
    restart(tagged)


def test_drivers_find_primary_and_standbys_by_themselves_also_after_a_kill(
    cluster: Cluster,
) -> None:
    hosts = ",".join(str(node.pg) for node in cluster.nodes)
    asked = "SELECT pg_is_in_recovery()"

    async def by_asyncpg(url: str) -> bool:
        db = await asyncpg.connect(url)
        try:
            return bool(await db.fetchval(asked))
        finally:
            await db.close()

    def check() -> None:
        for wanted, is_standby in (("primary", False), ("read-write", False), ("standby", True)):
            url = f"postgresql://postgres@{hosts}/postgres?target_session_attrs={wanted}"
            url += "&options=-c%20phantom.show_node_role%3Don"
            with psycopg.connect(url) as db:
                assert db.execute(asked).fetchall() == [(is_standby,)]
            assert asyncio.run(by_asyncpg(url)) is is_standby
            assert (
                subprocess.check_output(["psql", "-XAtc", asked, url], text=True)[0]
                == "ft"[is_standby]
            )

    old, *others = settled(cluster.nodes)
    check()
    watch = [sys.executable, "-P", "-m", "phantomdb", "status", "--watch", "--json"]
    with subprocess.Popen(
        [*watch, "--address", str(old.admin)], stdout=subprocess.PIPE, text=True
    ) as watching:
        assert watching.stdout is not None
        try:
            assert json.loads(watching.stdout.readline())["healthy"]
            old.kill()
            assert any(f"{old.name} is unreachable" in line for line in watching.stdout)
        finally:
            watching.kill()
    settled(others)
    check()
    old.start()
    old.wait_ready()


def test_a_rolling_restart_under_pgbench_fails_no_transaction(cluster: Cluster) -> None:
    with balanced(cluster) as fronts:
        url = f"postgresql://postgres@{fronts.nodes}/postgres"
        subprocess.run(["pgbench", "-iq", url], check=True)
        # pgbench gives up where a connection ends, as no pool does: so one for each transaction.
        how = ("-nC", "-c4", "-j4", "-T170", "--max-tries=10")
        with subprocess.Popen(["pgbench", *how, url], stdout=subprocess.PIPE, text=True) as run:
            try:
                for node in routed(cluster, fronts):
                    assert Admin(node.admin).exchange("POST", "/restart")[0] == 202
                    node.wait_ready()
                    routed(cluster, fronts)
            finally:
                run.send_signal(signal.SIGALRM)  # Its time is over.
            report, _ = run.communicate()
    assert run.returncode == 0, report
    assert "number of failed transactions: 0 " in report
    with session(cluster.nodes[0]) as db:
        [(count,)] = db.execute("SELECT count(*) FROM pgbench_history")
    assert count > 0
    assert f"actually processed: {count}\n" in report


def test_transactions_are_counted_by_database_beyond_their_sessions(node: NodeProcess) -> None:
    counts = "SELECT numbackends, xact_commit, xact_rollback FROM pg_stat_database"
    counts += " WHERE datname = 'counted'"
    with session(node) as db:
        db.execute("CREATE DATABASE counted")
        with psycopg.connect(f"postgresql://postgres@{node.pg}/counted") as other:
            for end in (other.commit, other.commit, other.rollback):
                other.execute("SELECT 1")
                end()
            assert db.execute(counts).fetchall() == [(1, 2, 1)]
        wait_until(node, "it has gone", lambda: db.execute(counts).fetchall() == [(0, 2, 1)])
        db.execute("DROP DATABASE counted")


def test_health_checks_are_answered_while_python_is_stuck(tmp_path: Path) -> None:
    stuck = Stuck(tmp_path, holds_lock=True)
    with running_cluster(tmp_path, nodes=1, command=stuck.command) as one, stuck.these(one.nodes):
        assert get(one.nodes[0], "/primary")["role"] == "primary"


def test_the_demo_of_a_failover_keeps_all_money(tmp_path: Path) -> None:
    words = ("demo", "--load", "bank", "--trouble", "failover", "--directory", str(tmp_path))
    shown = subprocess.check_output([sys.executable, "-P", "-m", "phantomdb", *words], text=True)
    assert "through HAProxy" in shown
    assert shown.count("longest gap") == 3
    assert "6 of 6 checks hold" in shown


@pytest.mark.patroni
def test_a_trailing_slash_is_accepted(node: NodeProcess) -> None:
    for path in ("/primary", "/replica", "/readiness", "/cluster", "/config", "/history"):
        assert (
            status(node, f"{path}/") == status(node, path) == (503 if path == "/replica" else 200)
        )
    assert get(node, "/liveness/") == get(node, "/liveness")


@pytest.mark.patroni
def test_the_primary_needs_the_tags_that_a_check_for_reads_asks_for(tmp_path: Path) -> None:
    with running_cluster(tmp_path, nodes=1, command=(*COMMAND, "--tags=zone=a")) as cluster:
        [node] = settled(cluster.nodes)
        for path in ("/read-only", "/read-only-sync"):
            assert [status(node, f"{path}?tag_zone={zone}") for zone in "ab"] == [200, 503]
        assert status(node, "/primary?tag_zone=b") == 200

        admin = Admin(node.admin)
        for timeout in (0, -1, "soon", True, [1]):
            assert admin.exchange("POST", "/restart", {"timeout": timeout})[0] == 400
        later = {"timeout": "2min", "schedule": "2999-01-01T00:00Z"}
        assert admin.exchange("POST", "/restart", later)[0] == 202
        assert admin.exchange("POST", "/restart", {"timeout": 1})[0] == 202
        node.wait_ready()


@pytest.mark.slow
@pytest.mark.patroni
def test_a_replica_is_not_ready_while_it_lags(tmp_path: Path) -> None:
    trouble = Trouble(tmp_path)
    with running_cluster(tmp_path, command=trouble.command) as cluster:
        primary, replica, _ = settled(cluster.nodes)
        Admin(primary.admin).ask("PATCH", "/config", {"maximum_lag_on_failover": 0})
        trouble.slow_syncs([replica.name], ms=700)
        with writing(primary.pg, every_s=0.02):

            def lags() -> bool:
                codes = [status(replica, f"/readiness{query}") for query in ("", "?lag=1GB")]
                replica.watch(0.1)
                return (
                    codes == [503, 200]
                    and "it lags" in Admin(replica.admin).exchange("GET", "/readiness")[1]
                )

            wait_until(replica, "only the default limit is exceeded", lags)
        wait_until(replica, "it is ready again", lambda: status(replica, "/readiness") == 200)


@pytest.mark.parametrize(
    ("accept", "content_type"),
    [
        ("*/*", "text/plain; version=0.0.4"),
        ("application/openmetrics-text;version=1.0.0,*/*;q=0.1", "application/openmetrics-text"),
        ("application/openmetrics-text;version=x.", "application/openmetrics-text; version=1.0.0"),
        ("application/openmetrics-text;q=0.2, text/plain;q=0.5", "text/plain"),
    ],
)
def test_metrics_come_in_the_format_that_is_asked_for(node: NodeProcess, accept, content_type):
    with closing(HTTPConnection(node.admin.host, node.admin.port, timeout=30)) as connection:
        connection.request("GET", "/metrics", headers={"Accept": accept})
        response = connection.getresponse()
        text, given = response.read().decode(), response.getheader("content-type")
    assert response.status == 200
    assert given.startswith(content_type)
    parse = openmetrics_families if "openmetrics" in given else text_string_to_metric_families
    assert "phantomdb_usage_cpu_ratio" in [family.name for family in parse(text)]
