"""Clusters that an installed release wrote open with all their data, and go on working."""

import json
from pathlib import Path

import psycopg
import pytest
from kit.cluster.members import wait_members
from kit.cluster.nodes import running_cluster, session
from kit.harness.marks import slow_except
from upgrade import stored_logic, stored_services, surfaces, workload
from upgrade.archives import unpack
from upgrade.record import psql

from phantomdb.tools.processes import NodeProcess

HERE = Path(__file__).parent
ARCHIVES = sorted(
    file for file in HERE.glob("*/*.tar.xz") if (file.parent / "killed.json").exists()
)
SURFACES = sorted(HERE.glob("*/*-surfaces.json"))
#: The test lane opens only the killed nodes of the previous release.
QUICK = {HERE / "cb9e43a2" / name for name in ("killed.tar.xz", "killed-surfaces.json")}


def extract(archive: Path, folder: Path) -> dict[str, list[str]]:
    """Unpack a release's nodes, and return the answers that it gave."""
    unpack(archive, folder)
    return json.loads(archive.with_name(archive.name.replace("tar.xz", "json")).read_text())


def check_answers(node: NodeProcess, expected: dict[str, list[str]]) -> None:
    """Compare a node's answers with those that the release gave."""
    script = "".join(f"{query};\n\\echo ---\n" for query in expected)
    answers = [part.splitlines() for part in psql(node, script).split("---\n")[:-1]]
    assert dict(zip(expected, answers, strict=True)) == expected


def check_rules(node: NodeProcess, schema: str) -> None:
    """Check the constraints, sequences, rights and databases of one round of the workload."""
    errors = psycopg.errors
    with session(node) as db:
        db.execute(f"SET search_path = {schema}".encode())
        for statement, error in (
            (b"INSERT INTO people (name) VALUES ('ADA')", errors.UniqueViolation),
            (b"INSERT INTO people (name, age) VALUES ('x', -1)", errors.CheckViolation),
            (b"INSERT INTO orders (person) VALUES (10)", errors.ForeignKeyViolation),
        ):
            with pytest.raises(error):
                db.execute(statement)
        [(last_id, last_ticket)] = db.execute("SELECT max(id), max(ticket) FROM people").fetchall()
        insert = "INSERT INTO people (name) VALUES ('new') RETURNING id, ticket, mood::text, city"
        [(new_id, ticket, *defaults)] = db.execute(insert).fetchall()
        assert (new_id > last_id, ticket > last_ticket, defaults) == (True, True, ["calm", "Oslo"])
        db.execute("DELETE FROM people WHERE id = 1")
        assert db.execute("SELECT * FROM orders WHERE person = 1").fetchall() == []
        # The unfinished transaction holds no row.
        assert db.execute("UPDATE large SET v = 'new' WHERE k <= 3").rowcount == 3
    dsn = f"host={node.pg.host} port={node.pg.port}"
    with psycopg.connect(f"{dsn} user={schema}_user dbname=postgres", autocommit=True) as db:
        assert db.execute("SHOW statement_timeout").fetchall() == [("77s",)]
        assert db.execute(f"SELECT * FROM {schema}.spending".encode()).fetchall()
        with pytest.raises(errors.InsufficientPrivilege):
            db.execute(f"SELECT * FROM {schema}.people".encode())
    with psycopg.connect(f"{dsn} user=postgres dbname={schema}_db") as db:
        assert db.execute("SELECT * FROM elsewhere").fetchall() == [(schema,)]


@pytest.mark.parametrize(
    "archive", slow_except(ARCHIVES, QUICK), ids=lambda file: f"{file.parent.name}-{file.name}"
)
def test_a_cluster_of_a_release_opens_whole(archive: Path, tmp_path: Path) -> None:
    expected = extract(archive, tmp_path)
    with running_cluster(tmp_path) as cluster:
        for node in cluster.nodes:
            check_answers(node, expected)
        # Reads go to the leader, so each replica is also read by itself.
        for node in cluster.nodes:
            stale = {f"SET phantom.follower_reads = bounded; {it}": expected[it] for it in expected}
            check_answers(node, stale)
        for node, schema in zip(cluster.nodes, workload.SCHEMAS, strict=False):
            check_rules(node, schema)
        with session(cluster.nodes[0]) as db:
            db.execute("ALTER TABLE logged.orders RENAME total TO amount")
            [(definition,)] = db.execute("SELECT pg_get_viewdef('logged.spending')")
        assert "sum(orders.amount) AS total" in definition


@pytest.mark.slow
@pytest.mark.parametrize("release", sorted({file.parent.name for file in ARCHIVES}))
def test_a_cluster_of_a_release_is_upgraded_and_then_grows(release: str, tmp_path: Path) -> None:
    expected = extract(HERE / release / "killed.tar.xz", tmp_path)
    with running_cluster(tmp_path) as cluster:
        wait_members(cluster.nodes)
        joiner = cluster.add()
        wait_members(cluster.nodes)
        stale = {f"SET phantom.follower_reads = bounded; {it}": expected[it] for it in expected}
        check_answers(joiner, expected | stale)
        check_rules(joiner, "logged")


@pytest.mark.parametrize(
    "answers", slow_except(SURFACES, QUICK), ids=lambda file: f"{file.parent.name}-{file.stem}"
)
def test_keys_documents_vectors_and_sagas_of_a_release_go_on(answers: Path, tmp_path: Path) -> None:
    archive = answers.with_name(answers.name.replace("-surfaces.json", ".tar.xz"))
    expected = extract(archive, tmp_path)
    with running_cluster(tmp_path, **surfaces.LISTENERS) as cluster:
        for node in cluster.nodes:
            assert surfaces.read(node) == json.loads(answers.read_text())
        for node, name in zip(cluster.nodes, workload.SCHEMAS, strict=False):
            surfaces.check_writes(node, name)
            if stored_logic.is_recorded(expected):
                stored_logic.check(node, name)
        if stored_services.is_recorded(expected):
            stored_services.check(cluster.nodes[0])


def test_both_kinds_of_a_release_are_recorded() -> None:
    assert {file.name for file in ARCHIVES} == {"stopped.tar.xz", "killed.tar.xz"}
