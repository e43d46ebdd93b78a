"""The console's pages over plain HTTP, on one node."""

import base64
import html
import os
import re
import subprocess
import sys
from contextlib import suppress
from pathlib import Path
from urllib.parse import quote

import pytest
from kit.cluster.console import MARKUP, PAGES, details, fetch, linked_from, lock_wait, operations
from kit.cluster.nodes import running_cluster, session, wait_until
from kit.redis.resp import login_role, without_connect
from psycopg.errors import DuplicateObject

from phantomdb.server.console import pages


def text_of(node, page, **headers):
    """Return a page's words without its tags."""
    status, body, _ = fetch(node, f"/ui/{page}", **headers)
    assert status == 200, body
    return html.unescape(" ".join(re.sub(r"<[^>]*>", " ", body).split()))


def commands_of(node, page, **headers):
    body = fetch(node, f"/ui/{page}", **headers)[1]
    return [html.unescape(it) for it in re.findall(r'<code class="command">(.*?)</code>', body)]


def run(command):
    """Run a command as if it was pasted into a shell."""
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    variables = os.environ | {"PATH": path, "PGUSER": "postgres"}
    subprocess.run(command, shell=True, check=True, capture_output=True, env=variables, timeout=60)


def basic(login):
    both = f"{login['username']}:{login['password']}"
    return {"authorization": f"Basic {base64.b64encode(both.encode()).decode()}"}


def test_the_tests_know_every_page():
    assert tuple(pages.PAGES) == PAGES


@pytest.mark.parametrize("page", PAGES)
def test_a_page_is_whole_and_names_only_this_node(furnished, page):
    status, body, headers = fetch(furnished, f"/ui/{details(furnished).get(page, page)}")
    assert status == 200
    assert "Not available" not in body
    assert "<img src=x" not in body
    assert body.count("<script") == 1
    assert not re.search(r"\b(style|on\w+)=\"", body), "the policy forbids inline code"
    assert headers["content-security-policy"].startswith("default-src 'none';")
    assert "unsafe" not in headers["content-security-policy"]
    assert all(re.match(r"/ui|\?", it) for it in re.findall(r'(?:href|src)="(.*?)"', body))


def test_the_pages_show_what_is_in_the_cluster(furnished):
    assert f"public. <script> distributed by {MARKUP} 2 postgres" in text_of(furnished, "tables")
    assert "no tables" in text_of(furnished, f"tables?database={quote(MARKUP)}")
    assert "<script>" in text_of(furnished, "tables?database=absent")
    assert "<script>" in text_of(furnished, "shards?part=nonsense")
    search = text_of(furnished, "search")
    assert "products green 1 1 of 1 1 " in search
    assert "Hit rate 50 %" in search
    assert f"The saga order {MARKUP} is stuck" in text_of(furnished, "sagas")


def test_the_warning_about_a_missing_backup_ends_with_the_first_one(furnished, tmp_path):
    assert "The cluster has no backup" in text_of(furnished, "")
    [command] = commands_of(furnished, "backups")
    run(command.replace("DIR", f"{tmp_path} --hold 0"))
    wait_until(furnished, "it is reported", lambda: "newest full" in text_of(furnished, "backups"))
    assert "has no backup" not in text_of(furnished, "")


def test_an_unknown_span_or_node_shows_the_last_day(furnished):
    text = text_of(furnished, f"history?span={quote(MARKUP)}&node={quote(MARKUP)}")
    assert ("the last day" in text, MARKUP in text) == (True, False)
    assert fetch(furnished, "/v1/trends?span=year")[0] == 400


def test_a_table_has_a_page_with_its_indexes_and_shards(furnished):
    text = text_of(furnished, details(furnished)["table"])
    assert f"Placement distributed by {MARKUP}" in text
    assert 'CREATE INDEX "<b>" ON' in text
    assert re.search(r"2 shards .* n1 n1 .* n1 n1 ", text)
    for query in ("", "?oid=1", "?oid=x'", "?oid=99999999999999999999"):
        assert "has no such table" in text_of(furnished, f"table{query}")


def test_a_statement_has_a_page_with_its_plan(furnished):
    text = text_of(furnished, details(furnished)["statement"])
    assert f'WHERE "{MARKUP}" % $1 = $2' in text
    assert re.search(r"Calls 3 .* Rows read 100 .* Rows returned 1 .* Plan .*Scan", text)
    assert "No node has counted" in text_of(furnished, "statement?id=';")


