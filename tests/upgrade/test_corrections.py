"""Indexes and generated columns follow the functions that were corrected after their release."""

import json
import sys
from contextlib import contextmanager

import psycopg
import pytest
from kit.backup.backups import restored
from kit.cluster.damage import verify
from kit.cluster.nodes import leader_of, running_cluster, session, wait_until
from kit.transactions.steady import settled
from upgrade import record_moved_rows
from upgrade.archives import unpack
from upgrade.record_corrections import DEFINITIONS, FOLDER, HEAD

from phantomdb.base.groups import ROWS_GROUP

#: For each index, a query that it serves, and whose one row its old entries miss.
LOOKUPS = {
    "ON": f"words WHERE {HEAD} = 'foobar'",
    "stale_call": "words WHERE reverse(head(v)) = 'raboof'",
    "stale_trigrams": "words WHERE upper(head(v)) LIKE '%OBAR%'",
    "stale_french": "words WHERE to_tsvector('french', v) @@ 'aigu'::tsquery",
    "stale_stems": "words WHERE stems(v) @@ 'cano'::tsquery",
    "stale_part_substring_idx": f"parted WHERE {HEAD} = 'foobar'",
    "stale_shards": f"sharded WHERE {HEAD} = 'foobar'",
    "stale_view": f"copied WHERE {HEAD} = 'foobar'",
}
#: Removes the causes of both failures.
REPAIR = "DELETE FROM clashing WHERE k = 2; DROP TABLE IF EXISTS spy"
#: Runs a node that starts no migration while the file in its first argument exists.
START = """
import pathlib, sys
from phantomdb.cli import main
from phantomdb.control.corrections.migration import Migration
hold, is_in_charge = pathlib.Path(sys.argv.pop(1)), Migration._is_in_charge
Migration._is_in_charge = lambda self: not hold.exists() and is_in_charge(self)
main()
"""
IS_REBUILT = "SELECT relname, oid <> old_oid FROM recorded_indexes JOIN pg_class USING (relname)"


def logged(cluster, start):
    """Return the migration's messages that begin with `start`, from all nodes."""
    lines = [it for node in cluster.nodes for it in node.log.read_text().split("\n")[:-1]]
    messages = (json.loads(it)["message"] for it in lines if "phantomdb.node.corrections" in it)
    return [it for it in messages if it.startswith(start)]


def wait_logged(cluster, start):
    node = next(it for it in cluster.nodes if it.is_running)
    wait_until(node, f"the log has: {start}", lambda: bool(logged(cluster, start)), seconds=90)


def check_lookup(db, index, query):
    db.execute("SET enable_seqscan = off")
    plan = [line for (line,) in db.execute(f"EXPLAIN ANALYZE SELECT k FROM {query}")]
    assert index in str(plan)
    assert " rows=1 loops" in plan[0], plan


@contextmanager
def before_the_migration(folder, tmp_path):
    """Start a recorded cluster. Yield it, and a function that lets its migration begin."""
    unpack(folder / "nodes.tar.xz", tmp_path)
    (hold := tmp_path / "hold").touch()
    command = (sys.executable, "-P", "-c", START, str(hold), "start")
    with running_cluster(tmp_path, command=command) as cluster:
        yield cluster, hold.unlink


def check_migrated(node):
    with session(node) as db:
        for index, query in LOOKUPS.items():
            check_lookup(db, index, query)
        rebuilt = dict(db.execute(IS_REBUILT))
        assert rebuilt == {name: name.startswith("stale") for name in rebuilt}
        assert sorted(db.execute(DEFINITIONS)) == sorted(db.execute("TABLE recorded_definitions"))
        for table in ("words", "sharded"):
            with pytest.raises(psycopg.errors.UniqueViolation):
                db.execute(f"INSERT INTO {table} VALUES (3, 'foobar!')")
        for table, count in ("texts", 400), ("keyless", 600), ("sharded_texts", 10):
            assert db.execute(f"SELECT FROM {table} WHERE terms @@ 'aigu'").rowcount == count

        # The unique index would otherwise serve this query.
        db.execute('DROP INDEX "stale ""ON"" key"')
        query = f"words WHERE v = 'foobar' AND {HEAD} = 'foobar' AND tag = 'a'"
        check_lookup(db, "stale_partial", query)
    with psycopg.connect(
        f"host={node.pg.host} port={node.pg.port} user=postgres dbname=other"
    ) as db:
        check_lookup(db, "stale_elsewhere", f"\"A b\".words WHERE {HEAD} = 'foobar'")


