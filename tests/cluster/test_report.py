"""`phantomdb report`: what its archive has and lacks, also in a troubled cluster."""

import json
import re
from zipfile import ZipFile

import psycopg
import pytest
import redis
from kit.backup.backups import attempt, run
from kit.cluster.console import MARKUP, operations
from kit.cluster.nodes import running_cluster, session, wait_until
from kit.redis.resp import client
from kit.search.indexes import send

from phantomdb.client.admin import Admin
from phantomdb.tools.report import collect

pytestmark = pytest.mark.slow

SECRET = "zebra4711"


def report(node, file):
    [result] = run("report", file, "--address", node.admin)
    with ZipFile(file) as archive:
        return {name: archive.read(name).decode() for name in archive.namelist()}, result["missing"]


def test_a_report_has_every_reachable_node_and_none_of_the_users_values(tmp_path):
    with running_cluster(tmp_path) as cluster, session(cluster.nodes[0]) as db:
        first, *others = cluster.nodes
        admin, file = Admin(first.admin), tmp_path / "whole.zip"
        db.execute(f"CREATE ROLE {SECRET} LOGIN PASSWORD '{SECRET}'")
        db.execute(f"CREATE TABLE t AS SELECT '{SECRET}' AS v")
        db.execute(f"SELECT pg_sleep(0.6), '{SECRET}'")
        admin.ask("PATCH", "/config", {"postgresql": {"parameters": {"search_path": SECRET}}})
        token = json.loads(admin.ask("POST", "/v1/tokens", {"role": SECRET}))["token"]
        refused = attempt("report", file, "--address", first.admin, env={"PHANTOMDB_TOKEN": token})
        assert (refused.returncode, file.exists()) == (3, False)
        wait_until(first, "its log has the secret", lambda: SECRET in first.log.read_text())
        with operations(first):
            files, missing = report(first, file)
        assert (len(files), missing) == (16, {})
        assert not [name for name in files for it in (SECRET, token, MARKUP) if it in files[name]]
        assert "a statement took" in files["node-n1/diagnostics.json"]
        assert json.loads(files["cluster/settings.json"]) == ["search_path"]

        whole = file.read_bytes()
        assert "File exists" in attempt("report", file, "--address", first.admin).stderr
        assert file.read_bytes() == whole

        for node in others:
            node.kill()
        files, missing = report(first, tmp_path / "alone.zip")
        assert {"node-n1/metrics.txt", "node-n1/diagnostics.json"} <= files.keys()
        assert {"node-n2/metrics.txt", "node-n3/metrics.txt"} <= missing.keys()


def plant_secret(node):
    """Pass the secret through each kind of client, as a name, as a value and in an error."""
    with session(node) as db:
        db.execute(f"CREATE DATABASE {SECRET}")
        db.execute(f"CREATE ROLE {SECRET} PASSWORD '{SECRET}'; SET application_name = {SECRET}")
        db.execute(f"CREATE TABLE {SECRET} ({SECRET} text PRIMARY KEY)")
        db.execute(f"SELECT create_distributed_table('{SECRET}', '{SECRET}', shard_count => 2)")
        db.execute(f"INSERT INTO {SECRET} VALUES ('{SECRET}')")
        with pytest.raises(psycopg.errors.UniqueViolation):
            db.execute(f"INSERT INTO {SECRET} VALUES ('{SECRET}')")
        with pytest.raises(psycopg.Error):
            db.execute("DO $$ BEGIN RAISE USING ERRCODE = 'ZEBRA'; END $$")
    with client(node) as cache:
        cache.set(SECRET, SECRET)
        with pytest.raises(redis.ResponseError):
            cache.execute_command(SECRET)
    assert send(node.search, "PUT", f"/{SECRET}/_doc/{SECRET}", {SECRET: SECRET})[0] == 201
    assert send(node.search, "GET", f"/{SECRET}/_search?q={SECRET}")[0] == 200
    admin = Admin(node.admin)
    admin.ask("PUT", "/v1/holds", {"name": SECRET, "detail": SECRET})
    link = dict.fromkeys(("name", "database", "other", "reason"), SECRET)
    admin.ask("PUT", "/v1/regions/links", link | {"tables": [SECRET], "state": "paused"})


def test_metrics_and_the_view_of_the_cluster_keep_their_figures_and_lose_users_words(tmp_path):
    with running_cluster(tmp_path, nodes=1, serves_resp=True, serves_search=True) as cluster:
        [node] = cluster.nodes
        plant_secret(node)
        admin = Admin(node.admin)
        wait_until(node, "a metric names the link", lambda: SECRET in admin.ask("GET", "/metrics"))
        files, _ = report(node, tmp_path / "report.zip")
    forms = "zebra", SECRET.encode().hex()
    assert not [name for name in files for it in forms if it in files[name].lower()]
    metrics = files["node-n1/metrics.txt"]
    assert re.search(r'link_state{database="\?\d",link="\?\d",state="paused"} 1', metrics)
    assert 'phantomdb_errors_total{sqlstate="23505"} 1' in metrics
    assert set(re.findall(r'(\w+)="\?', metrics)) == {"database", "link", "sqlstate"}
    assert '"?"' not in files["node-n1/cluster.json"]


def test_a_text_that_a_newer_node_adds_stays_out(node, monkeypatch):
    ask = Admin.ask

    def ask_newer(admin, method, path):
        text = ask(admin, method, path)
        if path == "/cluster":
            return json.dumps(json.loads(text) | {"faults": [{"key": SECRET, "count": 3}]})
        return text + f'faults{{key="\\",name=\\"{SECRET}"}} 3\n' if path == "/metrics" else text

    monkeypatch.setattr(Admin, "ask", ask_newer)
    files = collect(Admin(node.admin)).files
    assert json.loads(files["node-n1/cluster.json"])["faults"] == [{"key": "?", "count": 3}]
    assert re.search(r'\nfaults{key="\?\d+"} 3\n', files["node-n1/metrics.txt"])
