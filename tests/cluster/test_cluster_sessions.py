"""Sessions belong to the cluster: views, signals, limits and the use of databases span nodes."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from itertools import count

import psycopg
import pytest
from kit.cluster.nodes import running_cluster, session, wait_until
from kit.transactions.waiting import result

_numbers = count()


def connect(node, **options):
    options = {"user": "postgres", "dbname": "postgres"} | options
    return psycopg.connect(host=node.pg.host, port=node.pg.port, autocommit=True, **options)


def attempt(node, **options):
    """Return a connection, or the message that refuses it."""
    try:
        return connect(node, **options)
    except psycopg.OperationalError as error:
        return str(error)


@pytest.fixture
def admin(shared_cluster):
    with session(shared_cluster.nodes[0]) as db:
        yield db


@pytest.fixture
def new_role(admin):
    """Give a function that creates a role with some options."""
    names = []

    def create(options=""):
        names.append(f"visitor{next(_numbers)}")
        admin.execute(f"CREATE ROLE {names[-1]} LOGIN {options}")
        return names[-1]

    yield create
    for name in names:
        admin.execute(f"DROP ROLE {name}")


def test_the_views_list_the_sessions_of_every_node_once(shared_cluster, admin):
    with ExitStack() as stack:
        # More than one message between nodes holds.
        nodes = [*shared_cluster.nodes, *[shared_cluster.nodes[2]] * 130]
        listed = [stack.enter_context(connect(it, application_name="listed")) for it in nodes]
        pids = sorted((it.info.backend_pid,) for it in listed)
        named = "FROM pg_stat_activity a {} WHERE application_name = 'listed' ORDER BY 1"
        for join in ("", "JOIN pg_stat_ssl USING (pid)", "JOIN pg_stat_gssapi USING (pid)"):
            assert result(admin, f"SELECT pid {named.format(join)}") == pids
        citus = "SELECT pid FROM citus_stat_activity WHERE application_name = 'listed' ORDER BY 1"
        assert result(admin, citus) == pids

        admin.execute("SET phantom.activity_scope = node")
        assert result(admin, f"SELECT pid {named.format('')}") == [(listed[0].info.backend_pid,)]


def test_the_progress_of_a_copy_shows_on_other_nodes(shared_cluster, admin):
    copying = "SELECT pid, command FROM pg_stat_progress_copy"
    with session(shared_cluster.nodes[1]) as db:
        db.execute("CREATE TEMP TABLE copied (k int)")
        with db.cursor().copy("COPY copied FROM STDIN"):
            assert result(admin, copying) == [(db.info.backend_pid, "COPY FROM")]


@pytest.mark.parametrize("at", [0, 1], ids=["same node", "other node"])
def test_the_details_of_other_roles_sessions_need_rights(shared_cluster, admin, new_role, at):
    reader, owner = new_role(), new_role()
    details = """client_addr, client_port, backend_start, xact_start, query_start, state,
                 wait_event_type, wait_event, backend_type"""
    with connect(shared_cluster.nodes[at], user=owner, application_name="till") as seen:
        seen.execute("BEGIN; SELECT 'secret'")
        where = f"FROM pg_stat_activity WHERE pid = {seen.info.backend_pid}"
        shown = f"SELECT usename, application_name, query, num_nonnulls({details}) {where}"
        with connect(shared_cluster.nodes[0], user=reader) as db:
            assert result(db, shown) == [(owner, "till", "<insufficient privilege>", 0)]
            address = f"SELECT pg_stat_get_backend_client_addr({seen.info.backend_pid})"
            assert result(db, address) == [(None,)]
            admin.execute(f"GRANT pg_read_all_stats TO {reader}")
            assert result(db, shown) == [(owner, "till", "SELECT 'secret'", 9)]


def test_the_details_of_replication_need_rights(shared_cluster, new_role):
    counted = "SELECT count(pid), count(client_addr), count(state) FROM pg_stat_replication"
    for options, details in (("", 0), ("IN ROLE pg_monitor", 2)):
        role, rows = new_role(options), []
        for node in shared_cluster.nodes:
            with connect(node, user=role) as db:
                rows += result(db, counted)
        assert max(rows) == (2, details, details)


@pytest.mark.parametrize("timeout", ["", ", 30000"], ids=["at once", "waiting"])
def test_signals_to_other_nodes_follow_postgresqls_rules(shared_cluster, new_role, timeout):
    first, second, _ = shared_cluster.nodes
    own, other, signaller = new_role(), new_role(), new_role("IN ROLE pg_signal_backend")
    for caller, target, expected in (
        (own, own, [(True,)]),
        (own, other, "42501"),
        (signaller, other, [(True,)]),
        (signaller, "postgres", "42501"),
    ):
        with connect(first, user=caller) as db, connect(second, user=target) as victim:
            call = f"SELECT pg_terminate_backend({victim.info.backend_pid}{timeout})"
            assert result(db, call) == expected
            if expected == "42501":
                assert result(victim, "SELECT 1") == [(1,)]
            else:
                with pytest.raises(psycopg.errors.AdminShutdown):
                    victim.execute("SELECT pg_sleep(60)")
                assert result(db, call) == [(False,)], "no session has the pid now"


def test_a_locked_out_role_loses_its_sessions_on_all_nodes(shared_cluster, admin, new_role):
    role = new_role()
    with ExitStack() as stack:
        sessions = [stack.enter_context(connect(it, user=role)) for it in shared_cluster.nodes]
        admin.execute(f"ALTER ROLE {role} NOLOGIN")
        of_role = f"FROM pg_stat_activity WHERE usename = '{role}'"
        assert result(admin, f"SELECT pg_terminate_backend(pid, 30000) {of_role}") == [(True,)] * 3
        assert result(admin, f"SELECT count(*) {of_role}") == [(0,)]
        for db in sessions:
            with pytest.raises(psycopg.OperationalError):
                db.execute("SELECT 1")


def test_logins_that_race_on_all_nodes_share_one_connection_limit(shared_cluster, admin, new_role):
    role = new_role("CONNECTION LIMIT 4")
    of_role = f"SELECT count(*) FROM pg_stat_activity WHERE usename = '{role}'"
    with ThreadPoolExecutor(12) as threads:
        for _ in range(5):
            attempts = list(
                threads.map(lambda it: attempt(it, user=role), shared_cluster.nodes * 4)
            )
            admitted = [it for it in attempts if not isinstance(it, str)]
            refused = [it for it in attempts if isinstance(it, str)]
            for db in admitted:
                db.close()
            assert len(admitted) == 4
            assert all(f'too many connections for role "{role}"' in it for it in refused)
            wait_until(
                shared_cluster.nodes[0], "all left", lambda: result(admin, of_role) == [(0,)]
            )


@pytest.mark.parametrize(
    "statement",
    [
        "DROP DATABASE busy",
        pytest.param("ALTER DATABASE busy RENAME TO idle", marks=pytest.mark.slow),
        pytest.param("CREATE DATABASE idle TEMPLATE busy", marks=pytest.mark.slow),
    ],
)
def test_a_database_is_in_use_while_any_node_has_a_session_in_it(shared_cluster, admin, statement):
    admin.execute("CREATE DATABASE busy")
    with connect(shared_cluster.nodes[1], dbname="busy") as application:
        with pytest.raises(psycopg.errors.ObjectInUse) as caught:
            admin.execute(statement)
        assert caught.value.diag.message_detail == "There is 1 other session using the database."
        assert result(application, "SELECT current_database()") == [("busy",)]
    admin.execute(statement)
    for name in ("busy", "idle"):
        admin.execute(f"DROP DATABASE IF EXISTS {name}")


def test_a_drop_waits_for_a_client_that_is_about_to_leave(shared_cluster, admin):
    admin.execute("CREATE DATABASE leaving")
    waiting = f"""SELECT FROM pg_stat_activity
        WHERE pid = {admin.info.backend_pid} AND wait_event = 'decision'"""
    with ThreadPoolExecutor(1) as thread:
        with connect(shared_cluster.nodes[1], dbname="leaving") as application:
            drop = thread.submit(result, admin, "DROP DATABASE leaving")
            node = shared_cluster.nodes[1]
            wait_until(node, "the drop waits", lambda: bool(result(application, waiting)))
        assert drop.result() == "DROP DATABASE"


def test_a_forced_drop_ends_the_sessions_that_its_role_may_signal(shared_cluster, admin, new_role):
    first, second, third = shared_cluster.nodes
    owner = new_role("CREATEDB")
    with connect(first, user=owner) as db:
        db.execute("CREATE DATABASE forced")
        busy, idle = (connect(it, user=owner, dbname="forced") for it in (second, third))
        busy.execute("CREATE TABLE t (k int)")
        busy.execute("BEGIN; INSERT INTO t VALUES (1)")
        with connect(second, dbname="forced"):
            assert result(db, "DROP DATABASE forced WITH (FORCE)") == "42501"
            assert result(idle, "SELECT 1") == [(1,)], "it ends all sessions or none"
        inside = "SELECT count(*) FROM pg_stat_activity WHERE datname = 'forced'"
        wait_until(first, "the superuser has left", lambda: result(admin, inside) == [(2,)])

        assert result(db, "DROP DATABASE forced WITH (FORCE)") == "DROP DATABASE"
        of_owner = f"SELECT count(*) FROM pg_stat_activity WHERE usename = '{owner}'"
        assert result(admin, of_owner) == [(1,)]
        for ended in (busy, idle):
            with pytest.raises(psycopg.OperationalError):
                ended.execute("SELECT 1")
            ended.close()


def test_a_long_application_name_is_cut_and_hides_no_session(shared_cluster, admin):
    with session(shared_cluster.nodes[1]) as db:
        db.execute("SELECT set_config('application_name', repeat('x', 2000000), false)")
        named = f"SELECT application_name FROM pg_stat_activity WHERE pid = {db.info.backend_pid}"
        assert result(admin, named) == [("x" * 63,)]


@pytest.mark.slow
def test_a_closed_session_leaves_its_place_to_the_next_login_on_any_node(shared_cluster, new_role):
    role = new_role("CONNECTION LIMIT 1")
    for node in shared_cluster.nodes * 100:
        connect(node, user=role).close()


@pytest.mark.slow
def test_a_node_that_is_down_is_named_and_holds_up_nothing(tmp_path):
    with running_cluster(tmp_path) as cluster, session(cluster.nodes[0]) as db:
        first, _, lost = cluster.nodes
        db.execute("CREATE DATABASE shop")
        db.execute("CREATE ROLE one LOGIN CONNECTION LIMIT 1")
        warnings = []
        db.add_notice_handler(lambda it: warnings.append(it.message_primary))
        with connect(lost, user="one", dbname="shop"):
            lost.pause()
            assert result(db, "SELECT FROM pg_stat_activity WHERE usename = 'one'") == []
            assert warnings == [f"{lost.name} has not answered, so its sessions are not included"]
            lost.kill()
        connect(first, user="one").close()
        assert result(db, "DROP DATABASE shop") == "DROP DATABASE"
