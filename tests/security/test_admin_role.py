"""CREATEROLE does not lead to `phantom_admin`, whose members can make a superuser's token."""

import psycopg
import pytest
from kit.cluster.nodes import session

SETUP = """
    CREATE ROLE role_maker LOGIN CREATEROLE;
    CREATE ROLE role_plain LOGIN;
    CREATE ROLE phantom_admin;
    CREATE ROLE role_team IN ROLE phantom_admin;
    CREATE ROLE role_member LOGIN IN ROLE role_team
"""


@pytest.fixture
def db(node):
    with session(node) as db, db.transaction(force_rollback=True):
        db.execute("DROP ROLE IF EXISTS phantom_admin")
        db.execute(SETUP)
        yield db


@pytest.mark.parametrize(
    "statement",
    [
        "GRANT phantom_admin TO role_maker",
        "GRANT role_member TO role_plain",
        "ALTER GROUP phantom_admin ADD USER role_maker",
        "CREATE ROLE role_new LOGIN IN ROLE role_team",
        "REVOKE phantom_admin FROM role_team",
        "ALTER ROLE role_member PASSWORD 'taken over'",
        "ALTER ROLE phantom_admin LOGIN PASSWORD 'taken over'",
        "ALTER ROLE role_member RESET phantom.login_from",
        "ALTER ROLE role_member RENAME TO role_certified",
        "ALTER ROLE phantom_admin RENAME TO role_former",
        "DROP ROLE phantom_admin",
    ],
)
def test_createrole_cannot_manage_the_admin_role_or_its_members(db, statement):
    db.execute("SET LOCAL ROLE role_maker")
    with pytest.raises(psycopg.errors.InsufficientPrivilege, match="members of phantom_admin"):
        db.execute(statement)


@pytest.mark.parametrize(
    "statement",
    ["CREATE ROLE phantom_admin ROLE role_maker", "ALTER ROLE role_plain RENAME TO phantom_admin"],
)
def test_createrole_cannot_create_the_admin_role(db, statement):
    db.execute("DROP ROLE phantom_admin; SET LOCAL ROLE role_maker")
    with pytest.raises(psycopg.errors.InsufficientPrivilege, match="members of phantom_admin"):
        db.execute(statement)


@pytest.mark.parametrize(
    ("grant", "role"),
    [
        ("GRANT phantom_admin TO role_plain WITH ADMIN OPTION", "role_plain"),
        ("GRANT role_team TO role_maker", "role_maker"),
    ],
)
def test_a_member_can_still_grant_the_admin_role(db, grant, role):
    db.execute(f"{grant}; CREATE ROLE role_new; SET LOCAL ROLE {role}")
    db.execute("GRANT phantom_admin TO role_new")
    assert db.execute("SELECT pg_has_role('role_new', 'phantom_admin', 'member')").fetchone()[0]
