"""Restores one database, so that no client finds half of it.

It is loaded under a temporary name, and only the restoring role has CONNECT. One transaction then
gives it its name, grants and settings. `pg_restore --create` would leave it open during the load.
"""

import re
from dataclasses import dataclass

from phantomdb.base.quoting import quote_identifier
from phantomdb.tools.extraction import grants, homes
from phantomdb.tools.extraction.transfer import (
    Connection,
    Server,
    Transfer,
    check_name,
    discarded_on_failure,
    literal,
    remove_prefixes,
    taken,
)

#: The database that has the keys of Redis and the search documents.
_INITIAL = "postgres"
_DATABASE = """
    SELECT oid, pg_get_userbyid(datdba)::text, datacl::text[], shobj_description(oid, 'pg_database')
    FROM pg_database WHERE datname::text = $1"""
_SETTINGS = """
    SELECT CASE WHEN setrole <> 0 THEN pg_get_userbyid(setrole)::text END, setting
    FROM pg_db_role_setting, unnest(setconfig) setting WHERE setdatabase = $1::oid"""
#: The settings whose values are lists of names, which SET takes one by one.
_NAME_LISTS = ("search_path", "temp_tablespaces")
_LISTED_NAME = re.compile(r'"((?:[^"]|"")*)"|([^\s,]+)')
_END_SESSIONS = """
    SELECT pg_terminate_backend(pid) FROM citus_stat_activity WHERE datname::text = $1
        AND (SELECT rolsuper FROM pg_roles WHERE rolname = current_user)"""


@dataclass(frozen=True, slots=True)
class DatabaseRestore:
    """A database of the backup, and its names in `target`. Methods raise `PhantomError`."""

    target: Server
    old: str
    new: str
    #: A random name that needs no quotes.
    staging: str

    def check(self) -> None:
        """Refuse a name that is invalid or in use."""
        check_name(self.old)
        check_name(self.new)
        if self.target.has_database(self.new):
            raise taken(f'database "{self.new}"')

    def run(self, transfer: Transfer) -> list[str]:
        """Restore the database, and return warnings."""
        transfer.require_database(self.old)
        with transfer.source.session() as db:
            if self.old == _INITIAL:
                remove_prefixes(db)
            owner, properties = self._properties(db, keeps_owners=transfer.keeps_owners)
        with transfer.source.database(self.old).session() as db:
            has_home = homes.database_has_home(db)
        transfer.dump(self.old)

        rename = f"ALTER DATABASE {self.staging} RENAME TO {quote_identifier(self.new)}"
        drop = f"DROP DATABASE IF EXISTS {self.staging} WITH (FORCE)"
        with discarded_on_failure(self.target, drop):
            self._create(owner, has_home=has_home)
            transfer.load(self.target.database(self.staging))
            with self.target.session() as db:
                # A superuser needs no CONNECT, and any session would prevent the renaming.
                db.execute(_END_SESSIONS, [self.staging])
                db.execute("; ".join([*properties, rename]))

        if self.old == _INITIAL:
            return [f"the copy lacks the settings of {_INITIAL}, and only its owner has CONNECT"]
        if transfer.keeps_owners:
            return []
        return ["only the copy's owner has CONNECT, since its grants were left out"]

    def _create(self, owner: str, *, has_home: bool) -> None:
        database = f"DATABASE {self.staging}"
        closing = (
            f"ALTER {database} OWNER TO {owner}",
            f"REVOKE ALL ON {database} FROM PUBLIC",
            f"REVOKE CONNECT ON {database} FROM {owner}",
            f"GRANT CONNECT ON {database} TO CURRENT_USER",
        )
        with self.target.session() as db:
            db.execute(f"SET phantom.database_homes = {'on' if has_home else 'off'}")
            # CREATE DATABASE commits by itself, so a client could connect before the next commit.
            db.execute(f"CREATE {database}")
            db.execute("; ".join(closing))
            db.execute(_END_SESSIONS, [self.staging])

    def _properties(self, source: Connection, *, keeps_owners: bool) -> tuple[str, list[str]]:
        """Return the owner, and the statements for the settings, the comment and the grants."""
        if self.old == _INITIAL:
            return "CURRENT_USER", []
        database = f"DATABASE {self.staging}"
        [(oid, owner, items, comment)] = source.execute(_DATABASE, [self.old])
        statements = [_setting(database, *it) for it in source.execute(_SETTINGS, [oid])]
        if comment is not None:
            statements.append(f"COMMENT ON {database} IS {literal(comment)}")

        # Without their grants, all roles may execute its functions, some with the restoring role's
        # rights. So it stays closed.
        if not keeps_owners:
            return "CURRENT_USER", statements
        owner = quote_identifier(owner)
        granted = grants.parse(["=Tc/", f"{owner}=CTc/"] if items is None else items)
        statements.append(f"REVOKE ALL ON {database} FROM CURRENT_USER, {owner}")
        return owner, statements + grants.granting(granted, database)


def _setting(database: str, role: str | None, setting: str) -> str:
    subject = f"ROLE {quote_identifier(role)} IN {database}" if role else database
    return setting_statement(subject, setting)


def setting_statement(subject: str, setting: str) -> str:
    """Return the ALTER of a role or database for one item of `pg_db_role_setting.setconfig`."""
    name, _, value = setting.partition("=")
    values = [value]
    if name in _NAME_LISTS and value:
        values = [bare or quoted.replace('""', '"') for quoted, bare in _LISTED_NAME.findall(value)]
    return f"ALTER {subject} SET {quote_identifier(name)} = {', '.join(map(literal, values))}"
