"""Statements whose result would differ from PostgreSQL's are refused, and their neighbours run."""

import psycopg
import pytest
from kit.sql.databases import fresh_database
from psycopg.errors import CheckViolation, FeatureNotSupported, ObjectInUse, StatementTooComplex

SCHEMA = """
CREATE DOMAIN small AS int CHECK (VALUE < 10);
CREATE TABLE t (k int PRIMARY KEY, v small, at timestamptz);
INSERT INTO t VALUES (1, 1, '2020-01-01 00:00Z');
CREATE FUNCTION tenant() RETURNS text STABLE LANGUAGE plpgsql
    AS $$ DECLARE r text; BEGIN EXECUTE 'SHOW app.tenant' INTO r; RETURN r; END $$;
CREATE FUNCTION same(anyelement) RETURNS anyelement LANGUAGE plpgsql
    AS 'BEGIN PERFORM FROM t; RETURN $1; END'
"""
CURSORS = {
    "declared": "BEGIN; DECLARE c CURSOR FOR {query}; {change}; FETCH c; COMMIT",
    "held": "BEGIN; DECLARE c CURSOR WITH HOLD FOR {query}; {change}; COMMIT; FETCH c; CLOSE c",
    "in_routine": "DO $$ DECLARE c CURSOR FOR {query}; r record;"
    " BEGIN OPEN c; {change}; FETCH c INTO r; END $$",
}


@pytest.fixture(scope="module")
def database(shared_node):
    with fresh_database(shared_node.pg.port) as made:
        with made.connect() as db:
            db.execute(SCHEMA)
        yield made


@pytest.mark.parametrize("cursor", CURSORS.values(), ids=CURSORS)
@pytest.mark.parametrize(
    ("query", "setting", "value"),
    [
        ("SELECT k FROM t WHERE k = current_setting('app.tenant')::int", "app.tenant", "2"),
        ("SELECT tenant() FROM t", "app.tenant", "2"),
        ("SELECT at::date FROM t", "timezone", "America/Lima"),
        ("SELECT json_agg(at) FROM t", "timezone", "America/Lima"),
        ("SELECT has_table_privilege('t', 'insert')", "role", "pg_read_all_data"),
        ("SELECT current_user", "role", "pg_read_all_data"),
    ],
)
def test_a_setting_that_changes_before_the_first_fetch(database, cursor, query, setting, value):
    change = f"SET {setting} = '{value}'"
    with database.connect() as db:
        db.execute(cursor.format(query="SELECT json_agg(k) FROM t WHERE at < now()", change=change))
    with database.connect() as db:
        db.execute("SET app.tenant = '1'")
        db.execute(cursor.format(query=query, change="SET lock_timeout = '1h'"))
        with pytest.raises(FeatureNotSupported, match=f'changing "{setting}" between'):
            db.execute(cursor.format(query=query, change=change))


@pytest.mark.parametrize("kind", CURSORS)
def test_a_setting_that_changes_between_fetches(database, kind):
    fetch = "FETCH c INTO r" if kind == "in_routine" else "FETCH c"
    script = f"SET app.tenant = '1'; {CURSORS[kind]}"
    query = "SELECT current_setting('app.tenant') FROM t, generate_series(1, 3) ORDER BY k"
    change = f"{fetch}; SET app.tenant = '2'"
    with database.connect() as db:
        db.execute(script.format(query=query, change=f"{fetch}; SET app.other = '2'"))
        db.execute(
            script.format(
                query="SELECT format('%s', k), concat(k, v) FROM t",
                change=f"{fetch}; SET timezone = 'Asia/Tokyo'",
            )
        )
        with pytest.raises(FeatureNotSupported, match="its last fetch"):
            db.execute(script.format(query=query, change=change))


