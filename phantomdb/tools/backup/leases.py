"""A lock in an object store, which cannot see that a process has died.

The lock is one object, changed only by conditional writes. It is empty while free. Its holder
rewrites it regularly, and another process may take it once it has stayed the same for `LEASE_S`.
Each process measures time on its own clock. The holder calls `confirm` before it changes the
folder, so a process that was frozen or cut off stops instead of damaging its successor's files.
"""

import secrets
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import NamedTuple, Protocol

from phantomdb.base.errors import InUse, NotSupported, PhantomError
from phantomdb.tools.backup.storage import LockHeld

#: How long the lock of a dead process lasts, in seconds.
LEASE_S = 30.0
#: The pauses between renewals, and between the reads of a waiting process, in seconds.
RENEW_S, POLL_S = 5.0, 0.5
#: How often the takeover of an expired lock may fail before the server counts as faulty.
_REFUSALS_MAX = 10


class ObjectVersion(NamedTuple):
    """The content of a small object, and its ETag."""

    data: bytes
    tag: str


class ObjectStore(Protocol):
    """The requests that a lease needs."""

    def path(self, name: str = "") -> str:
        """Return an object's URL."""

    def read(self, name: str) -> ObjectVersion | None:
        """Return an object, or `None` if it does not exist."""

    def swap(self, name: str, tag: str | None, data: bytes) -> str | None:
        """Write an object if it has `tag`, or is absent for `None`. Returns the new tag if so."""


class Lease:
    """One process's claim to a lock. Threads may share it."""

    def __init__(self, objects: ObjectStore, name: str) -> None:
        self._objects = objects
        self._name = name
        self._owner = secrets.token_hex(16).encode()
        self._tag: str | None = None
        self._renewed = 0.0
        self._is_lost = False
        self._mutex = threading.Lock()

    @contextmanager
    def held(self, *, wait: bool) -> Iterator[None]:
        """Hold the lock. Unless told to `wait`, raises `LockHeld` once its holder proves alive."""
        self._acquire(wait=wait)
        ended = threading.Event()
        renewing = threading.Thread(target=self._renew, args=(ended,), daemon=True)
        renewing.start()
        try:
            yield
        finally:
            ended.set()
            renewing.join()
            with suppress(PhantomError):  # The lease then expires.
                self._write(b"")

    def confirm(self, fresh_s: float = 2 * RENEW_S) -> None:
        """Renew the lease if it is older than `fresh_s`. Raises `InUse` if it was taken over."""
        with self._mutex:
            if not self._is_lost and _now() - self._renewed >= fresh_s:
                self._is_lost = not self._claim()
            if self._is_lost:
                path = self._objects.path(self._name)
                raise InUse(f"another process has taken over the lock {path}")

    def check_conditions(self) -> None:
        """Raise `NotSupported` unless the server refuses false conditions and accepts true ones."""
        with self._mutex:
            wrong = (None, "0" * 32)
            if any(self._objects.swap(self._name, tag, self._owner) for tag in wrong):
                raise self._unsupported()
            if not self._claim():
                raise self._unsupported()

    def _unsupported(self) -> NotSupported:
        return NotSupported(
            f"the server of {self._objects.path()} does not support conditional writes",
            hint="Backups need If-None-Match and If-Match for their locks.",
        )

    def _acquire(self, *, wait: bool) -> None:
        watched, since = None, _now()
        refusals = 0
        while True:
            found = self._objects.read(self._name)
            if found and found.data and found.tag != watched:
                if watched is not None and not wait:
                    raise LockHeld
                watched, since = found.tag, _now()
            if not found or not found.data or _now() - since >= LEASE_S:
                self._tag = found.tag if found else None
                if self._claim():
                    return
                refusals = refusals + 1 if found and found.data else 0
                if refusals == _REFUSALS_MAX:
                    raise self._unsupported()
            time.sleep(POLL_S)

    def _renew(self, ended: threading.Event) -> None:
        while not ended.wait(RENEW_S):
            with suppress(PhantomError):  # The holder's next `confirm` reports it.
                self.confirm(0)

    def _claim(self) -> bool:
        began = _now()
        # An ETag is a hash of the content, so each write needs new content.
        if is_written := self._write(self._owner + b" " + secrets.token_hex(8).encode()):
            self._renewed = began
        return is_written

    def _write(self, data: bytes) -> bool:
        tag = self._objects.swap(self._name, self._tag, data)
        if tag is None:
            # An earlier write of this process may have succeeded although its response was lost.
            found = self._objects.read(self._name)
            if found is None or not found.data.startswith(self._owner):
                return False
            tag = self._objects.swap(self._name, found.tag, data + b"+" if data else data)
        self._tag = tag or self._tag
        return tag is not None


def _now() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME)  # Unlike `monotonic`, it runs during a suspend.
