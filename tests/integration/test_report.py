"""`phantomdb report`: what its archive has and lacks, also in a troubled cluster."""

import json
from zipfile import ZipFile

import pytest
from kit.backups import attempt, run
from kit.cluster import running_cluster, session, wait_until
from kit.console import MARKUP, operations

from phantomdb.client.admin import Admin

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
