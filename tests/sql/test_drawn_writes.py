"""Drawn writes to tables that combine features have PostgreSQL's results and leave its rows.

A failure prints its statements. To run other seeds:

    PHANTOM_SEEDS=500 PHANTOM_FIRST_SEED=100 pytest tests/sql/test_drawn_writes.py
"""

import os
import sys
from contextlib import ExitStack

import psycopg
import pytest
from kit.harness.marks import slow_except
from kit.sharding.spread import distribute
from kit.sql.databases import Database, fresh_database
from kit.sql.drawn_writes import ROLE, TABLES, Generator

FIRST_SEED = int(os.environ.get("PHANTOM_FIRST_SEED", "0"))
SEEDS = range(FIRST_SEED, FIRST_SEED + int(os.environ.get("PHANTOM_SEEDS", "20")))
TRANSACTIONS = 8
WRITES_PER_TRANSACTION = 5
#: If several rows violate constraints or policies, each server may report another one.
VIOLATIONS = {"23502", "23503", "23505", "42501"}


def outcome(db, statement):
    """Return a statement's count and sorted rows, or its SQLSTATE."""
    cursor = db.cursor()
    try:
        if statement.startswith("COPY"):
            command, _, lines = statement.partition("\n")
            with cursor.copy(command) as copy:
                copy.write(lines)
        else:
            cursor.execute(statement, prepare=False)
    except psycopg.Error as error:
        if error.sqlstate is None:
            raise
        return "violation" if error.sqlstate in VIOLATIONS else error.sqlstate
    return cursor.rowcount, sorted(cursor.fetchall() if cursor.description else [], key=repr)


@pytest.fixture
def sessions(oracle, node):
    """Give a session of PostgreSQL and one of PhantomDB, each in a new database."""
    with ExitStack() as stack:
        opened = []
        for port in (oracle, node.pg.port):
            admin = stack.enter_context(Database(port, "postgres").connect())
            admin.execute(f"CREATE ROLE {ROLE}")
            stack.callback(admin.execute, f"DROP ROLE {ROLE}")
            database = stack.enter_context(fresh_database(port))
            opened.append(stack.enter_context(database.connect()))
        yield opened


def compare(sessions, statement):
    """Run a statement on both servers, and return whether it has succeeded."""
    sys.stdout.write(f"{statement};\n")
    wanted, found = (outcome(db, statement) for db in sessions)
    assert found == wanted, statement
    return not isinstance(wanted, str)


def compare_block(sessions, writes, random):
    """Run writes in one transaction, and roll some of them back."""
    level = random.choice(["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"])
    compare(sessions, f"BEGIN ISOLATION LEVEL {level}")
    for write in writes:
        compare(sessions, "SAVEPOINT attempt")
        if not compare(sessions, write) or random.random() < 0.2:
            compare(sessions, "ROLLBACK TO attempt")
        if random.random() < 0.5:
            compare(sessions, "RELEASE attempt")
    compare(sessions, "COMMIT")


def compare_contents(sessions):
    """Compare all rows, read from the tables and through their indexes."""
    compare(sessions, "RESET ROLE")
    for table in TABLES:
        for condition in ("true", "n BETWEEN 0 AND 1000", "u BETWEEN 6 AND 1000"):
            assert compare(sessions, f"SELECT * FROM {table} WHERE {condition}")
    assert compare(sessions, "DELETE FROM log RETURNING *")


@pytest.mark.parametrize("may_merge", [False, True], ids=["plain", "merge"])
@pytest.mark.parametrize("has_shards", [False, True], ids=["local", "shards"])
@pytest.mark.parametrize("seed", slow_except(SEEDS, SEEDS[:1]))
def test_drawn_writes_equal_postgresqls(sessions, seed, has_shards, may_merge):
    generator = Generator(seed)
    random = generator.random
    for statement in generator.schema():
        assert compare(sessions, statement)
    for table in (*TABLES, "log") if has_shards else ():
        distribute(sessions[1], table, "id", shards=4)

    for _ in range(TRANSACTIONS):
        if random.random() < 0.7:
            compare(sessions, f"SET ROLE {ROLE}")
        writes = [generator.write(may_merge=may_merge) for _ in range(WRITES_PER_TRANSACTION)]
        if random.random() < 0.5:
            compare_block(sessions, writes, random)
        else:
            for write in writes:
                compare(sessions, write)
        compare_contents(sessions)
