"""Who somebody is at the admin API, and what it may do.

- It is a role of SQL, proved by its password (Basic), a token (Bearer) or a client certificate.
- Who shows none of these is the superuser where the listener of SQL would take its word for that.
- What it may do follows from its memberships, which are looked up at each request.
- Of a token only its hash is kept. It ends with its time, and with its role.
"""

import base64
import hashlib
import json
from dataclasses import dataclass
from datetime import datetime
from enum import IntEnum

import trio

from phantomdb.base.errors import PhantomError
from phantomdb.catalog.keys import ROWS_GROUP, SYSTEM_GROUP, TOKENS
from phantomdb.core import Node
from phantomdb.core.events import HttpRequest
from phantomdb.core.rows import RowSpan
from phantomdb.core.security import KnownRole

#: Wrong passwords from one host that cost nothing, and for how many seconds they are remembered.
FREE_GUESSES = 5
REMEMBERED_S = 10.0
#: Between those that are looked at then, in seconds.
APART_S = 1.0
#: Hosts that are remembered at once.
_HOSTS_MAX = 4_096


class Power(IntEnum):
    """What somebody may do; each has those below it."""

    NONE = 0
    MONITOR = 1
    OPERATOR = 2
    ADMIN = 3

    @property
    def role(self) -> str:
        """The role whose members have it."""
        return f"phantom_{self.name.lower()}"


class NoLogin(PhantomError):
    """Somebody has not proved who it is; it is not told which part was wrong."""

    sqlstate = "28P01"


class TooManyGuesses(NoLogin):
    """Its password was not looked at."""


class NotAllowed(PhantomError):
    """A role may not do that."""

    sqlstate = "42501"


@dataclass(frozen=True, slots=True)
class Caller:
    """A role, how it has logged in, and what it may do."""

    role: str = ""
    login: str = ""
    power: Power = Power.NONE

    def needs(self, power: Power) -> None:
        """Raise `NotAllowed` unless it has a power."""
        if self.power < power:
            raise NotAllowed(f'role "{self.role}" is no member of {power.role}')


def digest(token: str) -> str:
    """Return what is kept of a token. It was drawn, so that nobody can try all likely ones."""
    return hashlib.sha256(token.encode()).hexdigest()


async def newest_role(node: Node, name: str, whence: str) -> KnownRole:
    """Look a role up, with all that any node has granted or revoked; raises `NoLeader`."""
    await node.barrier(ROWS_GROUP)
    return await node.role(name, whence)


class Guesses:
    """Wrong passwords by host: how many, and when the last was."""

    def __init__(self) -> None:
        self._wrong: dict[str, tuple[int, float]] = {}

    def allows(self, host: str, now: float) -> bool:
        """Whether a password from there is looked at."""
        count, last = self._wrong.get(host, (0, now))
        return count < FREE_GUESSES or now >= last + APART_S

    def was_wrong(self, host: str, now: float) -> None:
        """Remember one."""
        count, last = self._wrong.pop(host, (0, now))
        self._wrong[host] = (count + 1 if now < last + REMEMBERED_S else 1, now)
        if len(self._wrong) > _HOSTS_MAX:
            del self._wrong[next(iter(self._wrong))]


async def log_in(node: Node, request: HttpRequest, guesses: Guesses) -> Caller:
    """Return who has sent a request. Raises `NoLogin`, `NotAllowed`, `NoLeader`."""
    headers = dict(request.headers)
    if "origin" in headers:
        # Any page could have the browser of this machine send it.
        raise NotAllowed("requests of web pages are refused")
    if request.trust == "nobody":
        raise NoLogin(request.said)
    scheme, _, secret = headers.get("authorization", "").partition(" ")
    match scheme.lower():
        case "basic":
            return await _by_password(node, secret, request.whence, guesses)
        case "bearer":
            return await _by_token(node, secret, request.whence)
        case "" if request.trust == "certified":
            role = await newest_role(node, request.said, request.whence)
            return _caller(request.said, "certificate", role)
        case "" if request.trust == "anyone":
            return Caller("postgres", "trust", Power.ADMIN)
    raise NoLogin("a login is needed", hint="Send a password, a token or a client certificate.")


async def _by_password(node: Node, secret: str, whence: str, guesses: Guesses) -> Caller:
    try:
        name, _, password = base64.b64decode(secret).decode().partition(":")
    except ValueError:
        raise _failed() from None
    role = await newest_role(node, name, whence)
    host, now = whence.rpartition(":")[0], trio.current_time()
    if not guesses.allows(host, now):
        raise TooManyGuesses("too many wrong passwords", hint="Try again in a second.")
    if not role.has_password(password):
        guesses.was_wrong(host, now)
        raise _failed()
    return _caller(name, "password", role)


async def _by_token(node: Node, secret: str, whence: str) -> Caller:
    [rows] = await node.read_rows(SYSTEM_GROUP, [RowSpan(TOKENS, [digest(secret)])])
    if not rows:
        raise _failed()
    token = json.loads(rows[0].value)
    role = await newest_role(node, token["role"], whence)
    if role.oid != token["oid"] or datetime.fromisoformat(token["expires"]) <= node.now():
        raise _failed()
    return _caller(token["role"], f"token {token['id']}", role)


def _caller(name: str, login: str, role: KnownRole) -> Caller:
    if not role.oid:
        raise _failed()
    powers = (it for it in Power if role.is_superuser or it.role in role.acts_for)
    return Caller(name, login, max(powers, default=Power.NONE))


def _failed() -> NoLogin:
    return NoLogin("authentication failed")
