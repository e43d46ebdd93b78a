"""Finds the refusals and differences that trying the schema would not show. Only reads."""

from collections.abc import Callable, Iterator, Sequence
from string.templatelib import Template

from psycopg.sql import as_string

from phantomdb.base.errors import NotSupported, PhantomError
from phantomdb.tools.migration.endpoints import Endpoint
from phantomdb.tools.migration.findings import Finding, differs, refused
from phantomdb.tools.migration.inventory import NAME, RELATIONS, Table

VERSIONS = range(15, 19)
#: Each query returns the objects to which its finding applies.
_SERVER: dict[Template | str, tuple[Callable[[str, str, str], Finding], str, str]] = {
    "SELECT 'wal_level' WHERE current_setting('wal_level') <> 'logical'": (
        refused,
        "it is not 'logical'",
        "Run ALTER SYSTEM SET wal_level = logical, and restart PostgreSQL.",
    ),
    "SELECT 'server' WHERE pg_is_in_recovery()": (refused, "it is a standby", "Use its primary."),
    """SELECT 'max_replication_slots' FROM pg_replication_slots
    HAVING current_setting('max_replication_slots')::int - count(*) < 2""": (
        refused,
        "a move needs two free slots",
        "Drop unused slots, or raise the setting and restart PostgreSQL.",
    ),
    """SELECT 'max_wal_senders' FROM pg_stat_replication
    HAVING current_setting('max_wal_senders')::int - count(*) < 2""": (
        refused,
        "a move needs two free senders",
        "Raise the setting, and restart PostgreSQL.",
    ),
    """SELECT 'role ' || current_user
    WHERE NOT has_database_privilege(current_database(), 'CREATE')""": (
        refused,
        "it needs CREATE on the database, to create a publication",
        "",
    ),
    t"""SELECT 'sequence ' || {NAME:q} FROM {RELATIONS:q}
    AND CASE c.relkind WHEN 'S' THEN NOT has_sequence_privilege(c.oid, 'SELECT') END""": (
        refused,
        "the source's role needs SELECT on it",
        "",
    ),
    """SELECT 'max_slot_wal_keep_size' WHERE current_setting('max_slot_wal_keep_size') = '-1'""": (
        differs,
        "it is unlimited, so a stalled move can fill the source's disk",
        "Set a limit, or watch phantomdb migrate status.",
    ),
    """SELECT 'synchronous_standby_names'
    WHERE current_setting('synchronous_standby_names') LIKE '%*%'""": (
        refused,
        "with *, the source's commits could wait for the move, or count it as a standby",
        "List the standbys by name.",
    ),
    "SELECT 'publication ' || pubname FROM pg_publication": (differs, "it is not copied", ""),
    """SELECT 'subscription ' || subname FROM pg_subscription
    WHERE subdbid = (SELECT oid FROM pg_database WHERE datname = current_database())""": (
        differs,
        "it is not copied",
        "",
    ),
    """SELECT 'slot ' || slot_name FROM pg_replication_slots
    WHERE database = current_database()""": (differs, "it is not copied", ""),
    t"""SELECT 'tablespace ' || spcname FROM pg_tablespace
    WHERE oid IN (SELECT reltablespace FROM {RELATIONS:q})""": (
        differs,
        "its tables and indexes are stored like all others",
        "",
    ),
}
_SKIPPED_PARENTS = """
    SELECT conname, conrelid::regclass::text, confrelid::regclass::text FROM pg_constraint
    WHERE contype = 'f' AND convalidated AND confrelid <> ALL ($1::oid[])
        AND (SELECT relkind FROM pg_class WHERE oid = confrelid) = 'r'
        AND (conrelid = ANY ($1::oid[])
            OR EXISTS (SELECT FROM pg_partition_tree(conrelid) WHERE relid = ANY ($1::oid[])))"""
#: PostgreSQL 17 renamed the column with the locale.
_LOCALE = """
    SELECT pg_encoding_to_char(encoding), coalesce(locale, datcollate), coalesce(locale, datctype),
        j ->> 'datlocprovider' = 'i'
    FROM pg_database d, to_jsonb(d) j, coalesce(j ->> 'datlocale', j ->> 'daticulocale') locale
    WHERE datname = current_database()"""
_UNICODE_C = ("C.UTF-8", "C.utf8", "PG_UNICODE_FAST")
_BYTE_ORDERS = ("C", "POSIX", *_UNICODE_C)
#: The settings that change results, unless the database has its own values, which are copied.
_DEFAULTS = """
    SELECT name::text, replace(reset_val, 'Etc/', '') FROM pg_settings
    WHERE name IN ('TimeZone', 'DateStyle', 'IntervalStyle', 'search_path', 'bytea_output',
            'default_text_search_config', 'default_transaction_isolation', 'statement_timeout',
            'lock_timeout', 'idle_in_transaction_session_timeout', 'standard_conforming_strings')
        AND name::text NOT IN (
            SELECT split_part(it, '=', 1) FROM pg_db_role_setting, unnest(setconfig) it
            WHERE setrole = 0
                AND setdatabase = (SELECT oid FROM pg_database WHERE datname = current_database()))
    ORDER BY 1"""


