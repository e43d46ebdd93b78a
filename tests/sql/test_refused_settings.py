"""A statement fails if it changes a setting that it has used for many rows at once."""

import pytest
from kit.sql.databases import fresh_database
from psycopg.errors import FeatureNotSupported

SCHEMA = """
CREATE TABLE zones (k int PRIMARY KEY, at timestamptz, zone text);
INSERT INTO zones VALUES (1, '2020-01-01 20:00Z', 'Japan'), (2, '2020-01-01 20:00Z', 'UTC');
CREATE TYPE pair AS (n int, word text);
CREATE FUNCTION day_of(timestamptz) RETURNS date IMMUTABLE LANGUAGE plpgsql
    AS 'BEGIN RETURN $1::date; END';
CREATE FUNCTION twice(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN 2 * $1; END';
CREATE FUNCTION to_japan() RETURNS trigger LANGUAGE plpgsql
    AS 'BEGIN SET LOCAL TimeZone = Japan; RETURN NEW; END';
CREATE FUNCTION to_own_value() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    PERFORM set_config(TG_ARGV[0], NEW.setting, true); RETURN NEW; END $$
"""
ROW = "1, '2020-01-01 23:00Z'"
TRIGGER = "CREATE TRIGGER zone BEFORE INSERT ON t FOR EACH {} EXECUTE FUNCTION to_japan()"
#: Each inserts a row into `t`, and changes the zone first.
ZONED_INSERTS = {
    "a call": f"INSERT INTO t SELECT {ROW} FROM set_config('timezone', 'Japan', true)",
    "a row's trigger": f"{TRIGGER.format('ROW')}; INSERT INTO t VALUES ({ROW})",
    "a statement's trigger": f"{TRIGGER.format('STATEMENT')}; INSERT INTO t VALUES ({ROW})",
}


@pytest.fixture(scope="module")
def database(shared_node):
    with fresh_database(shared_node.pg.port) as made:
        with made.connect() as db:
            db.execute(SCHEMA)
        yield made


@pytest.fixture
def db(database):
    with database.connect() as db:
        db.execute("SET TimeZone = UTC")
        with db.transaction(force_rollback=True):
            yield db


@pytest.mark.parametrize("insert", ZONED_INSERTS.values(), ids=ZONED_INSERTS)
@pytest.mark.parametrize(
    "table",
    [
        "CREATE TABLE t (k int, at timestamptz); CREATE UNIQUE INDEX ON t ({value})",
        "CREATE TABLE t (k int, at timestamptz, v text GENERATED ALWAYS AS ({value}) STORED)",
    ],
    ids=["key", "generated"],
)
def test_a_stored_value_that_follows_the_changed_zone(db, table, insert):
    def run(value):
        with db.transaction(force_rollback=True):
            db.execute(f"{table.format(value=value)}; {insert} ON CONFLICT DO NOTHING")
            return db.execute("SELECT count(*) FROM t").fetchone()[0]

    with pytest.raises(FeatureNotSupported, match=r'changing ("timezone"|a setting)'):
        run("(day_of(at) - date '2020-01-01')")
    assert run("twice(k)") == 1


def copy_rows(db, column, setting, lines, where=""):
    """Copy rows whose trigger gives a setting the value of their first column."""
    db.execute(f"""
        CREATE TABLE t (setting text, v {column});
        CREATE TRIGGER own BEFORE INSERT ON t FOR EACH ROW
            EXECUTE FUNCTION to_own_value('{setting}')""")
    with db.cursor().copy(f"COPY t FROM STDIN (FORMAT csv) {where}") as copy:
        copy.write("\n".join(lines))
    return db.execute("SELECT count(*) FROM t").fetchone()[0]


@pytest.mark.parametrize(
    ("column", "setting", "lines"),
    [
        ("timestamptz", "timezone", ["Japan,2020-01-01", "UTC,2020-01-01"]),
        ("date", "timezone", ["Etc/GMT-14,today"] * 2),
        ("timestamp[]", "timezone", ["Japan,{now}"] * 2),
        ("date[]", "timezone", ["Japan,{TOMORROW}"] * 2),
        ("date[]", "timezone", [r"Japan,{to\day}"] * 2),
        ("daterange", "timezone", ['Japan,"[to""day"",)"'] * 2),
        ("regclass", "search_path", ["information_schema,pg_class"] * 2),
    ],
)
def test_a_copy_whose_trigger_changes_the_meaning_of_later_lines(db, column, setting, lines):
    with pytest.raises(FeatureNotSupported, match=f'changing "{setting}" during'):
        copy_rows(db, column, setting, lines)


@pytest.mark.parametrize(
    ("column", "setting", "line"),
    [
        ("date", "timezone", "Japan,2020-01-01"),
        ("pair", "search_path", 'public,"(1,a)"'),
        ("pair", "timezone", 'Japan,"(1,Snow)"'),
    ],
)
def test_a_copy_whose_lines_do_not_depend_on_the_changed_setting(db, column, setting, line):
    assert copy_rows(db, column, setting, [line] * 2) == 2


def test_a_trigger_that_leaves_the_zone_of_a_generated_column_as_it_is(db):
    db.execute(f"""
        SET TimeZone = Japan;
        CREATE TABLE t (k int, at timestamptz, v date GENERATED ALWAYS AS (day_of(at)) STORED);
        {ZONED_INSERTS["a row's trigger"]}""")
    assert db.execute("SELECT v::text FROM t").fetchall() == [("2020-01-02",)]


def test_a_copy_follows_a_changed_zone_only_in_conditions_on_its_columns(db):
    where = "WHERE v >= 0 AND to_timestamp({})::text LIKE '%+00'"
    with pytest.raises(FeatureNotSupported, match='changing "timezone" during'), db.transaction():
        copy_rows(db, "int", "timezone", ["Japan,0"] * 2, where.format(0))
    assert copy_rows(db, "int", "timezone", ["Japan,0"] * 2, where.format("v")) == 1


@pytest.mark.parametrize("column", ["at", "ARRAY[at]", "tstzrange(at, NULL)", "zones"])
def test_a_result_whose_rows_are_printed_in_different_zones(db, column):
    with pytest.raises(FeatureNotSupported, match='changing "timezone" during'):
        db.execute(f"SELECT set_config('timezone', zone, true), {column} FROM zones")


@pytest.mark.parametrize(
    "query",
    [
        "SELECT set_config('timezone', 'Japan', true), at FROM zones",
        "SELECT set_config('timezone', zone, true), at::text FROM zones",
        "SELECT set_config('timezone', zone, true), date '2020-01-01' FROM zones",
        "SELECT set_config('app.zone', zone, true), at FROM zones",
        "UPDATE zones SET k = k RETURNING set_config('timezone', zone, true), at",
    ],
)
def test_a_result_whose_text_no_later_change_affects(db, query):
    assert len(db.execute(query).fetchall()) == 2
