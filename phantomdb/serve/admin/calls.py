"""What a route of the admin API gets and gives."""

import json
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Protocol, Self, TypeVar

from phantomdb.base.errors import UsageError
from phantomdb.base.world import Random
from phantomdb.catalog.keys import AUDIT
from phantomdb.cluster.availability.configuration import Configured
from phantomdb.cluster.availability.switchover import Switcher
from phantomdb.cluster.journal import Journal
from phantomdb.core import Node
from phantomdb.core.events import HttpRequest
from phantomdb.core.rows import RowWrite
from phantomdb.serve.admin.login import Caller, Power

_T = TypeVar("_T")
#: Objects and lists of a body: the deepest has three.
_BRACKETS_MAX = 64


class Process(Protocol):
    """What can be asked of the node's process."""

    #: When it is to restart, if it is.
    restarts_at: datetime | None

    def stop(self, *, grace_s: float | None = None, restarts: bool = False) -> None:
        """Begin to stop, with another grace than its own if one is given."""
        ...

    def reload(self) -> None:
        """Read again what can change while it runs."""
        ...


@dataclass(frozen=True, slots=True)
class Services:
    """What routes work with."""

    node: Node
    configured: Configured
    switcher: Switcher
    process: Process
    random: Random


@dataclass(frozen=True, slots=True)
class Response:
    """An answer."""

    status: int
    body: bytes
    content_type: str = "application/json"
    headers: tuple[tuple[str, str], ...] = ()

    @classmethod
    def of(cls, value: object, status: int = 200) -> Self:
        """Return one of JSON."""
        return cls(status, json.dumps(value).encode() + b"\n")

    @classmethod
    def saying(cls, text: str, status: int = 200) -> Self:
        """Return a sentence, as Patroni answers acts."""
        return cls(status, text.encode(), "text/plain; charset=utf-8")


@dataclass(frozen=True, slots=True)
class Call:
    """A request of somebody who may make it."""

    request: HttpRequest
    caller: Caller
    services: Services

    def body(self, *names: str) -> dict[str, object]:
        """Return the object that was sent; raises `UsageError` unless it has only those names."""
        sent = self.request.body or b"{}"
        if sent.count(b"{") + sent.count(b"[") > _BRACKETS_MAX:
            raise UsageError(f"the body has more than {_BRACKETS_MAX} objects and lists")
        try:
            found = json.loads(sent)
            # Halves of characters and NaN are read, and could not be written.
            json.dumps(found, ensure_ascii=False, allow_nan=False).encode()
        except ValueError as error:
            raise UsageError("the body is no JSON") from error
        return members(found, "the body", names)

    async def audit(self, detail: Mapping[str, object], beside: Sequence[RowWrite] = ()) -> None:
        """Write the audit row with the rows of the act; one without rows comes after it."""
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

    def future(self, text: str) -> datetime:
        """Read a time that is to come; raises `UsageError`."""
        hint = "Write it as 2030-01-31T04:00+01:00."
        try:
            said = datetime.fromisoformat(text)
            moment = said.astimezone(UTC)
        except (ValueError, OverflowError) as error:
            raise UsageError(f"{text!r} is no time", hint=hint) from error
        if said.tzinfo is None:
            raise UsageError(f"{text} has no time zone", hint=hint)
        if moment <= self.services.node.now():
            raise UsageError(f"{text} is past")
        return moment


#: By method and path: what it takes to ask, and who answers.
Routes = dict[tuple[str, str], tuple[Power, Callable[[Call], Awaitable[Response]]]]


def members(value: object, what: str, names: Sequence[str]) -> dict[str, object]:
    """Return an object of JSON; raises `UsageError` unless it is one, and has only those names."""
    if not isinstance(value, dict):
        raise UsageError(f"{what} is no object")
    for name in value:
        if name not in names:
            hint = f"It takes {', '.join(names) or 'nothing'}."
            raise UsageError(f'{what} has "{name}", which means nothing here', hint=hint)
    return value


def taken(fields: Mapping[str, object], name: str, default: _T) -> _T:
    """Return a member of the type of its `default`, which null is too; raises `UsageError`."""
    value = fields.get(name)
    if value is None:
        return default
    if not isinstance(value, type(default)) or isinstance(value, bool) != isinstance(default, bool):
        raise UsageError(f'"{name}" is no {type(default).__name__}')
    return value
