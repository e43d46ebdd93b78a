"""Links of partitioned tables."""

import pytest
from kit.cluster.nodes import WAIT_S
from kit.streams.regions import conflicts, linked, refusal, run_sql, status, wait_equal, wait_state

pytestmark = pytest.mark.slow


def create(pair, name, more=""):
    run_sql(
        pair,
        f"""CREATE TABLE {name} (k int PRIMARY KEY, v int {more}) PARTITION BY RANGE (k);
        CREATE TABLE {name}_0 PARTITION OF {name} FOR VALUES FROM (0) TO (10);
        CREATE TABLE {name}_1 PARTITION OF {name} FOR VALUES FROM (10) TO (20)""",
    )


def test_rows_converge_while_partitions_come_and_go(pair, tmp_path):
    (eu, us), query = pair, "SELECT * FROM days ORDER BY k"
    create(pair, "days")
    run_sql([eu], "INSERT INTO days VALUES (1, 1), (2, 2), (11, 11)")
    with linked("days", pair, "days", tmp_path) as link:
        link.start()
        assert len(wait_equal(link, pair, query)) == 3
        run_sql([us], "UPDATE days SET k = 12 WHERE k = 2; UPDATE days_1 SET v = 0")
        assert wait_equal(link, pair, query) == [(1, 1), (11, 0), (12, 0)]

        new = "CREATE TABLE days_2 PARTITION OF days FOR VALUES FROM (20) TO (30)"
        run_sql([eu], f"{new}; INSERT INTO days VALUES (21, 21)")
        wait_state(link, eu, "days", "paused")
        assert "partition" in status(eu, "days")["reason"]
        run_sql([us], new)
        assert wait_equal(link, pair, query)[-1] == (21, 21)

        run_sql(pair, "DROP TABLE days_0")
        assert link.process.wait(WAIT_S) == 3
        run_sql([us], "DELETE FROM days WHERE k = 11")
        link.start("--recopy")
        assert wait_equal(link, pair, query) == [(12, 0), (21, 21)]
        assert conflicts(eu, "days") == conflicts(us, "days") == []
        with linked("twice", pair, "days_1", tmp_path) as second:
            assert "belongs to link days" in refusal(second)


def test_exchanging_partitions_in_one_commit_brings_no_deleted_row_back(pair, tmp_path):
    query = "SELECT k FROM weeks ORDER BY k"
    create(pair, "weeks")
    run_sql(pair, "CREATE TABLE loaded (k int PRIMARY KEY, v int); INSERT INTO loaded VALUES (21)")
    run_sql(pair[:1], "INSERT INTO weeks VALUES (1), (11), (12)")
    with linked("weeks", pair, "weeks", tmp_path) as link:
        link.start()
        wait_equal(link, pair, query)
        link.stop()
        attach = "ALTER TABLE weeks ATTACH PARTITION loaded FOR VALUES FROM (20) TO (30)"
        run_sql(pair, f"BEGIN; DROP TABLE weeks_0; {attach}; COMMIT")
        run_sql(pair[:1], "DELETE FROM weeks WHERE k = 12")
        link.start("--recopy")
        assert wait_equal(link, pair, query) == [(11,), (21,)]


def test_an_orphan_in_a_partition_is_repaired(pair, tmp_path):
    run_sql(pair, "CREATE TABLE owners (id int PRIMARY KEY); INSERT INTO owners VALUES (1), (2)")
    create(pair, "pets", "REFERENCES owners")
    with linked("pets", pair, "owners,pets", tmp_path) as link:
        link.start("--repair")
        wait_state(link, pair[0], "pets", "running")
        link.stop()
        run_sql(pair[:1], "DELETE FROM owners WHERE id = 1")
        run_sql(pair[1:], "INSERT INTO pets VALUES (1, 1), (12, 2)")
        link.start("--repair")
        assert wait_equal(link, pair, "SELECT * FROM pets ORDER BY k") == [(12, 2)]


@pytest.mark.parametrize(
    ("tables", "change", "message"),
    [
        ("a,a_0", "SELECT 1", "share rows"),
        ("b", "CREATE UNIQUE INDEX ON b_0 (v)", "only one of its partitions"),
        ("c", "CREATE TABLE child (k int REFERENCES c_0)", "only one of its partitions"),
        ("d", "DROP TABLE d_1", "the partition d_1 FOR VALUES"),
        ("e", "ALTER TABLE e_0 ADD CHECK (v > 0)", "the partition e_0 with CHECK"),
        ("f", "ALTER TABLE f_0 ALTER v SET NOT NULL", "the partition f_0 with v NOT NULL"),
    ],
)
def test_partitions_that_could_not_converge_are_refused(pair, tmp_path, tables, change, message):
    create(pair, tables[0])
    run_sql(pair[:1], change)
    with linked("refused", pair, tables, tmp_path) as link:
        assert message in refusal(link)
