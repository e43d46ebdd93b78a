"""CLUSTER, and the parts of DROP OWNED that need a database of their own."""

from contextlib import ExitStack

import pytest
from kit.databases import fresh_database
from kit.frontend import Frontend
from kit.sqlfile import assert_same_answers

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
    ALTER SCHEMA public OWNER TO leaving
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
