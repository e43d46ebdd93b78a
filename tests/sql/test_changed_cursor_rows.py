"""As in PostgreSQL, a locking cursor skips the rows that its own transaction has changed."""

import pytest
from kit.clients.frontend import SYNC, Frontend, bind, execute, parse
from kit.sql.databases import fresh_database

SCHEMA = """
CREATE TABLE t (k int PRIMARY KEY, v int);
CREATE TABLE keyless (k int, v int);
CREATE TABLE parted (k int PRIMARY KEY, v int) PARTITION BY RANGE (k);
CREATE TABLE low PARTITION OF parted FOR VALUES FROM (0) TO (3);
CREATE TABLE high PARTITION OF parted DEFAULT;
CREATE TABLE sharded (k int PRIMARY KEY, v int);
CREATE TABLE unchanged (k int);
CREATE VIEW shown AS TABLE t;
CREATE FUNCTION passes(k int) RETURNS bool LANGUAGE plpgsql
    AS 'BEGIN PERFORM FROM unchanged; RETURN true; END';
INSERT INTO t SELECT k, k FROM generate_series(1, 80) k;
INSERT INTO keyless TABLE t; INSERT INTO parted TABLE t; INSERT INTO sharded TABLE t
"""
QUERIES = {
    "plain": "SELECT * FROM {} ORDER BY k FOR UPDATE",
    "limited": "SELECT * FROM {} ORDER BY k OFFSET 1 LIMIT 30 FOR SHARE",
    "queue": "SELECT * FROM {} ORDER BY k LIMIT 30 FOR UPDATE SKIP LOCKED",
    "joined": "SELECT a.* FROM {} a LEFT JOIN low b USING (k) ORDER BY k FOR UPDATE OF a",
    "locking_sublink": "SELECT * FROM {} WHERE k >= ANY (SELECT k FROM low FOR SHARE)"
    " ORDER BY k FOR UPDATE",
    "volatile": "SELECT * FROM {} WHERE passes(k) ORDER BY k FOR UPDATE",
    "locking_with": "WITH w AS (SELECT * FROM {} ORDER BY k FOR UPDATE) TABLE w",
    "with": "WITH w AS (SELECT 0) SELECT a.* FROM {} a, w ORDER BY k FOR UPDATE OF a SKIP LOCKED",
}
CHANGES = "DELETE FROM {0} WHERE k % 3 = 0; UPDATE {0} SET v = -v WHERE k % 5 = 0"


@pytest.fixture(scope="module")
def databases(oracle, shared_node):
    with fresh_database(oracle) as wanted, fresh_database(shared_node.pg.port) as found:
        for database in wanted, found:
            with database.connect() as db:
                db.execute(SCHEMA)
        with found.connect() as db:
            db.execute("SELECT create_distributed_table('sharded', 'k', shard_count => 2)")
        yield wanted, found


def declared(db, query, changes):
    db.query(f"DECLARE c CURSOR FOR {query}")
    return [db.query(it) for it in ("FETCH c", changes, "FETCH 3 c", "FETCH ALL c")]


def with_fetch_size(db, query, changes):
    def fetch(count):
        db.send(execute("c", count), SYNC)
        return db.answer()

    db.send(parse(query), bind(portal="c"))
    return [fetch(1), db.query(changes), fetch(3), fetch(0)]


def in_routine(db, loop, changes, cursor=""):
    db.query(f"""
        CREATE FUNCTION visit() RETURNS SETOF t LANGUAGE plpgsql AS $$
        DECLARE r t; {cursor} BEGIN FOR r IN {loop} LOOP
            RETURN NEXT r;
            IF r.k = 2 THEN {changes}; END IF;
        END LOOP; END $$""")
    return [db.query("SELECT * FROM visit()")]


def in_routines_cursor(db, query, changes):
    return in_routine(db, "c", changes, f"c CURSOR FOR {query};")


