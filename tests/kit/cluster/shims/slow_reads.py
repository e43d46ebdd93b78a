"""Controls `slow_reads.c`, which delays and counts the disk reads of other programs."""

import ctypes
import mmap
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

from kit.cluster.shims.troubled import build_library

#: The value of `read_us` with which reads hang.
HANG = -1


class SlowDisk(ctypes.Structure):
    """The library's `struct shared`, and the environment variables that load it."""

    _fields_ = tuple(
        (it, ctypes.c_int32) for it in ("read_us", "sync_us", "in_flight", "round_trips")
    )
    environment: dict[str, str]

    @property
    def prefix(self) -> tuple[str, ...]:
        """The start of a command that runs on this disk."""
        return ("env", *(f"{name}={value}" for name, value in self.environment.items()))


@contextmanager
def slow_disk() -> Iterator[SlowDisk]:
    """Give a disk without delays yet. Other users can reach it too, such as PostgreSQL's."""
    with TemporaryDirectory(prefix="phantomdb-slow-") as name:
        folder = Path(name)
        folder.chmod(0o755)
        shared = folder / "shared"
        shared.write_bytes(bytes(ctypes.sizeof(SlowDisk)))
        shared.chmod(0o666)
        with shared.open("r+b") as file:
            disk = SlowDisk.from_buffer(mmap.mmap(file.fileno(), 0))
        library = build_library("slow_reads", folder)
        disk.environment = {"LD_PRELOAD": str(library), "PHANTOM_SLOW_READS": str(shared)}
        yield disk
