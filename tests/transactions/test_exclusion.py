"""EXCLUDE constraints hold under many sessions, and read few keys for each row."""

import random
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext, suppress

import pytest
from kit.cluster.gauges import metric
from kit.sql.databases import fresh_database
from kit.transactions.waiting import blocked, result
from psycopg import errors

#: A local table, one whose groups each lie in a shard, and one whose groups do not.
PLACEMENTS = [None, "room", "id"]
LEVELS = ["read committed", "repeatable read", "serializable"]
RULE = "EXCLUDE USING gist (nights WITH &&, room WITH =)"


def create_stays(db, column=None, timing=""):
    db.execute("CREATE EXTENSION btree_gist")
    db.execute(f"CREATE TABLE stays (id int, room int, nights int4range, {RULE} {timing})")
    if column:
        db.execute(f"SELECT create_distributed_table('stays', '{column}', shard_count => 4)")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("timing", "clause"), [("", ""), ("INITIALLY DEFERRED", ""), ("", "ON CONFLICT DO NOTHING")]
)
@pytest.mark.parametrize("column", PLACEMENTS)
def test_of_racing_sessions_one_gets_each_room(node, column, timing, clause):
    start = threading.Barrier(6, timeout=60)
    expected = [errors.SerializationFailure, *([] if clause else [errors.ExclusionViolation])]

    def book(number):
        with made.connect() as db:
            db.execute(f"SET default_transaction_isolation = '{LEVELS[number // 2]}'")
            for room in range(20):
                start.wait()
                row = f"({number}, {room}, '[{number},10)')"
                with suppress(*expected), db.transaction() if room % 2 else nullcontext():
                    db.execute(f"INSERT INTO stays VALUES {row} {clause}")

    with fresh_database(node.pg.port) as made, made.connect() as db, ThreadPoolExecutor(6) as pool:
        create_stays(db, column, timing)
        list(pool.map(book, range(6)))
        assert [it for (it,) in db.execute("SELECT room FROM stays ORDER BY 1")] == list(range(20))


TRIGGER = """
    CREATE FUNCTION announce() RETURNS trigger LANGUAGE plpgsql
    AS $$ BEGIN EXECUTE 'SELECT 1'; RETURN NEW; END $$;
    CREATE TRIGGER announce BEFORE INSERT ON stays FOR EACH ROW EXECUTE FUNCTION announce()"""


@pytest.mark.parametrize("form", ["plain", "deferred", "skipping", "triggered"])
@pytest.mark.parametrize("column", PLACEMENTS)
def test_a_conflicting_row_waits_for_the_transaction_that_removes_the_other(node, column, form):
    insert = "INSERT INTO stays VALUES (2, 1, '[2,6)')"
    insert += " ON CONFLICT DO NOTHING" if form == "skipping" else ""
    refused = "INSERT 0 0" if form == "skipping" else "23P01"
    with fresh_database(node.pg.port) as made, made.connect() as db, made.connect() as other:
        create_stays(db, column, "INITIALLY DEFERRED" if form == "deferred" else "")
        if form == "triggered":
            db.execute(TRIGGER)
        for removal in ("DELETE FROM stays", "UPDATE stays SET nights = '[7,9)'"):
            for end, wanted in [
                ("COMMIT", "INSERT 0 1"),
                ("ROLLBACK", refused),
                ("INSERT INTO stays VALUES (3, 1, '[5,6)'); COMMIT", refused),
            ]:
                db.execute("DELETE FROM stays; INSERT INTO stays VALUES (1, 1, '[1,5)')")
                db.execute(f"BEGIN; {removal}")
                outcome = blocked(other, insert, observer=db)
                db.execute(end)
                assert outcome() == wanted, (removal, end)

        # A transaction does not wait for itself.
        back = "UPDATE stays SET nights = NULL; UPDATE stays SET nights = '[5,6)' WHERE id = 3"
        db.execute(f"BEGIN; {back}; SET CONSTRAINTS ALL IMMEDIATE")
        assert result(db, insert) == refused


def drawn_write(draw):
    def row():
        start = draw.randrange(60)
        return (
            f"({draw.randrange(9)}, {draw.randrange(2)}, '[{start},{start + draw.randrange(9)})')"
        )

    shifted = f"int4range(lower(nights) + 1, upper(nights) + {draw.randint(1, 3)})"
    return draw.choice(
        [
            f"INSERT INTO stays VALUES {row()}",
            f"INSERT INTO stays VALUES {row()}, {row()}, {row()}",
            f"UPDATE stays SET nights = {shifted} WHERE id < {draw.randrange(9)}",
            f"DELETE FROM stays WHERE id = {draw.randrange(40)} OR isempty(nights)",
        ]
    )


