"""Verifies a node's files in short steps, for a caller on any node.

The caller keeps the position, so a step can be repeated, and a restart loses nothing.
"""

import logging
from bisect import bisect_right
from collections.abc import Sequence
from dataclasses import astuple, dataclass, field
from itertools import accumulate

import trio

from phantomdb.base.errors import PhantomError
from phantomdb.control.repair.peers import Peers
from phantomdb.control.repair.record import RecordFile
from phantomdb.core.integrity import File, Integrity

logger = logging.getLogger("phantomdb.repair")

#: A step ends after this many bytes or files.
STEP_BYTES = 16 << 20
STEP_FILES = 64


@dataclass(slots=True)
class Step:
    """The result of one step."""

    #: The kind and the number of the last file that it has passed; empty at the end.
    position: list[str | int]
    files: int = 0
    read_bytes: int = 0
    left_bytes: int = 0
    damage: list[str] = field(default_factory=list)
    #: Why some files could not be verified.
    failures: list[str] = field(default_factory=list)


async def read_files(
    peers: Peers, node: int, after: list[str | int], groups: Sequence[int] = ()
) -> Step:
    """Have a node verify its next files: all kinds, or the tables of some groups."""
    return Step(*await peers.call(node, "files", after, list(groups)))


def log_damage(message: str) -> None:
    """Write the log line of a damaged file or replica."""
    logger.error("damage found: %s", message, extra={"fields": {"event": "damage"}})


def _position(file: File) -> list[str | int]:
    return [file.kind, file.number]


class Files:
    """Verifies the files of this node."""

    def __init__(self, core: Integrity, stored: RecordFile) -> None:
        self._stored = stored
        self._core = core
        #: The files when the latest pass began, in order, and the bytes before each.
        self._pass_files: list[File] = []
        self._offsets = [0]
        #: How many damaged log segments were found since the start.
        self.segments_found = 0
        self.read_bytes = 0

    async def verify(self, file: File) -> str:
        """Verify one file, and return its damage.

        The core reports the damage itself, except in the log.
        """
        damage = await self._core.verify(file)
        self.read_bytes += file.size_bytes
        if file.kind == "log":
            segments, key = self._stored.record.segments, str(file.number)
            if not damage:
                segments.pop(key, None)
            elif key not in segments:
                log_damage(damage)
                segments[key] = damage
                self.segments_found += 1
            await self._stored.save()
        return damage

    async def step(self, after: list[str | int], groups: list[int]) -> list[object]:
        """Return the fields of the `Step` after a position."""
        if not after or not self._pass_files:
            self._pass_files = sorted(await self._core.files(), key=_position)
            self._offsets = [0, *accumulate(file.size_bytes for file in self._pass_files)]
        listed, offsets = self._pass_files, self._offsets

        step = Step([])
        for at in range(bisect_right(listed, after, key=_position), len(listed)):
            file = listed[at]
            if groups and not any(map(file.holds, groups)):
                await trio.lowlevel.checkpoint()
                continue
            try:
                if damage := await self.verify(file):
                    step.damage.append(damage)
            except PhantomError as error:
                step.failures.append(error.message)
            step.files += 1
            step.read_bytes += file.size_bytes
            if step.files >= STEP_FILES or step.read_bytes >= STEP_BYTES:
                step.position = _position(file)
                step.left_bytes = offsets[-1] - offsets[at + 1]
                break
        return list(astuple(step))
