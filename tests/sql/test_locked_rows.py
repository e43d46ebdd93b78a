"""FOR UPDATE through views, subqueries and WITH locks the same rows as in PostgreSQL 15."""

from collections.abc import Iterator

import pytest
from kit.clients.frontend import Frontend

from phantomdb.tools.processes import NodeProcess

SCHEMA = """
CREATE TABLE task (id int PRIMARY KEY, rank int, team int);
CREATE TABLE team (id int PRIMARY KEY, name text);
INSERT INTO task SELECT g, 10 - g, g % 3 FROM generate_series(1, 6) g;
INSERT INTO team VALUES (0, 'red'), (1, 'green'), (2, 'blue');
CREATE VIEW plain AS SELECT id, rank, team FROM task;
CREATE VIEW stacked AS SELECT id, rank FROM plain WHERE id > 1;
CREATE VIEW sorted AS SELECT id FROM task ORDER BY rank;
CREATE VIEW computed AS SELECT id, (SELECT name FROM team WHERE id = task.team) AS name FROM task;
CREATE VIEW joined AS SELECT task.id, name FROM task JOIN team ON team.id = task.team;
CREATE VIEW locking AS SELECT id, rank FROM task FOR UPDATE;
CREATE FUNCTION is_second(t task) RETURNS bool LANGUAGE plpgsql
    AS 'BEGIN PERFORM FROM team; RETURN t.id = 2; END';
CREATE FUNCTION is_third(t task) RETURNS bool COST 100000 LANGUAGE plpgsql
    AS 'BEGIN PERFORM FROM team; RETURN t.id = 3; END';
"""
#: Another transaction holds this row, so that SKIP LOCKED has something to skip.
HELD = "SELECT FROM task WHERE id = 1 FOR UPDATE"
FREE = [f"SELECT id FROM {table} ORDER BY id FOR UPDATE SKIP LOCKED" for table in ("task", "team")]

QUERIES = [
    "SELECT id FROM plain WHERE id = 2 FOR UPDATE",
    "SELECT id FROM plain WHERE rank = 7 FOR SHARE",
    "SELECT id FROM plain ORDER BY id LIMIT 2 FOR UPDATE SKIP LOCKED",
    "SELECT id FROM stacked ORDER BY rank LIMIT 1 FOR UPDATE",
    "SELECT id FROM sorted WHERE id = 3 FOR UPDATE NOWAIT",
    "SELECT id FROM sorted LIMIT 2 FOR UPDATE",
    "SELECT * FROM computed ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED",
    "SELECT * FROM computed WHERE name = 'blue' FOR UPDATE",
    "SELECT * FROM joined WHERE id = 5 FOR UPDATE",
    "SELECT p.id FROM plain p JOIN team ON team.id = p.team WHERE name = 'red' FOR UPDATE OF p",
    "SELECT c.id FROM team JOIN computed c USING (name) WHERE team.id = 2 FOR UPDATE",
    "SELECT id FROM (SELECT * FROM task) s WHERE id > 4 FOR UPDATE",
    "SELECT coalesce(rank, (SELECT id FROM team WHERE id = 1 FOR UPDATE)) FROM task WHERE id = 2",
    "SELECT id = 3 AND (SELECT true FROM team WHERE id = team FOR UPDATE) FROM task",
    "SELECT id FROM (SELECT * FROM task ORDER BY id LIMIT 2) s FOR UPDATE SKIP LOCKED",
    (
        "SELECT id FROM (SELECT * FROM task WHERE team IN (SELECT id FROM team)) s"
        " WHERE id = 4 FOR UPDATE"
    ),
    (
        "SELECT s.* FROM team t, LATERAL (SELECT id, (SELECT t.name) FROM task WHERE team = t.id) s"
        " ORDER BY s.id DESC LIMIT 1 FOR UPDATE OF s"
    ),
    # The subquery has the locking clause.
    "SELECT id FROM locking WHERE id = 2",
    "SELECT id FROM (SELECT * FROM locking) s WHERE rank < 6 AND id <> (SELECT 5)",
    "SELECT id FROM (SELECT * FROM task FOR UPDATE SKIP LOCKED) s LIMIT 2",
    "SELECT id FROM (SELECT * FROM task FOR SHARE) s WHERE id = 3 FOR UPDATE",
    "SELECT id FROM (SELECT * FROM task FOR UPDATE SKIP LOCKED) s ORDER BY rank LIMIT 1",
    "SELECT id FROM (SELECT * FROM task ORDER BY rank LIMIT 3 FOR UPDATE) s WHERE id = 5",
    "SELECT EXISTS (SELECT FROM task FOR UPDATE SKIP LOCKED)",
    "WITH c AS (SELECT id FROM task FOR UPDATE SKIP LOCKED) SELECT * FROM c LIMIT 1",
    "WITH c AS (SELECT id FROM task FOR UPDATE SKIP LOCKED) SELECT * FROM c WHERE id = 3",
    "WITH c AS (SELECT id FROM task FOR UPDATE SKIP LOCKED) SELECT * FROM c WHERE id > 2 LIMIT 1",
    "WITH c AS (SELECT id FROM task) SELECT * FROM (SELECT * FROM c) s WHERE id = 2 FOR UPDATE",
    "UPDATE task SET rank = 0 WHERE id = (SELECT id FROM plain LIMIT 1 FOR UPDATE SKIP LOCKED)",
    # A routine is called before a subquery locks, unless it declares a high cost.
    (
        "SELECT id FROM task t WHERE is_third(t)"
        " AND EXISTS (SELECT FROM team WHERE id = t.team FOR UPDATE)"
    ),
    (
        "SELECT id FROM task t WHERE is_second(t)"
        " AND EXISTS (SELECT FROM team WHERE id = t.team FOR UPDATE)"
    ),
    (
        "DELETE FROM task t WHERE (SELECT name FROM team WHERE id = t.team FOR SHARE) > ''"
        " AND is_second(t)"
    ),
]


@pytest.fixture(scope="module")
def ports(oracle: int, shared_node: NodeProcess) -> Iterator[list[int]]:
    both = [oracle, shared_node.pg.port]
    for port in both:
        with Frontend.connect(port) as db:
            assert not db.query(SCHEMA).errors
    yield both
    for port in both:
        with Frontend.connect(port) as db:
            assert not db.query("DROP TABLE task, team CASCADE").errors


def outcome(port: int, sql: str) -> list[object]:
    """Return the rows of a query, and the rows of each table that it leaves unlocked."""
    with Frontend.connect(port) as other, Frontend.connect(port) as db:
        try:
            assert not other.query(f"BEGIN; {HELD}").errors
            answer = db.query(f"BEGIN; SET LOCAL lock_timeout = '5s'; {sql}")
            assert not answer.errors
            return [sorted(answer.rows), *(other.query(free).rows for free in FREE)]
        finally:
            db.query("ROLLBACK")
            other.query("ROLLBACK")


@pytest.mark.parametrize("sql", QUERIES)
def test_a_query_locks_the_rows_that_postgresql_locks(ports: list[int], sql: str) -> None:
    theirs, ours = (outcome(port, sql) for port in ports)
    assert ours == theirs
