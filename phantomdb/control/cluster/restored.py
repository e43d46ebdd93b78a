"""The parts of a restore to several nodes, and the rule by which they form one cluster. Pure.

Each part has groups 1 and 2, and the only copy of some shards. The part's groups know it as the
node whose id is the part's number. The UUID of its directory, also called its name, says which part
of which restore it is, so a formation learns that from the usual probes:

    "shares" | number u8 | count u8 | 4 bytes of a hash of the backup and the time | 4 random bytes
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Self

_PREFIX = b"shares"
#: The size of a part's `source`, and of the random end of its name.
SOURCE_BYTES = RANDOM_BYTES = 4


@dataclass(frozen=True, slots=True)
class RestorePart:
    """Part `number` of `count`, from 1. The parts of one restore have the same `source`."""

    number: int
    count: int
    source: bytes

    @classmethod
    def of_directory(cls, uuid: bytes) -> Self | None:
        """Return the part that a directory's name stands for, if any."""
        fields = uuid.removeprefix(_PREFIX)
        if fields == uuid or len(fields) != 2 + SOURCE_BYTES + RANDOM_BYTES:
            return None
        return cls(fields[0], fields[1], fields[2 : 2 + SOURCE_BYTES])

    @property
    def name_prefix(self) -> bytes:
        """The name of its directory, without the random end."""
        return _PREFIX + bytes([self.number, self.count]) + self.source

    def __str__(self) -> str:
        return f"part {self.number}/{self.count}"


def number_of(uuid: bytes) -> int:
    """Return the node id that a directory must get, or 0 if it can have any."""
    part = RestorePart.of_directory(uuid)
    return part.number if part else 0


def misfits[Key](own: bytes, uuids: Mapping[Key, bytes]) -> dict[Key, str]:
    """Return why some directories cannot form a cluster with `own`, which is among them."""
    wanted = RestorePart.of_directory(own)
    parts = {key: RestorePart.of_directory(uuid) for key, uuid in uuids.items()}
    if wanted is None:
        why = "of a restore, and this node has none"
        return {key: f"has {part} {why}" for key, part in parts.items() if part}

    reasons = {}
    for key, part in parts.items():
        if part is None:
            reasons[key] = "has no part of the restore"
        elif (part.count, part.source) != (wanted.count, wanted.source):
            reasons[key] = (
                f"has {part} of another restore; all need the same backup, --at and release"
            )
        elif list(parts.values()).count(part) > 1:
            reasons[key] = f"is not the only node with {part}"
    return reasons
