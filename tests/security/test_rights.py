"""Rights while they change: plans, prepared statements and COPY of sessions on other nodes."""

from collections.abc import Iterator

import psycopg
import pytest
from kit.cluster.nodes import wait_until
from psycopg.errors import InsufficientPrivilege
from psycopg.rows import TupleRow

from phantomdb.tools.processes import Cluster, NodeProcess

TABLE = "rights_kept"


def session(node: NodeProcess, user: str = "postgres") -> psycopg.Connection[TupleRow]:
    return psycopg.connect(
        host="127.0.0.1", port=node.pg.port, user=user, dbname="postgres", autocommit=True
    )


@pytest.fixture
def owner(shared_cluster: Cluster) -> Iterator[psycopg.Connection[TupleRow]]:
    """Give a superuser's session, with a role `rights_guest` that may do nothing with a table."""
    with session(shared_cluster.nodes[0]) as db:
        db.execute(f"CREATE TABLE {TABLE} (k int PRIMARY KEY, v text)")
        db.execute(f"INSERT INTO {TABLE} VALUES (1, 'a'), (2, 'b')")
        db.execute("CREATE ROLE rights_guest LOGIN")
        yield db
        db.execute(f"DROP TABLE IF EXISTS {TABLE}, {TABLE}_child")
        db.execute("DROP ROLE rights_guest")


#: By key, over all rows, and a write.
STATEMENTS = [
    f"SELECT v FROM {TABLE} WHERE k = %s",
    f"SELECT count(*) FROM {TABLE} WHERE k > %s",
    f"UPDATE {TABLE} SET v = 'c' WHERE k = %s",
]


def test_what_is_revoked_is_gone_from_every_node_at_once(
    shared_cluster: Cluster, owner: psycopg.Connection[TupleRow]
) -> None:
    guests = [session(node, "rights_guest") for node in shared_cluster.nodes]
    try:
        for _ in range(5):
            owner.execute(f"GRANT SELECT, UPDATE ON {TABLE} TO rights_guest")
            for guest in guests:
                for statement in STATEMENTS:
                    # Kept by the server, as drivers do with what they send often.
                    guest.execute(statement, (1,), prepare=True)
            owner.execute(f"REVOKE ALL ON {TABLE} FROM rights_guest")
            for guest in guests:
                for statement in STATEMENTS:
                    with pytest.raises(InsufficientPrivilege, match=f"for table {TABLE}"):
                        guest.execute(statement, (1,), prepare=True)
    finally:
        for guest in guests:
            guest.close()


def test_an_open_transaction_follows_its_roles_current_rights(
    shared_cluster: Cluster, owner: psycopg.Connection[TupleRow]
) -> None:
    owner.execute(f"GRANT SELECT ON {TABLE} TO rights_guest")
    with session(shared_cluster.nodes[1], "rights_guest") as guest:
        guest.execute("BEGIN")
        assert guest.execute(f"SELECT count(*) FROM {TABLE}").fetchone() == (2,)
        owner.execute(f"REVOKE SELECT ON {TABLE} FROM rights_guest")
        with pytest.raises(InsufficientPrivilege):
            guest.execute(f"SELECT count(*) FROM {TABLE}")
        guest.execute("ROLLBACK")


def test_copy_is_refused_before_it_begins(
    shared_cluster: Cluster, owner: psycopg.Connection[TupleRow]
) -> None:
    with session(shared_cluster.nodes[2], "rights_guest") as guest:
        for copy in [f"COPY {TABLE} FROM STDIN", f"COPY {TABLE} TO STDOUT"]:
            with pytest.raises(InsufficientPrivilege), guest.cursor().copy(copy) as data:
                data.read()
        owner.execute(f"GRANT INSERT ON {TABLE} TO rights_guest")
        # COPY checks its node's catalog, whereas a statement waits for grants made elsewhere.
        guest.execute(f"INSERT INTO {TABLE} VALUES (3, 'd')")
        with guest.cursor().copy(f"COPY {TABLE} FROM STDIN") as data:
            data.write_row((4, "e"))
    assert owner.execute(f"SELECT count(*) FROM {TABLE}").fetchone() == (4,)


def test_foreign_keys_act_for_the_owner(
    shared_cluster: Cluster, owner: psycopg.Connection[TupleRow]
) -> None:
    """Deleting a parent needs no rights on its children, and a child needs none on its parent."""
    child = f"{TABLE}_child"
    owner.execute(f"CREATE TABLE {child} (k int REFERENCES {TABLE} ON DELETE CASCADE)")
    owner.execute(f"INSERT INTO {child} VALUES (1)")
    owner.execute(f"GRANT SELECT, DELETE ON {TABLE} TO rights_guest")
    owner.execute(f"GRANT INSERT ON {child} TO rights_guest")
    with session(shared_cluster.nodes[1], "rights_guest") as guest:
        guest.execute(f"DELETE FROM {TABLE} WHERE k = 1")
        owner.execute(f"REVOKE ALL ON {TABLE} FROM rights_guest")
        guest.execute(f"INSERT INTO {child} VALUES (2)")
        with pytest.raises(InsufficientPrivilege):
            guest.execute(f"SELECT * FROM {child}")
    assert owner.execute(f"SELECT * FROM {child}").fetchall() == [(2,)]


