"""Citus's routines that create and drop partitions by time."""

import pytest
from kit.sql.databases import fresh_database
from kit.transactions.waiting import blocked, result

TABLE = "CREATE TABLE t (k int, at {}, PRIMARY KEY (k, at)) PARTITION BY RANGE (at)"
MONTHS = "SELECT create_time_partitions('t', '1 month', '2024-04-01', '2024-01-15')"
FIRST_QUARTER = ["t_p2024_01", "t_p2024_02", "t_p2024_03"]


@pytest.fixture
def database(sharding_node):
    with fresh_database(sharding_node.pg.port) as created:
        yield created


@pytest.fixture
def db(database):
    with database.connect() as opened:
        yield opened


def partitions(db):
    query = """
        SELECT relname, pg_get_expr(relpartbound, oid) FROM pg_class
        WHERE relispartition AND relkind = 'r' ORDER BY 1"""
    return {name: bounds.split("'")[1::2] for name, bounds in db.execute(query)}


@pytest.mark.parametrize(
    ("key", "width", "suffix", "bounds"),
    [
        ("date", "1 year", "2024", ["2024-01-01", "2025-01-01"]),
        ("date", "3 months", "2024q1", ["2024-01-01", "2024-04-01"]),
        ("date", "2 months", "2024_03", ["2024-03-01", "2024-05-01"]),
        ("date", "7 days", "2024w13", ["2024-03-25", "2024-04-01"]),
        (
            "timestamptz",
            "1 day",
            "2024_03_31",
            ["2024-03-31 00:00:00+01", "2024-04-01 00:00:00+02"],
        ),
        ("timestamp", "6 h", "2024_03_31_1000", ["2024-03-31 10:00:00", "2024-03-31 16:00:00"]),
        ("timestamp", "30 s", "2024_03_31_102000", ["2024-03-31 10:20:00", "2024-03-31 10:20:30"]),
    ],
)
def test_a_first_partition_begins_at_a_round_local_time(db, key, width, suffix, bounds):
    db.execute(f"{TABLE.format(key)}; SET timezone = 'Europe/Oslo'")
    call = "SELECT create_time_partitions('t', %s, '2024-03-31 10:20:06', '2024-03-31 10:20:05')"
    assert db.execute(call, [width]).fetchall() == [(True,)]
    assert partitions(db) == {f"t_p{suffix}": bounds}


def test_a_distributed_table_gains_its_missing_partitions_and_loses_its_old_ones(db):
    db.execute(TABLE.format("date"))
    db.execute("SELECT create_distributed_table('t', 'k', shard_count => 2)")
    db.execute("CREATE TABLE own PARTITION OF t FOR VALUES FROM ('2024-02-01') TO ('2024-03-01')")
    db.execute("CREATE TABLE rest PARTITION OF t DEFAULT")
    assert [result(db, MONTHS) for _ in range(2)] == [[(True,)], [(False,)]]
    assert result(db, "SELECT count(*) FROM citus_tables GROUP BY colocation_id") == [(5,)]
    db.execute("INSERT INTO t SELECT g, '2023-12-31'::date + g FROM generate_series(0, 91) g")

    notices = []
    db.add_notice_handler(lambda it: notices.append(it.message_primary))
    assert result(db, "CALL drop_old_time_partitions('t', '2024-03-01')") == "CALL"
    assert notices == [
        "dropping t_p2024_01 with start time 2024-01-01 and end time 2024-02-01",
        "dropping own with start time 2024-02-01 and end time 2024-03-01",
    ]
    assert list(partitions(db)) == ["rest", "t_p2024_03"]
    assert result(db, "SELECT count(*) FROM t") == [(32,)]