def test_showing_a_plan_does_not_run_the_statement(furnished):
    with session(furnished) as db:
        db.execute("CREATE TABLE planned (k serial, at timestamptz)")
        db.execute("INSERT INTO planned (at) VALUES (now() - interval '1 day')")
        page = linked_from(furnished, "statements?order=mean", "INSERT INTO planned")
        assert "Insert on planned" in text_of(furnished, page)
        assert db.execute("SELECT count(*), currval('planned_k_seq') FROM planned").fetchall() == [
            (1, 1)
        ]
        db.execute("DROP TABLE planned")
        assert '"planned" does not exist' in text_of(furnished, page)


@pytest.mark.parametrize(
    "query",
    [
        "SELECT count(1), jsonb_build_object('a', max(k), 'b', 2) FROM {t}",
        "SELECT date_trunc('day', at), k % 7 FROM {t} GROUP BY date_trunc('day', at), k % 7",
        "SELECT sum(CASE s WHEN 'a' THEN 1 END), max(CASE k WHEN 1 THEN 'a' ELSE s END) FROM {t}",
        "SELECT FROM {t}, generate_series(1, 5) n WHERE k = n + 60 * 60 AND at > date '2030-01-01'",
        'UPDATE {t} SET "$1" = 1 WHERE k=-1 OR k > -2',
    ],
)
def test_a_statement_whose_constants_gave_it_types_has_a_plan(furnished, query):
    table = f"typed_{len(query)}"
    with session(furnished) as db:
        db.execute(f'CREATE TABLE {table} (k int, s text, at timestamptz, "$1" int)')
        db.execute(query.format(t=table).encode())
        listed = "SELECT concat_ws('.', dbid, userid, queryid) FROM pg_stat_statements WHERE query"
        [(key,)] = db.execute(f"{listed} ~ '^(SELECT|UPDATE).* {table}'")
        assert f"Scan on {table}" in text_of(furnished, f"statement?id={key}")
        db.execute(f"DROP TABLE {table}")


def test_a_statement_whose_text_was_cut_gets_no_plan_of_its_beginning(furnished):
    with session(furnished) as db:
        db.execute("CREATE TABLE lengthy (k int)")
        db.execute(f"DELETE FROM lengthy WHERE {' OR '.join(['k IS NULL'] * 400)}".encode())
        listed = "SELECT concat_ws('.', dbid, userid, queryid) FROM pg_stat_statements WHERE query"
        [(key,)] = db.execute(f"{listed} ~ '^DELETE FROM lengthy'")
        assert "too long to be kept whole" in text_of(furnished, f"statement?id={key}")
        db.execute("DROP TABLE lengthy")


def test_the_overview_shows_stuck_sagas(furnished):
    assert f"The saga order {MARKUP} is stuck" in text_of(furnished, "")


def test_only_its_own_pages_may_cancel(furnished):
    own = {"origin": f"http://{furnished.admin}", "phantom-console": "1"}
    for headers in ({}, {"origin": own["origin"]}, own | {"origin": "https://site.example"}):
        assert fetch(furnished, "/ui/cancel", "POST", **headers)[0] == 403
    assert fetch(furnished, "/ui/cancel", "POST", **own)[0] == 400


def test_the_pages_show_policies_backups_and_links(furnished):
    with operations(furnished):
        assert "busy recommend connections" in text_of(furnished, "balancing")
        backups = text_of(furnished, "backups")
        assert f"nightly backup {MARKUP} as postgres" in backups
        assert re.search(
            r"shop paused 10.0.0.2:5434 <img .*> in postgres [\d.]+ s 1,200 3", backups
        )
        assert "The link shop is paused" in text_of(furnished, "")


def test_the_charts_follow_the_statements(furnished):
    def shows_errors():
        for _ in range(5):
            with pytest.raises(Exception, match="division by zero"):
                db.execute("SELECT 1 / 0")
        furnished.watch(0.4)
        return re.search(r"Errors per second SQL on n1 [1-9]", text_of(furnished, ""))

    with session(furnished) as db:
        wait_until(furnished, "the chart has errors", shows_errors)
    assert re.search(r"Latency SQL on n1 [\d.]+ m?s p99", text_of(furnished, ""))


