"""SQL sessions of the control plane: inside the node, without a connection or a login.

Statements take the same path as a client's, so routing, failover and privileges apply to them.
They are prepared on first use. The encoding is in
`rust_core/server/session/src/driver/own/control.rs`.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from string.templatelib import Template
from typing import Any, Self, cast

import cbor2

from phantomdb.base.errors import by_sqlstate
from phantomdb.base.sql_templates import Parameter, Statement, render
from phantomdb.core.reactor import Reactor

_OPEN, _CALL, _CLOSE = range(3)
#: Parameters of these types travel as they are.
_NATIVE = frozenset({bytes, str, type(None)})


@dataclass(slots=True)
class Result:
    """The result of a statement; `count` is the number of rows returned or written.

    Booleans, integers, floats, texts, JSON (as text) and `bytea` become Python values. A value of
    any other type is `bytes` in PostgreSQL's binary format.
    """

    count: int
    columns: list[str]
    rows: list[list[Any]]


class SqlSession:
    """An open session, made by `Node.connect`. It runs one call at a time."""

    def __init__(self, reactor: Reactor, role: str) -> None:
        self._reactor = reactor
        #: The role that it was opened for.
        self.role = role
        self._handle = reactor.new_handle()
        self._is_busy = False
        #: Whether a transaction block is open, even a failed one.
        self.in_transaction = False
        #: Whether the session was closed, or has ended by itself.
        self.is_closed = False

    @classmethod
    async def open(cls, reactor: Reactor, role: str, database: str, timeout_s: float) -> Self:
        """Open a session. See `Node.connect`."""
        session = cls(reactor, role)
        await session._ask([_OPEN, session._handle, role, database, round(timeout_s * 1_000)])
        return session

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Close the session and roll back its transaction. Later calls do nothing."""
        if not self.is_closed:
            self.is_closed, self.in_transaction = True, False
            self._reactor.core.sql(0, cbor2.dumps([_CLOSE, self._handle]))

    async def execute(self, statement: str | Template, *parameters: Parameter) -> Result:
        """Run one statement. Errors and cancellation are as in `execute_many`."""
        [result] = await self.execute_many([statement_of(statement, parameters)])
        return result

    async def execute_many(self, statements: Sequence[Statement | Template]) -> list[Result]:
        """Run statements in one round trip. Outside a block they form one transaction.

        The first failure skips the rest and raises its `PhantomError`. Cancellation closes the
        session; a commit in flight may still take effect.
        """
        encoded = []
        for statement in statements:
            text, parameters = render(statement) if isinstance(statement, Template) else statement
            encoded.append((text, _encode_all(parameters)))
        answer = await self._ask([_CALL, self._handle, encoded])
        self.in_transaction, (has_succeeded, outcome) = cast("list[Any]", answer)
        if not has_succeeded:
            raise by_sqlstate(*outcome)
        return [Result(*result) for result in outcome]

    async def _ask(self, command: list[object]) -> object:
        assert not self._is_busy, "a session runs one call at a time"
        encoded = cbor2.dumps(command)
        self._is_busy = True
        try:
            return await self._reactor.ask(lambda token: self._reactor.core.sql(token, encoded))
        except BaseException:
            self.close()
            raise
        finally:
            self._is_busy = False


def statement_of(statement: str | Template, parameters: Sequence[Parameter]) -> Statement:
    """Return the statement of a template, or of a constant text and its parameters."""
    if isinstance(statement, str):
        return statement, parameters
    assert not parameters, "a template holds its own parameters"
    return render(statement)


def _encode_all(parameters: Sequence[Parameter]) -> list[Parameter]:
    return [
        f"{value}" if type(value) is int else value if type(value) in _NATIVE else _encode(value)
        for value in parameters
    ]


def _encode(value: Parameter) -> bytes | str | None:
    """Return bytes as they are, and any other value in PostgreSQL's text format."""
    if value is None or isinstance(value, (bytes, str)):
        return value
    if isinstance(value, (int, float)):
        return str(value)
    return "{" + ",".join(map(_element, value)) + "}"


def _element(value: Parameter) -> str:
    if isinstance(value, bytes):
        return f'"\\\\x{value.hex()}"'
    if isinstance(value, str):
        return '"' + value.replace("\\", "\\\\").replace('"', '\\"') + '"'
    return "NULL" if value is None else str(_encode(value))
