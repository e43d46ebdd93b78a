"""Dumps of roles and databases restore, although they configure PostgreSQL's log."""

import psycopg
import pytest
from kit.cluster.nodes import session


@pytest.mark.parametrize(
    "target", ["ROLE audited", "DATABASE postgres", "ROLE audited IN DATABASE postgres"]
)
def test_a_setting_of_the_log_is_left_out_with_a_warning(node, target):
    notices = []
    with session(node) as db, db.transaction(force_rollback=True):
        db.add_notice_handler(lambda it: notices.append((it.severity, it.message_primary)))
        db.execute("CREATE ROLE audited")
        db.execute(f"ALTER {target} SET log_statement TO 'all'")
        assert "log_" not in str(db.execute("SELECT setconfig FROM pg_db_role_setting").fetchall())
        for clause in (
            "RESET log_statement",
            "RESET ALL",
            "SET work_mem TO DEFAULT",
            "SET work_mem = 99",
        ):
            db.execute(f"ALTER {target} {clause}")
        with pytest.raises(psycopg.errors.FeatureNotSupported):
            db.execute(f"ALTER {target} SET array_nulls TO off")
    assert notices == [
        ("WARNING", 'parameter "log_statement" is not supported, and was not stored')
    ]
