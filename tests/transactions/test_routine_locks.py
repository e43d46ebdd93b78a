"""Routines and triggers lock the same rows as PostgreSQL's."""

import pytest
from kit.sql.databases import fresh_database
from kit.transactions.waiting import result

SCHEMA = """
CREATE TABLE job (id int PRIMARY KEY, n int);
INSERT INTO job SELECT generate_series(1, 4), 0;
CREATE FUNCTION first_job() RETURNS int LANGUAGE sql AS 'SELECT id FROM job ORDER BY id FOR UPDATE';
CREATE FUNCTION skip() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';
CREATE TRIGGER skip BEFORE UPDATE OR DELETE ON job FOR EACH ROW EXECUTE FUNCTION skip();
"""


@pytest.mark.parametrize(
    "statement",
    [
        "SELECT id INTO k FROM job ORDER BY id FOR UPDATE",
        "SELECT id INTO k FROM job ORDER BY id LIMIT 3 FOR UPDATE SKIP LOCKED",
        "SELECT id INTO k FROM job ORDER BY id LIMIT k FOR UPDATE",
        "WITH w AS (SELECT 1 AS low) SELECT id INTO k FROM job, w WHERE id > low FOR SHARE OF job",
        "PERFORM id FROM job WHERE id < 3 FOR UPDATE",
        "k := first_job()",
        "UPDATE job SET n = 1 WHERE id < 3",
        "DELETE FROM job WHERE id = 2",
    ],
)
def test_the_same_rows_stay_free(oracle, node, statement):
    def free_rows(port):
        with fresh_database(port) as made, made.connect() as holder, made.connect() as other:
            holder.execute(SCHEMA)
            holder.execute(f"BEGIN; DO $$ DECLARE k int := 0; BEGIN {statement}; END $$")
            return result(other, "SELECT id FROM job ORDER BY id FOR UPDATE SKIP LOCKED")

    assert free_rows(node.pg.port) == free_rows(oracle)
