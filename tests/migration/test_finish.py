"""`phantomdb migrate finish` succeeds only if the source is quiet and the copy is equal."""

import time

import psutil
import pytest
from kit.sql.databases import Database
from kit.streams.migrating import objects, run

from phantomdb.base.errors import PhantomError, Refused
from phantomdb.tools.migration import endpoints, stream
from phantomdb.tools.migration.finishing import CutOver

pytestmark = pytest.mark.slow


@pytest.fixture
def started(pair):
    run(
        pair.source,
        """CREATE TABLE t (id serial PRIMARY KEY, n int);
        CREATE TABLE child (id int PRIMARY KEY REFERENCES t DEFERRABLE INITIALLY DEFERRED);
        CREATE UNLOGGED TABLE u (n int);
        INSERT INTO t (n) VALUES (1), (2)""",
    )
    pair.start()
    return pair


def test_a_write_after_the_comparison_is_refused_and_arrives_later(started, monkeypatch):
    compare = CutOver._compare
    late = []

    def compare_and_write(self):
        findings = compare(self)
        while late:
            run(*late.pop())
        return findings

    monkeypatch.setattr(CutOver, "_compare", compare_and_write)
    for write, evidence in {
        "UPDATE t SET n = 3": "table public.t has changed",
        "SET synchronous_commit = off; INSERT INTO child VALUES (1)": "public.child has changed",
        "TRUNCATE child": "public.child has changed",
        "INSERT INTO u VALUES (1)": "public.u has changed",
        "SELECT nextval('t_id_seq')": "sequence public.t_id_seq",
        "CREATE TABLE v ()": "definition of table public.v",
    }.items():
        late.append((started.source, write))
        with pytest.raises(Refused, match=evidence):
            started.finish()
    run(started.source, "DROP TABLE v")

    # These write to the log too, but not to the database's rows.
    late.append((started.source, "VACUUM ANALYZE"))
    late.append((Database(started.source.port, "postgres"), "CREATE TABLE v (); DROP TABLE v"))
    started.finish()
    started.assert_moved()


def test_an_uncommitted_write_is_refused(started):
    with started.source.connect() as db:
        db.execute("BEGIN; UPDATE t SET n = 5")
        with pytest.raises(Refused, match=f"process {db.info.backend_pid} has uncommitted"):
            started.finish()
        db.execute("PREPARE TRANSACTION 'late'")
        with pytest.raises(Refused, match="a prepared transaction"):
            started.finish()
        db.execute("COMMIT PREPARED 'late'")
        db.execute("BEGIN; TABLE t")
        started.finish()
    started.assert_moved()


def test_finish_waits_for_the_last_commit(started):
    with started.target.begun() as blocker:
        blocker.execute("SELECT * FROM t FOR UPDATE")
        run(started.source, "UPDATE t SET n = 9")
        with pytest.raises(Refused, match="the last commit has not arrived"):
            started.finish(timeout_s=2)
    started.finish()
    started.assert_moved()


def test_an_idle_transaction_in_the_cluster_does_not_hang_finish(started, monkeypatch):
    with started.target.begun() as blocker, monkeypatch.context() as patch:
        patch.setattr(endpoints, "ATTEMPTS_MAX", 2)
        blocker.execute("SELECT * FROM t FOR UPDATE")
        with pytest.raises(PhantomError, match=r"cluster: .* lock timeout"):
            started.finish()
    started.finish()
    started.assert_moved()


def test_differing_rows_and_orphans_are_refused(started):
    run(started.target, "UPDATE t SET n = -n; INSERT INTO child VALUES (1)")
    run(started.source, "SET session_replication_role = replica; INSERT INTO child VALUES (9)")
    assert objects(started.command("finish", "--json", code=3), "refused") == {
        *("table public.t", "table public.child", "foreign key child_id_fkey of public.child")
    }
    run(started.target, "UPDATE t SET n = -n; DELETE FROM child WHERE id = 1")
    run(
        started.source,
        "DELETE FROM child; ALTER DATABASE moved SET default_transaction_read_only = on",
    )
    assert "differs  setting default_transaction_read_only" in started.command("finish")
    started.assert_moved()
    keys = "SELECT count(*) FROM pg_constraint WHERE contype = 'f'"
    assert run(started.target, keys) == [(1,)]