@pytest.mark.parametrize("cursor", CURSORS.values(), ids=CURSORS)
@pytest.mark.parametrize(
    ("query", "change", "name"),
    [
        ("SELECT currval('s')", "INSERT INTO drawn (a) VALUES (nextval('s'))", "currval"),
        ("SELECT currval('s') FROM t", "INSERT INTO drawn (a) VALUES (setval('s', 9))", "currval"),
        ("SELECT lastval() FROM t", "INSERT INTO drawn (a) VALUES (nextval('s'))", "currval"),
        ("SELECT last_value FROM s", "INSERT INTO drawn (a) VALUES (nextval('s'))", "currval"),
        ("SELECT random() FROM t", "INSERT INTO drawn (b) VALUES (setseed(0.5)::text)", "seed"),
    ],
)
def test_a_drawn_value_that_changes_before_the_first_fetch(database, cursor, query, change, name):
    with database.connect() as db:
        db.execute("CREATE TEMP SEQUENCE s; CREATE TEMP TABLE drawn (a int, b text)")
        db.execute("SELECT nextval('s')")
        db.execute(cursor.format(query=query, change="INSERT INTO drawn VALUES (1)"))
        own = "SELECT nextval('s'), currval('s'), lastval() FROM t"
        db.execute(cursor.format(query=own, change="INSERT INTO drawn VALUES (1)"))
        with pytest.raises(FeatureNotSupported, match=f'changing "{name}" between'):
            db.execute(cursor.format(query=query, change=change))


@pytest.mark.parametrize("kind", ["declared", "in_routine"])
@pytest.mark.parametrize("clause", ["WHERE same(k) = 1", "ORDER BY same(k)"])
def test_a_write_that_the_early_calls_of_a_locking_cursor_would_miss(database, kind, clause):
    query, write = f"SELECT k FROM t {clause} FOR UPDATE", "INSERT INTO written VALUES (1)"
    fetch = "FETCH c INTO r" if kind == "in_routine" else "FETCH c"
    with database.connect() as db:
        db.execute("CREATE TEMP TABLE written (a int)")
        db.execute(CURSORS[kind].format(query=query, change=f"{fetch}; {write}"))
        db.execute(CURSORS[kind].format(query="SELECT same(k) FROM t FOR UPDATE", change=write))
        with pytest.raises(FeatureNotSupported, match="writing before the first fetch"):
            db.execute(CURSORS[kind].format(query=query, change=write))


@pytest.mark.parametrize(
    "query",
    [
        "SELECT kind(x) FROM (SELECT t AS x FROM t) s",
        "WITH s AS (SELECT t AS x FROM t) SELECT kind(x) FROM s",
        "SELECT kind((array_agg(t))[1]) FROM t",
    ],
)
def test_an_overload_that_depends_on_a_lost_row_type(database, query):
    with database.connect() as db, db.transaction(force_rollback=True):
        db.execute("CREATE FUNCTION kind(anyelement) RETURNS text LANGUAGE sql AS 'SELECT 1::text'")
        assert db.execute(query).fetchall() == [("1",)]
        db.execute("CREATE FUNCTION kind(t) RETURNS text LANGUAGE sql AS 'SELECT 2::text'")
        with pytest.raises(FeatureNotSupported, match="by the row type"):
            db.execute(query)


def test_a_routine_that_changes_before_the_first_fetch(database):
    change = "ALTER FUNCTION same {}"
    with database.connect() as db:
        db.execute(CURSORS["declared"].format(query="TABLE t", change=change.format("STRICT")))
        change = change.format("CALLED ON NULL INPUT")
        grant = "GRANT ALL ON FUNCTION same TO pg_read_all_data"
        db.execute(CURSORS["declared"].format(query="SELECT same(k) FROM t", change=grant))
        with pytest.raises(ObjectInUse, match="before the first fetch"):
            db.execute(CURSORS["declared"].format(query="SELECT same(k) FROM t", change=change))


def test_a_routine_that_asks_for_types_changes_no_other(database):
    with database.connect() as db:
        db.execute("""
            BEGIN;
            CREATE DOMAIN given AS int NOT NULL;
            CREATE FUNCTION shown(anyelement) RETURNS text IMMUTABLE LANGUAGE sql
                AS 'SELECT $1::text';
            CREATE TABLE checked (n given CHECK (shown(n) <> ''));
            CREATE FUNCTION type_of(anyelement) RETURNS text LANGUAGE sql
                AS 'SELECT pg_typeof($1)::text';
            INSERT INTO checked VALUES (1)
        """)
        padded = "SELECT same(n), type_of(n) FROM t LEFT JOIN checked ON false"
        assert db.execute(padded).fetchall() == [(None, "given")]
        beside = "SELECT array_agg(v), type_of(min(k)), type_of(ARRAY[v, 1]) FROM t GROUP BY v"
        assert db.execute(beside).fetchall() == [("{1}", "integer", "integer[]")]
        db.execute("CREATE TABLE copied AS SELECT lag(v) OVER () FROM t; ROLLBACK")


