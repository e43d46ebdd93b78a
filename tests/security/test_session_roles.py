"""An open session keeps its roles when they are renamed, and never gets those of a namesake.

The tests that use `connect` also run on PostgreSQL.
"""

from contextlib import ExitStack

import psycopg
import pytest
from kit.cluster.nodes import session
from kit.sql.postgres import has_postgres, postgres
from kit.transactions.waiting import blocked, result

ROLES = "open_ada, open_former, open_team, open_other"
SECRETS = "SELECT count(*) > 0 FROM pg_authid"


@pytest.fixture(scope="module")
def peer_port():
    if not has_postgres():
        pytest.skip("needs PostgreSQL 15 and root")
    with postgres() as port:
        yield port


@pytest.fixture(params=["phantomdb", "postgresql"])
def port(request, node):
    return node.pg.port if request.param == "phantomdb" else request.getfixturevalue("peer_port")


@pytest.fixture
def connect(port):
    def opened(role, **parameters):
        return psycopg.connect(
            host="127.0.0.1", port=port, user=role, dbname="postgres", autocommit=True, **parameters
        )

    with ExitStack() as stack:
        yield lambda role, **parameters: stack.enter_context(opened(role, **parameters))
    with opened("postgres") as db:
        db.execute("DROP SCHEMA IF EXISTS open_former CASCADE")
        db.execute(f"DROP ROLE IF EXISTS {ROLES}")


@pytest.fixture
def db(connect):
    return connect("postgres")


@pytest.mark.parametrize(
    "removal", ["DROP ROLE open_ada", "ALTER ROLE open_ada RENAME TO open_former"]
)
@pytest.mark.parametrize("switch", [None, "ROLE", "SESSION AUTHORIZATION"])
def test_a_session_does_not_get_the_rights_of_a_namesake(connect, db, removal, switch):
    db.execute("CREATE ROLE open_ada LOGIN")
    ada = connect("postgres" if switch else "open_ada")
    if switch:
        ada.execute(f"SET {switch} open_ada")
    db.execute(f"{removal}; CREATE ROLE open_ada SUPERUSER")

    assert result(ada, SECRETS) == "42501"
    assert result(ada, "CREATE ROLE open_other") == "42501"
    if not switch:
        ada.execute("DISCARD ALL")
        assert result(ada, "SET ROLE postgres") == "42501"
        assert result(ada, SECRETS) == "42501"


def test_a_session_follows_the_renaming_of_its_role(connect, db):
    db.execute("CREATE ROLE open_team; CREATE ROLE open_ada LOGIN IN ROLE open_team")
    db.execute("CREATE SCHEMA open_former AUTHORIZATION open_ada")
    db.execute("CREATE TABLE open_former.own (k int); GRANT ALL ON open_former.own TO open_ada")
    ada = connect("open_ada")
    users = "SELECT session_user::text, current_user::text"
    ada.execute("BEGIN; SAVEPOINT early; SET LOCAL ROLE open_team")

    db.execute("ALTER ROLE open_ada RENAME TO open_former")
    db.execute("ALTER ROLE open_team RENAME TO open_other")
    shown = f"SELECT usename::text FROM pg_stat_activity WHERE pid = {ada.info.backend_pid}"
    assert result(db, shown) == [("open_former",)]
    ada.execute("ROLLBACK TO early; COMMIT")
    assert result(ada, users) == [("open_former", "open_former")]
    assert result(ada, "SELECT count(*) FROM own") == [(0,)]

    ada.execute("SET ROLE open_other")
    db.execute("ALTER ROLE open_other RENAME TO open_team")
    assert result(ada, users) == [("open_former", "open_team")]
    ada.execute("RESET SESSION AUTHORIZATION; RESET ROLE")
    assert result(ada, users) == [("open_former", "open_former")]


