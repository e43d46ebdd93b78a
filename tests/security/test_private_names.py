"""The routes that need no login show users' names only to members of phantom_monitor."""

import json
from dataclasses import replace
from pathlib import Path

import psycopg
import pytest
from kit.clients.applications import eventually
from kit.cluster.availability import settled
from kit.cluster.certified import certified_cluster, made_certificates
from kit.cluster.runbooks import quoted_in

from phantomdb.client.admin import Admin

MONITOR = quoted_in("Prometheus is not logged in", "phantom_")
SETUP = f"""
    CREATE ROLE {MONITOR};
    CREATE ROLE guest LOGIN PASSWORD 'pencil';
    CREATE ROLE prometheus LOGIN PASSWORD 'pencil' IN ROLE {MONITOR};
    CREATE ROLE secret_operator SUPERUSER LOGIN
"""


def logged_in(node, made, role):
    return Admin(node.admin, certs=Path(made.client(role)["sslcert"]).parent)


def prepare(node, made):
    """Create the roles and a slot, and wait until the slot is in the metrics."""
    login = made.client("postgres")
    with psycopg.connect(host="localhost", port=node.pg.port, autocommit=True, **login) as db:
        db.execute(SETUP)
        db.execute("SELECT pg_create_logical_replication_slot('secret_slot', 'pgoutput')")
    eventually(lambda: "secret_slot" in logged_in(node, made, "prometheus").ask("GET", "/metrics"))


def test_series_with_names_need_a_login_and_the_others_stay_open(tmp_path):
    made = made_certificates(tmp_path)
    with certified_cluster(tmp_path, made) as [node]:
        prepare(node, made)
        encrypted = Admin(node.admin, certs=tmp_path / "node-n1")
        named = replace(encrypted, user="prometheus", password="pencil")
        assert "phantomdb_withheld_series 0.0" in named.ask("GET", "/metrics")
        for client in (
            Admin(node.admin),
            encrypted,
            logged_in(node, made, "guest"),
            replace(named, password="wrong"),
            replace(named, certs=None),
        ):
            text = client.ask("GET", "/metrics")
            assert "secret" not in text
            assert 'postgres"' not in text
            assert "phantomdb_withheld_series 4.0" in text
            assert 'phantomdb_errors_total{sqlstate="40001"}' in text


@pytest.mark.slow
def test_the_history_hides_roles_and_a_scrape_needs_no_quorum(tmp_path):
    made = made_certificates(tmp_path)
    with certified_cluster(tmp_path, made, nodes=3) as nodes:
        primary, *others = settled(nodes)
        prepare(primary, made)
        operator = logged_in(primary, made, "secret_operator")
        token = json.loads(
            operator.ask("POST", "/v1/tokens", {"role": "prometheus", "seconds": 600})
        )["token"]
        operator.ask("POST", "/switchover", {"leader": primary.name})
        eventually(lambda: "secret_operator" in operator.ask("GET", "/history"))
        assert json.loads(Admin(primary.admin).ask("GET", "/history"))[-1][2] == "switchover"

        for node in others:
            node.kill()
        assert "secret_slot" in logged_in(primary, made, "prometheus").ask("GET", "/metrics")
        by_token = Admin(primary.admin, token=token, certs=tmp_path / "node-n1")
        assert "phantomdb_uptime_seconds" in by_token.ask("GET", "/metrics")