@pytest.mark.parametrize(
    "query",
    [
        "SELECT kind(v{}) FROM json_populate_record(NULL::t, json_build_object('v', 1))",
        "SELECT kind(coalesce(t.v, p.v){}) FROM t, json_populate_record(NULL::t, '{{}}') p",
        (
            "SELECT DISTINCT kind(v{}) FROM"
            " (TABLE t UNION ALL SELECT * FROM json_populate_record(NULL::t, '{{}}')) both_"
        ),
        (
            "WITH RECURSIVE r AS (TABLE t UNION SELECT p.* FROM r,"
            " json_populate_record(NULL::t, '{{}}') p) SELECT DISTINCT kind(v{}) FROM r"
        ),
    ],
)
def test_a_populated_field_chooses_the_overload_of_its_domain(database, query):
    with database.connect() as db, db.transaction(force_rollback=True):
        for name in ("small", "int"):
            db.execute(f"CREATE FUNCTION kind({name}) RETURNS text RETURN '{name}'")
        assert db.execute(query.format("")).fetchall() == [("small",)]
        assert db.execute(query.format("::int")).fetchall() == [("int",)]


def test_an_overload_that_depends_on_a_lost_domain(database):
    query = "SELECT kind((array_agg(v) || 1)[1]{}) FROM t"
    with database.connect() as db, db.transaction(force_rollback=True):
        for name in ("small", "int"):
            db.execute(f"CREATE FUNCTION kind({name}) RETURNS text RETURN '{name}'")
        for name in ("small", "int"):
            assert db.execute(query.format(f"::{name}")).fetchall() == [(name,)]
        with pytest.raises(FeatureNotSupported, match="choosing an overload"):
            db.execute(query.format(""))


RATES = """
CREATE DOMAIN rate AS numeric(3, 1); CREATE TABLE rates (id int PRIMARY KEY, v {column});
CREATE FUNCTION part(anyelement) RETURNS anyelement IMMUTABLE LANGUAGE sql AS 'SELECT $1 / 3';
CREATE FUNCTION is_exact(rate) RETURNS bool IMMUTABLE RETURN false;
CREATE FUNCTION is_exact(numeric) RETURNS bool IMMUTABLE RETURN true
"""
FITS = """
CREATE OR REPLACE FUNCTION fits(x anyelement) RETURNS bool IMMUTABLE LANGUAGE plpgsql
    AS 'BEGIN {body}; END'
"""
# Each is false for NULL. For 1, it depends on whether the argument has its domain.
in_each_body = pytest.mark.parametrize(
    "body",
    [
        "x := x / 3; RETURN (x = 0.3) IS TRUE",
        "RETURN (part(x) = 0.3) IS TRUE",
        "RETURN x IS NOT NULL AND is_exact(x)",
        "RETURN x IS NOT NULL AND pg_typeof(x) = 1700",
    ],
)
in_each_key = pytest.mark.parametrize(
    "definition",
    [
        "CREATE UNIQUE INDEX ON rates (fits({}))",
        "CREATE UNIQUE INDEX ON rates (id) WHERE fits({})",
        "ALTER TABLE rates ADD EXCLUDE (fits({}) WITH =) WHERE (id > 0)",
    ],
)


@in_each_body
@in_each_key
def test_an_index_whose_call_would_compute_in_its_domain(database, definition, body):
    with database.connect() as db, db.transaction(force_rollback=True):
        db.execute(RATES.format(column="rate"))
        db.execute(FITS.format(body=body))
        with pytest.raises(FeatureNotSupported, match="function fits on a"), db.transaction():
            db.execute(definition.format("v"))
        db.execute(definition.format("v::numeric"))


