"""The keys that one connection may have cached, and its unsent invalidations. No I/O.

As in Redis, a key stands for its namesakes in all databases, and is forgotten once invalidated.
"""

from collections.abc import Collection
from dataclasses import dataclass
from typing import NamedTuple

from phantomdb.server.redis.limits import INVALIDATIONS_MAX

#: The memory of a key in a set, beyond its bytes.
_KEY_BYTES = 100


@dataclass(frozen=True, slots=True)
class TrackingOptions:
    """The options of CLIENT TRACKING."""

    #: `bcast`, `optin`, `optout`, or empty.
    mode: bytes = b""
    #: The connection that gets the invalidations, if it is another.
    redirect: int | None = None
    #: With `bcast`, the keys that are tracked whether or not they were read.
    prefixes: tuple[bytes, ...] = ()


class KeyScope(NamedTuple):
    """A class of keys: the ordinary keys, or the keys with one table's prefix."""

    prefix: bytes = b""
    #: Whether changes name them as they are spelled. If not, any change of the table counts.
    is_canonical: bool = True


@dataclass(slots=True)
class TrackedMemory:
    """The size of the keys of all trackers of a node."""

    size_bytes: int = 0


class Tracker:
    """The state of one connection."""

    def __init__(self, options: TrackingOptions, memory: TrackedMemory) -> None:
        self.options = options
        #: Whether CLIENT CACHING has made an exception for the next command.
        self.has_exception = False
        self.has_broken_redirect = False
        #: Whether the connection's running batch may have changed keys that it has not named.
        self.needs_round = False
        self.size_bytes = 0
        self._memory = memory
        self._keys: dict[KeyScope, set[bytes]] = {}
        #: `None` stands for all keys.
        self._unsent: set[bytes] | None = set()

    @property
    def is_tracking_reads(self) -> bool:
        """Whether the keys of the running command must be remembered."""
        mode = self.options.mode
        return mode != b"bcast" and self.has_exception == (mode == b"optin")

    def remember(self, scope: KeyScope, key: bytes) -> None:
        """Track a key. This must precede its read, or a change could come between the two."""
        keys = self._keys.setdefault(scope, set())
        if key not in keys:
            keys.add(key)
            self._grow(len(key) + _KEY_BYTES)

    def on_change(self, prefixes: tuple[bytes, ...], changed: set[bytes] | None) -> None:
        """Invalidate the changed keys of a table with these prefixes. `None` withholds which."""
        if wanted := self.options.prefixes:
            if changed is not None:
                self._add_unsent([key for key in changed if key.startswith(wanted)])
            elif any(overlap(own, other) for own in wanted for other in prefixes):
                self.invalidate_all()

        for scope, keys in self._keys.items():
            if changed is None:
                stale = keys if scope.prefix.startswith(prefixes) else set()
            elif scope.is_canonical or scope.prefix not in prefixes:
                stale = keys & changed
            else:
                stale = keys
            if len(stale) > INVALIDATIONS_MAX:
                self.invalidate_all()
                return
            self._add_unsent(stale)
            self._grow(-sum(len(key) + _KEY_BYTES for key in stale))
            keys.difference_update(stale)

    def invalidate_all(self) -> None:
        """Have the client drop its whole cache."""
        self._keys = {}
        self._unsent = None
        self._grow(-self.size_bytes)

    def take_unsent(self) -> list[list[bytes] | None]:
        """Remove the invalidations, and return the keys of each message."""
        unsent, self._unsent = self._unsent, set()
        if unsent is None:
            return [None]
        if self.options.prefixes and unsent:
            return [sorted(unsent)]
        return [[key] for key in sorted(unsent)]

    def _add_unsent(self, keys: Collection[bytes]) -> None:
        if self._unsent is not None:
            self._unsent.update(keys)
            if len(self._unsent) > INVALIDATIONS_MAX:
                self._unsent = None

    def _grow(self, size_bytes: int) -> None:
        self.size_bytes += size_bytes
        self._memory.size_bytes += size_bytes


def overlap(prefix: bytes, other: bytes) -> bool:
    """Return whether a key can have both prefixes."""
    return prefix.startswith(other) or other.startswith(prefix)
