"""Predicts the keys that scripts use without declaring them, since each would cost a round trip.

A wrong prediction locks a key in vain, and changes no result. There are two kinds:

- A script walks a list that a command has returned, as one that deletes the results of SCAN does.
  The window grows while the script goes on, so at most twice its keys are locked.
- A script builds keys around an *ID*: one of its declared keys, a counter that it has incremented,
  or an element that it has popped. Job queues do all three. The later calls of that script in the
  batch will do the same with their own IDs, and with the endings that earlier calls have appended.

The members of large collections are predicted too. If a script names one by an argument or by an
ID, the members that the batch's later calls will name are read in the same statement.
"""

from collections.abc import Sequence
from functools import lru_cache
from typing import NamedTuple

from phantomdb.core.pacing import run_blocking
from phantomdb.server.redis.commands.lists import Elements
from phantomdb.server.redis.commands.prefetch import fields_named, member_names
from phantomdb.server.redis.commands.table import Args
from phantomdb.server.redis.limits import KEY_BYTES_MAX
from phantomdb.server.redis.replies import Members, Reply
from phantomdb.server.redis.scripts.borrowed import BorrowedDatabases
from phantomdb.server.redis.scripts.messages import Script
from phantomdb.server.redis.store.keyspace import Keyspace
from phantomdb.server.redis.store.tables import KeyKind

#: The commands whose reply may be an ID.
ID_SOURCES = frozenset({"incr", "lpop", "rpop", "rpoplpush", "lmove"})

#: Shorter lists are not worth it, and do not replace the one that the script walks.
_LENGTH_MIN = 16
_WINDOW_MAX = 512
#: A script that appends more endings to one ID computes them, so they cannot be predicted.
_ENDINGS_MAX = 6
#: The declared keys that are tried as IDs, and the arguments that are tried as members.
_DECLARED_MAX = 32
#: The script that predicts is charged for all that is read, so large values are left alone.
_HASH_BYTES_MAX = 4 << 20


class _Drawn(NamedTuple):
    """An ID from a command of `ID_SOURCES`."""

    id: bytes
    command: str
    words: Args


@lru_cache(maxsize=1_024)
def _endings_of(_script: bytes, _source: int | str) -> dict[bytes, None]:
    """Return the process's record of what a script appends to a declared key, or to a reply."""
    return {}


class ReadAhead:
    """The predictions during one run of a script."""

    def __init__(
        self, databases: BorrowedDatabases, script: Script, following: Sequence[Script]
    ) -> None:
        """`following` are the later scripts of the batch."""
        self._databases = databases
        self._script = script
        self._following = following
        self._drawn: _Drawn | None = None
        #: The last long list that the script has received.
        self._listed: Args = []
        #: The position of each element, once that is needed.
        self._positions: dict[bytes, int] | None = None
        self._window = 1

    def note(self, reply: Reply) -> None:
        """Remember a command's reply, if it may be a list of keys."""
        match reply:
            case Members(elements) | [bytes(), list() as elements] | (list() as elements):
                if len(elements) >= _LENGTH_MIN:
                    self._listed = [element for element in elements if isinstance(element, bytes)]
                    self._positions, self._window = None, 1

    def note_id(self, command: str, words: Args, reply: Reply) -> None:
        """Remember the reply to a command of `ID_SOURCES`."""
        if reply and isinstance(reply, (bytes, int)):
            text = reply if isinstance(reply, bytes) else b"%d" % reply
            self._drawn = _Drawn(text, command, words)

    def load(self, db: Keyspace, key: bytes) -> None:
        """Borrow a missing key together with those that are likely to follow it."""
        if len(key) > KEY_BYTES_MAX:
            return
        likely = self._next_listed(key) or self._around_ids(db, key)
        wanted = [
            candidate
            for candidate in dict.fromkeys([key, *likely])
            if len(candidate) <= KEY_BYTES_MAX
            and candidate not in db.entries
            and not self._databases.belongs_to_table(db.number, candidate)
        ]
        self._databases.borrow(db.number, wanted)

    def load_members(self, db: Keyspace, key: bytes, command: str, words: Args) -> None:
        """Read the members that a command names, and the ones that later scripts may name."""
        if not self._following or not (names := member_names(command, words)):
            return
        entry = db[key]
        if entry.kind not in (KeyKind.SET, KeyKind.ZSET) and entry.items_bytes > _HASH_BYTES_MAX:
            return
        items, own = db.items(key, entry.kind), fields_named(entry, names)
        if not items.unread(own):
            return

        script, drawn = self._script, self._drawn
        later = [
            run.arguments for run in self._later() if key in run.keys or key not in script.keys
        ]
        places = [
            at for at, argument in enumerate(script.arguments[:_DECLARED_MAX]) if argument in names
        ]
        likely = [
            arguments[at]
            for at in places[: len(names)]
            for arguments in later
            if at < len(arguments)
        ]
        if drawn and drawn.id in names:
            likely += _next_ids(db, drawn, len(later))
        if likely := [
            candidate for candidate in dict.fromkeys(likely) if len(candidate) <= KEY_BYTES_MAX
        ]:
            run_blocking(items.get_many([*dict.fromkeys(own + fields_named(entry, likely))]))

    def _later(self) -> list[Script]:
        """Return the batch's later calls of the same script."""
        return [later for later in self._following if later.name == self._script.name]

    def _next_listed(self, key: bytes) -> Args:
        if self._positions is None:
            self._positions = dict(zip(self._listed, range(len(self._listed)), strict=True))
        if (at := self._positions.get(key)) is None:
            return []
        size, self._window = self._window, min(2 * self._window, _WINDOW_MAX)
        return self._listed[at : at + size]

    def _around_ids(self, db: Keyspace, key: bytes) -> Args:
        script, drawn = self._script, self._drawn
        later = self._later()
        stems = [declared for declared in script.keys[:_DECLARED_MAX] if key.startswith(declared)]
        if drawn and drawn.id in key:
            start, _, ending = key.rpartition(drawn.id)
            ids = [drawn.id, *_next_ids(db, drawn, len(later))]
            endings = _endings_of(script.name, drawn.command)
        elif stems:
            at = script.keys.index(max(stems, key=len))
            start, ending = b"", key.removeprefix(script.keys[at])
            ids = [run.keys[at] for run in (script, *later) if at < len(run.keys)]
            endings = _endings_of(script.name, at)
        else:
            return []
        if len(endings) > _ENDINGS_MAX:
            return []
        endings[ending] = None
        return [
            start + identifier + end
            for identifier in ids
            if len(identifier) <= KEY_BYTES_MAX
            for end in endings
        ]


def _next_ids(db: Keyspace, drawn: _Drawn, count: int) -> Args:
    """Return the replies that a command would get if it were repeated."""
    if drawn.command == "incr":
        return [b"%d" % (int(drawn.id) + 1 + offset) for offset in range(count)]
    entry = db.entries.get(drawn.words[1])
    if (
        not entry
        or entry.kind is not KeyKind.LIST
        or entry.items_bytes > KEY_BYTES_MAX * entry.count
    ):
        return []
    end = drawn.words[3].lower() if drawn.command == "lmove" else drawn.command.encode()
    count = min(count, entry.count)
    indexes = range(count) if end.startswith(b"l") else range(entry.count - count, entry.count)
    return run_blocking(Elements(db, entry.key).read(indexes))
