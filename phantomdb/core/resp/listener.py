"""Commands for the Redis listener. None waits, and one for a closed connection is ignored."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from phantomdb import _core  # noqa: TID251 - only this package may import it


def kv_id(key: bytes) -> bytes:
    """Return the primary key of a key's row, as `phantom.kv_id` does."""
    return _core.kv_id(key)


@dataclass(frozen=True, slots=True)
class Mode:
    """The state of a connection that the core needs."""

    #: `None` before authentication, which limits the size of frames. Empty for the first superuser.
    role: str | None = None
    database: int = 0
    protocol: int = 2
    #: Whether the core may answer commands itself.
    shortcut: bool = False


class Resp:
    """The Redis listener of one node."""

    def __init__(self, core: _core.Resp) -> None:
        self._core = core
        #: If false, every command becomes an event, whatever the connections' modes say.
        self.has_shortcut = True

    def reply(self, connection: int, data: bytes, mode: Mode) -> None:
        """Answer `RespOpened` or `RespCommands` with the remaining replies and the new mode."""
        shortcut = mode.shortcut and self.has_shortcut
        self._core.reply(connection, data, (mode.role, mode.database, mode.protocol, shortcut))

    def send(self, connection: int, data: bytes) -> None:
        """Send some replies of a batch before its end."""
        self._core.send(connection, data)

    def push(self, connections: Sequence[int], data: bytes) -> None:
        """Send a published message. A subscriber that is too far behind is disconnected."""
        self._core.push(list(connections), data)

    def close(self, connection: int) -> None:
        """Close a connection once its output is sent."""
        self._core.close(connection)

    def configure(self, *, is_full: bool, tracks_uses: bool) -> None:
        """Set whether the shortcut leaves writes to Python, and whether uses are recorded."""
        self._core.configure(is_full, tracks_uses)

    def set_bound_gets(self, number: int, texts: Mapping[str, str]) -> None:
        """Answer `RespBindings` with a SELECT for each key prefix, so that the shortcut can GET.

        `$1` is the rest of the key, and the first column is the value.
        """
        self._core.set_bound_gets(number, list(texts.items()))

    def touch(self, ids: Sequence[bytes]) -> None:
        """Record a use of each key. Only the hash at the start of an id matters."""
        self._core.touch(list(ids))

    def uses(self, ids: Sequence[bytes]) -> list[tuple[int, int]]:
        """Return each key's idle time in milliseconds and logarithmic frequency on this node."""
        return self._core.uses(list(ids))

    def counters(self) -> dict[str, int]:
        """Return the totals of the shortcut and of the listener since the node's start."""
        return dict(self._core.counters())
