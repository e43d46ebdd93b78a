"""Authentication and authorisation for the admin API.

- A caller is a SQL role, proved by a password (Basic), a token (Bearer) or a client certificate.
- A caller without credentials is the superuser wherever SQL would trust that client.
- Access follows from role memberships, which are looked up for each request.
- Only a token's hash is stored. A token ends when it expires or its role is dropped.
"""

import base64
import hashlib
import json
import logging
import math
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from enum import IntEnum
from functools import partial
from ipaddress import ip_address

import trio

from phantomdb.base.errors import NoLeader, PhantomError
from phantomdb.base.groups import ROWS_GROUP, SYSTEM_GROUP
from phantomdb.base.quoting import quote_identifier
from phantomdb.base.world import Address
from phantomdb.control.catalog.keys import TOKENS
from phantomdb.core import Node
from phantomdb.core.events import HttpRequest
from phantomdb.core.rows import RowSpan
from phantomdb.core.security import KnownRole

logger = logging.getLogger("phantomdb.serve.admin.login")

#: Wrong passwords per host before throttling begins, and how long they are remembered.
FREE_GUESSES = 5
REMEMBERED_S = 10.0
#: The minimum interval between attempts from a throttled host.
APART_S = 1.0
#: The most hosts that are tracked.
_HOSTS_MAX = 4_096
#: How long a request that needs no quorum waits for one.
QUORUM_WAIT_S = 2.0


class Power(IntEnum):
    """An access level. Each includes the lower ones."""

    NONE = 0
    MONITOR = 1
    OPERATOR = 2
    ADMIN = 3

    @property
    def role(self) -> str:
        """The role whose members have this level."""
        return f"phantom_{self.name.lower()}"


class NoLogin(PhantomError):
    """Authentication failed. The caller is not told which part was wrong."""

    sqlstate = "28P01"


class TooManyGuesses(NoLogin):
    """The host is throttled, so it does not learn whether the password is right."""


class NotAllowed(PhantomError):
    """The caller lacks the required access."""

    sqlstate = "42501"


@dataclass(frozen=True, slots=True)
class Caller:
    """An authenticated role, its login method, and its access level."""

    role: str = ""
    login: str = ""
    power: Power = Power.NONE
    is_superuser: bool = False
    is_restricted: bool = False

    @property
    def sees_names(self) -> bool:
        """Whether the routes that need no login show it the names of roles and other objects."""
        return self.power >= Power.MONITOR

    def needs_all_rows(self) -> None:
        """Raise `NotAllowed` if row security applies to the caller. Stored rows bypass policies."""
        if self.is_restricted:
            raise NotAllowed(
                f'role "{self.role}" needs BYPASSRLS to read tables with row security',
                hint=f"As a superuser, run: ALTER ROLE {quote_identifier(self.role)} BYPASSRLS",
            )

    def needs(self, power: Power) -> None:
        """Raise `NotAllowed` unless the caller has at least this level."""
        if self.power < power:
            raise NotAllowed(f'role "{self.role}" is not a member of {power.role}')


def digest(token: str) -> str:
    """Return a token's stored hash. Tokens are random, so a fast hash is safe."""
    return hashlib.sha256(token.encode()).hexdigest()


async def newest_role(node: Node, name: str, whence: str) -> KnownRole:
    """Look up a role, including every committed grant and revocation. Raises `NoLeader`."""
    await node.barrier(ROWS_GROUP)
    return await node.role(name, whence)


async def known_role(node: Node, name: str, whence: str) -> KnownRole:
    """Like `newest_role`, but without a quorum the local catalog decides."""
    with trio.move_on_after(QUORUM_WAIT_S), suppress(PhantomError):
        await node.barrier(ROWS_GROUP)
    return await node.role(name, whence)


async def require_connect(node: Node, role: str, database: str = "") -> None:
    """Raise `NotAllowed` unless a role has CONNECT on a database, by default the first.

    The node's own sessions skip that check of a login. Raises `NoLeader` without a quorum.
    """
    text = "SELECT current_database()::text, has_database_privilege(current_database(), 'CONNECT')"
    with await node.connect(role, database=database) as session:
        [[name, is_granted]] = (await session.execute(text)).rows
    if not is_granted:
        raise NotAllowed(f'role "{role}" has no CONNECT privilege on database "{name}"')


class ConnectRights:
    """Checks CONNECT on the first database, which holds the keys and the documents."""

    def __init__(self, node: Node) -> None:
        self._node = node
        #: The roles that had it at their last check.
        self._granted: set[str] = set()

    async def require(self, role: str) -> None:
        """Like `require_connect`, but without a quorum the role's last check stands."""
        try:
            with trio.move_on_after(QUORUM_WAIT_S if role in self._granted else math.inf):
                await require_connect(self._node, role)
                self._granted.add(role)
        except NoLeader:
            if role not in self._granted:
                raise
        except NotAllowed:
            self._granted.discard(role)
            raise


class Guesses:
    """Throttles hosts by the number and time of their wrong passwords."""

    def __init__(self) -> None:
        self._wrong: dict[str, tuple[int, float]] = {}

    def allows(self, host: str, now: float) -> bool:
        """Whether the host may try a password now."""
        count, last = self._wrong.get(host, (0, now))
        return count < FREE_GUESSES or now >= last + APART_S

    def was_wrong(self, host: str, now: float) -> None:
        """Record a wrong password."""
        count, last = self._wrong.pop(host, (0, now))
        self._wrong[host] = (count + 1 if now < last + REMEMBERED_S else 1, now)
        if len(self._wrong) > _HOSTS_MAX:
            del self._wrong[next(iter(self._wrong))]

    def admit(self, host: str, now: float, *, is_right: bool) -> bool:
        """Record a checked password, and return whether the host may learn the result."""
        is_allowed = self.allows(host, now)
        if is_allowed and not is_right:
            self.was_wrong(host, now)
        return is_allowed