@in_each_body
@in_each_key
@pytest.mark.parametrize("column", ["numeric", "numeric(3, 1)"])
def test_a_change_of_type_that_an_index_would_ignore(database, column, definition, body):
    with database.connect() as db, db.transaction(force_rollback=True):
        db.execute(RATES.format(column=column))
        db.execute(FITS.format(body=body))
        db.execute(definition.format("v"))
        with pytest.raises(FeatureNotSupported, match="function fits on a"):
            db.execute("ALTER TABLE rates ALTER v TYPE rate")


@in_each_body
@pytest.mark.parametrize("definition", ["(fits(v))", "(id) WHERE fits(v)"])
def test_a_new_body_whose_domain_an_index_would_ignore(database, definition, body):
    with database.connect() as db, db.transaction(force_rollback=True):
        db.execute(RATES.format(column="rate"))
        db.execute(FITS.format(body="RETURN true"))
        db.execute(f"CREATE UNIQUE INDEX ON rates {definition}")
        with pytest.raises(FeatureNotSupported, match="function fits on a"):
            db.execute(FITS.format(body=body))


@in_each_key
def test_a_key_that_a_later_overload_would_change(database, definition):
    with database.connect() as db, db.transaction(force_rollback=True):
        db.execute(RATES.format(column="rate") + "; DROP FUNCTION is_exact(rate)")
        db.execute(FITS.format(body="RETURN x IS NOT NULL AND is_exact(x)"))
        db.execute(definition.format("v"))
        db.execute("INSERT INTO rates VALUES (1, NULL), (2, 1)")
        db.execute("CREATE FUNCTION is_exact(rate) RETURNS bool IMMUTABLE RETURN false")

        for write in ("INSERT INTO rates VALUES (3, 1)", "UPDATE rates SET v = 1 WHERE id = 1"):
            with pytest.raises(FeatureNotSupported, match="a key of index"), db.transaction():
                db.execute(write)
        assert db.execute("UPDATE rates SET id = 3 WHERE v IS NULL").rowcount == 1
        assert db.execute("DELETE FROM rates").rowcount == 2


@pytest.mark.parametrize(
    ("setting", "body"),
    [
        ("TimeZone = 'Asia/Tokyo'", "$1::date"),
        ("TimeZone = 'Asia/Tokyo'", "$1 < '2020-01-02'"),
        ("DateStyle = 'ISO, DMY'", "$1 > '01/02/2020 00:00Z'::timestamptz - interval '2 hours'"),
        ("DateStyle = German", "CASE WHEN $1 > '2020-01-01 12:00Z' THEN $1 END"),
    ],
)
@pytest.mark.parametrize("partitions", ["", "PARTITION BY LIST (k)"])
def test_a_generated_value_that_depends_on_the_writer(database, setting, body, partitions):
    early, late = "'2020-01-01 01:00Z'", "'2020-01-01 23:00Z'"
    with database.connect() as db, db.transaction(force_rollback=True):
        db.execute(f"""
            SET TimeZone = UTC;
            CREATE FUNCTION shown(timestamptz) RETURNS text IMMUTABLE LANGUAGE sql
                AS $$ SELECT ({body})::text $$;
            CREATE TABLE days (k int PRIMARY KEY, n int, at timestamptz,
                day text GENERATED ALWAYS AS (shown(at)) STORED) {partitions};
            {partitions and "CREATE TABLE all_days PARTITION OF days DEFAULT"};
            PREPARE put AS INSERT INTO days VALUES ($1, 0, $2);
            EXECUTE put(1, {late});
            SET {setting};
            EXECUTE put(2, {early})
        """)
        for refused in (
            f"EXECUTE put(3, {late})",
            f"SET session_replication_role = replica; EXECUTE put(3, {late})",
            f"UPDATE days SET at = {late} WHERE k = 2",
            f"INSERT INTO days VALUES (2) ON CONFLICT (k) DO UPDATE SET at = {late}",
            "MERGE INTO days USING (SELECT) s ON k = 1 WHEN MATCHED THEN UPDATE SET n = 1",
            """CREATE FUNCTION pass() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END';
            CREATE TRIGGER pass BEFORE UPDATE ON days FOR EACH ROW EXECUTE FUNCTION pass();
            UPDATE days SET n = 1""",
        ):
            with pytest.raises(FeatureNotSupported, match='column "day"'), db.transaction():
                db.execute(refused)

        db.execute(f"""
            UPDATE days SET n = 1 WHERE k = 1;
            ALTER TABLE days ALTER n TYPE bigint;
            SET session_replication_role = replica; SET phantom.applies_changes = on;
            EXECUTE put(3, {late});
            SET TimeZone = UTC; RESET DateStyle
        """)
        same = "SELECT count(*) FROM days WHERE day IS NOT DISTINCT FROM shown(at)"
        assert db.execute(same).fetchone() == (3,)


