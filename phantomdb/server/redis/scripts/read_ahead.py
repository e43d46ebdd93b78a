"""Loads the keys that a script is about to use, when it walks a list that a command has returned.

A script that deletes the results of KEYS, SCAN or SMEMBERS one by one would otherwise pay a round
trip for each. The window grows while the script goes on, so at most twice its keys are locked.
"""

from phantomdb.server.redis.commands.table import Args
from phantomdb.server.redis.limits import KEY_BYTES_MAX
from phantomdb.server.redis.replies import Members, Reply
from phantomdb.server.redis.store.keyspace import Keyspace

#: Shorter lists are not worth it, and do not replace the one that the script walks.
_LENGTH_MIN = 16
_WINDOW_MAX = 512


class ReadAhead:
    """The last long list that one run of a script has received."""

    def __init__(self) -> None:
        self._listed: Args = []
        #: The position of each element, once that is needed.
        self._positions: dict[bytes, int] | None = None
        self._window = 1

    def note(self, reply: Reply) -> None:
        """Remember a command's reply, if it may be a list of keys."""
        match reply:
            case Members(elements) | [bytes(), list() as elements] | (list() as elements):
                if len(elements) >= _LENGTH_MIN:
                    self._listed = [it for it in elements if isinstance(it, bytes)]
                    self._positions, self._window = None, 1

    async def load(self, db: Keyspace, keys: Args) -> Args:
        """If a command's only key is new and listed, load and return the keys that follow it."""
        if not self._listed or len(keys) != 1 or keys[0] in db.entries:
            return []
        if self._positions is None:
            self._positions = dict(zip(self._listed, range(len(self._listed)), strict=True))
        is_bound = db.store.bindings.is_bound
        if (at := self._positions.get(keys[0])) is None or is_bound(db.number, keys[0]):
            return []
        window = dict.fromkeys(self._listed[at : at + self._window])
        self._window = min(2 * self._window, _WINDOW_MAX)
        stored = [it for it in window if len(it) <= KEY_BYTES_MAX and not is_bound(db.number, it)]
        await db.load(stored)
        return [it for it in stored if it != keys[0]]