@pytest.mark.slow
@pytest.mark.parametrize("column", PLACEMENTS)
def test_drawn_writes_have_postgresqls_results(node, oracle, column):
    def history(port, column):
        draw = random.Random(1)
        with fresh_database(port) as made, made.connect() as db:
            create_stays(db, column, "DEFERRABLE")
            for _ in range(150):
                with suppress(errors.ExclusionViolation):
                    db.execute(drawn_write(draw))
                yield db.execute("SELECT * FROM stays ORDER BY 1, 2, 3").fetchall()

    assert list(history(node.pg.port, column)) == list(history(oracle, None))


@pytest.mark.parametrize("rows", [1_000, pytest.param(100_000, marks=pytest.mark.slow)])
def test_a_row_is_compared_only_with_its_neighbours(counted_node, rows):
    def keys_read(sql):
        before = metric(counted_node, "phantomdb_keys_read_total")
        db.execute(sql)
        return metric(counted_node, "phantomdb_keys_read_total") - before

    with fresh_database(counted_node.pg.port) as made, made.connect() as db:
        create_stays(db)
        new = f"SELECT n, 1, int4range(4 * n, 4 * n + 1) FROM generate_series(1, {rows}) n"
        assert keys_read(f"INSERT INTO stays {new}") < 20 * rows
        assert keys_read("INSERT INTO stays VALUES (0, 1, '[2002,2003)')") < 30
        shifted = "int4range(lower(nights), upper(nights) + 1)"
        assert keys_read(f"UPDATE stays SET nights = {shifted}") < 30 * rows
        assert keys_read(f"ALTER TABLE stays ADD {RULE}") < 10 * rows


#: Conflicting rows need not be neighbours under these.
WIDER_RULES = ["room WITH =, a WITH &&, b WITH &&", "room WITH <>, a WITH &&", "a WITH -|-"]


def drawn_range(draw):
    start = draw.randrange(-60, 60)
    bounds = [start / 4, (start + draw.randrange(2 ** draw.randrange(1, 6))) / 4]
    if draw.random() < 0.03:
        bounds[draw.randrange(2)] = ""
    return "'[{},{})'".format(*bounds)


@pytest.mark.slow
@pytest.mark.parametrize("rule", WIDER_RULES)
def test_ranges_of_all_widths_conflict_as_in_postgresql(node, oracle, rule):
    def history(port):
        draw = random.Random(2)
        with fresh_database(port) as made, made.connect() as db:
            db.execute("CREATE EXTENSION btree_gist")
            db.execute("CREATE TABLE t (room int, a numrange, b numrange)")
            add = f"ALTER TABLE t ADD CONSTRAINT c EXCLUDE USING gist ({rule})"
            db.execute(add)
            for turn in range(90):
                rows = [f"({it}, {drawn_range(draw)}, {drawn_range(draw)})" for it in (0, turn % 2)]
                insert = f"INSERT INTO t VALUES {', '.join(rows)}"
                validated = f"ALTER TABLE t DROP CONSTRAINT c; {insert}; {add}"
                with suppress(errors.ExclusionViolation):
                    db.execute([insert, f"{insert} ON CONFLICT DO NOTHING", validated][turn % 3])
                yield db.execute("SELECT * FROM t ORDER BY 1, 2, 3").fetchall()
            yield db.execute("SELECT pg_get_indexdef('c'::regclass)").fetchall()

    assert list(history(node.pg.port)) == list(history(oracle))


@pytest.mark.parametrize("rows", [1_000, pytest.param(100_000, marks=pytest.mark.slow)])
@pytest.mark.parametrize("rule", WIDER_RULES)
def test_a_range_is_compared_only_with_those_nearby(counted_node, rule, rows):
    add = f"ALTER TABLE t ADD EXCLUDE USING gist ({rule})"
    with fresh_database(counted_node.pg.port) as made, made.connect() as db:
        db.execute(
            "CREATE EXTENSION btree_gist; CREATE TABLE t (room int, a int4range, b int4range)"
        )
        db.execute(add)
        new = f"SELECT 1, int4range(9 * n, 9 * n + 1), '[1,2)' FROM generate_series(1, {rows}) n"
        db.execute(f"INSERT INTO t {new}")

        before = metric(counted_node, "phantomdb_keys_read_total")
        db.execute("UPDATE t SET a = int4range(lower(a), upper(a) + 4)")
        db.execute(add)
        assert metric(counted_node, "phantomdb_keys_read_total") - before < 40 * rows