def test_a_schema_change_must_be_repeated_and_accepted(started):
    change = "ALTER TABLE t ADD note text; CREATE TABLE v (n int)"
    run(started.source, f"{change}; INSERT INTO v VALUES (1)")
    for options in (), ("--accept-schema-changes",):
        result = started.command("finish", "--json", *options, code=3)
        assert objects(result, "refused") == {"table public.t", "table public.v"}
    run(started.target, change)
    started.command("finish", "--accept-schema-changes")
    started.assert_moved()


def test_rows_that_a_parent_shows_at_only_one_server_are_refused(pair):
    run(
        pair.source,
        """CREATE TABLE t (k int PRIMARY KEY) PARTITION BY LIST (k);
        CREATE TABLE dropped PARTITION OF t FOR VALUES IN (1);
        CREATE TABLE detached PARTITION OF t FOR VALUES IN (2);
        CREATE TABLE attached (k int PRIMARY KEY);
        INSERT INTO t VALUES (1), (2); INSERT INTO attached VALUES (3)""",
    )
    pair.start()
    change = """DROP TABLE dropped; ALTER TABLE t DETACH PARTITION detached;
        ALTER TABLE t ATTACH PARTITION attached FOR VALUES IN (3)"""
    run(pair.source, change)
    result = pair.command("finish", "--json", "--accept-schema-changes", code=3)
    assert objects(result, "refused") == {
        f"table public.{it}" for it in ("dropped", "detached", "attached")
    }
    run(pair.target, change)
    pair.command("finish", "--accept-schema-changes")
    pair.assert_moved()


def test_a_table_that_finish_could_not_compare_is_refused_before_the_copy(pair):
    run(pair.source, "CREATE TABLE t (k int PRIMARY KEY)")
    pair.command("start", "--schema-only")
    run(pair.target, "DROP TABLE t; CREATE TABLE t (k int PRIMARY KEY) PARTITION BY LIST (k)")
    assert objects(pair.command("start", "--json", code=3), "refused") == {"table public.t"}


def test_checks_run_in_the_databases_time_zone(pair):
    run(pair.source, "ALTER DATABASE moved SET TimeZone = 'Asia/Tokyo'")
    run(
        pair.source,
        """CREATE TABLE t (at timestamptz PRIMARY KEY, day date CHECK (day = at::date));
        CREATE UNLOGGED TABLE u (LIKE t INCLUDING ALL);
        INSERT INTO t VALUES ('2020-01-01', '2020-01-01'); INSERT INTO u TABLE t""",
    )
    pair.start()
    pair.finish()
    pair.assert_moved()


def test_a_write_after_an_interrupted_finish_is_not_taken_for_moved(started, monkeypatch):
    def fail(*_):
        raise Refused("interrupted")

    with monkeypatch.context() as patch:
        patch.setattr(stream, "unpublish", fail)
        with pytest.raises(Refused, match="interrupted"):
            started.finish()

    with started.source.begun() as writer:
        writer.execute("UPDATE t SET n = n")
        with pytest.raises(Refused, match="uncommitted changes"):
            started.finish()

    compare = CutOver._compare

    def compare_and_write(self):
        findings = compare(self)
        run(started.source, "UPDATE t SET n = 7")
        return findings

    monkeypatch.setattr(CutOver, "_compare", compare_and_write)
    with pytest.raises(Refused, match=r"table public\.t has changed"):
        started.finish()
    with pytest.raises(Refused, match="diverged"):
        started.finish()


def test_a_table_is_copied_and_compared_in_less_memory_than_its_size(pair):
    rows, width = 2_500, 100_000
    query = f"SELECT n, repeat('x', {width}) AS body FROM generate_series(1, {rows}) n"
    run(pair.source, f"CREATE UNLOGGED TABLE wide AS {query}")
    pair.start()
    peak_bytes = 0
    with pair.launch("finish") as process:
        while process.poll() is None:
            peak_bytes = max(peak_bytes, psutil.Process(process.pid).memory_info().rss)
            time.sleep(0.05)
        assert process.returncode == 0, process.communicate()
    assert run(pair.target, "SELECT sum(length(body)) FROM wide") == [(rows * width,)]
    assert 0 < peak_bytes < rows * width / 2