def test_a_polymorphic_variable_is_checked_when_it_is_stored(database):
    with database.connect() as db:
        db.execute("""
            CREATE FUNCTION put(x anyelement) RETURNS text LANGUAGE plpgsql AS $$ BEGIN
                x := x + 100;
                INSERT INTO t (k, v) SELECT 2, x FROM t;
                RETURN pg_typeof(x);
            END $$
        """)
        with pytest.raises(CheckViolation):
            db.execute("SELECT put(1::small)")


def test_the_transition_function_of_an_aggregate_keeps_its_strictness(database):
    function = "FUNCTION plus(int, int) RETURNS int LANGUAGE sql AS 'SELECT $1 + $2'"
    with database.connect() as db:
        db.execute(f"CREATE {function}; CREATE AGGREGATE total(int) (sfunc = plus, stype = int)")
        for change in ["ALTER FUNCTION plus STRICT", f"CREATE OR REPLACE {function} STRICT"]:
            with pytest.raises(FeatureNotSupported, match="aggregate total"):
                db.execute(change)


@pytest.mark.parametrize(
    "condition",
    [
        "= '(0,1)'",
        "< '(1,0)'",
        "IN ('(0,1)', '(0,2)')",
        "= ANY (%(all)s)",
        "IN (SELECT %(one)s::tid)",
    ],
)
def test_ctid_is_not_compared_with_a_place(database, condition):
    with database.connect() as db:
        with pytest.raises(FeatureNotSupported, match="ctid with a block"):
            db.execute(f"SELECT FROM t WHERE ctid {condition}", {"one": "(0,1)", "all": ["(0,1)"]})
        for digits in range(2, 30, 2):
            forged = f"(0,1,x{'f' * digits})"
            assert not db.execute("SELECT k FROM t WHERE ctid = %s", [forged]).fetchall()


@pytest.mark.parametrize(
    ("lock", "change"),
    [
        ("", ""),
        ("FOR UPDATE", "UPDATE t SET k = 2 WHERE CURRENT OF c"),
        ("FOR UPDATE", "DELETE FROM t; INSERT INTO t VALUES (1)"),
    ],
)
def test_the_current_row_must_have_kept_its_key(database, lock, change):
    with database.connect() as db:
        db.execute(f"BEGIN; DECLARE c CURSOR FOR TABLE t {lock}; FETCH c; {change}")
        with pytest.raises(FeatureNotSupported, match="WHERE CURRENT OF"):
            db.execute("DELETE FROM t WHERE CURRENT OF c")


def test_a_domain_whose_constraint_casts_to_it(database):
    with database.connect() as db:
        db.execute("CREATE DOMAIN cycle AS int; ALTER DOMAIN cycle ADD CHECK (VALUE::cycle > 0)")
        with pytest.raises(StatementTooComplex):
            db.execute("SELECT 1::cycle")


def test_a_field_of_a_parameter_is_checked_when_it_is_stored(database):
    with database.connect() as db:
        db.execute("""
            CREATE TYPE holder AS (v small);
            PREPARE put(holder[]) AS INSERT INTO t (k, v) SELECT 9, v FROM unnest($1)
        """)
        with pytest.raises(CheckViolation):
            db.execute("EXECUTE put('{(1000)}')")