@pytest.mark.parametrize("read", [declared, with_fetch_size, in_routine, in_routines_cursor])
@pytest.mark.parametrize("table", ["t", "keyless", "parted", "sharded", "shown"])
@pytest.mark.parametrize("query", QUERIES)
def test_a_changed_row_is_skipped(databases, query, table, read):
    results = []
    for database in databases:
        with Frontend.connect(database.port, database=database.name) as db:
            db.query("BEGIN")
            answers = read(db, QUERIES[query].format(table), CHANGES.format(table))
            db.query("ROLLBACK")
        assert not [it.errors for it in answers if it.errors]
        results.append([it.values() for it in answers])
    assert results[1] == results[0]


@pytest.mark.parametrize(
    ("clauses", "sqlstate"),
    [
        ("LIMIT 2 FOR UPDATE", "40001"),
        ("FETCH FIRST 2 ROWS WITH TIES FOR UPDATE", "0A000"),
    ],
)
def test_an_outdated_row_never_replaces_a_skipped_one(databases, clauses, sqlstate):
    _, ours = databases
    with Frontend.connect(ours.port, database=ours.name) as db, ours.connect() as other:
        db.query(f"BEGIN; DECLARE c CURSOR FOR SELECT k FROM t ORDER BY k {clauses}")
        db.query("DELETE FROM t WHERE k = 1")
        assert db.query("FETCH c").values() == [("2",)]
        other.execute("UPDATE t SET v = v WHERE k = 3")
        last = db.query("FETCH c")
        db.query("ROLLBACK")
    assert (last.sqlstate, last.rows) == (sqlstate, [])


@pytest.mark.parametrize("table", ["t", "parted", "sharded"])
def test_a_replacement_passes_the_rows_that_other_workers_have_taken(databases, table):
    take = f"SELECT k FROM {table} WHERE v > 0 ORDER BY k LIMIT 2 FOR UPDATE SKIP LOCKED"
    for database in databases:
        with database.connect() as db, database.connect() as other:
            db.execute(f"BEGIN; DECLARE c CURSOR FOR {take}; DELETE FROM {table} WHERE k = 1")
            other.execute(f"BEGIN; UPDATE {table} SET v = 0 WHERE k = 3")
            other.execute(f"SELECT FROM {table} WHERE k = 4 FOR UPDATE")
            assert db.execute("FETCH ALL c").fetchall() == [(2,), (5,)]
            assert other.execute(take).fetchall() == [(4,), (6,)]
            db.execute("ROLLBACK")
            other.execute(f"UPDATE {table} SET v = 3 WHERE k = 3; COMMIT")


@pytest.mark.parametrize("table", ["t", "parted", "sharded"])
def test_a_replacement_does_not_pass_a_free_row_that_another_has_changed(databases, table):
    take = f"SELECT k FROM {table} ORDER BY k LIMIT 2 FOR UPDATE SKIP LOCKED"
    _, ours = databases
    with Frontend.connect(ours.port, database=ours.name) as db, ours.connect() as other:
        db.query(f"BEGIN; DECLARE c CURSOR FOR {take}; DELETE FROM {table} WHERE k = 1")
        other.execute(f"UPDATE {table} SET v = v WHERE k = 3")
        assert db.query("FETCH ALL c").sqlstate == "40001"
        db.query("ROLLBACK")


def test_a_sort_reads_its_locking_subqueries_at_the_first_fetch(databases):
    """PostgreSQL's rows depend on its plan, so it must take the one with a sort on top."""
    query = "SELECT k, (SELECT v FROM t b WHERE b.k = a.k FOR UPDATE) FROM t a ORDER BY k"
    sorts_last = "SET enable_indexscan = off; SET cursor_tuple_fraction = 1"
    results = []
    for database, settings in zip(databases, (sorts_last, ""), strict=True):
        with Frontend.connect(database.port, database=database.name) as db:
            db.query(f"BEGIN; {settings}")
            results.append(declared(db, query, CHANGES.format("t"))[-1].values())
            db.query("ROLLBACK")
    assert results[1] == results[0]
    assert len(results[0]) == 76


