"""The rows of a large transaction stay locked after it has overwritten them and undone that."""

import pytest
from kit.sql.layouts import LAYOUTS, layout_of
from kit.sql.loading import COLUMNS, copy_in, lines
from kit.transactions.waiting import blocked, result

#: These rows are several times as large as the write buffer, so they become intents.
ROWS = 20_000
UNDONE_UPDATE = "SAVEPOINT s; UPDATE t SET code = code + 10; ROLLBACK TO s"


@pytest.fixture(params=LAYOUTS)
def sessions(request):
    layout = layout_of(request)
    with layout.sessions(2) as (large, other):
        large.execute(f"CREATE TABLE t ({COLUMNS})")
        layout.distribute(large, "t")
        yield large, other


def test_an_update_waits_for_a_row_beneath_undone_writes(sessions):
    large, other = sessions
    copy_in(large, lines(range(ROWS)))
    large.execute(f"BEGIN; UPDATE t SET code = code + 1; {UNDONE_UPDATE}")
    assert result(other, "SELECT code FROM t WHERE id = 15000 FOR UPDATE NOWAIT") == "55P03"
    update = blocked(other, "UPDATE t SET code = code + 100 WHERE id = 15000", observer=large)
    large.execute("COMMIT")
    assert update() == "UPDATE 1"
    assert result(other, "SELECT code FROM t WHERE id = 15000") == [(15101,)]


def test_an_insert_waits_for_a_key_beneath_undone_writes(sessions):
    large, other = sessions
    large.execute("BEGIN")
    copy_in(large, lines(range(ROWS)))
    large.execute(UNDONE_UPDATE)
    insert = blocked(other, "INSERT INTO t VALUES (15000, -1)", observer=large)
    large.execute("COMMIT")
    assert insert() == "23505"
    assert result(other, "SELECT code FROM t WHERE id = 15000") == [(15000,)]