def test_a_former_superuser_keeps_only_its_granted_rights(
    shared_cluster: Cluster, owner: psycopg.Connection[TupleRow]
) -> None:
    node = shared_cluster.nodes[0]
    owner.execute("ALTER ROLE rights_guest SUPERUSER")
    with session(node, "rights_guest") as guest:
        assert guest.execute(f"SELECT count(*) FROM {TABLE}").fetchone() == (2,)
        owner.execute("ALTER ROLE rights_guest NOSUPERUSER")
        with pytest.raises(InsufficientPrivilege):
            guest.execute(f"SELECT count(*) FROM {TABLE}")


def is_refused(node: NodeProcess) -> bool:
    try:
        session(node, "rights_guest").close()
    except psycopg.OperationalError as error:
        return "may not log in from 127.0.0.1" in str(error)
    return False


def test_a_role_logs_in_from_its_networks_alone(
    shared_cluster: Cluster, owner: psycopg.Connection[TupleRow]
) -> None:
    for network, may in ("10.0.0.0/8", False), ("::1, 127.0.0.0/8", True):
        owner.execute(f"ALTER ROLE rights_guest SET phantom.login_from = '{network}'")
        for node in shared_cluster.nodes:
            if may:
                session(node, "rights_guest").close()
            else:
                # A revocation reaches other nodes a moment later.
                wait_until(node, "it is refused", lambda node=node: is_refused(node))
    with session(shared_cluster.nodes[0], "rights_guest") as guest:
        for change in "SET phantom.login_from = '0.0.0.0/0'", "RESET phantom.login_from":
            with pytest.raises(InsufficientPrivilege):
                guest.execute(f"ALTER ROLE rights_guest {change}")
        guest.execute("ALTER ROLE rights_guest RESET ALL")
    config = "SELECT rolconfig FROM pg_roles WHERE rolname = 'rights_guest'"
    assert owner.execute(config).fetchone() == (["phantom.login_from=::1, 127.0.0.0/8"],)
    with pytest.raises(psycopg.errors.InvalidParameterValue, match="login_from"):
        owner.execute("ALTER ROLE rights_guest SET phantom.login_from = '10.0.0.1/8'")
    with pytest.raises(psycopg.errors.CantChangeRuntimeParam):
        owner.execute("SET phantom.login_from = '::1'")


def is_superuser(node: NodeProcess) -> bool:
    with session(node, "rights_guest") as guest:
        return guest.info.parameter_status("is_superuser") == "on"


@pytest.mark.parametrize("ending", ["SELECT 1", "ROLLBACK", "ROLLBACK TO before"])
def test_a_demoted_superuser_keeps_no_power_in_an_open_session(shared_cluster, owner, ending):
    owner.execute(f"ANALYZE {TABLE}")
    node = shared_cluster.nodes[1]
    # A change of a role reaches other nodes a moment after its commit.
    owner.execute("ALTER ROLE rights_guest SUPERUSER")
    wait_until(node, "the node has the promotion", lambda: is_superuser(node))
    powers = f"""SELECT pg_has_role('pg_monitor', 'member'),
                        EXISTS (SELECT FROM pg_stats WHERE tablename = '{TABLE}')"""
    with session(node, "rights_guest") as guest:
        guest.execute("BEGIN; SAVEPOINT before; SET application_name = 'guest'")
        assert guest.execute(powers, prepare=True).fetchone() == (True, True)
        owner.execute("ALTER ROLE rights_guest NOSUPERUSER")
        wait_until(node, "the node has the demotion", lambda: not is_superuser(node))
        guest.execute(ending)
        assert guest.execute(powers).fetchone() == (False, False)
        with pytest.raises(InsufficientPrivilege):
            guest.execute("SET session_replication_role = replica")


def test_a_role_that_is_set_in_the_transaction_that_creates_it_keeps_its_groups(
    shared_cluster, owner
):
    for node in shared_cluster.nodes:
        with session(node) as db:
            db.execute("CREATE ROLE rights_new IN ROLE rights_guest; SET ROLE rights_new")
            is_member = db.execute("SELECT pg_has_role('rights_guest', 'member')").fetchone()
        owner.execute("DROP ROLE rights_new")
        assert is_member == (True,)
