"""No large object is left with a dropped role. Each test also runs on PostgreSQL."""

from contextlib import ExitStack

import pytest
from kit.sql.databases import Database, fresh_database
from kit.transactions.waiting import blocked, result

LEVELS = ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"]
OWNERS = "SELECT oid, lomowner::regrole::text FROM pg_largeobject_metadata ORDER BY 1"


@pytest.fixture(params=["phantomdb", "postgresql"])
def connect(request, oracle, node):
    port = node.pg.port if request.param == "phantomdb" else oracle
    with Database(port, "postgres").connect() as outside:
        outside.execute("CREATE ROLE large_old; CREATE ROLE large_new")
        with fresh_database(port, "owners") as database, ExitStack() as stack:

            def opened(name=None):
                return stack.enter_context((Database(port, name) if name else database).connect())

            yield opened
        outside.execute("DROP ROLE IF EXISTS large_old, large_new")


@pytest.mark.parametrize("call", ["lo_create(0)", "lo_creat(-1)", "lo_from_bytea(0, 'a')"])
def test_a_dropped_role_creates_no_object(connect, call):
    db, user = connect(), connect()
    user.execute("SET ROLE large_new")
    db.execute("DROP ROLE large_new")
    assert result(user, f"SELECT {call}") == "42704"
    db.execute("CREATE ROLE large_new")
    assert result(user, f"SELECT {call}") == "42704"
    assert result(db, OWNERS) == []


@pytest.mark.parametrize("level", LEVELS[:2])
@pytest.mark.parametrize(
    "use",
    [
        "SET LOCAL ROLE large_new; SELECT lo_create(0)",
        "ALTER LARGE OBJECT 7 OWNER TO large_new",
        "GRANT SELECT ON LARGE OBJECT 7 TO large_new",
        "REASSIGN OWNED BY large_old TO large_new",
    ],
)
def test_an_object_and_the_drop_of_its_role_wait_for_each_other(connect, use, level):
    db, user, dropper = connect(), connect(), connect()
    db.execute("SELECT lo_create(7); ALTER LARGE OBJECT 7 OWNER TO large_old")
    dropper.execute(f"SET default_transaction_isolation = '{level}'")

    user.execute(f"BEGIN; {use}")
    outcome = blocked(dropper, "DROP ROLE large_new", observer=db)
    user.execute("COMMIT")
    assert outcome() == "2BP01"

    db.execute("REASSIGN OWNED BY large_new TO large_old; DROP OWNED BY large_new")
    dropper.execute("BEGIN; DROP ROLE large_new")
    outcome = blocked(user, use, observer=db)
    dropper.execute("COMMIT")
    assert outcome() == "42704"


@pytest.mark.parametrize("level", LEVELS)
@pytest.mark.parametrize("database", [None, "postgres"])
def test_the_drop_of_a_role_finds_the_first_object_of_a_database(connect, level, database):
    db, user = connect(), connect()
    user.execute(f"BEGIN ISOLATION LEVEL {level}; SET ROLE large_new; SELECT lo_create(7)")
    outcome = blocked(connect(database), "DROP ROLE large_new", observer=db)
    user.execute("COMMIT")
    assert outcome() == "2BP01"


@pytest.mark.parametrize(
    ("change", "outcome", "owners"),
    [
        ("DROP ROLE large_old", "2BP01", [(1, "postgres"), (2, "large_old")]),
        ("DROP OWNED BY large_old", "DROP OWNED", [(1, "postgres")]),
        (
            "REASSIGN OWNED BY large_old TO large_new",
            "REASSIGN OWNED",
            [(1, "postgres"), (2, "large_new")],
        ),
    ],
)
def test_a_change_of_owners_covers_objects_after_its_snapshot(connect, change, outcome, owners):
    db, user = connect(), connect()
    db.execute("SELECT lo_create(1)")
    db.execute(f"BEGIN ISOLATION LEVEL REPEATABLE READ; {OWNERS}")
    user.execute("SET ROLE large_old; SELECT lo_from_bytea(2, 'a')")
    assert result(db, change) == outcome
    db.execute("COMMIT")
    assert result(db, OWNERS) == owners


@pytest.mark.parametrize(
    ("change", "owner", "privileges"),
    [
        (
            "REASSIGN OWNED BY large_old TO large_new",
            "large_new",
            ["large_new=rw/large_new", "pg_monitor=r/large_new"],
        ),
        (
            "DROP OWNED BY large_new",
            "large_old",
            ["large_old=rw/large_old", "pg_monitor=r/large_old"],
        ),
    ],
)
def test_a_change_of_owners_covers_grants_after_its_snapshot(connect, change, owner, privileges):
    db, other = connect(), connect()
    other.execute("SELECT lo_create(1); ALTER LARGE OBJECT 1 OWNER TO large_new")
    other.execute("GRANT SELECT ON LARGE OBJECT 1 TO pg_monitor")
    db.execute(f"BEGIN ISOLATION LEVEL REPEATABLE READ; {OWNERS}")
    other.execute("SELECT lo_create(2)")
    for number in (1, 2):
        other.execute(f"ALTER LARGE OBJECT {number} OWNER TO large_old")
        other.execute(f"GRANT SELECT ON LARGE OBJECT {number} TO pg_monitor, large_new")

    db.execute(f"{change}; COMMIT")
    shown = "SELECT lomowner::regrole::text, lomacl::text[] FROM pg_largeobject_metadata"
    assert [(role, sorted(acl)) for role, acl in result(db, shown)] == [(owner, privileges)] * 2


def test_drop_owned_removes_the_comments_of_objects(connect):
    db = connect()
    db.execute("SELECT lo_create(1); COMMENT ON LARGE OBJECT 1 IS 'former'")
    db.execute("ALTER LARGE OBJECT 1 OWNER TO large_old; DROP OWNED BY large_old")
    db.execute("SELECT lo_create(1)")
    assert result(db, "SELECT obj_description(1, 'pg_largeobject')") == [(None,)]
