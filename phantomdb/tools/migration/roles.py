"""Reads the source's roles and the properties of its database, as statements for the target.

pg_dumpall would need a superuser, and would overwrite the roles that the target already has.
"""

from collections.abc import Iterator, Mapping

from phantomdb.base.quoting import quote_identifier
from phantomdb.tools.extraction import grants
from phantomdb.tools.extraction.databases import setting_statement
from phantomdb.tools.extraction.transfer import literal
from phantomdb.tools.migration.endpoints import Endpoint
from phantomdb.tools.migration.findings import Finding, differs
from phantomdb.tools.migration.script import Statement

#: The target's first database, whose properties are fixed.
INITIAL = "postgres"
_FLAGS = ("SUPERUSER", "INHERIT", "CREATEROLE", "CREATEDB", "LOGIN", "REPLICATION", "BYPASSRLS")
_ROLES = """
    SELECT rolname, rolconnlimit, rolvaliduntil::text, shobj_description(oid, 'pg_authid'),
        rolsuper, rolinherit, rolcreaterole, rolcreatedb, rolcanlogin, rolreplication, rolbypassrls
    FROM pg_roles WHERE rolname !~ '^pg_' ORDER BY 1"""
#: Memberships have their own options since PostgreSQL 16, and one row for each grantor.
_MEMBERSHIPS = """
    SELECT pg_get_userbyid(roleid), rolname, bool_or(admin_option),
        bool_or((j ->> 'set_option')::bool) IS NOT FALSE
            AND (bool_or((j ->> 'inherit_option')::bool) = rolinherit) IS NOT FALSE
    FROM pg_auth_members m JOIN pg_roles r ON r.oid = member, to_jsonb(m) j
    WHERE rolname !~ '^pg_' GROUP BY 1, 2, rolinherit ORDER BY 1, 2"""
_DATABASE = """
    SELECT pg_get_userbyid(datdba), datacl::text[], shobj_description(oid, 'pg_database'),
        datconnlimit
    FROM pg_database WHERE datname = current_database()"""
_SETTINGS = """
    SELECT CASE WHEN setrole <> 0 THEN pg_get_userbyid(setrole) END, setdatabase <> 0, setting
    FROM pg_db_role_setting, unnest(setconfig) setting
    WHERE setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))
    ORDER BY 2, 1, 3"""


def definitions(
    source: Endpoint, database: str, existing: Mapping[str, bool]
) -> Iterator[Statement | Finding]:
    """Yield the statements, and findings on what they omit.

    `database` is the name in the target. `existing` says which of its roles are superusers.
    """
    yield from _roles(source, existing)
    yield from _memberships(source, existing)
    yield from _database(source, database)

    for role, is_in_database, setting in source.run(_SETTINGS):
        subject = f"DATABASE {quote_identifier(database)}"
        owner = "the database"
        if role and is_in_database:
            subject = f"ROLE {quote_identifier(role)} IN {subject}"
            owner = f"role {role} in the database"
        elif role in existing:
            continue
        elif role:
            subject = f"ROLE {quote_identifier(role)}"
            owner = f"role {role}"
        name = setting.partition("=")[0]
        yield Statement(f"setting {name} of {owner}", setting_statement(subject, setting))


def statements(source: Endpoint, database: str) -> list[Statement]:
    """Return all statements, as for a target without roles."""
    return [it for it in definitions(source, database, {}) if isinstance(it, Statement)]


def _roles(source: Endpoint, existing: Mapping[str, bool]) -> Iterator[Statement | Finding]:
    verifiers: dict[str, str | None] = {}
    hint = "Set it with psql's \\password."
    if source.holds("SELECT has_table_privilege('pg_authid', 'SELECT')"):
        verifiers = dict(source.run("SELECT rolname, rolpassword FROM pg_authid"))
    else:
        message = "the source's role cannot read pg_authid, so no role gets its password"
        yield differs("passwords", message, hint)

    for name, limit, until, comment, *flags in source.run(_ROLES):
        subject = f"role {name}"
        if name in existing:
            kind = "superuser" if existing[name] else "role"
            message = f"the cluster has a {kind} of this name, which keeps its password and options"
            yield differs(subject, message)
            continue

        options = [it if is_set else f"NO{it}" for it, is_set in zip(_FLAGS, flags, strict=True)]
        options.append(f"CONNECTION LIMIT {limit}")
        if until:
            options.append(f"VALID UNTIL {literal(until)}")
        verifier = verifiers.get(name) or ""
        if verifier.startswith("SCRAM-SHA-256$"):
            options.append(f"PASSWORD {literal(verifier)}")
        elif verifier:
            yield differs(subject, "its password is hashed with MD5, and is not copied", hint)

        role = f"ROLE {quote_identifier(name)}"
        yield Statement(subject, f"CREATE {role} {' '.join(options)}")
        if comment is not None:
            yield Statement(f"comment on {subject}", f"COMMENT ON {role} IS {literal(comment)}")


def _memberships(source: Endpoint, existing: Mapping[str, bool]) -> Iterator[Statement | Finding]:
    for role, member, is_admin, is_plain in source.run(_MEMBERSHIPS):
        subject = f"membership of {member} in {role}"
        if role in existing and member in existing:
            continue
        if is_plain:
            grant = f"GRANT {quote_identifier(role)} TO {quote_identifier(member)}"
            yield Statement(subject, f"{grant} WITH ADMIN OPTION" if is_admin else grant)
        else:
            yield differs(subject, "it is not copied: its INHERIT or SET option is not supported")


def _database(source: Endpoint, name: str) -> Iterator[Statement | Finding]:
    subject = f"database {name}"
    if name == INITIAL:
        yield differs(subject, "its owner, grants and comment are not copied")
        return

    database = f"DATABASE {quote_identifier(name)}"
    [(owner, items, comment, limit)] = source.run(_DATABASE)
    texts = [f"ALTER {database} OWNER TO {quote_identifier(owner)}"]
    if items is not None:
        texts.append(f"REVOKE ALL ON {database} FROM PUBLIC, {quote_identifier(owner)}")
        texts += grants.granting(grants.parse(items), database)
    if comment is not None:
        texts.append(f"COMMENT ON {database} IS {literal(comment)}")
    yield from (Statement(subject, it) for it in texts)
    if limit >= 0:
        yield differs(subject, "its connection limit is not copied")
