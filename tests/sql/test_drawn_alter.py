"""Drawn ALTER TABLE statements of several commands leave what they leave on PostgreSQL 15."""

import os
import random
from contextlib import ExitStack

import psycopg
import pytest
from kit.sql.databases import Connection, fresh_database

from phantomdb.tools.processes import NodeProcess

SETUP = """
CREATE TABLE parent (id int PRIMARY KEY);
INSERT INTO parent SELECT generate_series(0, 9);
CREATE TABLE t (
    k int CONSTRAINT pk PRIMARY KEY, a int DEFAULT 1 CONSTRAINT c1 CHECK (a >= 0),
    b int CONSTRAINT f1 REFERENCES parent, c int CONSTRAINT u1 UNIQUE,
    d int GENERATED ALWAYS AS (k * 2) STORED
);
INSERT INTO t VALUES (1, 1, 1, 1), (2, 1, NULL, 2), (3, 5, 3, 3), (4, 0, 3, NULL);
CREATE TABLE child (id int PRIMARY KEY, c int REFERENCES t (c));
INSERT INTO child VALUES (1, 2);
"""
DISTRIBUTE = """
SELECT create_distributed_table('t', 'k', shard_count => 3);
SELECT create_distributed_table('child', 'id', shard_count => 3);
"""
#: `k` stays in every primary key and keeps an integer type, since it distributes the table.
COMMANDS = [
    "ADD {column} {type}",
    "ADD IF NOT EXISTS {column} {type} DEFAULT {number} NOT NULL",
    "ADD {column} int DEFAULT {number} {inline}",
    "ADD {column} int GENERATED ALWAYS AS (k + 1) STORED",
    "DROP {column} {cascade}",
    "DROP IF EXISTS {column} CASCADE",
    "ALTER {column} TYPE {type}",
    "ALTER {column} TYPE {type} USING k + {number}",
    "ALTER k TYPE bigint",
    "ALTER {column} SET DEFAULT {number}",
    "ALTER {column} DROP DEFAULT",
    "ALTER {column} SET NOT NULL",
    "ALTER {column} DROP NOT NULL",
    "ALTER {column} DROP EXPRESSION IF EXISTS",
    "ALTER {column} SET STATISTICS {number}",
    "ADD CONSTRAINT c{n} CHECK ({column} >= {number}) {valid}",
    "ADD CHECK ({column} < 100)",
    "ADD CONSTRAINT u{n} UNIQUE ({column})",
    "ADD UNIQUE (k, {column})",
    "ADD CONSTRAINT f{n} FOREIGN KEY ({column}) REFERENCES parent {valid}",
    "ADD CONSTRAINT pk PRIMARY KEY (k{more})",
    "DROP CONSTRAINT IF EXISTS {constraint} {cascade}",
    "DROP CONSTRAINT IF EXISTS {constraint} CASCADE",
    "VALIDATE CONSTRAINT {constraint}",
]
CHOICES = {
    "column": ["a", "b", "c", "d", "e"],
    "type": ["int", "bigint", "smallint", "numeric"],
    "number": ["0", "1", "2", "20"],
    "n": ["1", "2"],
    "inline": ["", "UNIQUE", "REFERENCES parent", "CHECK (k > 0)"],
    "cascade": ["", "CASCADE"],
    "valid": ["", "NOT VALID"],
    "more": ["", ", a"],
    "constraint": ["pk", "c1", "c2", "u1", "u2", "f1", "f2"],
}
STATE = [
    "SELECT * FROM t ORDER BY k",
    """SELECT attname, attnum, format_type(atttypid, atttypmod), attnotnull, atthasdef,
        attgenerated, attstattarget FROM pg_attribute
    WHERE attrelid = 't'::regclass AND attnum > 0 AND NOT attisdropped ORDER BY 2""",
    """SELECT conname, contype, convalidated, conkey FROM pg_constraint
    WHERE conrelid IN ('t'::regclass, 'child'::regclass) ORDER BY 1""",
    "SELECT indexdef FROM pg_indexes WHERE tablename = 't' ORDER BY 1",
]
#: Shows the defaults, and that the constraints hold for new rows.
PROBE = "INSERT INTO t (k) VALUES (9) RETURNING *"


def drawn(source):
    def command():
        words = {name: source.choice(of) for name, of in CHOICES.items()}
        return source.choice(COMMANDS).format(**words)

    return "ALTER TABLE t " + ", ".join(command() for _ in range(source.randint(2, 4)))


def outcome(db: Connection, statement):
    """Return the state after a statement, or `None` if it fails. Several errors may apply."""
    try:
        db.execute(statement)
    except psycopg.Error as error:
        if error.sqlstate is None or error.sqlstate.startswith(("XX", "57")):
            raise
        return None
    state: list[object] = [db.execute(query).fetchall() for query in STATE]
    try:
        with db.transaction(force_rollback=True):
            state.append(db.execute(PROBE).fetchall())
    except psycopg.IntegrityError as error:
        state.append(error.sqlstate)
    return state


@pytest.mark.parametrize("is_distributed", [False, True])
@pytest.mark.parametrize("rounds", [2, pytest.param(60, marks=pytest.mark.slow)])
def test_drawn_commands_leave_postgresqls_table(
    oracle: int, sharding_node: NodeProcess, rounds: int, *, is_distributed: bool
) -> None:
    source = random.Random(f"{os.environ.get('PHANTOM_SEED')} {rounds} {is_distributed}")
    accepted = 0
    with ExitStack() as stack:
        databases = [
            stack.enter_context(fresh_database(it)) for it in (oracle, sharding_node.pg.port)
        ]
        theirs, ours = (stack.enter_context(it.connect()) for it in databases)
        ours.execute("SET statement_timeout = '30s'")
        for _ in range(rounds):
            for db in (theirs, ours):
                db.execute("DROP TABLE IF EXISTS child, t, parent;" + SETUP)
            if is_distributed:
                ours.execute(DISTRIBUTE)
            history = []
            for _ in range(10):
                history.append(drawn(source))
                wanted = outcome(theirs, history[-1])
                assert outcome(ours, history[-1]) == wanted, ";\n".join(history)
                accepted += wanted is not None
    assert accepted >= rounds // 2