def test_a_dropped_role_matches_no_name_and_keeps_its_own_session(connect, db):
    db.execute("CREATE ROLE open_ada LOGIN")
    [(oid,)] = result(db, "SELECT 'open_ada'::regrole::oid")
    ada = connect("open_ada")
    db.execute("DROP ROLE open_ada; CREATE ROLE open_ada")
    assert result(ada, "SELECT pg_cancel_backend(pg_backend_pid()), pg_sleep(1)") == "57014"
    db.execute(f'CREATE ROLE "unknown (OID={oid})" SUPERUSER')
    outcome = result(ada, SECRETS)
    db.execute(f'DROP ROLE "unknown (OID={oid})"')
    assert outcome == "42501"


def test_a_running_routine_keeps_the_rights_of_its_definer(connect, db):
    db.execute("""
        CREATE ROLE open_ada; CREATE SCHEMA open_former;
        CREATE FUNCTION open_former.f() RETURNS bigint SECURITY DEFINER LANGUAGE plpgsql AS
            'BEGIN PERFORM pg_advisory_xact_lock(7); RETURN (SELECT count(*) FROM pg_authid); END';
        ALTER FUNCTION open_former.f() OWNER TO open_ada""")
    db.execute("SELECT pg_advisory_lock(7)")
    outcome = blocked(connect("postgres"), "SELECT open_former.f()", observer=db)
    db.execute("ALTER ROLE open_ada RENAME TO open_former; CREATE ROLE open_ada SUPERUSER")
    db.execute("SELECT pg_advisory_unlock(7)")
    assert outcome() == "42501"


def test_a_reset_returns_to_the_roles_of_the_login(connect, db):
    db.execute("CREATE ROLE open_team; CREATE ROLE open_ada LOGIN SUPERUSER")
    db.execute("ALTER ROLE open_ada SET role open_team")
    users = "SELECT session_user::text, current_user::text"
    ada = connect("open_ada", options="-c session_authorization=postgres")
    assert result(ada, users) == [("open_ada", "open_team")]
    for reset, expected in (
        ("RESET ALL", "open_ada"),
        ("RESET ROLE", "open_team"),
        ("RESET SESSION AUTHORIZATION", "open_team"),
        ("DISCARD ALL", "open_team"),
    ):
        ada.execute("SET ROLE NONE")
        ada.execute(reset)
        assert result(ada, users) == [("open_ada", expected)], reset


def test_the_connection_limit_counts_the_sessions_of_a_renamed_role(connect, db):
    db.execute("CREATE ROLE open_ada LOGIN CONNECTION LIMIT 1")
    connect("open_ada")
    db.execute("ALTER ROLE open_ada RENAME TO open_former")
    db.execute("CREATE ROLE open_ada LOGIN CONNECTION LIMIT 1")
    connect("open_ada")
    with pytest.raises(psycopg.OperationalError, match="too many connections"):
        connect("open_former")


@pytest.mark.parametrize("membership", ["pg_signal_backend", "open_ada"])
def test_only_a_superuser_signals_a_superuser(connect, db, membership):
    db.execute("CREATE ROLE open_ada LOGIN SUPERUSER")
    db.execute(f"CREATE ROLE open_other LOGIN IN ROLE {membership}")
    pid, other = connect("open_ada").info.backend_pid, connect("open_other")
    db.execute("ALTER ROLE open_ada RENAME TO open_former")
    for function, refused in (
        ("pg_cancel_backend", "cancel superuser query"),
        ("pg_terminate_backend", "terminate superuser process"),
    ):
        with pytest.raises(psycopg.errors.InsufficientPrivilege, match=f"superuser to {refused}"):
            other.execute(f"SELECT {function}({pid})")