@pytest.mark.smoke
def test_a_restored_backup_is_migrated_once_in_spite_of_a_failure_and_a_restart(tmp_path):
    unpack(FOLDER / "backup.tar.xz", tmp_path)
    with restored(tmp_path / "backups", tmp_path / "new") as cluster:
        [node] = cluster.nodes
        wait_logged(cluster, 'rebuilt index "stale_elsewhere"')
        failure, spied = logged(cluster, "cannot migrate")
        assert "run by An Owner" in spied
        assert all(it in failure for it in ("stale_clash", "23505", "duplicates", "in 3600 s"))
        [warning] = logged(cluster, "the partition key")
        assert "by_head" in warning
        assert logged(cluster, 'recomputed 400 rows of column "terms" of "public"."texts"')

        with session(node) as db:
            # The failed index still has the entries of the earlier release.
            tails = r"clashing WHERE regexp_replace(v, '(foo|foobar)(.*)', '\2') = ''"
            assert db.execute(f"SELECT k FROM {tails} ORDER BY k").fetchall() == [(1,), (2,)]
            db.execute(REPAIR)
            db.execute(f"CREATE INDEX new_index ON clashing ({HEAD})")
            db.execute("CREATE TABLE new_table (LIKE words INCLUDING ALL)")
        earlier = len(logged(cluster, "rebuilt"))
        node.kill()
        node.start()
        node.wait_ready()
        wait_logged(cluster, "all indexes")
        [last] = logged(cluster, "rebuilt")[earlier:]
        assert "stale_clash" in last
        check_migrated(node)


@pytest.mark.smoke
def test_partitions_lose_the_entries_that_moved_rows_have_left(tmp_path):
    unpack(record_moved_rows.FOLDER / "nodes.tar.xz", tmp_path)
    with running_cluster(tmp_path) as cluster:
        wait_logged(cluster, "all indexes")
        assert len(logged(cluster, "rebuilt")) == 4
        assert verify(cluster.nodes[0]) == (0, [])
        with session(cluster.nodes[0]) as db:
            rebuilt = dict(db.execute(IS_REBUILT))
            assert rebuilt == {name: name.startswith("jobs") for name in rebuilt}
            db.execute("INSERT INTO jobs VALUES (3, 0, 3)")
            assert db.execute("SELECT state FROM jobs WHERE tags && '{tag 3}'").fetchall() == [(1,)]


@pytest.mark.slow
def test_an_index_serves_no_query_until_it_is_rebuilt(tmp_path):
    with before_the_migration(FOLDER, tmp_path) as (cluster, _), session(cluster.nodes[0]) as db:
        for index, query in LOOKUPS.items():
            select = f"SELECT k FROM {query}"
            # A repeated statement gets a kept plan.
            for _ in range(5):
                assert settled(lambda select=select: db.execute(select)).rowcount == 1, index
            assert "Index Scan" not in str(db.execute(f"EXPLAIN {select}").fetchall())

        # An index that calls no corrected function stays in use.
        english = "EXPLAIN SELECT k FROM words WHERE to_tsvector('english', v) @@ 'foobar'"
        assert "using english" in str(db.execute(english).fetchall())
        for table in ("words", "sharded"):
            delete = f"DELETE FROM {table} WHERE k = 1"
            assert settled(lambda delete=delete: db.execute(delete)).rowcount == 1


@pytest.mark.slow
def test_no_query_meets_the_entries_of_moved_rows(tmp_path):
    with (
        before_the_migration(record_moved_rows.FOLDER, tmp_path) as (cluster, _),
        session(cluster.nodes[0]) as db,
    ):
        for condition in ("tags && '{tag 3}'", "rank = 3", "id + rank = 6"):
            assert db.execute(f"SELECT state FROM jobs WHERE {condition}").fetchall() == [(1,)]


@pytest.mark.slow
def test_the_migration_outlasts_its_leader(tmp_path):
    with before_the_migration(FOLDER, tmp_path) as (cluster, begin):
        with session(cluster.nodes[0]) as db:
            settled(lambda: db.execute(REPAIR))
            settled(lambda: db.execute(f"CREATE INDEX new_index ON clashing ({HEAD})"))
            assert not any(dict(db.execute(IS_REBUILT)).values())

        # An open write keeps the migration from finishing under its first leader. Others go on.
        leader = leader_of(cluster, ROWS_GROUP)
        other = next(it for it in cluster.nodes if it is not leader)
        with session(leader) as writer:
            writer.execute("BEGIN; INSERT INTO parted VALUES (3, 'x')")
            begin()
            wait_logged(cluster, 'rebuilding index "stale_part_')
            with session(other) as db:
                settled(lambda: db.execute("INSERT INTO parted VALUES (4, 'foo')"))
            assert not logged(cluster, "all indexes")
            leader.kill()
            writer.close()
        wait_logged(cluster, "all indexes")
        rebuilt = logged(cluster, "rebuilt")
        assert len(rebuilt) == len(set(rebuilt))
        assert not logged(cluster, 'rebuilt index "new_index"')
        check_migrated(other)
        with session(other) as db:
            check_lookup(db, "stale_part_substring_idx", f"parted WHERE {HEAD} = 'foo'")


@pytest.mark.slow
def test_a_rebuild_is_retried_soon_if_its_table_is_renamed_meanwhile(tmp_path):
    with before_the_migration(FOLDER, tmp_path) as (cluster, begin):
        with session(leader_of(cluster, ROWS_GROUP)) as db:
            db.execute("BEGIN; ALTER TABLE words RENAME TO renamed")
            begin()
            wait_logged(cluster, 'rebuilding index "stale ')
            db.execute("COMMIT")

        wait_logged(cluster, 'rebuilt index "stale_partial"')
        assert "in 3600 s" not in str(logged(cluster, 'cannot migrate index "stale '))
        wait_logged(cluster, 'rebuilt index "stale ')
