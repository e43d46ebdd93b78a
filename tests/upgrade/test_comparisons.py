"""The `hstore` and `tsquery` keys of release 50ec0068 outlive the change of their comparisons."""

import pytest
from kit.backup.backups import restored
from kit.cluster.nodes import running_cluster, session
from kit.streams.regions import linked, refusal, run_sql
from upgrade.archives import unpack
from upgrade.record_comparisons import FOLDER

TRIGGER = """
    CREATE FUNCTION look() RETURNS trigger LANGUAGE plpgsql
        AS 'BEGIN PERFORM FROM pairs; RETURN OLD; END';
    CREATE TRIGGER look BEFORE DELETE ON hits FOR EACH ROW EXECUTE FUNCTION look()"""


def check_equal_queries(db):
    db.execute("CREATE TABLE plain PARTITION OF parted FOR VALUES IN ('a')")
    db.execute("INSERT INTO parted SELECT q FROM searches")
    for table in ("searches", "parted"):
        for condition in ("= 'a'", "= 'a:B'", "IN ('a:*', 'b')", "= 'a' FOR UPDATE"):
            found = db.execute(f"SELECT q FROM {table} WHERE q {condition}").fetchall()
            assert sorted(found) == [("'a'",), ("'a':*",)]
    assert db.execute("UPDATE searches SET n = 1 WHERE q = 'a:B'").rowcount == 2


def check_keys(node):
    with session(node) as db:
        assert db.execute("SELECT k FROM pairs ORDER BY h LIMIT 1").fetchall() == [(1,)]
        assert db.execute("SELECT k FROM pairs WHERE h = 'z=>1'").fetchall() == [(2,)]
        db.execute("CREATE TABLE part PARTITION OF parted DEFAULT; ALTER TABLE searches ADD n int")
        check_equal_queries(db)
        db.execute(f"{TRIGGER}; DELETE FROM searches WHERE k = 1")
        assert db.execute("TABLE hits").fetchall() == [("'a':*", 2)]


@pytest.mark.slow
def test_the_keys_of_a_backup_work(tmp_path):
    unpack(FOLDER / "backup.tar.xz", tmp_path)
    with restored(tmp_path / "backups", tmp_path / "new") as cluster:
        check_keys(cluster.nodes[0])


@pytest.mark.slow
def test_the_keys_of_a_cluster_work(tmp_path):
    unpack(FOLDER / "nodes.tar.xz", tmp_path)
    with running_cluster(tmp_path) as cluster:
        check_keys(cluster.nodes[0])


@pytest.mark.slow
def test_a_link_refuses_a_key_whose_text_reads_as_another_value(tmp_path):
    unpack(FOLDER / "backup.tar.xz", tmp_path)
    with (
        restored(tmp_path / "backups", tmp_path / "eu") as eu,
        restored(tmp_path / "backups", tmp_path / "us") as us,
    ):
        pair = [eu.nodes[0], us.nodes[0]]
        run_sql(pair, "DROP TABLE hits; INSERT INTO searches VALUES ('a & (b & c)')")
        with linked("searches", pair, "searches", tmp_path) as link:
            assert "another value" in refusal(link)