@pytest.mark.parametrize(
    ("options", "may_see", "may_signal"),
    [
        ("IN ROLE pg_monitor", True, False),
        ("IN ROLE pg_signal_backend", False, True),
        ("IN ROLE open_ada", True, True),
        ("NOINHERIT IN ROLE open_ada", False, False),
    ],
)
def test_privileges_decide_access_to_the_session_of_another_role(
    connect, db, options, may_see, may_signal
):
    db.execute(f"CREATE ROLE open_ada LOGIN; CREATE ROLE open_other LOGIN {options}")
    ada, other = connect("open_ada"), connect("open_other")
    ada.execute("SELECT 'private'")
    pid = ada.info.backend_pid
    text = "SELECT 'private'" if may_see else "<insufficient privilege>"
    assert result(other, f"SELECT query FROM pg_stat_activity WHERE pid = {pid}") == [(text,)]
    outcome = [(True,)] if may_signal else "42501"
    assert result(other, f"SELECT pg_cancel_backend({pid})") == outcome


@pytest.fixture
def ada(connect, db):
    """A session of an ordinary role, which may call `open_former.run` with a superuser's rights."""
    db.execute("""
        CREATE ROLE open_team; CREATE ROLE open_ada LOGIN IN ROLE open_team;
        CREATE SCHEMA open_former; GRANT USAGE ON SCHEMA open_former TO PUBLIC;
        CREATE FUNCTION open_former.run(script text) RETURNS text SECURITY DEFINER LANGUAGE plpgsql
        AS $$BEGIN
            EXECUTE script;
            RETURN concat_ws(' ', current_user, current_setting('role'),
                             current_setting('is_superuser'));
        END$$;
        CREATE FUNCTION open_former.tuned(script text) RETURNS text SET work_mem = '7MB'
        LANGUAGE plpgsql AS $$BEGIN EXECUTE script; RETURN current_user; END$$""")
    return connect("open_ada")


@pytest.mark.parametrize(
    "then",
    [
        "SET LOCAL work_mem = ''5MB''",
        "SELECT set_config(''work_mem'', ''5MB'', true)",
        "SELECT open_former.tuned(''SELECT'')",
    ],
)
def test_reset_all_in_a_routine_does_not_leave_the_role_of_its_definer(ada, then):
    ada.execute(f"SELECT open_former.run('RESET ALL; {then}')")
    assert result(ada, "SELECT current_user::text") == [("open_ada",)]
    assert result(ada, SECRETS) == "42501"


@pytest.mark.usefixtures("ada")
@pytest.mark.parametrize("switch", ["ROLE", "SESSION AUTHORIZATION"])
def test_a_local_role_ends_with_its_transaction_despite_reset_all(connect, switch):
    db = connect("postgres")
    db.execute("SET work_mem = '5MB'")
    db.execute(f"BEGIN; SET LOCAL {switch} open_team; RESET ALL")
    assert result(db, "SELECT current_user::text") == [("open_team",)]
    db.execute("COMMIT")
    shown = "SELECT session_user::text, current_user::text, current_setting('work_mem') = '5MB'"
    assert result(db, shown) == [("postgres", "postgres", False)]


def test_reset_all_outlasts_the_set_clause_of_its_routine(ada):
    default = result(ada, "SHOW work_mem")
    ada.execute("SET work_mem = '5MB'; BEGIN; SELECT open_former.tuned('RESET ALL')")
    assert result(ada, "SHOW work_mem") == default
    ada.execute("COMMIT")
    assert result(ada, "SHOW work_mem") == default


def test_the_settings_of_a_definer_show_the_role_of_its_caller(ada):
    nested = "SELECT open_former.run('SELECT open_former.run(''SELECT'')')"
    assert result(ada, nested) == [("postgres none off",)]
    ada.execute("SET ROLE open_team")
    assert result(ada, nested) == [("postgres open_team off",)]


@pytest.mark.usefixtures("ada")
@pytest.mark.parametrize(
    ("clause", "script", "afterwards"),
    [
        ("session_authorization", "SELECT", "open_team"),
        ("role", "SELECT", "open_team"),
        ("role", "SET LOCAL ROLE NONE", "open_team"),
        ("role", "SET ROLE open_ada", "open_ada"),
        ("role", "RESET ROLE", "postgres"),
    ],
)
def test_the_role_after_a_routine_with_a_clause_for_it(connect, clause, script, afterwards):
    db = connect("postgres")
    db.execute(f"ALTER FUNCTION open_former.tuned SET {clause} = open_ada; SET ROLE open_team")
    db.execute("BEGIN")
    db.execute(f"SELECT open_former.tuned('{script}')")
    assert result(db, "SELECT current_user::text") == [(afterwards,)]
    db.execute("COMMIT")
    assert result(db, "SELECT current_user::text") == [(afterwards,)]


