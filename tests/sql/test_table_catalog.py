"""Policies, partitions, materialized views and defaults in PostgreSQL's tools and in backups."""

import subprocess

import psycopg
import pytest
from kit.backup.backups import back_up, restored
from kit.clients.pg_tools import dump, run
from kit.cluster.nodes import running_cluster
from kit.sql.databases import Database, fresh_database

DEFINITIONS = """
CREATE TABLE kinds (name text PRIMARY KEY);
CREATE TABLE logs (id serial, day date, kind text REFERENCES kinds, n int CHECK (n > 0),
    PRIMARY KEY (id, day), UNIQUE (day, n, id)) PARTITION BY RANGE (day);
CREATE TABLE logs_old PARTITION OF logs FOR VALUES FROM (MINVALUE) TO ('2024-01-01');
CREATE TABLE logs_new PARTITION OF logs DEFAULT PARTITION BY HASH (id);
CREATE TABLE logs_all PARTITION OF logs_new FOR VALUES WITH (MODULUS 1, REMAINDER 0);
CREATE INDEX by_kind ON logs (kind);
CREATE TABLE words (w text) PARTITION BY LIST (lower(w));
CREATE TABLE words_a PARTITION OF words FOR VALUES IN ('a', NULL);
CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RETURN NEW; END $$;
CREATE TRIGGER stamped BEFORE INSERT ON logs FOR EACH ROW EXECUTE FUNCTION stamp();
INSERT INTO logs (day, n) VALUES ('2023-01-01', 1), ('2025-01-01', 2);
ALTER TABLE kinds ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
CREATE POLICY own ON kinds USING (name = current_setting('app.kind'));
CREATE POLICY short ON kinds AS RESTRICTIVE FOR UPDATE TO postgres
    USING (name <> current_user::text) WITH CHECK (length(name) < 9);
COMMENT ON POLICY own ON kinds IS 'by tenant';
ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT SELECT ON TABLES TO PUBLIC;
ALTER DEFAULT PRIVILEGES REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC;
"""
#: These print their queries in another layout than PostgreSQL's.
QUERIES = """
CREATE MATERIALIZED VIEW totals AS SELECT day, sum(n) FROM logs GROUP BY day;
CREATE UNIQUE INDEX ON totals (day);
CREATE MATERIALIZED VIEW grand AS SELECT sum(sum) FROM totals;
CREATE MATERIALIZED VIEW later AS SELECT * FROM kinds WITH NO DATA;
CREATE POLICY known ON logs USING (EXISTS (SELECT FROM kinds WHERE name = kind));
"""


@pytest.fixture
def both(oracle, node):
    """Give PostgreSQL's database and ours, with the same definitions."""
    with fresh_database(oracle) as theirs, fresh_database(node.pg.port) as ours:
        for database in (theirs, ours):
            run(database, "-c", DEFINITIONS)
        yield theirs, ours


def test_a_dump_is_postgresqls(both):
    theirs, ours = both
    assert dump(ours) == dump(theirs)


@pytest.mark.slow
def test_psql_describes_them_as_on_postgresql(both):
    commands = [r"\d", r"\di", r"\dm", r"\dP", r"\ddp", r"\dp kinds", r"\d kinds", r"\d totals"]
    commands += [r"\d+ logs_(old|new)", r"\d logs_all", r"\d+ words*", r"\d by_kind"]
    theirs, ours = (run(it, "-c", QUERIES, *(f"-c{it}" for it in commands)) for it in both)
    assert ours.splitlines() == theirs.splitlines()


@pytest.mark.slow
def test_the_dumps_of_both_restore_on_both(both, tmp_path):
    for source in both:
        run(source, "-c", QUERIES)
        subprocess.run(["pg_dump", "-f", tmp_path / "dump.sql", source.url], check=True)
        for server in both:
            with fresh_database(server.port, "copy") as copy:
                run(copy, "-f", str(tmp_path / "dump.sql"))
                assert run(copy, "-Atc", "TABLE grand") == "3\n"
                if server is source:
                    assert dump(copy) == dump(source)


@pytest.mark.slow
def test_a_backup_has_them(tmp_path):
    distribute = """SELECT create_reference_table('kinds');
        SELECT create_distributed_table('logs', 'id', shard_count => 2)"""
    with running_cluster(tmp_path / "first", nodes=1) as cluster:
        first = Database(cluster.nodes[0].pg.port, "postgres")
        run(first, "-c", DEFINITIONS + QUERIES, "-c", distribute)
        wanted = dump(first)
        back_up(cluster.nodes[0], tmp_path / "backups")
    with restored(tmp_path / "backups", tmp_path / "second") as cluster:
        second = Database(cluster.nodes[0].pg.port, "postgres")
        assert [it for it in dump(second) if it not in wanted and "setval" not in it] == []
        assert run(second, "-Atc", "SELECT sum(n) FROM logs", "-c", "TABLE grand") == "3\n3\n"


@pytest.mark.slow
def test_a_concurrent_refresh_admits_readers_and_refuses_duplicates(node):
    refresh = "REFRESH MATERIALIZED VIEW CONCURRENTLY v"
    with fresh_database(node.pg.port) as made, made.connect() as one, made.connect() as two:
        one.execute("CREATE TABLE t AS SELECT 1 k; CREATE MATERIALIZED VIEW v AS TABLE t")
        one.execute("CREATE UNIQUE INDEX ON v (k); UPDATE t SET k = 2")
        with one.transaction():
            one.execute(refresh)
            assert two.execute("TABLE v").fetchall() == [(1,)]
        one.execute("INSERT INTO t VALUES (2)")
        with pytest.raises(psycopg.errors.CardinalityViolation):
            one.execute(refresh)
        assert two.execute("TABLE v").fetchall() == [(2,)]


def test_a_session_starts_with_the_settings_of_its_database(node):
    with fresh_database(node.pg.port) as made, made.connect() as db:
        for change, value in [
            ("DATABASE {} SET lock_timeout = '3s'", "3s"),
            ("ROLE postgres IN DATABASE {} SET lock_timeout = '4s'", "4s"),
            ("DATABASE {} RESET ALL", "4s"),
            ("ROLE postgres IN DATABASE {} RESET lock_timeout", "0"),
        ]:
            db.execute("ALTER " + change.format(made.name))
            with made.connect() as new:
                new.execute("RESET ALL")
                assert new.execute("SHOW lock_timeout").fetchone() == (value,)
