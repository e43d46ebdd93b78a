"""The statements, options and views of subscriptions, and the secrecy of their passwords."""

from zipfile import ZipFile

import psutil
import psycopg
import pytest
from kit.backup.backups import run
from kit.clients import pg_tools
from kit.cluster.certified import certified_cluster, made_certificates
from kit.cluster.console import fetch
from kit.cluster.nodes import running_cluster, session, wait_until
from kit.streams.subscriptions import children, lines, paired
from psycopg import errors
from psycopg.conninfo import make_conninfo

from phantomdb.tools.processes import COMMAND

TABLE = "CREATE TABLE t (k int PRIMARY KEY)"
SECRET = "zebra4711"
STATES = """
    SELECT srrelid::regclass::text, srsubstate::text
    FROM pg_subscription s JOIN pg_subscription_rel ON srsubid = s.oid
    JOIN pg_database d ON d.oid = subdbid AND datname = current_database()
"""


@pytest.mark.slow
def test_a_subscription_shows_in_the_views_and_leaves_nothing_behind(pair):
    pair.both(TABLE)
    pair.subscribe()
    assert pair.target.execute(STATES).fetchall() == [("t", "r")]
    assert pair.target.execute(
        "SELECT subenabled, subslotname, subpublications, subowner::regrole::text, pid > 0"
        " FROM pg_subscription JOIN pg_stat_subscription USING (subname)"
    ).fetchall() == [(True, "s", ["p"], "postgres", True)]
    with_a_wait = "SELECT subname, pg_sleep(pid * 0) FROM pg_stat_subscription"
    assert pair.target.execute(with_a_wait).fetchall() == [("s", "")]
    with pytest.raises(errors.DuplicateObject):
        pair.create()
    with session(pair.node) as db, pytest.raises(errors.ObjectInUse, match="subscription"):
        db.execute("DROP DATABASE subscriber WITH (FORCE)")

    # The worker still runs for a moment, but can no longer commit.
    pair.alter("DISABLE")
    pair.source.execute("INSERT INTO t VALUES (1)")
    pair.wait_released()
    assert (pair.status().state, lines(pair.target, "t")) == ("disabled", [])

    pair.alter("RENAME TO other")
    assert pair.target.execute("DROP SUBSCRIPTION other").statusmessage == "DROP SUBSCRIPTION"
    assert (pair.slots(), pair.status()) == ([], None)
    wait_until(pair.node, "the worker has ended", lambda: not children(pair.node))
    assert pair.target.execute("SELECT to_regnamespace('phantom_subscription')").fetchone() == (
        None,
    )


def test_invalid_statements_fail_as_in_postgresql_and_absent_options_by_name(pair):
    create = "CREATE SUBSCRIPTION s CONNECTION 'host=127.0.0.1' PUBLICATION p"
    pair.both(f"{create} WITH (connect = false, slot_name = NONE, synchronous_commit = local)")
    other = create.replace(" s ", " other ")

    def outcome(db, statement):
        try:
            return db.execute(statement).statusmessage
        except psycopg.Error as error:
            db.execute("ROLLBACK")
            return error.sqlstate

    for statement in (
        f"{other} WITH (colour = red)",
        f"{other} WITH (enabled, enabled)",
        f"{other} WITH (enabled = maybe)",
        f"{other} WITH (connect = false, copy_data)",
        f"{other} WITH (slot_name = NONE)",
        f"{other} WITH (slot_name = 'A b')",
        f"{other}, p WITH (connect = 0)",
        f"BEGIN; {other}",
        f"BEGIN READ ONLY; {other}",
        "ALTER SUBSCRIPTION other ENABLE",
        "ALTER SUBSCRIPTION s ENABLE",
        "ALTER SUBSCRIPTION s SET (copy_data = false)",
        "ALTER SUBSCRIPTION s SET (binary = off)",
        "ALTER SUBSCRIPTION s SKIP (lsn = '0/0')",
        "ALTER SUBSCRIPTION s SKIP (lsn = NONE)",
        "ALTER SUBSCRIPTION s ADD PUBLICATION p WITH (refresh = false)",
        "ALTER SUBSCRIPTION s DROP PUBLICATION p WITH (refresh = false)",
        "ALTER SUBSCRIPTION s DROP PUBLICATION q WITH (refresh = false)",
        "ALTER SUBSCRIPTION s OWNER TO nobody",
        "ALTER SUBSCRIPTION s OWNER TO CURRENT_USER",
        "DROP SUBSCRIPTION s",
        "DROP SUBSCRIPTION s",
        "DROP SUBSCRIPTION IF EXISTS s",
    ):
        assert outcome(pair.target, statement) == outcome(pair.source, statement), statement
    for option in ("binary", "streaming = parallel", "two_phase", "disable_on_error = false"):
        with pytest.raises(errors.FeatureNotSupported, match=option):
            pair.create(option)


