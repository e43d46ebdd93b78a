"""Where the files of a backup folder are kept: the interface, and a directory that implements it.

A name is relative to the folder, such as `full-00000001/manifest.json`. This module knows nothing
of the files' contents. Every error names its file.
"""

import fcntl
import os
import shutil
import socket
from collections.abc import Collection, Iterator
from contextlib import AbstractContextManager, contextmanager
from errno import EDQUOT, ENOSPC
from pathlib import Path
from typing import BinaryIO, Protocol

from phantomdb.base.errors import Corrupted, DiskFull, by_sqlstate
from phantomdb.base.paths import exists, is_dir


class Upload(Protocol):
    """A file that is being written."""

    def write(self, data: bytes) -> None:
        """Append to the file."""

    def finish(self) -> None:
        """Make the file durable."""

    def close(self) -> None:
        """Free its resources, whether it is finished or not."""


class Storage(Protocol):
    """The files of one folder. Methods raise `PhantomError`, and threads may share it."""

    #: How many small files are best read at once.
    readers: int

    def path(self, name: str = "") -> str:
        """Return the path or URL of a file, or of the folder, for messages."""

    def describe(self) -> str:
        """Return the folder's location for readers on other machines."""

    def prepare(self) -> None:
        """Create the folder, unless it exists."""

    def names(self) -> set[str]:
        """Return the names of the files and directories at the top of the folder."""

    def open(self, name: str) -> AbstractContextManager[tuple[BinaryIO, int]]:
        """Open a file for reading, with its size. Raises `MissingFile`."""

    def replace(self, name: str, data: bytes) -> None:
        """Write a small file atomically and durably."""

    def create(self, name: str) -> Upload:
        """Begin a large file."""

    def remove(self, directories: Collection[str]) -> None:
        """Delete directories with their files, finished or not. They need not exist."""

    def locked(self, name: str, *, wait: bool) -> AbstractContextManager[None]:
        """Hold a lock that a process's death frees. Raises `LockHeld` unless told to `wait`."""


class MissingFile(Corrupted):
    """A file of a backup folder does not exist."""

    def __init__(self, path: str) -> None:
        super().__init__(f"{path} is missing")


class LockHeld(Exception):
    """Another process holds the lock."""


@contextmanager
def file_errors(path: Path) -> Iterator[None]:
    """Re-raise an `OSError` as a `PhantomError` that names its file, or else `path`."""
    try:
        yield
    except OSError as error:
        where = error.filename or path
        if error.errno in (ENOSPC, EDQUOT):
            raise DiskFull(f"no space is left for {where}", hint="Free some space.") from error
        raise by_sqlstate("58030", f"{where}: {error.strerror or error}") from error


def open_private(path: Path, flags: int = os.O_TRUNC) -> BinaryIO:
    """Open a file for writing, and create it for its owner alone."""
    return os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | flags, 0o600), "wb")


def sync_directory(path: Path) -> None:
    """Make the names in a directory durable."""
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


class _File:
    """The `Upload` of a `Directory`.

    It is synced in pieces: on a node's disk, one large sync would delay those of the log.
    """

    _UNSYNCED_BYTES_MAX = 2 << 20

    def __init__(self, path: Path) -> None:
        self._unsynced_bytes = 0
        self._path = path
        with file_errors(path):
            path.parent.mkdir(0o700, exist_ok=True)
            self._file = open_private(path)

    def write(self, data: bytes) -> None:
        with file_errors(self._path):
            self._unsynced_bytes += self._file.write(data)
            if self._unsynced_bytes >= self._UNSYNCED_BYTES_MAX:
                self._file.flush()
                os.fdatasync(self._file.fileno())
                self._unsynced_bytes = 0

    def finish(self) -> None:
        with file_errors(self._path), self._file as file:
            file.flush()
            os.fsync(file.fileno())

    def close(self) -> None:
        with file_errors(self._path):
            self._file.close()


class Directory:
    """A `Storage` in the file system. Only their owner can read its files."""

    readers = 1

    def __init__(self, root: Path) -> None:
        self._root = root

    def path(self, name: str = "") -> str:
        """Return the path of a file, or of the directory."""
        return str(self._root / name)

    def describe(self) -> str:
        """Return the absolute path and the host."""
        return f"{self._root.resolve()} on {socket.gethostname()}"

    def prepare(self) -> None:
        """Create the directory and its parents."""
        with file_errors(self._root):
            if not is_dir(self._root):
                self._root.mkdir(0o700, parents=True, exist_ok=True)
                sync_directory(self._root.resolve().parent)

    def names(self) -> set[str]:
        """Return the directory's entries; none if it is absent."""
        with file_errors(self._root):
            return {path.name for path in self._root.iterdir()} if is_dir(self._root) else set()

    @contextmanager
    def open(self, name: str) -> Iterator[tuple[BinaryIO, int]]:
        """Open a file, and translate the errors of its reads."""
        path = self._root / name
        with file_errors(path):
            try:
                file = path.open("rb")
            except FileNotFoundError, NotADirectoryError:
                raise MissingFile(str(path)) from None
            with file:
                yield file, os.fstat(file.fileno()).st_size

    def replace(self, name: str, data: bytes) -> None:
        """Write a temporary file, sync it and rename it."""
        path = self._root / name
        aside = path.with_suffix(".tmp")
        with file_errors(path):
            path.parent.mkdir(0o700, exist_ok=True)
            try:
                with open_private(aside) as file:
                    file.write(data)
                    file.flush()
                    os.fsync(file.fileno())
                aside.replace(path)
            finally:
                aside.unlink(missing_ok=True)
            for directory in {path.parent, self._root}:
                sync_directory(directory)

    def create(self, name: str) -> Upload:
        """Create a file, and its directory."""
        return _File(self._root / name)

    def remove(self, directories: Collection[str]) -> None:
        """Delete the named directories, if they exist."""
        with file_errors(self._root):
            for name in directories:
                if exists(self._root / name):
                    shutil.rmtree(self._root / name)

    @contextmanager
    def locked(self, name: str, *, wait: bool) -> Iterator[None]:
        """Hold a `flock` on the file."""
        path = self._root / name
        with file_errors(path):
            file = open_private(path, 0)
        with file:
            with file_errors(path):
                try:
                    fcntl.flock(file, fcntl.LOCK_EX | (0 if wait else fcntl.LOCK_NB))
                except BlockingIOError:
                    raise LockHeld from None
            yield