def test_the_current_row_of_a_fetch_that_was_rolled_back(database):
    with database.connect() as db, db.transaction(force_rollback=True):
        db.execute("DECLARE c CURSOR FOR TABLE t FOR UPDATE; SAVEPOINT s; FETCH c; ROLLBACK TO s")
        with pytest.raises(FeatureNotSupported, match="may have changed"):
            db.execute("DELETE FROM t WHERE CURRENT OF c")


def test_ctid_of_a_parent_whose_child_has_more_columns(database):
    with database.connect() as db, db.transaction(force_rollback=True):
        db.execute("CREATE TABLE wider (extra int) INHERITS (t)")
        assert db.execute("SELECT count(ctid) FROM ONLY t").fetchone() == (1,)
        with pytest.raises(FeatureNotSupported, match="ctid"):
            db.execute("SELECT ctid FROM t")


PARTITIONS = """
    CREATE TABLE top (k int PRIMARY KEY) PARTITION BY LIST (k);
    CREATE TABLE middle (k int NOT NULL) PARTITION BY LIST (k);
    CREATE TABLE low PARTITION OF middle FOR VALUES IN (1);
    CREATE TABLE other PARTITION OF top DEFAULT"""
ATTACH = "ALTER TABLE top ATTACH PARTITION middle FOR VALUES IN (1)"
LAST_STATEMENTS = {
    "invalid index": f"{PARTITIONS}; ALTER TABLE ONLY middle ADD PRIMARY KEY (k); {ATTACH}",
    "moving a row": f"""{PARTITIONS}; {ATTACH}; CREATE TABLE child (k int REFERENCES middle);
        INSERT INTO top VALUES (1); UPDATE top SET k = 2""",
    "typed table": """CREATE TYPE pair AS (a int, b int); CREATE TABLE pairs OF pair;
        ALTER TYPE pair DROP ATTRIBUTE b CASCADE""",
    '"first" may use': """CREATE TYPE pair AS (a int, b int);
        CREATE FUNCTION first(p pair) RETURNS int RETURN (p).a;
        ALTER TYPE pair RENAME ATTRIBUTE a TO c""",
    "converting type swapped to whole": """CREATE TABLE whole (a int, b text) PARTITION BY LIST (a);
        CREATE TABLE alike PARTITION OF whole DEFAULT; CREATE TABLE swapped (b text, a int);
        ALTER TABLE whole ATTACH PARTITION swapped FOR VALUES IN (1);
        SELECT whole FROM whole UNION ALL SELECT alike FROM alike
        UNION ALL SELECT swapped FROM swapped""",
    "function age": "SELECT age(datfrozenxid) FROM pg_database",
    "transaction ID": "CREATE TABLE x (x xid); INSERT INTO x SELECT relfrozenxid FROM pg_class",
    "anyarray": "SELECT to_json(histogram_bounds) FROM pg_stats",
    "bytes of type numeric": "SELECT record_image_lt(ROW(1.0), ROW(2.0))",
    "hash of a JSON value": "SELECT hash_array(ARRAY['1'::jsonb])",
}


@pytest.mark.parametrize("subject", LAST_STATEMENTS)
def test_a_refusal_names_its_subject(database, subject):
    with database.connect() as db, pytest.raises(FeatureNotSupported, match=subject):
        db.execute(LAST_STATEMENTS[subject])


LAZY_SETS = """
CREATE TABLE calls (i int); CREATE TABLE results (i int); CREATE SEQUENCE s;
CREATE FUNCTION logged(i int) RETURNS int LANGUAGE plpgsql
    AS 'BEGIN INSERT INTO calls VALUES (i); RETURN i; END';
CREATE FUNCTION doubled(i int) RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN 2 * i; END';
CREATE FUNCTION writing() RETURNS SETOF int LANGUAGE sql
    AS 'SELECT logged(i) FROM generate_series(1, 3) i';
CREATE FUNCTION drawing() RETURNS SETOF int8 LANGUAGE sql
    AS $$ SELECT nextval('s') FROM generate_series(1, 3) $$;
CREATE VIEW draws AS SELECT nextval('s') FROM generate_series(1, 3);
CREATE FUNCTION viewing() RETURNS SETOF int8 LANGUAGE sql AS 'TABLE draws';
CREATE FUNCTION standard() RETURNS SETOF int LANGUAGE sql
    BEGIN ATOMIC SELECT logged(i) FROM generate_series(1, 3) i; END;
CREATE FUNCTION harmless() RETURNS SETOF int LANGUAGE sql
    AS 'SELECT logged(0); SELECT doubled(i) FROM generate_series(1, 3) i WHERE random() < 2';
CREATE FUNCTION eager() RETURNS SETOF int LANGUAGE sql
    AS 'WITH gone AS (DELETE FROM calls) SELECT logged(i) FROM generate_series(1, 3) i'
"""