def test_the_console_is_read_only(furnished):
    for method in ("POST", "PUT", "PATCH", "DELETE"):
        assert fetch(furnished, "/ui/nodes", method)[0] == 405
    for path in ("/ui/absent", "/ui/../pages.py", "/ui/static/console.js", "/ui/parts.html"):
        assert fetch(furnished, path)[0] == 404
    assert {fetch(furnished, it)[0] for it in ("/ui", "/ui/", "/ui/console.css")} == {200}


def test_a_web_site_cannot_read_it_through_a_trusted_browser(furnished):
    assert fetch(furnished, "/ui", origin="https://site.example")[0] == 403
    assert fetch(furnished, "/ui", host="site.example:5434")[0] == 403
    assert {fetch(furnished, "/ui", host=it)[0] for it in ("localhost:80", "[::1]:80")} == {200}


@pytest.fixture
def monitor_role(furnished):
    with session(furnished) as db, suppress(DuplicateObject):
        db.execute("CREATE ROLE phantom_monitor")


@pytest.mark.usefixtures("monitor_role")
def test_a_monitor_sees_no_more_than_sql_would_show_it(furnished):
    with login_role(furnished) as guest, login_role(furnished, "phantom_monitor") as monitor:
        status, body, _ = fetch(furnished, "/ui", **basic(guest))
        assert (status, "GRANT phantom_monitor" in body) == (403, True)
        status, _, headers = fetch(furnished, "/ui", **basic(monitor | {"password": "wrong"}))
        assert (status, headers["www-authenticate"][:5]) == (401, "Basic")
        for page in PAGES:
            assert "Not available" not in text_of(furnished, page, **basic(monitor)), page
        with lock_wait(furnished) as holder:
            assert f"waiting for {holder}" in text_of(furnished, "sessions")
            assert "SET k = 1" in text_of(furnished, "sessions")
            assert "SET k = 1" not in text_of(furnished, "sessions", **basic(monitor))
            assert "<button" not in fetch(furnished, "/ui/sessions", **basic(monitor))[1]
            own = {"origin": f"http://{furnished.admin}", "phantom-console": "1"}
            assert fetch(furnished, "/ui/cancel", "POST", **own, **basic(monitor))[0] == 403
        assert "is stuck" not in text_of(furnished, "sagas", **basic(monitor))
        [grant] = commands_of(furnished, "sagas", **basic(monitor))
        run(grant)
        assert "is stuck" in text_of(furnished, "sagas", **basic(monitor))


@pytest.mark.usefixtures("monitor_role")
def test_a_monitor_reads_nothing_of_a_database_without_connect(furnished):
    with (
        session(furnished) as db,
        login_role(furnished, "phantom_monitor") as monitor,
        without_connect(db),
    ):
        for page in ("tables", "statements", "sessions", "sagas"):
            assert "no CONNECT privilege" in text_of(furnished, page, **basic(monitor)), page
        assert "Not available" not in text_of(furnished, "nodes", **basic(monitor))


@pytest.mark.slow
def test_the_command_beside_a_problem_mends_it(furnished, tmp_path):
    for command in commands_of(furnished, ""):
        if "backup create" in command:
            run(command.replace("DIR", str(tmp_path / "backups")))
    for command in commands_of(furnished, "sagas"):
        run(command)
    assert "is stuck" not in text_of(furnished, "sagas")
    wait_until(furnished, "the overview knows", lambda: not commands_of(furnished, ""))
    for words in ("ha pause", "rebalance stop"):
        run(f"phantomdb {words} --address {furnished.admin}")
        wait_until(furnished, "the page shows it", lambda: commands_of(furnished, ""))
        run(*commands_of(furnished, ""))
        wait_until(furnished, "it is mended", lambda: not commands_of(furnished, ""))
    with lock_wait(furnished):
        wait_until(furnished, "the wait is long", lambda: commands_of(furnished, "sessions"))
        run(*commands_of(furnished, ""))
        assert not commands_of(furnished, "sessions")


@pytest.mark.slow
def test_a_node_that_is_starting_says_so(tmp_path):
    with running_cluster(tmp_path, nodes=1) as cluster:
        cluster.nodes[0].stop()
        waiting = cluster.add(join=str(cluster.nodes[0].peer), wait=False)
        wait_until(waiting, "it waits", lambda: "waiting for" in waiting.log_tail())
        status, body, _ = fetch(waiting, "/ui/nodes")
        assert (status, "This node is starting" in body) == (503, True)
        waiting.kill()
