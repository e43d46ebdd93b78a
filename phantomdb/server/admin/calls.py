"""The arguments and results of the admin API's route handlers, and validation of request bodies."""

import json
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Protocol, Self

from phantomdb.base.decoding import convert
from phantomdb.base.errors import UsageError
from phantomdb.base.world import Random
from phantomdb.control.catalog.keys import AUDIT
from phantomdb.control.cluster.activity.sessions import Sessions
from phantomdb.control.cluster.availability.configuration import CachedConfiguration
from phantomdb.control.cluster.availability.switchover import Switcher
from phantomdb.control.cluster.journal import Journal
from phantomdb.control.cluster.trends import Trends
from phantomdb.control.scaling.operations import Operations as ScalingOperations
from phantomdb.control.sharding.rebalancing.operations import Operations
from phantomdb.core import Node
from phantomdb.core.events import HttpRequest, Payload
from phantomdb.core.rows import RowWrite
from phantomdb.server.admin.login import Caller, Power
from phantomdb.server.admin.readers import Readers
from phantomdb.server.admin.verification import Verifier

#: The most objects and arrays in a body. The deepest valid body has three.
_BRACKETS_MAX = 64


class Process(Protocol):
    """Control of the node's process."""

    #: The time of a scheduled restart, if any.
    restarts_at: datetime | None
    #: The grace period of that restart, if it is not the usual one.
    restart_grace_s: float | None

    def stop(self, *, grace_s: float | None = None, restarts: bool = False) -> None:
        """Begin a graceful shutdown, optionally with another grace period."""
        ...

    def reload(self) -> None:
        """Reload the certificates."""
        ...


@dataclass(frozen=True, slots=True)
class Services:
    """The node's services that route handlers use."""

    node: Node
    configured: CachedConfiguration
    switcher: Switcher
    process: Process
    random: Random
    rebalancing: Operations
    scaling: ScalingOperations
    sessions: Sessions
    trends: Trends
    verifier: Verifier
    readers: Readers = field(default_factory=Readers)


@dataclass(frozen=True, slots=True)
class Response:
    """An HTTP response."""

    status: int
    body: bytes | Payload
    content_type: str = "application/json"
    headers: tuple[tuple[str, str], ...] = ()

    @classmethod
    def of(cls, value: object, status: int = 200) -> Self:
        """Return a JSON response."""
        return cls(status, json.dumps(value).encode() + b"\n")

    @classmethod
    def saying(cls, text: str, status: int = 200) -> Self:
        """Return a plain text response, as Patroni does for actions."""
        return cls(status, text.encode(), "text/plain; charset=utf-8")


@dataclass(frozen=True, slots=True)
class Call:
    """An authorised request."""

    request: HttpRequest
    caller: Caller
    services: Services

    def body(self, *names: str) -> dict[str, object]:
        """Return the JSON body. Raises `UsageError` unless it is an object with only these keys."""
        sent = self.request.body or b"{}"
        if sent.count(b"{") + sent.count(b"[") > _BRACKETS_MAX:
            raise UsageError(f"the body has more than {_BRACKETS_MAX} objects and lists")
        try:
            found = json.loads(sent)
            # The parser accepts lone surrogates and NaN, which could not be stored.
            json.dumps(found, ensure_ascii=False, allow_nan=False).encode()
        except ValueError as error:
            raise UsageError("the body is not valid JSON") from error
        return members(found, "the body", names)

    async def audit(self, detail: Mapping[str, object], beside: Sequence[RowWrite] = ()) -> None:
        """Commit an audit row with the action's rows. An action without rows runs afterwards."""
        node, request = self.services.node, self.request
        entry = {
            "role": self.caller.role,
            "login": self.caller.login,
            "from": request.whence,
            "node": node.members[node.id][0],
            "act": f"{request.method} {request.path}",
            "detail": detail,
        }
        await Journal(node, AUDIT).append(entry, beside)

    async def audit_read(self, detail: Mapping[str, object]) -> None:
        """Audit a read of data, unless this caller has lately made one with the same detail."""
        host = self.request.whence.rpartition(":")[0]
        session = self.caller, host, json.dumps(detail)
        await self.services.readers.admit(session, lambda: self.audit(detail))

    def future(self, text: str) -> datetime:
        """Parse a future time with a time zone. Raises `UsageError`."""
        hint = "Write it as 2030-01-31T04:00+01:00."
        try:
            parsed = datetime.fromisoformat(text)
            moment = parsed.astimezone(UTC)
        except (ValueError, OverflowError) as error:
            raise UsageError(f"{text!r} is not a valid time", hint=hint) from error
        if parsed.tzinfo is None:
            raise UsageError(f"{text} has no time zone", hint=hint)
        if moment <= self.services.node.now():
            raise UsageError(f"{text} is in the past")
        return moment


#: Maps a method and path to the required access level and the handler.
type Routes = dict[tuple[str, str], tuple[Power, Callable[[Call], Awaitable[Response]]]]


def members(value: object, what: str, names: Sequence[str]) -> dict[str, object]:
    """Return `value`. Raises `UsageError` unless it is a JSON object with only these keys."""
    if not isinstance(value, dict):
        raise UsageError(f"{what} must be a JSON object")
    for name in value:
        if name not in names:
            hint = f"Allowed keys: {', '.join(names) or 'none'}."
            raise UsageError(f'{what} has the unknown key "{name}"', hint=hint)
    return value


def taken[T](fields: Mapping[str, object], name: str, default: T) -> T:
    """Return a field, or `default` if it is null. Raises `UsageError` if their types differ."""
    value = fields.get(name)
    if value is None:
        return default
    try:
        return convert(value, type(default))
    except ValueError:
        raise UsageError(f'"{name}" must be of type {type(default).__name__}') from None
