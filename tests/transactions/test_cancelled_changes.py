"""A cancelled CREATE or DROP reports its true outcome, however late the cancellation comes."""

from kit.clients.frontend import Frontend
from kit.transactions.steady import LEADER_CHANGED, REFUSALS_MAX, lift_timeout, settled, undisturbed

from phantomdb.tools.processes import Cluster


def exists(db: Frontend) -> bool:
    answer = settled(lambda: undisturbed(db.query("SELECT count(*) FROM changed")))
    assert answer.sqlstate in {"", "42P01"}, answer
    return answer.sqlstate == ""


def timed(db: Frontend, sql: str, milliseconds: int) -> str:
    """Run a statement under a timeout, and return its SQLSTATE."""
    db.query(f"SET statement_timeout = {milliseconds}")
    code = db.query(sql).sqlstate
    lift_timeout(db)
    return code


def test_a_schema_change_that_is_reported_as_cancelled_has_no_effect(
    shared_cluster: Cluster,
) -> None:
    with Frontend.connect(shared_cluster.nodes[0].pg.port) as db:
        db.query("DROP TABLE IF EXISTS changed")
        refused = 0
        for at in range(60):
            sql = "DROP TABLE changed" if exists(db) else "CREATE TABLE changed (k int4)"
            before = exists(db)
            code = timed(db, sql, 1 + at % 15)
            if code in LEADER_CHANGED:
                refused += 1
                assert refused <= REFUSALS_MAX
                continue
            assert code in {"", "57014"}, f"{sql}: {code}"
            # A late write of a cancelled change would become visible after this.
            db.query("CREATE TABLE IF NOT EXISTS beside (k int4)")
            db.query("DROP TABLE beside")
            assert exists(db) == (before if code else not before), f"{sql}: {code}"
        db.query("DROP TABLE IF EXISTS changed")