def require_postgres(source: Endpoint) -> None:
    """Raise unless the source has a version whose catalogs these queries know."""
    if source.is_phantomdb or source.version not in VERSIONS:
        found = "PhantomDB" if source.is_phantomdb else f"PostgreSQL {source.version}"
        raise NotSupported(
            f"the source is {found}, not PostgreSQL {VERSIONS[0]} to {VERSIONS[-1]}",
            hint="Copy it with pg_dump and pg_restore.",
        )


def check_server(source: Endpoint) -> Iterator[Finding]:
    """Check the source's configuration, and the rights of its role."""
    for query, (finding, message, hint) in _SERVER.items():
        for (subject,) in source.run(query):
            yield finding(subject, message, hint)
    try:
        source.check_replication()
    except PhantomError as error:
        yield refused("replication connection", error.message, "The role needs REPLICATION.")

    [(encoding, _, character_type, _)] = source.run(_LOCALE)
    if encoding != "UTF8":
        yield differs(f"encoding {encoding}", "text becomes UTF8, and invalid bytes stop the copy")
    if character_type not in _UNICODE_C:
        message = "character classes will follow C.UTF-8, and upper() and lower() Unicode"
        yield differs(f"character type {character_type}", message)


def locale_options(source: Endpoint) -> Template:
    """Return the options of CREATE DATABASE that give a database the source's collation."""
    [(_, collation, _, is_icu)] = source.run(_LOCALE)
    if is_icu:
        return t"LOCALE_PROVIDER icu ICU_LOCALE {collation or 'und':i}"
    return t"" if collation in _BYTE_ORDERS else t"LOCALE {collation:i}"


def check_collation(source: Endpoint, target: Endpoint) -> Iterator[Finding]:
    """Compare the default collations of the two databases."""
    [(_, collation, _, _)] = source.run(_LOCALE)
    hint = "Review ORDER BY and comparisons of text."
    if as_string(locale_options(source)) != as_string(locale_options(target)):
        yield differs(f"collation {collation}", "the target database has another collation", hint)
    elif collation not in _BYTE_ORDERS:
        message = "another library sorts the text, and may order punctuation otherwise"
        yield differs(f"collation {collation}", message, hint)


def check_defaults(source: Endpoint, target: Endpoint) -> Iterator[Finding]:
    """Compare the servers' default settings, since postgresql.conf is not copied."""
    ours: dict[str, str] = dict(target.run(_DEFAULTS))
    for name, value in source.run(_DEFAULTS):
        if ours.get(name, value) != value:
            message = f"it is '{value}' at the source, and '{ours[name]}' in PhantomDB"
            yield differs(f"setting {name}", message, "Keep it with ALTER DATABASE .. SET.")


def check_tables(
    source: Endpoint, tables: Sequence[Table], *, sets_identity: bool
) -> Iterator[Finding]:
    """Check that each table can be read and published."""
    oids = [table.oid for table in tables]
    rights = t"""
        SELECT {NAME:q}, pg_has_role(relowner, 'USAGE') AND has_table_privilege(c.oid, 'SELECT'),
            row_security_active(c.oid)
        FROM {RELATIONS:q} AND c.oid = ANY ({oids}::oid[]) ORDER BY 1"""
    for name, is_owner, is_filtered in source.run(rights):
        if not is_owner:
            yield refused(f"table {name}", "the source's role must own it, and have SELECT on it")
        elif is_filtered:
            yield refused(f"table {name}", "row security hides rows", "The role needs BYPASSRLS.")

    for key, child, parent in source.run(_SKIPPED_PARENTS, oids):
        message = f"{parent} is skipped, so finish refuses any rows that reference it"
        yield differs(f"foreign key {key} of {child}", message, "Drop the key in the cluster.")

    for table in tables:
        subject = f"table {table.name}"
        if table.obstacle:
            yield differs(
                subject, f"{table.obstacle}, so finish copies it, while writes are stopped"
            )
        elif table.needs_identity and sets_identity:
            yield differs(subject, "it has REPLICA IDENTITY FULL at the source during the move")
        elif table.needs_identity:
            yield refused(
                subject,
                "it has no replica identity, so publishing it would fail its updates and deletes",
                "Give it a primary key that is not deferrable, or pass --set-replica-identity.",
            )


def check_large_objects(source: Endpoint, *, are_skipped: bool) -> Iterator[Finding]:
    """Report large objects, which a migration does not move."""
    [(count,)] = source.run("SELECT count(*) FROM pg_largeobject_metadata")
    message = f"they are not copied, and the source has {count:,}"
    if count and are_skipped:
        yield differs("large objects", message)
    elif count:
        yield refused(
            "large objects", message, "Store them as bytea, or start with --skip-large-objects."
        )
