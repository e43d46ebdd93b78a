"""Connects to the two clusters, and moves objects between them with `pg_dump` and `pg_restore`."""

import os
import shutil
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from string.templatelib import Template
from typing import Self

import psycopg
from psycopg.conninfo import conninfo_to_dict, make_conninfo
from psycopg.rows import TupleRow
from psycopg.sql import as_string

from phantomdb.base.errors import PhantomError, Refused, UsageError, by_sqlstate
from phantomdb.client.dsn import conninfo, parse

type Connection = psycopg.Connection[TupleRow]
NAME_BYTES_MAX = 63
#: These override the defaults of roles and databases.
_OPTIONS = "-c statement_timeout=0 -c default_transaction_read_only=off -c search_path=pg_catalog"
_ERROR_CHARACTERS_MAX = 1_000
_MISSING = "Create the missing object first. For a role, --no-owner helps too."
_PREFIXES = """
    SELECT oid, format('ALTER TABLE %s RESET (%s)', oid::regclass::text, split_part(o, '=', 1)),
        format('ALTER TABLE %s SET (%s = %L)',
            oid::regclass::text, split_part(o, '=', 1), substr(o, strpos(o, '=') + 1))
    FROM pg_class, unnest(reloptions) o
    WHERE split_part(o, '=', 1) IN ('phantom.key_prefix', 'phantom.follow_prefix')"""


@dataclass(frozen=True, slots=True)
class Server:
    """The libpq parameters of one database of a cluster."""

    parameters: Mapping[str, str]
    #: Startup options, which are appended to the user's.
    options: str = _OPTIONS

    @classmethod
    def at(cls, dsn: str) -> Self:
        """Read a DSN. Raises `UsageError`."""
        try:
            found = conninfo_to_dict(conninfo(*parse(dsn, {})))
        except ValueError as error:
            raise UsageError(str(error)) from None
        return cls({"dbname": "postgres"} | {name: str(value) for name, value in found.items()})

    def database(self, name: str) -> Server:
        """Return another database of the same cluster."""
        return Server({**self.parameters, "dbname": name}, self.options)

    def _settings(self) -> dict[str, str]:
        given = self.parameters.get("options", os.environ.get("PGOPTIONS", ""))
        return {**self.parameters, "options": f"{given} {self.options}", "client_encoding": "UTF8"}

    def conninfo(self) -> str:
        """Return the connection string, with its password."""
        return make_conninfo("", **self._settings())

    @contextmanager
    def session(self) -> Iterator[Connection]:
        """Connect in autocommit mode. Errors of psycopg leave the block as `PhantomError`."""
        dsn = self.conninfo()
        try:
            with psycopg.connect(dsn, autocommit=True) as db:
                yield db
        except psycopg.errors.UndefinedObject as error:
            raise Refused(str(error).strip(), hint=_MISSING) from None
        except psycopg.Error as error:
            raise by_sqlstate(error.sqlstate or "08006", str(error).strip()) from None

    def has_database(self, name: str) -> bool:
        """Whether the cluster has a database."""
        with self.session() as db:
            query = t"SELECT 1 FROM pg_database WHERE datname::text = {name}"
            return bool(db.execute(query).fetchall())

    def run(self, program: str, *arguments: str) -> None:
        """Run a program of PostgreSQL on this database. Raises `Refused`."""
        settings, environment = self._settings(), dict(os.environ)
        if password := settings.pop("password", ""):  # Other users can read a command line.
            environment["PGPASSWORD"] = password
        done = subprocess.run(  # noqa: S603 - no shell
            [program, "--no-password", f"--dbname={make_conninfo('', **settings)}", *arguments],
            env=environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            errors="replace",
            check=False,
        )
        if done.returncode:
            message = done.stderr.strip()[:_ERROR_CHARACTERS_MAX]
            raise Refused(
                message or f"{program} ended with exit code {done.returncode}",
                hint=_MISSING if "does not exist" in message else "",
            )


@dataclass(frozen=True, slots=True)
class Transfer:
    """The temporary node, and a file for its dump."""

    source: Server
    file: Path
    keeps_owners: bool

    def require_database(self, name: str) -> None:
        """Raise `UsageError` unless the backup has a database."""
        if not self.source.has_database(name):
            raise not_in_backup_error(f'database "{name}"')

    def dump(self, database: str, options: Sequence[str] = ()) -> None:
        """Write the file."""
        output = "--format=custom", "--compress=1", "--no-sync", f"--file={self.file}"
        self.source.database(database).run("pg_dump", *output, *options)

    def load(self, target: Server, *options: str) -> None:
        """Restore the file, up to the first error."""
        owners = () if self.keeps_owners else ("--no-owner", "--no-privileges")
        target.run("pg_restore", "--exit-on-error", *owners, *options, str(self.file))


@contextmanager
def discarded_on_failure(target: Server, drop: Template) -> Iterator[None]:
    """Run the statement `drop` if the block fails or is interrupted."""
    try:
        yield
    except BaseException:
        try:
            with target.session() as db:
                db.execute(drop)
        except PhantomError as error:
            message = f"the restore failed, and its partial copy was not removed: {error.message}"
            raise PhantomError(message, hint=f"Run: {as_string(drop)}") from error
        raise


def remove_prefixes(db: Connection, oids: Sequence[int] | None = None) -> list[str]:
    """Unbind some tables, or all, from Redis keys. Returns the statements that bind them again.

    A prefix belongs to one table of the first database, so a copy could not have it.
    """
    binds = []
    for oid, unbind, bind in db.execute(_PREFIXES).fetchall():
        if oids is None or oid in oids:
            db.execute(unbind)
            binds.append(bind)
    return binds


def require_programs() -> None:
    """Raise `Refused` unless PostgreSQL's programs are installed."""
    for program in ("pg_dump", "pg_restore"):
        if not shutil.which(program):
            hint = "Install the client programs of PostgreSQL 15, such as postgresql-client-15."
            raise Refused(f"restoring into a running cluster needs {program}", hint=hint)


def check_name(name: str) -> None:
    """Refuse a name that SQL would cut, or that PostgreSQL's programs cannot pass on."""
    if not (name.isprintable() and 0 < len(name.encode()) <= NAME_BYTES_MAX):
        raise UsageError(
            f"the name {name!r} must be printable, and have 1 to {NAME_BYTES_MAX} bytes"
        )


def not_in_backup_error(what: str) -> UsageError:
    """Return the error for an object that the backup lacks."""
    hint = "If it was dropped or renamed, pass an earlier time as --at."
    return UsageError(f"the backup has no {what} at that time", hint=hint)


def name_taken_error(what: str) -> UsageError:
    """Return the error for a name that is in use in the running cluster."""
    hint = "A restore replaces nothing. Choose another name with --as."
    return UsageError(f"{what} already exists", hint=hint)