def test_a_routine_maintains_partitions_around_the_present(db):
    db.execute(TABLE.format("timestamptz"))
    db.execute("""
        DO $$DECLARE name regclass := 't'; is_new bool; BEGIN
            SELECT create_time_partitions(name, '1 day', now() + '2 days') INTO is_new;
            ASSERT is_new;
            PERFORM create_time_partitions(table_name := name, partition_interval := '1 day',
                end_at := now(), start_from := now() - interval '5 days');
            CALL drop_old_time_partitions(name, now() - interval '1 day');
        END$$""")
    assert len(partitions(db)) == 4


def test_concurrent_calls_create_each_partition_once(database, db):
    db.execute(TABLE.format("date"))
    with database.connect() as first, database.connect() as observer:
        first.execute(f"BEGIN; {MONTHS}")
        finish = blocked(db, MONTHS, observer=observer)
        first.execute("COMMIT")
        assert finish() == [(False,)]
    assert list(partitions(db)) == FIRST_QUARTER


def test_bad_calls_change_nothing(db):
    db.execute(f"{TABLE.format('date')}; {MONTHS}; CREATE TABLE plain (at date)")
    db.execute("CREATE TABLE z PARTITION OF t DEFAULT; INSERT INTO t VALUES (1, '2024-06-06')")
    db.execute("CREATE VIEW kept AS TABLE t_p2024_02")
    refusals = {
        MONTHS.replace("'t'", "'plain'"): "P0001",
        **{MONTHS.replace("1 month", it): "P0001" for it in ("0", "-1 day", "1 hour", "1 week")},
        MONTHS.replace("2024-04-01", "2023-01-01"): "P0001",
        MONTHS.replace("2024-04-01", "infinity"): "P0001",
        MONTHS.replace("2024-04-01", "9999-01-01"): "54000",
        MONTHS.replace("2024", "20240"): "54000",
        MONTHS.replace("2024-04-01", "2025-01-01"): "23514",
        "SELECT drop_old_time_partitions('t', now())": "42809",
        "CALL drop_old_time_partitions('t', NULL)": "22004",
        "CALL drop_old_time_partitions('t', now())": "2BP01",
    }
    assert {call: result(db, call) for call in refusals} == refusals
    assert list(partitions(db)) == [*FIRST_QUARTER, "z"]


@pytest.mark.parametrize(
    "grant", ["ALTER TABLE t OWNER TO keeper", "GRANT CREATE ON SCHEMA public TO keeper"]
)
def test_a_call_needs_the_rights_of_its_statements(db, grant):
    db.execute(f"BEGIN; {TABLE.format('date')}; CREATE ROLE keeper; {grant}; SET ROLE keeper")
    assert result(db, MONTHS) == "42501"


def test_a_users_routine_keeps_its_name(db):
    db.execute("CREATE FUNCTION create_time_partitions(int) RETURNS int RETURN $1 + 1")
    db.execute("CREATE PROCEDURE drop_old_time_partitions(OUT int) LANGUAGE sql AS 'SELECT 7'")
    assert result(db, "SELECT create_time_partitions(1)") == [(2,)]
    assert result(db, "CALL drop_old_time_partitions(NULL)") == [(7,)]


@pytest.mark.parametrize(
    ("zone", "key", "arguments", "count"),
    [
        ("America/Santiago", "date", "'1 day', '2024-09-11', '2024-09-06'", 5),
        ("Europe/Oslo", "timestamp", "'1 hour', '2024-03-31 05:00', '2024-03-31'", 5),
        ("Europe/Oslo", "timestamp", "'12 hours', '2024-10-29', '2024-10-27'", 4),
        ("Europe/Oslo", "timestamptz", "'1 hour', '2024-10-27 04:00', '2024-10-27'", 5),
        ("UTC", "date", "'30 days', '2024-03-15', '2024-01-01'", 3),
    ],
)
def test_uneven_days_and_months_give_distinct_partitions(db, zone, key, arguments, count):
    db.execute(f"SET TimeZone = '{zone}'; {TABLE.format(key)}")
    for has_created in True, False:
        assert result(db, f"SELECT create_time_partitions('t', {arguments})") == [(has_created,)]
    assert len(partitions(db)) == count
