"""Drivers see domains and the row types of tables as in PostgreSQL, also inside binary values."""

import asyncio

import asyncpg
import pytest
from kit.clients.frontend import Frontend
from kit.sql.databases import fresh_database

SCHEMA = """
    CREATE DOMAIN positive AS int CHECK (VALUE > 0);
    CREATE DOMAIN code AS varchar(3);
    CREATE DOMAIN several AS positive[];
    CREATE TYPE pair AS (n positive, codes code[]);
    CREATE TYPE public.text AS ENUM ('hidden');
    CREATE TABLE t (id positive PRIMARY KEY, gone int, ids positive[], more several, pairs pair[]);
    ALTER TABLE t DROP gone;
    CREATE VIEW v AS SELECT id FROM t;
    CREATE TABLE twin (LIKE v);
    CREATE FUNCTION listed() RETURNS SETOF v LANGUAGE sql AS 'TABLE v ORDER BY id';
    INSERT INTO t VALUES (1, '{{1,NULL},{3,4}}', '{5}', ARRAY[(6, '{a}')::pair, NULL]);
    INSERT INTO t VALUES (2, '{}')"""
STATEMENTS = [
    ("SELECT * FROM t ORDER BY id",),
    ("SELECT t, ARRAY[t], NULL::t, pg_typeof(t)::text FROM t ORDER BY id",),
    ("SELECT array_agg(id ORDER BY id), array_agg(t ORDER BY id) FROM t",),
    ("SELECT v, lag(v) OVER (ORDER BY t.id) FROM t LEFT JOIN v ON v.id = t.id + 1",),
    ("SELECT (SELECT t FROM t WHERE id = 1), ARRAY(SELECT v FROM v ORDER BY id)",),
    ("WITH w AS (SELECT v FROM v UNION SELECT v FROM v) SELECT v FROM w GROUP BY v ORDER BY 1",),
    ("SELECT ROW(1)::v, ROW(1)::twin, NULL::twin, NULL::v",),
    ("SELECT listed(), json_populate_record(NULL::v, json_build_object('id', 1))",),
    ("SELECT unnest(ARRAY[v]), nullif(v, NULL) FROM v ORDER BY id",),
    ("VALUES (ROW(1)::v) UNION ALL SELECT NULL",),
    ("SELECT $1::positive, $2::code[], $3::pair", 1, ["a", None], (2, ["b"])),
    ("INSERT INTO t VALUES ($1, $2, $3) RETURNING t", 3, [4], [5]),
    ("UPDATE t SET ids = $1 WHERE id = $2", [0], 1),
    ("SELECT 't[]'::regtype::text, pg_type_is_visible('t[]'::regtype)",),
    ("CREATE TABLE _t ()",),
    ("SELECT typname, typelem::regtype::text FROM pg_type WHERE typname ~ '^_+t$' ORDER BY 1",),
    ("SELECT 'public.text'::regtype::text, pg_type_is_visible('public.text'::regtype)",),
]


@pytest.fixture
def databases(oracle, node):
    with fresh_database(oracle) as theirs, fresh_database(node.pg.port) as ours:
        for database in (theirs, ours):
            with database.connect() as db:
                db.execute(SCHEMA)
        yield theirs, ours


async def outcomes(database):
    db = await asyncpg.connect(database.url, command_timeout=60)
    found = []
    for text, *values in STATEMENTS:
        statement = await db.prepare(text)
        types = [*statement.get_parameters(), *(it.type for it in statement.get_attributes())]
        try:
            rows = repr(await statement.fetch(*values))
        except asyncpg.CheckViolationError as error:
            rows = error.message
        found.append((text, [it.name for it in types], rows))
    await db.close()
    return found


@pytest.mark.slow
def test_asyncpg_finds_the_same_types_and_values(databases):
    wanted, found = (asyncio.run(outcomes(it)) for it in databases)
    assert found == wanted


def test_a_parameter_that_is_declared_as_a_domain_is_checked(databases):
    for database in databases:
        with Frontend.connect(database.port, database=database.name) as db:
            [(oid,)] = db.query("SELECT 'positive'::regtype::oid").values()
            assert db.extended("SELECT $1 + 1", [b"1"], types=[int(oid)]).rows == [(b"\0\0\0\2",)]
            assert db.extended("SELECT $1 + 1", [b"0"], types=[int(oid)]).sqlstate == "23514"