def test_a_superuser_can_give_a_login_the_replica_role(connect, db):
    db.execute("CREATE ROLE open_team; CREATE ROLE open_ada LOGIN SUPERUSER")
    db.execute("CREATE ROLE open_other LOGIN")
    replica = "-c session_replication_role=replica"
    shown = "SELECT current_user::text, current_setting('session_replication_role')"
    ada = connect("open_ada", options=f"-c role=open_team {replica}")
    assert result(ada, shown) == [("open_team", "replica")]

    with pytest.raises(psycopg.OperationalError, match="permission denied to set parameter"):
        connect("open_other", options=replica)
    store = "ALTER ROLE open_other SET session_replication_role = replica"
    assert result(connect("open_other"), store) == "42501"
    db.execute(store)
    assert result(connect("open_other"), shown) == [("open_other", "replica")]


def test_an_ordinary_role_cannot_undo_its_replica_role(connect, db):
    db.execute("CREATE ROLE open_ada LOGIN")
    db.execute("ALTER ROLE open_ada SET session_replication_role = replica")
    db.execute("ALTER ROLE open_ada IN DATABASE postgres SET session_replication_role = local")
    ada = connect("open_ada")
    assert result(ada, "SET session_replication_role = origin") == "42501"
    for role in ("open_ada", "open_ada IN DATABASE postgres"):
        assert result(ada, f"ALTER ROLE {role} SET session_replication_role = origin") == "42501"
        assert result(ada, f"ALTER ROLE {role} RESET session_replication_role") == "42501"
        ada.execute(f"ALTER ROLE {role} RESET ALL")
    assert result(connect("open_ada"), "SHOW session_replication_role") == [("local",)]

    db.execute("ALTER ROLE open_ada IN DATABASE postgres RESET ALL")
    assert result(connect("open_ada"), "SHOW session_replication_role") == [("replica",)]
    db.execute("ALTER ROLE open_ada RESET ALL")
    assert result(connect("open_ada"), "SHOW session_replication_role") == [("origin",)]


def test_only_a_superuser_applies_changes(node):
    with session(node) as db:
        db.execute("SET session_replication_role = replica; SET ROLE pg_monitor")
        assert result(db, "SET phantom.applies_changes = on") == "42501"

        db.execute("RESET ROLE; BEGIN; CREATE ROLE open_ada")
        db.execute("ALTER ROLE open_ada SET phantom.applies_changes = on")
        db.execute("SET ROLE open_ada; ALTER ROLE open_ada RESET ALL")
        stored = result(db, "SELECT rolconfig FROM pg_roles WHERE rolname = 'open_ada'")
        db.execute("ROLLBACK")
        assert stored == [(["phantom.applies_changes=on"],)]


def test_a_cursor_does_not_miss_a_change_of_the_role_setting(ada):
    ada.execute("""
        BEGIN;
        CREATE FUNCTION pg_temp.shown() RETURNS text STABLE SECURITY DEFINER LANGUAGE plpgsql
            AS $$BEGIN RETURN current_setting('role'); END$$;
        DECLARE c CURSOR FOR SELECT pg_temp.shown();
        SET ROLE open_ada""")
    assert result(ada, "FETCH c") in ([("open_ada",)], "0A000")
    ada.execute("ROLLBACK")


def test_a_login_with_a_forbidden_session_authorization_is_refused(connect, db):
    db.execute("CREATE ROLE open_ada LOGIN")
    for name, refusal in (("postgres", "permission denied"), ("open_other", "does not exist")):
        with pytest.raises(psycopg.OperationalError, match=refusal):
            connect("open_ada", options=f"-c session_authorization={name}")
