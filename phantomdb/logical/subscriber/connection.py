"""A connection through libpq. Rows pass as bytes, and no wait holds the interpreter's lock."""

import re
import select
from collections.abc import Iterable, Iterator, Mapping
from string.templatelib import Template
from typing import Any, Self

import psycopg
from psycopg import pq
from psycopg.conninfo import conninfo_to_dict, make_conninfo

from phantomdb.base.errors import PhantomError
from phantomdb.base.retries import TRANSIENT_SQL, SqlStates
from phantomdb.base.sql_templates import render_text

#: Both sides write and read values alike, and neither ends a long copy.
_SETTINGS = t"""
    SET search_path = pg_catalog; SET DateStyle = ISO; SET IntervalStyle = postgres;
    SET extra_float_digits = 3; SET bytea_output = hex;
    SET row_security = off; SET statement_timeout = 0; SET lock_timeout = 0;
    SET idle_in_transaction_session_timeout = 0; SET idle_session_timeout = 0
"""
#: The time zone stays the database's, since its checks, defaults and triggers may rely on that.
_LOCAL_SETTINGS = t"""
    SET ROLE NONE; SET session_replication_role = replica; SET phantom.applies_changes = on;
    SET phantom.applied_foreign_keys = off;
    SET default_transaction_isolation = 'read committed'; SET default_transaction_read_only = off;
    SET phantom.follower_reads = off; SET phantom.idempotency_key = ''
"""
#: A connection string may override these.
_DEFAULTS = {
    "connect_timeout": "10",
    "keepalives_idle": "10",
    "keepalives_interval": "5",
    "keepalives_count": "4",
}
_SECRET = re.compile(r"password|secret|scram_")
#: The errors of a source that no retry mends: bad data, a missing object or right, or a lost slot.
_LASTING_AT_SOURCE = SqlStates("0A", "22", "42", "55000")
_COPY_CHUNK_BYTES = 256 << 10
#: The longest wait for the socket. TLS may have buffered input that the socket does not show.
_POLL_S = 0.1
#: The oldest supported source, and the first with `transaction_timeout`.
_POSTGRES_15, _POSTGRES_17 = 150_000, 170_000


class SqlError(PhantomError):
    """A statement or a connection has failed."""

    def __init__(self, message: str, code: str, *, is_at_source: bool = False) -> None:
        super().__init__(message)
        self.sqlstate = code  # type: ignore[misc]
        self.is_at_source = is_at_source

    @property
    def is_transient(self) -> bool:
        """Whether the same work may succeed later."""
        if self.is_at_source:
            return self.sqlstate not in _LASTING_AT_SOURCE
        return self.sqlstate in TRANSIENT_SQL and self.sqlstate != "23505"


def parse_conninfo(conninfo: str) -> dict[str, Any]:
    """Return a connection string's options. The error does not quote it, as libpq's does."""
    invalid = SqlError("invalid connection string syntax", "42601")
    invalid.hint = "Write key=value pairs, or a URI with percent-encoded special characters."
    try:
        options: dict[str, Any] = conninfo_to_dict(conninfo)
    except psycopg.Error, UnicodeError:
        raise invalid from None
    # Part of a password with a bare @ or / would be shown as the host or the database.
    if re.match(r"postgres(ql)?://[^?]*[@/][^?]*@", conninfo):
        raise invalid
    if not re.fullmatch(r"[\d, ]*", options.get("port", "")):
        raise invalid
    return options


def without_secrets(conninfo: str) -> str:
    """Return a connection string as views show it."""
    options = parse_conninfo(conninfo)
    return make_conninfo(
        **{name: value for name, value in options.items() if not _SECRET.search(name)}
    )