@pytest.mark.slow
def test_a_refused_subscription_changes_neither_side(pair):
    with pytest.raises(errors.UndefinedObject, match='publication "p"'):
        pair.create()
    pair.source.execute(f"{TABLE}; CREATE PUBLICATION p FOR TABLE t")
    with pytest.raises(errors.UndefinedTable, match=r"public\.t"):
        pair.create()
    pair.target.execute(TABLE)
    pair.source.execute("SELECT pg_create_logical_replication_slot('s', 'pgoutput')")
    with pytest.raises(errors.DuplicateObject, match='slot "s"'):
        pair.create()
    with pair.publisher.connect() as db:
        take = "pg_create_physical_replication_slot('taken' || n, false, true)"
        db.execute(f"SELECT {take} FROM generate_series(1, 9) n")
        with pytest.raises(errors.ConfigurationLimitExceeded, match="slots are in use"):
            pair.create("slot_name = other")
    assert (pair.slots(), pair.status()) == (["s"], None)

    pair.source.execute("INSERT INTO t VALUES (1)")
    pair.create("create_slot = false, copy_data = false")
    pair.assert_equal("t")
    assert pair.status().rows_copied == 0


@pytest.mark.slow
def test_a_refresh_copies_new_tables_and_forgets_unpublished_ones(pair):
    pair.both("CREATE TABLE a (k int); CREATE TABLE b (k int); CREATE TABLE c (k int)")
    write = "INSERT INTO a VALUES (1); INSERT INTO b VALUES (1); INSERT INTO c VALUES (1)"
    pair.source.execute("CREATE PUBLICATION q FOR TABLE c")
    pair.subscribe("TABLE a")
    pair.source.execute(f"ALTER PUBLICATION p ADD TABLE b; {write}")
    pair.assert_equal("a")
    assert not lines(pair.target, "b")
    for action, tables in (
        ("REFRESH PUBLICATION", "ab"),
        ("ADD PUBLICATION q", "abc"),
        ("SET PUBLICATION q", "c"),
    ):
        pair.alter(action)
        pair.source.execute(write)
        pair.assert_equal(*tables)
        assert dict(pair.target.execute(STATES).fetchall()) == dict.fromkeys(tables, "r")
    assert len(lines(pair.target, "a")) == 3