@pytest.mark.parametrize("function", ["writing", "drawing", "viewing", "standard"])
def test_the_effects_of_a_set_are_not_run_ahead_of_its_reader(database, function):
    with database.connect() as db, db.transaction(force_rollback=True):
        db.execute(LAZY_SETS)
        for refused in (
            "SELECT @() LIMIT 1",
            "SELECT @() FROM t ORDER BY k LIMIT 1",
            "SELECT * FROM (SELECT @()) rows LIMIT 1",
            "SELECT EXISTS (SELECT @())",
            "SELECT @(), nextval('s')",
            "SELECT @(), currval('s')",
            "SELECT *, nextval('s') FROM (SELECT @()) rows",
            "SELECT * FROM (SELECT @()) rows WHERE nextval('s') > 0",
            "SELECT DISTINCT ON (k) k, @() FROM t ORDER BY k LIMIT 1",
            "DECLARE c CURSOR FOR SELECT @()",
            "DO $$ DECLARE i int; BEGIN SELECT @() INTO i; END $$",
        ):
            with pytest.raises(FeatureNotSupported, match="one row at a time"), db.transaction():
                db.execute(refused.replace("@", function))
        for accepted in (
            "SELECT @()",
            "SELECT * FROM @() LIMIT 1",
            "SELECT @() ORDER BY 1 LIMIT 1",
            "SELECT count(*) FROM (SELECT @()) rows LIMIT 1",
            "SELECT count(*), nextval('s') FROM (SELECT @()) rows",
            "INSERT INTO results SELECT @()",
            "SELECT harmless() LIMIT 1",
            "SELECT eager() LIMIT 1",
        ):
            db.execute(accepted.replace("@", function))


@pytest.mark.parametrize("rule", ["NOT NULL", "CHECK (VALUE IS NOT NULL)"])
def test_a_handler_does_not_miss_a_null_in_an_array_of_a_domain(database, rule):
    with database.connect() as db, db.transaction(force_rollback=True):
        db.execute(f"""
            CREATE DOMAIN required AS int {rule};
            CREATE FUNCTION padded(a anyarray) RETURNS anyarray LANGUAGE plpgsql AS $$
                BEGIN a[2] := NULL; RETURN a; EXCEPTION WHEN others THEN RETURN a; END $$""")
        for array in ("'{1}'::small[]", "'{1}'::required[]::int[]"):
            assert db.execute(f"SELECT padded({array})::text").fetchall() == [("{1,NULL}",)]
        with pytest.raises(FeatureNotSupported, match="array of a NOT NULL domain"):
            db.execute("SELECT padded('{1}'::required[])")


@pytest.mark.parametrize(
    ("value", "setting", "new"),
    [("at::text", "timezone", "Japan"), ("current_user", "role", "pg_read_all_data")],
)
def test_a_setting_that_a_computed_command_changes_during_a_query(database, value, setting, new):
    with database.connect() as db, db.transaction(force_rollback=True):
        db.execute("""
            CREATE FUNCTION run(verb text, name text, new text) RETURNS void LANGUAGE plpgsql
                AS $$ BEGIN EXECUTE format('%s %s = %s', verb, name, new); END $$""")
        db.execute(f"SELECT run('SET', 'app.other', '1'), {value} FROM t")
        with pytest.raises(FeatureNotSupported, match=f'changing "{setting}" during'):
            db.execute(f"SELECT run('SET', '{setting}', '{new}'), {value} FROM t")


