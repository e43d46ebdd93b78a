"""The link's SQL session with one cluster. It connects to any member, and again after a failure.

Values travel as PostgreSQL's text, under the settings that the change feed uses. Every call ends
within a time limit, even if the node is frozen. Errors become `SqlError`, which names the cluster.
"""

import json
import os
import socket
import threading
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from string.templatelib import Template
from typing import Any

import psycopg
from psycopg.rows import TupleRow

from phantomdb.base.errors import PhantomError
from phantomdb.base.retries import NO_QUORUM, TRANSIENT_SQL
from phantomdb.base.sql_templates import identifiers
from phantomdb.base.world import Address
from phantomdb.client import view
from phantomdb.client.admin import Admin
from phantomdb.client.transactions import cursor_for

#: A node that leaves a statement unanswered for this long is given up.
ANSWER_S = 40.0
_CONNECT_S = 5
_CONNECTION_LOST = "08006"
#: The timeouts free the rows of a link that was cut off, and report a row that stays locked.
_OPTIONS = (
    "-c TimeZone=UTC -c DateStyle=ISO -c IntervalStyle=postgres -c bytea_output=hex"
    " -c extra_float_digits=1 -c default_transaction_isolation=read\\ committed"
    " -c default_transaction_read_only=off -c phantom.follower_reads=off"
    " -c statement_timeout=30s -c lock_timeout=5s -c idle_in_transaction_session_timeout=30s"
)

type Texts = Sequence[str | None]


class SqlError(PhantomError):
    """A statement or a connection has failed."""

    def __init__(self, message: str, code: str) -> None:
        super().__init__(message)
        self.sqlstate = code  # type: ignore[misc]

    @property
    def is_transient(self) -> bool:
        """Whether the same transaction may succeed later."""
        return self.sqlstate in TRANSIENT_SQL


class Session:
    """Runs statements in autocommit mode, or inside `transaction`. All raise `PhantomError`."""

    def __init__(
        self, name: str, admin: Callable[[], Admin], database: str, address: Address | None
    ) -> None:
        """`admin` returns the client of a running node. Without `address`, that lists the nodes."""
        self._name = name
        self._admin = admin
        self._database = database
        self._address = address
        self._connection: psycopg.Connection[TupleRow] | None = None
        self._depth = 0

    def close(self) -> None:
        """Close the connection. The next statement opens another."""
        if self._connection is not None:
            self._connection.close()
        self._connection = None

    def run(self, statement: Template | str, *parameters: object) -> list[Any]:
        """Return a statement's rows as Python values. A plain string's parameters are `$1`..."""
        with self._cursor(statement) as cursor:
            cursor.execute(statement, parameters or None)  # type: ignore[arg-type]
            return cursor.fetchall() if cursor.description else []

    def texts(self, query: Template) -> list[Texts]:
        """Return a query's rows as the server has written them."""
        with self._cursor(query) as cursor:
            result = cursor.execute(query).pgresult
            assert result is not None, "a query has a result"
            columns = range(result.nfields)
            rows = (
                [result.get_value(at, column) for column in columns] for at in range(result.ntuples)
            )
            return [[None if value is None else value.decode() for value in row] for row in rows]

    def copy(
        self, table: Template, columns: Iterable[str], rows: Iterable[Sequence[object]]
    ) -> None:
        """Insert rows with COPY."""
        statement = t"COPY {table:q} ({identifiers(columns):q}) FROM STDIN"
        with self._cursor(statement) as cursor, cursor.copy(statement) as copy:
            for row in rows:
                copy.write_row(row)

    @contextmanager
    def transaction(self) -> Iterator[None]:
        """Commit the block, or roll it back after an error. A nested block is a savepoint."""
        begin, commit, rollback = "BEGIN", "COMMIT", "ROLLBACK"
        if self._depth:
            begin, commit, rollback = "SAVEPOINT s", "RELEASE s", "ROLLBACK TO s; RELEASE s"
        self.run(begin)
        self._depth += 1
        try:
            yield
        except PhantomError:
            if self._connection is not None:
                self.run(rollback)
            raise
        except BaseException:
            self.close()
            raise
        else:
            self.run(commit)
        finally:
            self._depth -= 1

    @contextmanager
    def _cursor(self, statement: Template | str) -> Iterator[psycopg.Cursor[TupleRow]]:
        if self._connection is None and self._depth:
            raise SqlError(
                f"{self._name}: the connection was lost in a transaction", _CONNECTION_LOST
            )
        try:
            self._connection = self._connection or self._connect()
            with _time_limit(self._connection), cursor_for(self._connection, statement) as cursor:
                yield cursor
        except psycopg.Error as error:
            code = error.sqlstate or _CONNECTION_LOST
            is_broken = self._connection is None or self._connection.closed
            # A node without a quorum may be the only one that is cut off.
            if is_broken or code == _CONNECTION_LOST or code in NO_QUORUM:
                self.close()
            reason = error.diag.message_primary or str(error).partition("\n")[0]
            raise SqlError(f"{self._name}: {reason}", code) from error

    def _connect(self) -> psycopg.Connection[TupleRow]:
        admin = self._admin()
        addresses = [self._address] if self._address else _sql_addresses(admin)
        login: dict[str, Any] = {"user": admin.user, "password": admin.password}
        if not admin.user:
            login = {"user": json.loads(admin.ask("GET", "/v1/whoami"))["role"]}
        if admin.certs is not None:
            login |= {"sslmode": "verify-full", "sslrootcert": str(admin.certs / "ca.crt")}
            if (certificate := admin.certs / "client.crt").exists():
                login |= {"sslcert": str(certificate), "sslkey": str(admin.certs / "client.key")}
        connection = psycopg.connect(
            host=",".join(address.host for address in addresses),
            port=",".join(str(address.port) for address in addresses),
            dbname=self._database,
            application_name="phantomdb region",
            client_encoding="UTF8",
            options=_OPTIONS,
            connect_timeout=_CONNECT_S,
            tcp_user_timeout=10_000,
            keepalives_idle=5,
            keepalives_interval=2,
            autocommit=True,
            prepare_threshold=None,
            **login,
        )
        try:
            # Triggers have fired where a row was written, and the link carries their effects too.
            # A session that applies changes keeps its foreign keys, which the repairs need.
            connection.execute("SET session_replication_role = replica")
            connection.execute("SET phantom.applies_changes = on")
        except psycopg.Error:
            connection.close()
            raise
        return connection


def _sql_addresses(admin: Admin) -> list[Address]:
    """Return the members' SQL addresses: the healthy ones first, and of those the primary."""
    cluster = view.read(admin.ask("GET", "/cluster").encode(), admin.address)
    members = sorted(
        cluster.members, key=lambda member: (bool(member.trouble()), member.role != "leader")
    )
    return [Address(member.host, member.port) for member in members if member.port]


@contextmanager
def _time_limit(connection: psycopg.Connection[TupleRow]) -> Iterator[None]:
    """Break the connection after `ANSWER_S`. TCP cannot tell a frozen node from a slow one."""
    with socket.socket(fileno=os.dup(connection.fileno())) as duplicate:

        def shut_down() -> None:
            with suppress(OSError):
                duplicate.shutdown(socket.SHUT_RDWR)

        timer = threading.Timer(ANSWER_S, shut_down)
        timer.daemon = True
        timer.start()
        try:
            yield
        finally:
            timer.cancel()