@pytest.mark.parametrize("read", [declared, with_fetch_size, in_routine])
@pytest.mark.parametrize("table", ["t", "parted", "sharded"])
@pytest.mark.parametrize(
    "query",
    [
        "SELECT * FROM (SELECT * FROM {} ORDER BY k FOR UPDATE) s LIMIT 40",
        "SELECT s.* FROM (SELECT * FROM {} ORDER BY k FOR UPDATE) s LEFT JOIN low USING (k)",
        "SELECT k, (SELECT v FROM {} b WHERE b.k = a.k FOR UPDATE) FROM t a",
        "SELECT s.* FROM t a, LATERAL (SELECT * FROM {} b WHERE b.k = a.k FOR UPDATE) s",
    ],
)
def test_a_changed_row_of_a_locking_subquery_is_refused_unless_it_was_fetched(
    databases, query, table, read
):
    _, ours = databases
    with Frontend.connect(ours.port, database=ours.name) as db:
        for key, sqlstate in (1, ""), (30, "0A000"):
            db.query("BEGIN")
            answers = read(db, query.format(table), f"DELETE FROM {table} WHERE k = {key}")
            db.query("ROLLBACK")
            assert answers[-1].sqlstate == sqlstate


@pytest.mark.parametrize(
    ("between", "sqlstate"),
    [("TABLE t", ""), ("DELETE FROM keyless", ""), ("DELETE FROM t", "0A000")],
)
def test_the_unnamed_portal_is_refused_after_a_write(databases, between, sqlstate):
    _, ours = databases
    with Frontend.connect(ours.port, database=ours.name) as db:
        db.query("BEGIN")
        db.send(parse(QUERIES["plain"].format("t")), bind(), execute("", 1))
        db.send(parse(between), bind(portal="other"), execute("other"), execute(""), SYNC)
        assert db.answer().sqlstate == sqlstate


def test_a_limited_cursor_locks_only_its_rows_and_their_replacements(databases):
    free = "SELECT k FROM t ORDER BY k LIMIT 1 FOR UPDATE SKIP LOCKED"
    _, ours = databases
    with ours.connect() as db, ours.connect() as other:
        db.execute("BEGIN; DECLARE c CURSOR FOR SELECT k FROM t ORDER BY v LIMIT 3 FOR UPDATE")
        assert other.execute(free).fetchall() == [(4,)]
        db.execute("DELETE FROM t WHERE k = 2")
        assert db.execute("FETCH ALL c").fetchall() == [(1,), (3,), (4,)]
        assert other.execute(free).fetchall() == [(5,)]
        db.execute("ROLLBACK")


def test_a_cursor_that_runs_out_of_replacements_is_refused(databases):
    _, ours = databases
    with Frontend.connect(ours.port, database=ours.name) as db:
        db.query("BEGIN; INSERT INTO t SELECT k, k FROM generate_series(100, 1200) k")
        db.query("DECLARE c CURSOR FOR SELECT k FROM t ORDER BY v LIMIT 1 FOR UPDATE")
        db.query("DELETE FROM t WHERE k < 1200")
        assert db.query("FETCH c").sqlstate == "0A000"
        db.query("ROLLBACK")


def test_a_portal_ends_with_the_savepoint_under_which_it_has_locked(databases):
    _, ours = databases
    with Frontend.connect(ours.port, database=ours.name) as db:
        db.query("BEGIN")
        db.send(parse(QUERIES["plain"].format("t")), bind(portal="c"), SYNC)
        db.answer()
        for statement, sqlstate in ("SAVEPOINT s", ""), ("ROLLBACK TO s", "34000"):
            db.query(statement)
            db.send(execute("c", 1), SYNC)
            assert db.answer().sqlstate == sqlstate


def test_a_fetch_size_draws_values_only_for_fetched_rows(databases):
    results = []
    for database in databases:
        with Frontend.connect(database.port, database=database.name) as db:
            db.query("CREATE SEQUENCE drawn")
            db.query("BEGIN")
            draw = "SELECT nextval('drawn')"
            results.append([it.values() for it in with_fetch_size(db, f"{draw} FROM t", draw)])
            db.query("ROLLBACK; DROP SEQUENCE drawn")
    assert results[1] == results[0]
