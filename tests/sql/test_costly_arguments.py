"""An argument that a shared thread computes has a budget, so that other sessions go on."""

import pytest
from kit.sql.databases import Database
from kit.transactions.waiting import result

COSTLY = "(repeat('a', 600000) LIKE '%' || repeat('a_', 4000) || 'b%')"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("statement", "error"),
    [
        (f"SELECT set_config('a.b', {COSTLY}::text, false)", "54000"),
        (f"SELECT pg_try_advisory_lock({COSTLY}::int)", "54000"),
        ("EXECUTE echo (repeat('a', 4000) LIKE '%' || repeat('a_', 500) || 'b%')", "0A000"),
    ],
    ids=["setting", "lock", "execute"],
)
def test_a_costly_argument_is_refused(node, statement, error):
    with Database(node.pg.port, "postgres").connect() as db:
        db.execute("PREPARE echo (bool) AS SELECT $1")
        assert result(db, statement) == error