@pytest.mark.slow
def test_passwords_appear_nowhere_and_only_superusers_subscribe(source_port, tmp_path):
    command = (*COMMAND, "--slow-statement-ms", "1")
    with (
        running_cluster(tmp_path, nodes=1, command=command) as cluster,
        paired(source_port, cluster.nodes[0]) as pair,
        pair.subscriber.connect() as observer,
    ):
        url = pair.publisher.url.replace("postgres@", f"postgres:{SECRET}@")
        pair.both(TABLE)
        pair.source.execute("CREATE PUBLICATION p FOR TABLE t")
        seen = []
        for wrong in (
            f"password=a {SECRET}",
            url.replace(SECRET, f"{SECRET}%zz"),
            url.replace(SECRET, f"a@{SECRET}"),
            url.replace(SECRET, f"1/{SECRET}"),
            url.replace("/publisher", "/missing"),
        ):
            with pytest.raises(psycopg.Error) as refused:
                pair.create(url=wrong)
            seen.append(str(refused.value))
        pair.create(url=url)
        seen += observer.execute("TABLE pg_stat_activity").fetchall()
        assert "CREATE SUBSCRIPTION s CONNECTION" in str(seen)
        pair.alter(f"CONNECTION '{url.replace('/publisher', '/missing')}&sslpassword={SECRET}'")
        assert '"missing" does not exist' in pair.wait_for("retrying").error

        for view in ("pg_subscription", "phantom_subscription_status", "pg_stat_statements"):
            seen += observer.execute(f"TABLE {view}").fetchall()
        [worker] = children(pair.node)
        seen += [worker.cmdline(), worker.environ(), pair.node.log.read_text()]
        pages = [fetch(pair.node, it) for it in ("/ui/replication", "/metrics")]
        assert [it[0] for it in pages] == [200, 200]
        seen += pages
        seen += (dump := pg_tools.dump(pair.subscriber))
        assert "CREATE SUBSCRIPTION s" in str(dump)
        run("report", tmp_path / "report.zip", "--address", pair.node.admin)
        with ZipFile(tmp_path / "report.zip") as archive:
            seen += map(archive.read, archive.namelist())
        assert not [it for it in seen if SECRET in str(it) or SECRET.encode().hex() in str(it)]

        observer.execute("CREATE ROLE guest; SET ROLE guest")
        hidden = "SELECT subconninfo, error FROM pg_subscription, phantom_subscription_status"
        assert observer.execute(hidden).fetchall() == [("", None)]
        for statement in (
            f"CREATE SUBSCRIPTION mine CONNECTION '{url}' PUBLICATION p",
            "ALTER SUBSCRIPTION s DISABLE",
            "DROP SUBSCRIPTION s",
            "DELETE FROM phantom_subscription.positions",
        ):
            with pytest.raises(errors.InsufficientPrivilege):
                observer.execute(statement)
        pair.alter(f"CONNECTION '{url}'")
        pair.wait_for("streaming")


@pytest.mark.slow
@pytest.mark.parametrize("grantee", ["PUBLIC", '"an app"'])
def test_default_privileges_do_not_reach_the_positions(pair, grantee):
    pair.target.execute(f"""
        CREATE ROLE "an app";
        ALTER DEFAULT PRIVILEGES GRANT ALL ON SCHEMAS TO {grantee};
        ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO {grantee}
    """)
    pair.create("connect = false")
    try:
        with pytest.raises(errors.InsufficientPrivilege):
            pair.target.execute('SET LOCAL ROLE "an app"; DELETE FROM phantom_subscription.tables')
    finally:
        pair.target.execute("""
            ALTER DEFAULT PRIVILEGES REVOKE ALL ON SCHEMAS FROM "an app";
            ALTER DEFAULT PRIVILEGES REVOKE ALL ON TABLES FROM "an app";
            DROP ROLE "an app"
        """)


@pytest.mark.slow
def test_a_worker_needs_no_password_on_a_node_that_trusts_no_client(pair, tmp_path):
    pair.source.execute(f"{TABLE}; INSERT INTO t VALUES (1); CREATE PUBLICATION p FOR TABLE t")
    made = made_certificates(tmp_path / "certs")
    with certified_cluster(tmp_path, made) as [node]:
        login = made.client("postgres")
        with psycopg.connect(host="localhost", port=node.pg.port, autocommit=True, **login) as db:
            db.execute(TABLE)
            db.execute(f"CREATE SUBSCRIPTION s CONNECTION '{pair.publisher.url}' PUBLICATION p")
            wait_until(node, "the row has arrived", lambda: lines(db, "t") == [b"1"])


