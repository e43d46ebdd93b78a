"""Restores one database, so that no client finds half of it.

It is loaded under a temporary name, and only the restoring role has CONNECT. One transaction then
gives it its name, grants and settings. `pg_restore --create` would leave it open during the load.
"""

import re
from dataclasses import dataclass
from string.templatelib import Template

from phantomdb.base.quoting import quote_identifier
from phantomdb.base.sql_templates import join
from phantomdb.tools.extraction import grants, homes
from phantomdb.tools.extraction.transfer import (
    Connection,
    Server,
    Transfer,
    check_name,
    discarded_on_failure,
    name_taken_error,
    remove_prefixes,
)

#: The database that has the keys of Redis and the search documents.
_INITIAL = "postgres"
#: The settings whose values are lists of names, which SET takes one by one.
_NAME_LISTS = ("search_path", "temp_tablespaces")
_LISTED_NAME = re.compile(r'"((?:[^"]|"")*)"|([^\s,]+)')


@dataclass(frozen=True, slots=True)
class DatabaseRestore:
    """A database of the backup, and its names in `target`. Methods raise `PhantomError`."""

    target: Server
    old: str
    new: str
    #: A random name for the database during its load.
    staging: str

    def check(self) -> None:
        """Refuse a name that is invalid or in use."""
        check_name(self.old)
        check_name(self.new)
        if self.target.has_database(self.new):
            raise name_taken_error(f'database "{self.new}"')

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

        rename = t"ALTER DATABASE {self.staging:i} RENAME TO {self.new:i}"
        drop = t"DROP DATABASE IF EXISTS {self.staging:i} WITH (FORCE)"
        with discarded_on_failure(self.target, drop):
            self._create(owner, has_home=has_home)
            transfer.load(self.target.database(self.staging))
            with self.target.session() as db:
                # A superuser needs no CONNECT, and any session would prevent the renaming.
                self._end_sessions(db)
                db.execute(join("; ", [*properties, rename]))

        if self.old == _INITIAL:
            return [f"the copy lacks the settings of {_INITIAL}, and only its owner has CONNECT"]
        if transfer.keeps_owners:
            return []
        return ["only the copy's owner has CONNECT, since its grants were left out"]

    def _create(self, owner: Template, *, has_home: bool) -> None:
        database = t"DATABASE {self.staging:i}"
        closing = t"""
            ALTER {database:q} OWNER TO {owner:q};
            REVOKE ALL ON {database:q} FROM PUBLIC;
            REVOKE CONNECT ON {database:q} FROM {owner:q};
            GRANT CONNECT ON {database:q} TO CURRENT_USER"""
        with self.target.session() as db:
            db.execute(t"SET phantom.database_homes = {has_home:l}")
            # CREATE DATABASE commits by itself, so a client could connect before the next commit.
            db.execute(t"CREATE {database:q}")
            db.execute(closing)
            self._end_sessions(db)

    def _end_sessions(self, db: Connection) -> None:
        db.execute(t"""
            SELECT pg_terminate_backend(pid) FROM citus_stat_activity
            WHERE datname::text = {self.staging}
                AND (SELECT rolsuper FROM pg_roles WHERE rolname = current_user)""")

    def _properties(
        self, source: Connection, *, keeps_owners: bool
    ) -> tuple[Template, list[Template]]:
        """Return the owner, and the statements for the settings, the comment and the grants."""
        if self.old == _INITIAL:
            return t"CURRENT_USER", []
        database = t"DATABASE {self.staging:i}"
        [(oid, owner, items, comment)] = source.execute(t"""
            SELECT oid, pg_get_userbyid(datdba)::text, datacl::text[],
                shobj_description(oid, 'pg_database')
            FROM pg_database WHERE datname::text = {self.old}""")
        settings = source.execute(t"""
            SELECT CASE WHEN setrole <> 0 THEN pg_get_userbyid(setrole)::text END, setting
            FROM pg_db_role_setting, unnest(setconfig) setting WHERE setdatabase = {oid}::oid""")
        statements = [
            setting_statement(t"ROLE {role:i} IN {database:q}" if role else database, setting)
            for role, setting in settings
        ]
        if comment is not None:
            statements.append(t"COMMENT ON {database:q} IS {comment:l}")

        # Without their grants, all roles may execute its functions, some with the restoring role's
        # rights. So it stays closed.
        if not keeps_owners:
            return t"CURRENT_USER", statements
        default_items = ["=Tc/", f"{quote_identifier(owner)}=CTc/"]
        granted = grants.parse(default_items if items is None else items)
        statements.append(t"REVOKE ALL ON {database:q} FROM CURRENT_USER, {owner:i}")
        return t"{owner:i}", statements + grants.grant_statements(granted, database)


def setting_statement(subject: Template, setting: str) -> Template:
    """Return the ALTER of a role or database for one item of `pg_db_role_setting.setconfig`."""
    name, _, value = setting.partition("=")
    values = [value]
    if name in _NAME_LISTS and value:
        values = [bare or quoted.replace('""', '"') for quoted, bare in _LISTED_NAME.findall(value)]
    return t"ALTER {subject:q} SET {name:i} = {join(', ', (t'{value:l}' for value in values)):q}"
