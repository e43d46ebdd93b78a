"""Schema statements that need a database of their own: CLUSTER, DROP OWNED, wrong definitions."""

from contextlib import ExitStack

import pytest
from kit.clients.frontend import Frontend
from kit.sql.databases import fresh_database
from kit.sql.sqlfile import assert_same_answers

CLUSTER = """
    CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (2), (3), (1); CREATE SEQUENCE s
    CLUSTER t
    CLUSTER missing
    CLUSTER s
    CLUSTER t USING missing
    CLUSTER (other) t
    SET ROLE pg_monitor; CLUSTER t USING t_pkey
    CLUSTER t USING t_pkey
    SELECT array_agg(id) FROM t
    SELECT indisclustered FROM pg_index WHERE indrelid = 't'::regclass
    CLUSTER t
    CLUSTER
    BEGIN; CLUSTER
    ROLLBACK
    CREATE TABLE p (id int PRIMARY KEY) PARTITION BY LIST (id); ALTER TABLE p CLUSTER ON p_pkey"""
DROP_OWNED = """
    CREATE ROLE leaving; GRANT ALL ON DATABASE fresh TO leaving; SELECT lo_from_bytea(1, 'kept')
    ALTER SCHEMA public OWNER TO leaving; GRANT ALL ON LARGE OBJECT 1 TO leaving
    SET ROLE leaving
    CREATE EXTENSION citext; CREATE TABLE t (c citext); SELECT lo_from_bytea(2, 'dropped')
    CREATE TEMP TABLE scratch (id serial); CREATE STATISTICS pg_temp.s ON (id + 1) FROM scratch
    SET client_min_messages = error; CREATE PUBLICATION p FOR TABLE t
    RESET ROLE
    DROP OWNED BY leaving
    SELECT loid FROM pg_largeobject
    SELECT extname FROM pg_extension
    SELECT to_regnamespace('public'), to_regclass('scratch')
    DROP ROLE leaving"""

WRONG_DEFINITIONS = [
    "ALTER TABLE t ADD CONSTRAINT positive UNIQUE (n)",
    "ALTER TABLE t ADD UNIQUE USING INDEX for_patterns",
    "ALTER POLICY p ON t RENAME TO p",
    "CREATE INDEX ON t (n int4_ops (fast = 1))",
    "CREATE INDEX ON t ((ROW(n, s)))",
    "CREATE TABLE u (a int, b int) PARTITION BY RANGE (((a, b)))",
    "CREATE TABLE u (a int NULL GENERATED ALWAYS AS IDENTITY)",
    "CREATE UNLOGGED TABLE pg_temp.u ()",
    "CREATE SCHEMA other CREATE SEQUENCE s OWNED BY t.n",
    "CREATE SCHEMA other CREATE SEQUENCE s; ALTER SEQUENCE other.s OWNED BY t.n",
]


@pytest.mark.parametrize("script", [CLUSTER, DROP_OWNED], ids=["cluster", "drop owned"])
def test_a_script_has_postgresqls_answers(oracle, node, script):
    ports = [oracle, node.pg.port]
    with ExitStack() as stack:
        for port in ports:
            stack.enter_context(fresh_database(port))
        assert_same_answers(ports, "fresh", script.strip().splitlines())


def test_rows_are_clustered_on_no_other_index_than_their_key(node):
    with fresh_database(node.pg.port), Frontend.connect(node.pg.port, database="fresh") as db:
        db.query("CREATE TABLE t (n int UNIQUE); ALTER TABLE t CLUSTER ON t_n_key")
        for sql in ["CLUSTER t USING t_n_key", "CLUSTER t", "CLUSTER"]:
            assert db.query(sql).sqlstate == "0A000"


def test_wrong_definitions_have_postgresqls_sqlstates(oracle, node):
    def sqlstates(port):
        with fresh_database(port), Frontend.connect(port, database="fresh") as db:
            db.query("CREATE TABLE t (n int CONSTRAINT positive CHECK (n > 0), s text)")
            db.query("CREATE UNIQUE INDEX for_patterns ON t (s text_pattern_ops)")
            db.query("CREATE POLICY p ON t")
            return {sql: db.query(sql).sqlstate for sql in WRONG_DEFINITIONS}

    wanted = sqlstates(oracle)
    assert all(wanted.values())
    assert sqlstates(node.pg.port) == wanted