def test_a_setting_that_changes_beside_a_set_that_reads_it(database):
    with database.connect() as db, pytest.raises(FeatureNotSupported, match="beside a set"):
        db.execute("SELECT set_config('timezone', 'Japan', true), unnest(ARRAY[at::text]) FROM t")


@pytest.mark.parametrize(
    ("change", "action"),
    [
        ("SET TimeZone = Japan", "DO NOTHING"),
        ("SET TimeZone = Japan", "(day(at)) DO UPDATE SET at = excluded.at"),
        ("CREATE FUNCTION shift(int) RETURNS interval IMMUTABLE RETURN '9h'", "DO NOTHING"),
    ],
)
def test_a_conflict_on_a_key_that_the_writer_would_compute_otherwise(database, action, change):
    with database.connect() as db, db.transaction(force_rollback=True):
        db.execute(f"""
            SET TimeZone = UTC;
            CREATE FUNCTION shift(int8) RETURNS interval IMMUTABLE RETURN make_interval();
            CREATE FUNCTION day(timestamptz) RETURNS date IMMUTABLE LANGUAGE plpgsql
                AS 'BEGIN RETURN $1 + shift(1); END';
            CREATE TABLE days (at timestamptz);
            CREATE UNIQUE INDEX ON days (day(at));
            PREPARE put AS INSERT INTO days VALUES ($1) ON CONFLICT {action};
            EXECUTE put('2020-01-01 01:00Z');
            {change};
            EXECUTE put('2020-01-01 02:00Z')""")
        with pytest.raises(FeatureNotSupported, match="a key of index"):
            db.execute("EXECUTE put('2020-01-01 23:00Z')")


def test_a_conflict_is_found_by_a_writer_with_another_copy_of_a_function(database):
    helper = "CREATE FUNCTION folded(text) RETURNS text IMMUTABLE RETURN lower($1)"
    with database.connect() as db, db.transaction(force_rollback=True):
        db.execute(f"""
            {helper};
            CREATE FUNCTION key(text) RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT folded($1)';
            CREATE TABLE names (v text); CREATE UNIQUE INDEX ON names (key(v));
            CREATE SCHEMA tenant; SET search_path = tenant, public; {helper}""")
        insert = "INSERT INTO names VALUES ('a'), ('A') ON CONFLICT DO NOTHING"
        assert db.execute(insert).rowcount == 1


ZONED_CHILD = """
    SET TimeZone = UTC;
    CREATE TABLE child (
        k int DEFAULT extract(hour FROM now()) REFERENCES t ON DELETE SET DEFAULT, at timestamptz);
    CREATE FUNCTION zone() RETURNS trigger LANGUAGE plpgsql
        AS 'BEGIN SET LOCAL TimeZone = Japan; PERFORM FROM t; RETURN NEW; END';
    CREATE TRIGGER zone BEFORE INSERT OR UPDATE ON child FOR EACH ROW EXECUTE FUNCTION zone()"""


def test_a_trigger_that_changes_the_zone_of_a_copy(database):
    def copy_rows():
        with db.transaction(), db.cursor().copy("COPY child FROM STDIN") as copy:
            copy.write("1\t2020-01-01\n" * 1_200)

    with database.connect() as db, db.transaction(force_rollback=True):
        db.execute(ZONED_CHILD)
        with pytest.raises(FeatureNotSupported, match='changing "timezone" during'):
            copy_rows()

        db.execute("ALTER FUNCTION zone SET TimeZone = Japan")
        copy_rows()
        stored = db.execute("SELECT DISTINCT at::text FROM child").fetchall()
        assert stored == [("2020-01-01 00:00:00+00",)]


@pytest.mark.parametrize("use", ["PERFORM v.a + 1", "r := v; PERFORM r.a + 1"])
def test_a_variable_that_outlives_a_change_of_its_type(database, use):
    with database.connect() as db, db.transaction(force_rollback=True):
        db.execute("CREATE TYPE held AS (a text, b int)")
        with pytest.raises(psycopg.Error, match="altered after"):
            db.execute(f"""DO $$ DECLARE v held := ROW('x', 2); r record;
                BEGIN ALTER TYPE held ALTER ATTRIBUTE a TYPE int; {use}; END $$""")