class SharedGuesses(Guesses):
    """The throttle of one of several processes. Its own count only bounds its work."""

    def __init__(self, admit: Callable[[str, bool], bool]) -> None:
        """`admit` is that of the common throttle, and takes the host and `is_right`."""
        super().__init__()
        self._admit = admit

    def admit(self, host: str, now: float, *, is_right: bool) -> bool:
        """A refused attempt counts as wrong here, or the next one would reveal its result."""
        is_allowed = self._admit(host, is_right)
        if not (is_allowed and is_right):
            self.was_wrong(host, now)
        return is_allowed


def is_trusted(request: HttpRequest) -> bool:
    """Whether a request comes from the superuser without a login, which needs no catalog."""
    return (
        request.trust == "anyone" and not {"origin", "authorization"} & dict(request.headers).keys()
    )


def check_host(request: HttpRequest, own_host: str = "") -> None:
    """Refuse a trusted local client that has reached this node under a foreign name.

    Any web site can point its own name at 127.0.0.1 (DNS rebinding). Its GET requests then have no
    `Origin`, and it can read their answers.
    """
    try:
        client = Address.parse(request.whence).host.removeprefix("::ffff:")
        if not ip_address(client).is_loopback:
            return
        named = dict(request.headers).get("host", "localhost")
        host = Address.parse(named, default_port=80).host.lower()
        if host not in ("localhost", own_host.lower()):
            ip_address(host)
    except ValueError:
        hint = "Open the node as `localhost` or by its IP address, or send a login."
        raise NotAllowed("this host name is not trusted without a login", hint=hint) from None


def check_browser(request: HttpRequest) -> None:
    """Apply `check_host` to a trusted browser. Other programs may use any name, as proxies do."""
    headers = dict(request.headers)
    # A page can change the value of Accept-Language, but cannot remove the header.
    is_browser = "accept-language" in headers or "Mozilla/" in headers.get("user-agent", "")
    if is_browser and is_trusted(request):
        check_host(request)


async def log_in(
    node: Node, request: HttpRequest, guesses: Guesses, *, needs_quorum: bool = True
) -> Caller:
    """Authenticate a request. Raises `NoLogin`, `NotAllowed` or `NoLeader`.

    A token always needs a quorum, because only the system group's leader can look it up.
    """
    find_role = partial(newest_role if needs_quorum else known_role, node)
    headers = dict(request.headers)
    if "origin" in headers:
        # Any web page could make a local browser send a trusted request.
        raise NotAllowed("requests from web pages are refused")
    if request.trust == "nobody":
        hint = "Use HTTPS, with a client certificate, a password or a token."
        raise NoLogin(request.said, hint=hint)
    scheme, _, secret = headers.get("authorization", "").partition(" ")
    match scheme.lower():
        case "basic":
            return await _by_password(find_role, secret, request.whence, guesses)
        case "bearer":
            return await _by_token(node, secret, request.whence)
        case "" if request.trust == "certified":
            role = await find_role(request.said, request.whence)
            return _caller(request.said, "certificate", role)
        case "" if request.trust == "anyone":
            return Caller("postgres", "trust", Power.ADMIN, is_superuser=True)
    raise NoLogin("a login is needed", hint="Send a password, a token or a client certificate.")


async def log_in_optionally(node: Node | None, request: HttpRequest, guesses: Guesses) -> Caller:
    """Authenticate a request to a route that needs no login, and must answer without a quorum.

    If the login is absent, wrong or cannot be checked, the caller has no rights.
    """
    has_login = "authorization" in dict(request.headers) or request.trust == "certified"
    if node is not None and (has_login or is_trusted(request)):
        try:
            with trio.move_on_after(2 * QUORUM_WAIT_S):
                check_browser(request)
                return await log_in(node, request, guesses, needs_quorum=False)
        except PhantomError as error:
            what = f"{request.method} {request.path} from {request.whence}"
            logger.warning("%s is answered without names: %s", what, error.message)
    return Caller()


async def _by_password(
    find_role: Callable[[str, str], Awaitable[KnownRole]],
    secret: str,
    whence: str,
    guesses: Guesses,
) -> Caller:
    try:
        name, _, password = base64.b64decode(secret).decode().partition(":")
    except ValueError:
        raise _failed() from None
    role = await find_role(name, whence)
    host, now = whence.rpartition(":")[0], trio.current_time()
    if not guesses.allows(host, now):
        raise _throttled()
    is_right = role.has_password(password)
    if not guesses.admit(host, now, is_right=is_right):
        raise _throttled()
    if not is_right:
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
    powers = (power for power in Power if role.is_superuser or power.role in role.acts_for)
    return Caller(
        name, login, max(powers, default=Power.NONE), role.is_superuser, role.is_restricted
    )


def _throttled() -> TooManyGuesses:
    return TooManyGuesses("too many wrong passwords", hint="Try again in a second.")


def _failed() -> NoLogin:
    return NoLogin("authentication failed")
