"""The connections of a move.

No error quotes a connection string or a statement, because either may contain a password.
"""

import time
from collections.abc import Callable, Generator, Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from string.templatelib import Template

import psycopg
from psycopg.abc import Buffer
from psycopg.conninfo import conninfo_to_dict, make_conninfo
from psycopg.rows import TupleRow
from tenacity import RetryCallState, Retrying, retry_if_exception, stop_after_attempt, wait_fixed

from phantomdb.base.errors import PhantomError, UsageError, by_sqlstate
from phantomdb.base.retries import (
    CONFLICT,
    CONNECTION_FAILED,
    LOCK_TIMEOUT,
    NO_QUORUM,
    SESSION_ENDED,
    UNKNOWN_OUTCOME,
)
from phantomdb.client.transactions import cursor_for
from phantomdb.tools.extraction.transfer import Connection, Server

#: The errors that a change of leaders or a busy table causes.
TRANSIENT = (
    CONNECTION_FAILED | CONFLICT | LOCK_TIMEOUT | NO_QUORUM | SESSION_ENDED | UNKNOWN_OUTCOME
)
#: With the pause, this outlasts an election and the restart of a node.
ATTEMPTS_MAX = 60
PAUSE_S = 0.5
#: Both servers must print values alike, whatever the defaults of their roles and databases.
FORMATS = {
    "TimeZone": "UTC",
    "DateStyle": "ISO",
    "IntervalStyle": "postgres",
    "extra_float_digits": "3",
    "bytea_output": "hex",
    "standard_conforming_strings": "on",
}
_SETTINGS = FORMATS | {
    "search_path": "pg_catalog",
    "row_security": "off",
    "default_transaction_isolation": "read committed",
    "default_transaction_read_only": "off",
    "statement_timeout": "0",
    # An idle transaction must not hold up a cut-over for good.
    "lock_timeout": "2s",
    "transaction_timeout": "0",
    "idle_session_timeout": "0",
    "idle_in_transaction_session_timeout": "0",
}
#: libpq has no environment variables for these, so pg_dump could get them only as arguments.
_OTHER_SECRETS = ("sslpassword", "oauth_client_secret", "scram_client_key", "scram_server_key")
_SECURITY_PREFIXES = ("ssl", "gss", "channel_binding", "require")


def server_at(dsn: str, argument: str) -> Server:
    """Read the DSN that the command's `argument` gives. Raises `UsageError`."""
    invalid = UsageError(
        f"{argument} is not a valid connection string",
        hint="Use postgresql://USER@HOST:PORT/DATABASE. In a password, write @ as %40, / as %2F"
        " and % as %25; or put it in PGPASSWORD or ~/.pgpass.",
    )
    # libpq would take a part of such a password for the host or the database, and print it.
    if dsn.strip().startswith(("postgres://", "postgresql://")):
        login = dsn.partition("://")[2].rpartition("@")[0]
        if "@" in login or "/" in login:
            raise invalid
    try:
        server = Server.at(dsn)
    except UsageError:
        raise invalid from None
    for secret in _OTHER_SECRETS:
        if secret in server.parameters:
            hint = "Put it in a connection service file, and pass service=NAME."
            raise UsageError(f"{argument} must not contain {secret}", hint=hint)
    return server


def source_at(dsn: str) -> Server:
    """Read the source's DSN. A default for its database could move the wrong one."""
    server = server_at(dsn, "SOURCE")
    if not _has_parameter(dsn, "dbname"):
        hint = "Use postgresql://USER@HOST:PORT/DATABASE, or add dbname=DATABASE."
        raise UsageError("SOURCE must name a database", hint=hint)
    return server


def route_at(dsn: str, argument: str = "--source-for-nodes") -> Server:
    """Read the DSN by which one server reaches the other. The default role is this command's."""
    parameters = dict(server_at(dsn, argument).parameters)
    if not _has_parameter(dsn, "user"):
        parameters.pop("user", None)
    return Server(parameters)


def _has_parameter(dsn: str, name: str) -> bool:
    is_address = "=" not in dsn and "://" not in dsn
    return not is_address and bool(conninfo_to_dict(dsn.strip()).get(name))


