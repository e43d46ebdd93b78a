"""Authentication against SQL's roles, and the rights that SQL's grants on tables do not cover."""

from collections.abc import Callable
from dataclasses import dataclass

import trio

from phantomdb.core import Node
from phantomdb.core.resp import RespOpened
from phantomdb.core.security import KnownRole
from phantomdb.server.admin.login import (
    ConnectRights,
    Guesses,
    NotAllowed,
    Power,
    newest_role,
)
from phantomdb.server.redis.replies import ReplyError
from phantomdb.server.redis.store.bindings import as_text
from phantomdb.server.redis.store.tables import KEYS_ROLE, SCRIPTS_ROLE

#: Members of either may change settings, and see and close the connections of other roles.
OPERATORS = (Power.OPERATOR.role, Power.ADMIN.role)
#: The flag of commands that require one of them.
ADMIN = "admin"
#: The roles that groups of commands require. For keys, SQL checks the grants on the tables.
_GROUP_ROLES = {"pubsub": (KEYS_ROLE,), "scripting": (SCRIPTS_ROLE,)}
#: Redis clients that have only a password log in as `default`.
_DEFAULT_USER, _DEFAULT_ROLE = b"default", "postgres"
_NAME_BYTES_MAX = 63


def roles_for(group: str, flags: frozenset[str]) -> tuple[str, ...]:
    """Return the roles of which a command requires one; none if every role may run it."""
    return OPERATORS if ADMIN in flags else _GROUP_ROLES.get(group, ())


@dataclass(slots=True, eq=False)
class Login:
    """An authenticated role. A trusted client has the role `""` and no `known`."""

    role: str
    whence: str
    known: KnownRole | None

    def is_member(self, *roles: str) -> bool:
        """Whether the role has the rights of one of `roles`, as of the last look."""
        known = self.known
        return known is None or known.is_superuser or any(role in known.acts_for for role in roles)


class Logins:
    """Checks credentials."""

    def __init__(self, node: Node, on_replaced: Callable[[str], None]) -> None:
        """`on_replaced` is called with the name of a role that was dropped and created again."""
        self._node = node
        self._on_replaced = on_replaced
        self._guesses = Guesses()
        self._connect = ConnectRights(node)
        self._oids: dict[str, int] = {}

    async def without_password(self, opened: RespOpened) -> Login | None:
        """Return the login that a connection has from its address or its certificate."""
        if opened.trust == "anyone":
            return Login("", opened.whence, None)
        if opened.trust != "certified":
            return None
        known = await self._node.role(opened.said, opened.whence)
        if not known.oid or not await self._may_connect(opened.said, known):
            return None
        return self._login(opened.said, opened.whence, known)

    async def by_password(self, opened: RespOpened, user: bytes, password: bytes) -> Login:
        """Check a password. Raises `ReplyError`, or `NoLeader`."""
        if opened.trust == "nobody":
            raise ReplyError(f"NOAUTH {opened.said}")
        name = (
            _DEFAULT_ROLE if user == _DEFAULT_USER else as_text(user[: _NAME_BYTES_MAX + 1]) or ""
        )
        known = await newest_role(self._node, name, opened.whence)
        host, now = opened.whence.rpartition(":")[0], trio.current_time()
        if not self._guesses.allows(host, now):
            raise ReplyError("WRONGPASS too many wrong passwords; try again in a second")
        if not known.has_password(as_text(password) or "") or not known.oid:
            self._guesses.was_wrong(host, now)
            raise ReplyError("WRONGPASS invalid username-password pair or user is disabled.")
        if not await self._may_connect(name, known):
            raise ReplyError(f'NOPERM role "{name}" has no CONNECT privilege on the database')
        return self._login(name, opened.whence, known)

    async def look_up(self, login: Login) -> KnownRole | None:
        """Return a login's role as it is now, or `None` if it was dropped or may not log in."""
        known = await self._node.role(login.role, login.whence)
        is_same = login.known is not None and known.oid == login.known.oid
        return known if is_same and await self._may_connect(login.role, known) else None

    async def require(self, login: Login, command: str, *roles: str) -> None:
        """Raise NOPERM unless a login is a member of one of `roles`, with the newest grants."""
        if not login.is_member(*roles):
            known = await newest_role(self._node, login.role, login.whence)
            if login.known and known.oid == login.known.oid:
                login.known = known
        if not login.is_member(*roles):
            raise ReplyError(
                f"NOPERM this user has no permissions to run the '{command}' command: "
                f'role "{login.role}" is not a member of {roles[0]}'
            )

    async def _may_connect(self, name: str, known: KnownRole) -> bool:
        try:
            if not known.is_superuser:
                await self._connect.require(name)
        except NotAllowed:
            return False
        return True

    def _login(self, name: str, whence: str, known: KnownRole) -> Login:
        if self._oids.get(name, known.oid) != known.oid:
            self._on_replaced(name)
        self._oids[name] = known.oid
        return Login(name, whence, known)
