"""A COPY that runs as a bulk load stores the rows and raises the errors that INSERTs would."""

import random
import re
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
from kit.cluster.gauges import metric, wait_zero
from kit.cluster.nodes import wait_until
from kit.sharding.spread import distribute
from kit.sql.loading import (
    FEW,
    LAYOUTS,
    MANY,
    PAD,
    copy_in,
    create,
    failure,
    lines,
    totals,
    totals_of,
)
from kit.transactions.waiting import blocked, connections, result

in_all_layouts = pytest.mark.parametrize("layout", LAYOUTS)
in_groups = pytest.mark.parametrize("layout", ["local", "distributed"])


@pytest.fixture
def db(sharding_node):
    with connections(sharding_node) as [db]:
        yield db


@pytest.fixture
def dbs(sharding_cluster):
    with connections(*sharding_cluster.nodes) as opened:
        yield opened


def blames(diag, line):
    """Whether an error's context names a line, alone or in a batch."""
    numbers = [int(it) for it in re.findall(r"(?:lines?|to) (\d+)", diag.context)]
    return numbers[0] <= line <= numbers[-1] < numbers[0] + 500


@pytest.mark.slow
@in_all_layouts
def test_every_gateway_loads_rows_in_any_order_with_their_indexes(dbs, layout):
    create(dbs[0], layout, "id int PRIMARY KEY, code int UNIQUE, pad text")
    dbs[0].execute("CREATE INDEX ON t ((code % 10))")
    ids = random.Random(1).sample(range(3 * MANY), 3 * MANY)
    for first, db in enumerate(dbs):
        assert copy_in(db, lines(ids[first::3])) == MANY
    assert totals(dbs[0]) == totals_of(ids)
    assert result(dbs[1], "SELECT id FROM t WHERE code = 777") == [(777,)]
    assert result(dbs[2], "SELECT count(*) FROM t WHERE code % 10 = 3") == [(3 * MANY // 10,)]


@pytest.mark.slow
@pytest.mark.parametrize(
    "form",
    ["", "(FORMAT csv, HEADER match)", "(FORMAT binary)", "(FORMAT csv, ENCODING 'latin1')"],
)
def test_chunks_are_cut_at_row_ends_in_every_format(db, form):
    create(db, "local")
    db.execute(f"""CREATE TABLE source AS SELECT n AS id, nullif(n % 7, 0) AS code,
        repeat(E'é"\\n\\\\.\\r,\\t', n % 90) AS pad FROM generate_series(1, {MANY}) n""")
    with db.cursor().copy(f"COPY source TO STDOUT {form.replace(' match', '')}") as copy:
        data = b"".join(copy)
    assert copy_in(db, data, f"COPY t FROM STDIN {form}") == MANY
    assert result(db, "SELECT * FROM source EXCEPT SELECT * FROM t") == []


@pytest.mark.parametrize("end", ["\n", "\r\n", "\r"])
def test_a_load_stops_at_the_end_marker(db, end):
    create(db, "local")
    data = "".join([*lines(range(FEW)), "\\.\n", *lines(range(FEW))]).replace("\n", end)
    assert copy_in(db, [data]) == FEW


@in_groups
def test_defaults_serials_and_generated_columns_follow_the_lines(db, layout):
    columns = """id int, code int, pad varchar(400), n serial, m bigint GENERATED ALWAYS AS IDENTITY
        (INCREMENT -2 START -1), twice int GENERATED ALWAYS AS (2 * id) STORED,
        who text DEFAULT current_setting('application_name'), u uuid DEFAULT gen_random_uuid()"""
    create(db, layout, columns)
    db.execute("SET application_name = 'loader'")
    assert copy_in(db, lines(range(1, MANY + 1)), "COPY t (id, code, pad) FROM STDIN") == MANY
    expected = "n = id AND m = 1 - 2 * id AND twice = 2 * id AND who = 'loader'"
    assert result(db, f"SELECT count(DISTINCT u) FROM t WHERE {expected}") == [(MANY,)]
    assert result(db, "SELECT currval('t_n_seq'), nextval('t_n_seq')") == [(MANY, MANY + 1)]


def test_a_table_without_a_key_keeps_the_order_of_the_lines(db):
    create(db, "local", "id int, code int, pad text")
    ids = random.Random(2).sample(range(MANY), MANY)
    copy_in(db, lines(ids))
    assert result(db, "SELECT id FROM t") == [(it,) for it in ids]


def test_a_sequence_that_ends_fails_and_one_that_cycles_goes_round(db):
    db.execute("CREATE SEQUENCE s MAXVALUE 1500")
    create(db, "local", "id int PRIMARY KEY, code int, pad text, n int DEFAULT nextval('s')")
    statement = "COPY t (id, code, pad) FROM STDIN"
    assert failure(db, lines(range(FEW)), statement).sqlstate == "2200H"
    db.execute("ALTER SEQUENCE s RESTART CYCLE")
    assert copy_in(db, lines(range(FEW)), statement) == FEW
    assert result(db, "SELECT count(*) FROM t WHERE n = id % 1500 + 1") == [(FEW,)]


#: Lines that fail after those of `lines`, with the SQLSTATE and a part of the message or detail.
BAD_LINES = {
    "value": ("-1\tone\tx\n", "22P02", '"one"'),
    "fields": ("-1\t-1\n", "22P04", 'column "pad"'),
    "line end": ("-1\t-1\tx\ry\n", "22P04", "carriage return"),
    "length": (f"-1\t-1\t{PAD}y\n", "22001", "too long"),
    "null": ("-1\t-1\t\\N\n", "23502", "(-1, -1, null)"),
    "check": ("-1\t-13\tx\n", "23514", "(-1, -13, x)"),
    "key": ("5\t-1\tx\n", "23505", "(id)=(5)"),
    "index": ("-1\t5\tx\n", "23505", "(code)=(5)"),
}
STRICT = "id int PRIMARY KEY, code int UNIQUE CHECK (code <> -13), pad varchar(400) NOT NULL"


@pytest.mark.slow
@in_groups
@pytest.mark.parametrize("kind", BAD_LINES)
def test_an_error_names_its_line_and_leaves_no_row(db, layout, kind):
    create(db, layout, STRICT)
    bad, sqlstate, part = BAD_LINES[kind]
    # In the chunk of the first rows, in a later one of their round, and in the next round.
    for line in 20, FEW, MANY - 100:
        data = lines(range(MANY))
        data.insert(line - 1, bad)
        diag = failure(db, data)
        assert diag.sqlstate == sqlstate
        assert part in f"{diag.message_primary} {diag.message_detail}"
        assert blames(diag, line), diag.context
    assert totals(db) == (0, 0)


@pytest.mark.slow
@in_groups
@pytest.mark.parametrize(
    ("first", "second"), [("key", "value"), ("value", "key"), ("index", "key")]
)
def test_the_earliest_error_wins(db, layout, first, second):
    create(db, layout, STRICT)
    db.execute("INSERT INTO t VALUES (5, 5, '')")
    for line, later in (700, FEW), (FEW, MANY - 100):
        data = lines(range(10, MANY))
        data[line - 1], data[later - 1] = BAD_LINES[first][0], BAD_LINES[second][0]
        diag = failure(db, data)
        assert diag.sqlstate == BAD_LINES[first][1]
        assert blames(diag, line), diag.context


@in_groups
def test_a_load_sees_the_writes_of_its_transaction(db, layout):
    create(db, layout)
    db.execute("INSERT INTO t VALUES (100, -1), (200, -1)")
    db.execute("BEGIN; DELETE FROM t; INSERT INTO t VALUES (300, -1); SAVEPOINT s")
    assert failure(db, lines(range(MANY))).message_detail == "Key (id)=(300) already exists."
    db.execute("ROLLBACK TO s; DELETE FROM t")
    assert copy_in(db, lines(range(MANY))) == MANY
    db.execute("COMMIT")
    assert result(db, "SELECT count(*) FROM t WHERE code = id") == [(MANY,)]


@in_groups
def test_a_load_is_undone_by_a_rollback_and_by_a_savepoint(dbs, layout):
    db, other, _ = dbs
    create(db, layout)
    db.execute("BEGIN")
    copy_in(db, lines(range(MANY)))
    assert (totals(db), totals(other)) == (totals_of(range(MANY)), (0, 0))
    db.execute("ROLLBACK; BEGIN")
    copy_in(db, lines(range(FEW)))
    db.execute("SAVEPOINT s")
    copy_in(db, lines(range(FEW, FEW + MANY)))
    db.execute("ROLLBACK TO s")
    other.execute(f"INSERT INTO t VALUES ({MANY})")
    copy_in(db, lines(range(FEW, MANY)))
    db.execute("COMMIT")
    assert totals(other) == totals_of(range(MANY + 1))


@in_groups
@pytest.mark.parametrize("end", ["COMMIT", "ROLLBACK"])
def test_a_load_waits_for_a_writer_of_one_of_its_keys(sharding_node, layout, end):
    with connections(*[sharding_node] * 3) as (db, other, observer), ThreadPoolExecutor() as pool:
        create(db, layout, "id int PRIMARY KEY, code int, pad text, n serial")
        other.execute(f"BEGIN; INSERT INTO t VALUES ({FEW}, 0, '', 0)")
        waits = f"SELECT cardinality(pg_blocking_pids({db.info.backend_pid})) > 0"
        load = pool.submit(copy_in, db, lines(range(MANY)), "COPY t (id, code, pad) FROM STDIN")
        wait_until(sharding_node, "the load waits", lambda: result(observer, waits) == [(True,)])
        other.execute(end)
        if end == "COMMIT":
            assert isinstance(load.exception(), psycopg.errors.UniqueViolation)
            assert totals(db) == (1, FEW)
        else:
            assert load.result() == MANY
            assert result(db, "SELECT count(*) FROM t WHERE n = id + 1") == [(MANY,)]


@in_groups
def test_only_writers_of_its_keys_wait_for_a_load(dbs, layout):
    db, other, observer = dbs
    create(db, layout)
    db.execute("BEGIN")
    copy_in(db, lines(range(0, 2 * MANY, 2)))
    assert result(other, "INSERT INTO t VALUES (1001)") == "INSERT 0 1"
    waiting = blocked(other, "INSERT INTO t VALUES (1002)", observer=observer)
    db.execute("COMMIT")
    assert waiting() == "23505"


@pytest.mark.slow
@in_all_layouts
def test_parents_must_exist_and_stay_locked(dbs, layout):
    db, other, observer = dbs
    db.execute("CREATE TABLE p (code int PRIMARY KEY)")
    if layout != "local":
        db.execute("SELECT create_reference_table('p')")
    create(db, layout)
    db.execute("ALTER TABLE t ADD FOREIGN KEY (code) REFERENCES p")
    db.execute(f"INSERT INTO p SELECT generate_series(0, {MANY - 2})")
    diag = failure(db, lines(range(MANY)))
    assert diag.message_detail == f'Key (code)=({MANY - 1}) is not present in table "p".'
    db.execute(f"BEGIN; INSERT INTO p VALUES ({MANY - 1})")
    assert copy_in(db, lines(range(MANY))) == MANY
    waiting = blocked(other, "DELETE FROM p WHERE code = 5000", observer=observer)
    db.execute("COMMIT")
    assert waiting() == "23503"


def test_a_parent_in_the_same_shard_is_checked(db):
    db.execute("CREATE TABLE p (id int PRIMARY KEY)")
    distribute(db, "p", "id", shards=4)
    create(db, "distributed")
    db.execute("ALTER TABLE t ADD FOREIGN KEY (id) REFERENCES p")
    db.execute(f"INSERT INTO p SELECT generate_series(0, {MANY - 1})")
    assert failure(db, lines(range(MANY + 1))).sqlstate == "23503"
    assert copy_in(db, lines(range(MANY))) == MANY


def test_rows_go_to_their_partitions(db):
    db.execute(f"""CREATE TABLE t (id int PRIMARY KEY, code int, pad text) PARTITION BY RANGE (id);
        CREATE TABLE low PARTITION OF t FOR VALUES FROM (0) TO ({FEW});
        CREATE TABLE high PARTITION OF t FOR VALUES FROM ({FEW}) TO ({MANY})""")
    assert "no partition" in failure(db, lines(range(MANY + 1))).message_primary
    assert failure(db, lines([*range(MANY), 3])).constraint_name == "low_pkey"
    assert copy_in(db, lines(range(MANY))) == MANY
    counts = "SELECT (SELECT count(*) FROM low), count(*) FROM high"
    assert result(db, counts) == [(FEW, MANY - FEW)]


def test_triggers_and_where_see_every_row(db):
    create(db, "local")
    assert copy_in(db, lines(range(FEW)), "COPY t FROM STDIN WHERE id % 2 = 0") == FEW // 2
    db.execute("""TRUNCATE t;
        CREATE FUNCTION mark() RETURNS trigger LANGUAGE plpgsql
            AS 'BEGIN NEW.code = -1; RETURN NEW; END';
        CREATE TRIGGER mark BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION mark()""")
    assert copy_in(db, lines(range(FEW))) == FEW
    assert result(db, "SELECT count(*) FROM t WHERE code = -1") == [(FEW,)]


@in_groups
def test_a_load_takes_the_snapshot_of_its_transaction(dbs, layout):
    db, other, _ = dbs
    create(db, layout)
    db.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
    copy_in(db, lines(range(MANY)))
    other.execute("INSERT INTO t VALUES (-1)")
    assert totals(db) == totals_of(range(MANY))
    db.execute("COMMIT")


@in_groups
def test_a_load_fills_a_table_that_its_transaction_has_created(dbs, layout):
    db = dbs[1]
    db.execute("SELECT pg_advisory_lock(55)")
    with db.transaction():
        create(db, layout, "id int PRIMARY KEY, code int, pad text, n serial")
        copy_in(db, lines(range(MANY)), "COPY t (id, code, pad) FROM STDIN")
    assert result(dbs[0], "SELECT count(*) FROM t WHERE n = id + 1") == [(MANY,)]


@in_groups
def test_a_cancelled_load_leaves_nothing_for_the_next(sharding_node, db, layout):
    create(db, layout)
    wait_zero(sharding_node, "phantomdb_open_intents")

    def load():
        with db.cursor().copy("COPY t FROM STDIN") as copy:
            for first in range(0, 100 * MANY, MANY):
                copy.write("".join(lines(range(first, first + MANY))))
                if metric(sharding_node, "phantomdb_open_intents") > 0:
                    db.cancel_safe()
                    return

    with pytest.raises(psycopg.errors.QueryCanceled):
        load()
    assert copy_in(db, lines(range(FEW))) == FEW
    assert totals(db) == totals_of(range(FEW))