class Endpoint:
    """One database, with a session that is opened on demand. Methods raise `PhantomError`."""

    def __init__(self, label: str, server: Server, *, is_read_only: bool = False) -> None:
        self.label = label
        # Options at startup would hide the server's own defaults.
        self.server = replace(server, options="")
        self._is_read_only = is_read_only
        self._db: Connection | None = None
        self._has_connected = False
        #: The server's warnings, which the caller may clear.
        self.warnings: list[str] = []

    @property
    def database(self) -> str:
        """The database's name."""
        return self.server.parameters["dbname"]

    @property
    def version(self) -> int:
        """The server's major version."""
        return self._session().info.server_version // 10_000

    @property
    def is_phantomdb(self) -> bool:
        """Whether the server is a node."""
        return self.holds("SELECT version() LIKE '%PhantomDB%'")

    @property
    def is_connected(self) -> bool:
        """Whether the session is open."""
        return self._db is not None and not self._db.closed

    def beside(self, database: str) -> Endpoint:
        """Return another database of the same server."""
        return Endpoint(self.label, self.server.database(database))

    def run(self, statement: Template | str, *parameters: object) -> list[TupleRow]:
        """Run a statement, and return its rows. A plain string's parameters are `$1`..."""
        with self._errors():
            cursor = cursor_for(self._session(), statement)
            cursor.execute(statement, parameters or None)  # type: ignore[arg-type]
            return [] if cursor.description is None else cursor.fetchall()

    def holds(self, query: Template | str, *parameters: object) -> bool:
        """Whether a query returns a row that begins with true."""
        return any(row[0] for row in self.run(query, *parameters))

    def attempt(self, statement: Template | str, *, keep: bool = True) -> PhantomError | None:
        """Run a statement in a transaction or savepoint. Returns its error, unless transient."""
        try:
            with self.transaction(keep=keep):
                self.run(statement)
        except PhantomError as error:
            if error.sqlstate in TRANSIENT:
                raise
            error.message = error.message.removeprefix(f"{self.label}: ")
            return error
        return None

    @contextmanager
    def transaction(self, *, keep: bool = True) -> Iterator[None]:
        """Run a block in a transaction, or in a savepoint of the open one."""
        with self._errors(), self._session().transaction(force_rollback=not keep):
            yield

    def copy_out(self, statement: Template) -> Generator[Buffer]:
        """Yield the data of a COPY TO."""
        with self._errors(), self._session().cursor().copy(statement) as copy:
            yield from copy

    def copy_in(self, statement: Template, data: Iterator[Buffer]) -> None:
        """Run a COPY FROM, with bounded memory."""
        with self._errors(), self._session().cursor().copy(statement) as copy:
            connection = self._session().pgconn
            for block in data:
                copy.write(block)
                # libpq buffers without a limit if the server is slower than the source.
                while connection.flush():
                    time.sleep(0.001)
                    connection.consume_input()

    def retried[T](self, step: Callable[[], T]) -> T:
        """Run an idempotent step, and repeat it after this server's transient errors."""
        retrying = Retrying(
            retry=retry_if_exception(self._is_transient),
            stop=stop_after_attempt(ATTEMPTS_MAX),
            wait=wait_fixed(PAUSE_S),
            before_sleep=self._close_if_broken,
            reraise=True,
        )
        return retrying(step)

    def _is_transient(self, error: BaseException) -> bool:
        if not (isinstance(error, PhantomError) and error.context == self.label):
            return False
        return self._has_connected and error.sqlstate in TRANSIENT

    def _close_if_broken(self, attempt: RetryCallState) -> None:
        error = attempt.outcome and attempt.outcome.exception()
        if isinstance(error, PhantomError) and error.sqlstate not in LOCK_TIMEOUT | CONFLICT:
            self.close()

    def read(self, query: Template | str, *parameters: object) -> list[TupleRow]:
        """Run an idempotent statement outside a transaction, with retries."""
        return self.retried(lambda: self.run(query, *parameters))

    def cancel(self) -> None:
        """Cancel the statement that another thread runs."""
        if self._db:
            with suppress(psycopg.Error):
                self._db.cancel_safe()

    def close(self) -> None:
        """End the session. The next statement opens another."""
        if self._db:
            self._db.close()
        self._db = None

    def check_replication(self) -> None:
        """Raise unless the server accepts a replication connection."""
        with self._errors():
            psycopg.connect(self.server.conninfo(), replication="database").close()

    def conninfo_for_nodes(self, overrides: Server | None) -> str:
        """Return a connection string that needs neither this environment nor its password file."""
        info = self._session().info
        used = info.get_parameters()
        if used.get("sslcertmode") == "allow":
            del used["sslcertmode"]  # It is the default, and PostgreSQL 15 does not know it.
        login = {"user": info.user, "password": info.password}
        security = {
            name: value for name, value in used.items() if name.startswith(_SECURITY_PREFIXES)
        }
        place = {"host": info.host, "port": str(info.port)} | dict(self.server.parameters)
        found = login | security | dict(overrides.parameters if overrides else place)
        found["dbname"] = info.dbname
        kept = {name: value for name, value in found.items() if name not in ("service", "passfile")}
        return make_conninfo("", **{name: value for name, value in kept.items() if value})

    def _session(self) -> Connection:
        if self._db is None:
            with self._errors():
                self._db = psycopg.connect(
                    self.server.conninfo(),
                    fallback_application_name="phantomdb migrate",
                    autocommit=True,
                    prepare_threshold=None,
                )
                self._has_connected = True
                self._db.add_notice_handler(self._on_notice)
                for name, value in _SETTINGS.items():
                    self._db.execute(
                        t"SELECT pg_catalog.set_config({name}, {value}, false)"
                        t" WHERE pg_catalog.current_setting({name}, true) IS NOT NULL"
                    )
                if self._is_read_only:
                    self._db.execute("SET default_transaction_read_only = on")
        return self._db

    def _on_notice(self, notice: psycopg.errors.Diagnostic) -> None:
        if notice.severity_nonlocalized == "WARNING":
            self.warnings.append(notice.message_primary or "")

    @contextmanager
    def _errors(self) -> Iterator[None]:
        try:
            yield
        except psycopg.Error as error:
            message = f"{self.label}: {error.diag.message_primary or str(error).strip()}"
            hint = error.diag.message_hint or ""
            if error.sqlstate in LOCK_TIMEOUT:
                hint = "End the open transactions in that database, and run this command again."
            converted = by_sqlstate(error.sqlstate or "08006", message, hint=hint)
            converted.detail = error.diag.message_detail or ""
            converted.context = self.label
            raise converted from None
