"""Restores one database. It is loaded under a temporary name, so no client finds half of it."""

from dataclasses import dataclass

from phantomdb.base.errors import PhantomError
from phantomdb.base.quoting import quote_identifier
from phantomdb.tools.extraction.transfer import Server, Transfer, check_name, remove_prefixes, taken

#: The database that cannot be renamed.
_INITIAL = "postgres"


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
        try:
            warnings = self._load(transfer)
            with self.target.session() as db:
                db.execute(f"ALTER DATABASE {self.staging} RENAME TO {quote_identifier(self.new)}")
        except BaseException:
            self._discard()
            raise
        return warnings

    def _load(self, transfer: Transfer) -> list[str]:
        if self.old == _INITIAL:
            with transfer.source.session() as db:
                remove_prefixes(db)
            transfer.dump(_INITIAL)
            with self.target.session() as db:
                db.execute(f"CREATE DATABASE {self.staging}")
                db.execute(f"REVOKE ALL ON DATABASE {self.staging} FROM PUBLIC")
            transfer.load(self.target.database(self.staging))
            return [f"the copy lacks the settings of {_INITIAL}, and only its owner has CONNECT"]

        # With --create, the dump also carries the database's owner, grants and settings.
        with transfer.source.session() as db:
            db.execute(f"ALTER DATABASE {quote_identifier(self.old)} RENAME TO {self.staging}")
        transfer.dump(self.staging)
        transfer.load(self.target, "--create")
        if transfer.keeps_owners:
            return []

        # All roles may now execute its functions, some with the rights of the restoring role.
        with self.target.session() as db:
            db.execute(f"REVOKE ALL ON DATABASE {self.staging} FROM PUBLIC")
        return ["only the copy's owner has CONNECT, since its grants were left out"]

    def _discard(self) -> None:
        drop = f"DROP DATABASE IF EXISTS {self.staging} WITH (FORCE)"
        try:
            with self.target.session() as db:
                db.execute(drop)
        except PhantomError as error:
            message = f"the restore failed, and its database was not removed: {error.message}"
            raise PhantomError(message, hint=f"Run: {drop}") from error