class Connection:
    """An open connection. Its methods raise `SqlError`.

    A template has no parameters of its own here. It names those of the call as `$1`, so that a
    statement can use a large value several times.
    """

    def __init__(self, opened: psycopg.Connection[Any], *, is_source: bool) -> None:
        self._opened = opened
        self._pq = opened.pgconn
        self._pq.nonblocking = 1
        self._is_source = is_source
        self._socket = self._pq.socket
        self._has_copy_ended = False
        self.version = self._pq.server_version
        self.pid = self._pq.backend_pid

    @classmethod
    def to_source(cls, conninfo: str, name: str, *, replicates: bool = False) -> Self:
        """Connect to a source, for the subscription `name`."""
        options = _DEFAULTS | {"application_name": name} | parse_conninfo(conninfo)
        options |= {"client_encoding": "UTF8", "replication": "database" if replicates else "0"}
        try:
            connection = cls(psycopg.connect(make_conninfo(**options)), is_source=True)
        except psycopg.Error as error:
            message = f"could not connect to the publisher: {_first_line(error)}"
            raise SqlError(message, "08006", is_at_source=True) from None
        if connection.version < _POSTGRES_15:
            raise SqlError("a publisher older than PostgreSQL 15 is not supported", "0A000")
        connection.run(t"{_SETTINGS:q}; SET TimeZone = 'UTC'")
        if connection.version >= _POSTGRES_17:
            connection.run("SET transaction_timeout = 0")
        return connection

    @classmethod
    def to_node(cls, login: Mapping[str, str]) -> Self:
        """Connect to the parent process."""
        # `psycopg.connect` would resolve the name of an abstract socket as a host.
        conninfo = make_conninfo(client_encoding="UTF8", connect_timeout=5, **login)
        opened = pq.PGconn.connect(conninfo.encode())
        if opened.status != pq.ConnStatus.OK:
            raise SqlError(_first_line(opened.get_error_message()), "08006")
        connection = cls(psycopg.Connection(opened), is_source=False)
        connection.run(t"{_LOCAL_SETTINGS:q}; {_SETTINGS:q}")
        return connection

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._opened.close()

    def run(self, statement: str | Template, *parameters: bytes | str | int | None) -> int:
        """Run a statement, and return the number of rows that it has written."""
        return self._execute(statement, parameters).command_tuples or 0

    def query(
        self, statement: str | Template, *parameters: bytes | str | int | None
    ) -> list[list[str]]:
        """Return a statement's rows as texts. NULL is an empty text."""
        result = self._execute(statement, parameters)
        return [
            [(result.get_value(row, column) or b"").decode() for column in range(result.nfields)]
            for row in range(result.ntuples)
        ]

    def copy_in(self, target: Template, chunks: Iterable[bytes]) -> int:
        """Insert lines of COPY's text format into a table's columns, and return their number."""
        self.run(t"COPY {target:q} FROM STDIN")
        for chunk in chunks:
            self.send(chunk)
        self.send(None)
        return self._finish_copy()

    def copy_out(self, query: Template) -> Iterator[bytes]:
        """Yield a query's rows in COPY's text format, many at a time."""
        self.run(t"COPY ({query:q}) TO STDOUT")
        chunk = bytearray()
        while (lines := self.receive()) is not None:
            if not lines:
                self.wait(_POLL_S)
            chunk += b"".join(lines)
            if len(chunk) >= _COPY_CHUNK_BYTES:
                yield bytes(chunk)
                chunk.clear()
        yield bytes(chunk)

    def send(self, data: bytes | None) -> None:
        """Send CopyData, or CopyDone for `None`."""
        try:
            while not (self._pq.put_copy_end() if data is None else self._pq.put_copy_data(data)):
                select.select([], [self._socket], [])
            while self._pq.flush():
                select.select([self._socket], [self._socket], [])
                self._pq.consume_input()
        except psycopg.Error as error:
            raise self._error(_first_line(error), "08006") from None

    def receive(self) -> list[memoryview] | None:
        """Return the CopyData messages of one read, without waiting; `None` after the last."""
        messages: list[memoryview] = []
        take = self._pq.get_copy_data
        try:
            if self._has_copy_ended:
                self._finish_copy()
                return None
            self._pq.consume_input()
            size, data = take(1)
            while size > 0:
                messages.append(data)
                size, data = take(1)
        except psycopg.Error as error:
            raise self._error(_first_line(error), "08006") from None
        self._has_copy_ended = size < 0
        return self.receive() if self._has_copy_ended and not messages else messages

    def wait(self, timeout_s: float) -> bool:
        """Wait for input, and return whether there is some."""
        return bool(select.select([self._socket], [], [], timeout_s)[0])

    def _finish_copy(self) -> int:
        self._has_copy_ended = False
        results = []
        try:
            while True:
                while self._pq.is_busy():
                    self.wait(_POLL_S)
                    self._pq.consume_input()
                result = self._pq.get_result()
                # A source that ends a replication stream leaves the other direction open.
                if result is None or result.status == pq.ExecStatus.COPY_IN:
                    break
                results.append(result)
        except psycopg.Error as error:
            for result in results:
                self._checked(result)
            raise self._error(_first_line(error), "08006") from None
        return sum(self._checked(result).command_tuples or 0 for result in results)

    def _execute(
        self, statement: str | Template, parameters: tuple[object, ...]
    ) -> pq.abc.PGresult:
        text = statement if isinstance(statement, str) else render_text(statement)
        values = [
            value if value is None or isinstance(value, bytes) else str(value).encode()
            for value in parameters
        ]
        try:
            if values:
                return self._checked(self._pq.exec_params(text.encode(), values))
            return self._checked(self._pq.exec_(text.encode()))
        except psycopg.Error as error:
            raise self._error(_first_line(error), "08006") from None

    def _checked(self, result: pq.abc.PGresult) -> pq.abc.PGresult:
        if result.status != pq.ExecStatus.FATAL_ERROR:
            return result
        fields = psycopg.errors.Diagnostic(result)
        message = fields.message_primary or _first_line(result.get_error_message())
        error = self._error(message, fields.sqlstate or "08006")
        error.detail = fields.message_detail or ""
        error.hint = fields.message_hint or ""
        raise error

    def _error(self, message: str, code: str) -> SqlError:
        prefix = "on the publisher: " if self._is_source else ""
        return SqlError(prefix + message, code, is_at_source=self._is_source)


def _first_line(error: object) -> str:
    return str(error).partition("\n")[0]
