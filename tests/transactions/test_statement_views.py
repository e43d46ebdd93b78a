"""A statement that calls routines reads one state, while other sessions commit."""

import pytest
from kit.sql.layouts import LAYOUTS, layout_of
from kit.transactions.waiting import blocked, result

SCHEMA = """
CREATE TABLE account (id int PRIMARY KEY, n int);
CREATE TABLE card (id int PRIMARY KEY, account int REFERENCES account, note text);
CREATE TABLE log (n int);
INSERT INTO account VALUES (1, 50), (2, 50);
CREATE FUNCTION pause() RETURNS bool STABLE LANGUAGE plpgsql AS $$
    BEGIN PERFORM pg_advisory_xact_lock(7501); RETURN true; END $$;
CREATE FUNCTION balance(who int) RETURNS int STABLE LANGUAGE plpgsql AS $$
    DECLARE had int; BEGIN SELECT n INTO had FROM account WHERE id = who; RETURN had; END $$;
CREATE FUNCTION slow_balance(who int) RETURNS int STABLE LANGUAGE plpgsql AS $$
    DECLARE had int := balance(who); BEGIN PERFORM pause(); RETURN had; END $$;
CREATE FUNCTION newest_balance(who int) RETURNS int LANGUAGE plpgsql AS $$
    BEGIN PERFORM pause(); RETURN balance(who); END $$;
CREATE FUNCTION logged(n int) RETURNS int LANGUAGE sql AS 'INSERT INTO log VALUES (n) RETURNING n';
CREATE FUNCTION written() RETURNS bigint STABLE LANGUAGE plpgsql AS $$
    DECLARE n bigint; BEGIN SELECT count(*) INTO n FROM card WHERE id < 3; RETURN n; END $$;
"""
TRANSFER = "UPDATE account SET n = n + CASE id WHEN 1 THEN -10 ELSE 10 END"


@pytest.fixture(params=LAYOUTS)
def pair(request):
    layout = layout_of(request)
    with layout.sessions(2) as (a, b):
        a.execute(SCHEMA)
        layout.distribute(a, "account", "card")
        yield a, b


def around(pair, statement, change):
    """Run a statement, and commit a change while it is in `pause()`."""
    a, b = pair
    b.execute("BEGIN; SELECT pg_advisory_xact_lock(7501)")
    finish = blocked(a, statement, observer=b)
    b.execute(f"{change}; COMMIT")
    return finish()


def test_no_query_sees_half_a_transfer(pair):
    for query in (
        "SELECT sum(slow_balance(id)) FROM account",
        "SELECT slow_balance(1) + (SELECT n FROM account WHERE id = 2)",
        "SELECT a + n FROM slow_balance(1) a, account WHERE id = 2",
    ):
        assert around(pair, query, TRANSFER) == [(100,)], query


def test_only_a_volatile_function_sees_later_commits(pair):
    assert around(pair, "SELECT newest_balance(1), balance(1)", TRANSFER) == [(40, 50)]


def test_each_statement_of_a_transaction_takes_a_new_view(pair):
    a, b = pair
    with a.transaction():
        assert result(a, "SELECT balance(1)") == [(50,)]
        b.execute(TRANSFER)
        assert result(a, "SELECT balance(1)") == [(40,)]


def test_a_write_does_not_scan_rows_that_are_newer_than_its_view(pair):
    delete = "DELETE FROM account WHERE pause() AND n > 60"
    assert around(pair, delete, "INSERT INTO account VALUES (3, 70)") == "DELETE 0"


def test_keys_are_checked_against_rows_that_are_newer_than_the_view(pair):
    insert = "INSERT INTO card SELECT id, 3 FROM account WHERE pause()"
    assert around(pair, insert, "INSERT INTO account VALUES (3, 0)") == "INSERT 0 2"
    insert = "INSERT INTO account SELECT {}, n FROM account WHERE id = 1 AND pause()"
    assert around(pair, insert.format(4), "INSERT INTO account VALUES (4, 1)") == "23505"
    upsert = f"{insert.format(5)} ON CONFLICT (id) DO UPDATE SET n = account.n + 1 RETURNING n"
    assert around(pair, upsert, "INSERT INTO account VALUES (5, 1)") == [(2,)]


def test_a_conflict_loses_no_update_and_repeats_no_write(pair):
    update = """WITH step AS (SELECT logged(1) AS size, pause())
        UPDATE account SET n = n + size FROM step WHERE id = 1 RETURNING n"""
    assert around(pair, update, TRANSFER) == [(41,)]
    assert result(pair[0], "TABLE log") == [(1,)]


@pytest.mark.parametrize("note_bytes", [1, 100_000])
def test_a_conflict_after_a_write_undoes_the_whole_statement(pair, note_bytes):
    a, b = pair
    a.execute("INSERT INTO account SELECT generate_series(3, 40), 0")
    a.execute("BEGIN; INSERT INTO card VALUES (0, NULL, 'earlier')")
    b.execute(f"BEGIN; {TRANSFER}; INSERT INTO account VALUES (41, 0)")
    archive = f"""WITH copied AS (
        INSERT INTO card SELECT logged(id), NULL, repeat('x', {note_bytes}) FROM account
    ) DELETE FROM account"""
    finish = blocked(a, archive, observer=b)
    b.execute("COMMIT")
    assert finish() == "DELETE 41"
    a.execute("COMMIT")
    assert result(b, "SELECT count(*), (SELECT count(*) FROM log) FROM card") == [(42, 41)]


def test_a_truncate_between_two_reads_does_not_split_a_view(pair):
    query = "SELECT slow_balance(1), balance(2)"
    assert around(pair, query, "TRUNCATE account, card") == "40001"


def test_a_statement_without_effects_starts_again_after_a_conflict(pair):
    a, b = pair
    b.execute(f"BEGIN; {TRANSFER}")
    update = "UPDATE account SET n = n + balance(2) WHERE id = 1 RETURNING n"
    finish = blocked(a, update, observer=b)
    b.execute("COMMIT")
    assert finish() == [(100,)]


def test_a_rewrite_during_a_statement_does_not_fail_it(pair):
    # A node that has not applied the change yet must bind the function's query a second time.
    for type_name in ("bigint", "int") * 6:
        rewrite = f"ALTER TABLE account ALTER n TYPE {type_name}"
        assert around(pair, "SELECT pause(), balance(1)", rewrite) == [(True, 50)]


def test_a_view_outlasts_the_flush_of_its_write_buffer(pair):
    a, _ = pair
    with a.transaction():
        a.execute("INSERT INTO card VALUES (0, 1, '')")
        insert = """INSERT INTO card SELECT logged(g), 1, repeat('x', 100000)
            FROM generate_series(1, 50) g RETURNING written()"""
        assert result(a, insert) == [(1,)] * 50
        assert result(a, "SELECT written()") == [(3,)]


def test_the_batches_of_a_copy_share_a_view(pair):
    a, _ = pair
    a.execute("ALTER TABLE card ALTER note SET DEFAULT written()")
    with a.cursor().copy("COPY card (id) FROM STDIN") as copy:
        copy.write("".join(f"{n}\n" for n in range(510)))
    assert result(a, "SELECT DISTINCT note FROM card") == [("0",)]
