"""The commands that secondary serving processes run, for connections that they do not know.

The main process has every connection, and so all blocked clients, subscribers and trackers. A
command is *shared* if it can concern none of those. The core passes it on with the connection's
mode, whenever that mode allows the shortcut.
"""

from phantomdb.core.resp import Mode, RespOpened
from phantomdb.server.redis.clients.logins import Login, roles_for
from phantomdb.server.redis.clients.state import Client, Server
from phantomdb.server.redis.commands.execute import COMMANDS
from phantomdb.server.redis.commands.table import ONE_KEY, Command
from phantomdb.server.redis.store.keyspace import Keyspace

#: No client can wait for a key of these groups' types.
_UNAWAITED = ("string", "hash", "set", "bitmap", "hyperloglog")
#: These usually follow such a write, and only its process remembers the row. If one deletes a
#: stream, a blocked reader notices at its next poll, as after the shortcut's DEL.
_OF_EXPIRY = ("expire", "pexpire", "expireat", "pexpireat", "persist")


def _is_shared(command: Command[Keyspace]) -> bool:
    if command.positions != ONE_KEY or command.has_movable_keys or "blocking" in command.flags:
        return False
    is_unprivileged = not roles_for(command.group, command.flags)
    is_unawaited = not command.writes or command.group in _UNAWAITED or command.name in _OF_EXPIRY
    return is_unprivileged and is_unawaited


_SHARED = [name for name, command in COMMANDS.items() if _is_shared(command)]


def shared_commands(server: Server) -> list[bytes]:
    """Return their names, or none while the main process must see each use of a key."""
    store = server.store
    evicts = server.maintenance.settings.limit.size_bytes or store.touch is not None
    return [] if evicts or store.published_events or store.bindings.followed else _SHARED


class SharedClient(Client):
    """A connection, for one batch of shared commands."""

    def __init__(self, server: Server, connection: int, mode: Mode) -> None:
        assert mode.role is not None, "the core shares only the commands of authenticated clients"
        super().__init__(server, RespOpened(connection, whence="", trust="nobody", said=""))
        self._mode = mode
        # SQL checks all the rights that shared commands need.
        self.login = Login(mode.role, whence="", known=None)
        self.database = mode.database
        self.protocol = mode.protocol

    @property
    def gets_messages(self) -> bool:
        """The main process may send it another connection's invalidations at any time."""
        return True

    def end_batch(self, replies: bytes) -> None:
        """Send the remaining replies, and let the core go on with the connection."""
        self.server.node.resp.reply(self.number, replies, self._mode)