@pytest.mark.slow
def test_pg_write_all_data_cannot_write_the_positions(pair):
    pair.create("connect = false")
    role = "CREATE ROLE loader IN ROLE pg_read_all_data, pg_write_all_data; SET LOCAL ROLE loader"
    for write in (
        "UPDATE phantom_subscription.positions SET lsn = 'F/0'",
        "INSERT INTO phantom_subscription.tables VALUES (1, 1)",
        "DELETE FROM phantom_subscription.tables",
    ):
        with pair.target.transaction(force_rollback=True):
            pair.target.execute(f"{role}; TABLE phantom_subscription.positions")
            with pytest.raises(errors.InsufficientPrivilege):
                pair.target.execute(write)


@pytest.mark.slow
def test_a_cluster_follows_another_over_tls_and_verifies_its_certificate(pair, tmp_path):
    made = made_certificates(tmp_path / "certs")
    foreign = made_certificates(tmp_path / "foreign").client("postgres")["sslrootcert"]
    with certified_cluster(tmp_path, made) as [source]:
        url = make_conninfo(host="localhost", port=source.pg.port, **made.client("postgres"))
        with psycopg.connect(url, autocommit=True) as db:
            db.execute(f"{TABLE}; INSERT INTO t VALUES (1); CREATE PUBLICATION p FOR TABLE t")
            pair.target.execute(TABLE)
            with pytest.raises(psycopg.Error, match="certificate verify failed"):
                pair.create(url=make_conninfo(url, sslrootcert=foreign))
            pair.create(url=url)
            pair.wait_for("streaming")
            db.execute("INSERT INTO t VALUES (2)")
            pair.wait("both rows", lambda: lines(pair.target, "t") == [b"1", b"2"])
            pair.target.execute("DROP SUBSCRIPTION s")
            assert not db.execute("TABLE pg_replication_slots").rowcount


def connect_as_worker(node):
    """Return libpq's error for a login at the socket of a node's workers."""
    sockets = psutil.Process(node.pid).net_connections("unix")
    [name] = {it.laddr for it in sockets if it.laddr.startswith("@phantomdb-")}
    login = f"host={name.partition('/')[0]} port=1 user=postgres connect_timeout=30"
    return psycopg.pq.PGconn.connect(login.encode()).error_message


@pytest.mark.slow
def test_a_node_without_workers_does_not_listen_for_them(tmp_path):
    with running_cluster(tmp_path, nodes=1) as cluster:
        assert b"Connection refused" in connect_as_worker(cluster.nodes[0])


@pytest.mark.slow
def test_the_socket_of_workers_closes_on_other_processes(pair):
    pair.both(TABLE)
    pair.subscribe()
    assert b"server closed the connection" in connect_as_worker(pair.node)


@pytest.mark.parametrize("form", ["SELECT 1; {}", "DO $$ BEGIN {}; END $$"])
def test_a_subscription_statement_runs_alone(node, form):
    with session(node) as db, pytest.raises(errors.ActiveSqlTransaction):
        db.execute(form.format("DROP SUBSCRIPTION IF EXISTS s"))


def test_a_source_cannot_name_a_system_catalog_as_a_target(pair):
    pair.source.execute("""
        SET allow_system_table_mods = on;
        ALTER TABLE pg_catalog.pg_description RENAME TO real_description;
        CREATE TABLE public.pg_description
            (objoid oid, classoid oid, objsubid int, description text);
        INSERT INTO public.pg_description VALUES (2200, 2615, 0, 'planted');
        CREATE PUBLICATION p FOR TABLE public.pg_description;
        UPDATE pg_class SET relnamespace = 'pg_catalog'::regnamespace
        WHERE oid = 'public.pg_description'::regclass""")
    pair.create()
    assert "writing system catalog pg_description" in pair.wait_for("paused").error
    planted = "SELECT FROM pg_description WHERE description = 'planted'"
    assert pair.target.execute(planted).rowcount == 0
