"""The two kinds of files in a backup folder. Both are readable by their owner alone.

    document   JSON with "format" and "sha256", the checksum of the same text without that field
    data       PHANTBAK, then pages: length u32, little endian | page

A page is compressed row versions, which only the core reads. Every error names its file.
"""

import hashlib
import json
import os
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from errno import EDQUOT, ENOSPC
from pathlib import Path
from typing import Any, BinaryIO

from phantomdb.base.errors import Corrupted, DiskFull, NotSupported, by_sqlstate

FORMAT = 1
_MAGIC = b"PHANTBAK"
_LENGTH_BYTES = 4
_PAGE_BYTES_MAX = 64 << 20
_DOCUMENT_BYTES_MAX = 64 << 20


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


def damaged(path: Path, why: str) -> Corrupted:
    """Return the error for a file that fails verification."""
    return Corrupted(f"{path} {why}")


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


def _sealed(fields: Mapping[str, object]) -> bytes:
    digest = hashlib.sha256(json.dumps(fields, indent=1).encode()).hexdigest()
    return json.dumps({**fields, "sha256": digest}, indent=1).encode() + b"\n"


def write_document(path: Path, fields: Mapping[str, object]) -> None:
    """Replace a document atomically and durably."""
    aside = path.with_suffix(".tmp")
    with file_errors(path):
        try:
            with open_private(aside) as file:
                file.write(_sealed({"format": FORMAT, **fields}))
                file.flush()
                os.fsync(file.fileno())
            aside.replace(path)
        finally:
            aside.unlink(missing_ok=True)
        sync_directory(path.parent)


def _open(path: Path) -> BinaryIO:
    try:
        return path.open("rb")
    except (FileNotFoundError, NotADirectoryError):
        raise damaged(path, "is missing") from None


def read_document(path: Path) -> dict[str, Any]:
    """Return a document's fields. Raises `Corrupted`, or `NotSupported` for a newer format."""
    with file_errors(path), _open(path) as file:
        text = file.read(_DOCUMENT_BYTES_MAX)
    try:
        fields = dict(json.loads(text))
    except (ValueError, TypeError, RecursionError):
        raise damaged(path, "is cut or changed: it is not a JSON object") from None
    if isinstance(number := fields.get("format"), int) and number > FORMAT:
        message = f"{path} has the newer format {number}; this release reads format {FORMAT}"
        raise NotSupported(message, hint="Use the release that wrote it, or a later one.")
    fields.pop("sha256", None)
    if _sealed(fields) != text:
        raise damaged(path, "is changed: its checksum does not match")
    return fields


@dataclass(frozen=True, slots=True)
class DataFile:
    """A data file, as its manifest lists it."""

    name: str
    bytes: int
    sha256: str


class DataWriter:
    """Writes a data file, which is created with its first page. Threads may share it."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._file: BinaryIO | None = None
        self._digest = hashlib.sha256()
        self._lock = threading.Lock()

    def add(self, page: bytes) -> None:
        """Append a page."""
        with self._lock, file_errors(self._path):
            head = len(page).to_bytes(_LENGTH_BYTES, "little")
            if self._file is None:
                self._path.parent.mkdir(0o700, exist_ok=True)
                self._file, head = open_private(self._path), _MAGIC + head
            for part in (head, page):
                self._file.write(part)
                self._digest.update(part)

    def finish(self) -> DataFile | None:
        """Make the file durable and close it. Returns `None` if it has no page."""
        if self._file is None:
            return None
        with file_errors(self._path), self._file as file:
            file.flush()
            os.fsync(file.fileno())
            return DataFile(self._path.name, file.tell(), self._digest.hexdigest())

    def close(self) -> None:
        """Close the file, finished or not."""
        if self._file is not None:
            with file_errors(self._path):
                self._file.close()


def read_pages(directory: Path, listed: DataFile) -> Iterator[bytes]:
    """Yield a data file's pages. Raises `Corrupted`, at the latest after the last page."""
    path = directory / listed.name
    with file_errors(path), _open(path) as file:
        size = os.fstat(file.fileno()).st_size
        if size != listed.bytes:
            how = "cut" if size < listed.bytes else "changed"
            raise damaged(path, f"is {how}: it has {size:,} bytes instead of {listed.bytes:,}")
        digest = hashlib.sha256(file.read(len(_MAGIC)))
        while head := file.read(_LENGTH_BYTES):
            length = int.from_bytes(head, "little")
            if length > min(size - file.tell(), _PAGE_BYTES_MAX):
                raise damaged(path, f"is changed: the page at byte {file.tell():,} is too long")
            page = file.read(length)
            digest.update(head)
            digest.update(page)
            yield page
    if digest.hexdigest() != listed.sha256:
        raise damaged(path, "is changed: its checksum does not match")
