"""Reads the source's roles and the properties of its database, as statements for the target.

pg_dumpall would need a superuser, and would overwrite the roles that the target already has.
"""

from collections.abc import Iterator, Mapping
from string.templatelib import Template

from psycopg.sql import as_string

from phantomdb.base.sql_templates import join
from phantomdb.tools.extraction import grants
from phantomdb.tools.extraction.databases import setting_statement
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
        subject = t"DATABASE {database:i}"
        owner = "the database"
        if role and is_in_database:
            subject = t"ROLE {role:i} IN {subject:q}"
            owner = f"role {role} in the database"
        elif role in existing:
            continue
        elif role:
            subject = t"ROLE {role:i}"
            owner = f"role {role}"
        name = setting.partition("=")[0]
        yield _statement(f"setting {name} of {owner}", setting_statement(subject, setting))


def statements(source: Endpoint, database: str) -> list[Statement]:
    """Return all statements, as for a target without roles."""
    return [item for item in definitions(source, database, {}) if isinstance(item, Statement)]


def _statement(subject: str, template: Template) -> Statement:
    # A move stores hashes of these texts, so another release must spell them the same way.
    return Statement(subject, as_string(template))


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

        options = [
            t"{Template(flag):q}" if is_set else t"NO{Template(flag):q}"
            for flag, is_set in zip(_FLAGS, flags, strict=True)
        ]
        # As a literal, a negative number would get another space, and the text another hash.
        options.append(t"CONNECTION LIMIT {Template(str(limit)):q}")
        if until:
            options.append(t"VALID UNTIL {until:l}")
        verifier = verifiers.get(name) or ""
        if verifier.startswith("SCRAM-SHA-256$"):
            options.append(t"PASSWORD {verifier:l}")
        elif verifier:
            yield differs(subject, "its password is hashed with MD5, and is not copied", hint)

        yield _statement(subject, t"CREATE ROLE {name:i} {join(' ', options):q}")
        if comment is not None:
            yield _statement(f"comment on {subject}", t"COMMENT ON ROLE {name:i} IS {comment:l}")


def _memberships(source: Endpoint, existing: Mapping[str, bool]) -> Iterator[Statement | Finding]:
    for role, member, is_admin, is_plain in source.run(_MEMBERSHIPS):
        subject = f"membership of {member} in {role}"
        if role in existing and member in existing:
            continue
        if is_plain:
            grant = t"GRANT {role:i} TO {member:i}"
            yield _statement(subject, t"{grant:q} WITH ADMIN OPTION" if is_admin else grant)
        else:
            yield differs(subject, "it is not copied: its INHERIT or SET option is not supported")


def _database(source: Endpoint, name: str) -> Iterator[Statement | Finding]:
    subject = f"database {name}"
    if name == INITIAL:
        yield differs(subject, "its owner, grants and comment are not copied")
        return

    database = t"DATABASE {name:i}"
    [(owner, items, comment, limit)] = source.run(_DATABASE)
    templates = [t"ALTER {database:q} OWNER TO {owner:i}"]
    if items is not None:
        templates.append(t"REVOKE ALL ON {database:q} FROM PUBLIC, {owner:i}")
        templates += grants.grant_statements(grants.parse(items), database)
    if comment is not None:
        templates.append(t"COMMENT ON {database:q} IS {comment:l}")
    yield from (_statement(subject, template) for template in templates)
    if limit >= 0:
        yield differs(subject, "its connection limit is not copied")
