"""As in PostgreSQL, DO NOTHING waits for a transaction that is removing the conflicting key."""

import pytest
from kit.sql.layouts import LAYOUTS, layout_of
from kit.transactions.waiting import blocked, result

SCHEMA = """
CREATE TABLE job (id int PRIMARY KEY, name text, is_pending bool DEFAULT true);
CREATE UNIQUE INDEX ON job (name) WHERE is_pending;
INSERT INTO job VALUES (1, '1'), (2, '2')
"""
SAME_KEY = "INSERT INTO job SELECT k FROM generate_series(1, 2) k ON CONFLICT DO NOTHING"
SAME_NAME = "INSERT INTO job SELECT -k, k FROM generate_series(1, 2) k ON CONFLICT DO NOTHING"
DELETE = "DELETE FROM job WHERE id > 1"


@pytest.fixture(params=LAYOUTS)
def pair(request):
    layout = layout_of(request)
    with layout.sessions(2) as (a, b):
        a.execute(SCHEMA)
        layout.distribute(a, "job")
        yield a, b


def behind(pair, insert, change, end="COMMIT"):
    a, b = pair
    b.execute(f"BEGIN; {change}")
    finish = blocked(a, insert, observer=b)
    b.execute(end)
    return finish()


def test_a_row_takes_the_key_of_a_deleted_one(pair):
    assert behind(pair, SAME_KEY, DELETE) == "INSERT 0 1"


def test_a_row_takes_a_value_that_has_left_a_partial_index(pair):
    assert behind(pair, SAME_NAME, "UPDATE job SET is_pending = false WHERE id = 2") == "INSERT 0 1"


@pytest.mark.slow
@pytest.mark.parametrize("width", [4, 2000], ids=["buffered", "intents"])
def test_a_row_takes_a_key_that_a_large_transaction_has_deleted(pair, width):
    rows = f"SELECT k, lpad(k::text, {width}) FROM generate_series(3, 3000) k"
    pair[0].execute(f"INSERT INTO job {rows}")
    assert behind(pair, SAME_KEY, DELETE) == "INSERT 0 1"


def test_a_row_that_stays_is_not_left_locked(pair):
    a, b = pair
    a.execute("BEGIN")
    assert behind(pair, SAME_KEY, DELETE, "ROLLBACK") == "INSERT 0 0"
    assert result(b, "SELECT id FROM job ORDER BY id FOR UPDATE NOWAIT") == [(1,), (2,)]
    a.execute("COMMIT")


def test_a_row_that_is_only_locked_causes_no_wait(pair):
    a, b = pair
    b.execute("BEGIN; SELECT FROM job FOR UPDATE")
    a.execute("SET lock_timeout = '1s'")
    assert result(a, SAME_KEY) == "INSERT 0 0"
    b.execute("COMMIT")
