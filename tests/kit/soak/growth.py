"""Watches the memory and the descriptors of nodes between rounds, when their clients have left."""

import statistics
from collections import defaultdict
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from kit.cluster.descriptors import open_descriptors

#: The fewest samples of one process that are judged.
SAMPLES_MIN = 6
#: How much the median may rise from the second third of a process's samples to the last. The first
#: third is left out, because caches fill then. The slack covers a memtable, and one more peer.
RISE_MAX = {"memory_mib": 48, "descriptors": 16}


class Sample(NamedTuple):
    memory_mib: float
    descriptors: int


def sample_of(pid: int, data: Path) -> Sample:
    """Measure a process. Its live data files grow with the data, so they do not count."""
    status = Path(f"/proc/{pid}/status").read_text(encoding="ascii")
    descriptors = sum(
        not target.startswith(f"{data}/") or target.endswith(" (deleted)")
        for target in open_descriptors(pid).values()
    )
    return Sample(int(status.partition("RssAnon:")[2].split()[0]) / 1_024, descriptors)


def rises(samples: Sequence[Sample]) -> dict[str, float]:
    """Return how much each measure has risen; nothing if there are too few samples."""
    if len(samples) < SAMPLES_MIN:
        return {}
    third = len(samples) // 3
    return {
        name: statistics.median(values[-third:]) - statistics.median(values[third:-third])
        for name, values in zip(Sample._fields, zip(*samples, strict=True), strict=True)
    }


class Growth:
    """The samples of each process that has run."""

    def __init__(self) -> None:
        self.samples: defaultdict[tuple[str, int], list[Sample]] = defaultdict(list)

    def take(self, node) -> Sample:
        sample = sample_of(node.pid, node.directory.resolve())
        self.samples[node.name, node.pid].append(sample)
        return sample

    def leaks(self) -> list[str]:
        return [
            f"{name} of {node} rose by {rise:.0f}: {[round(getattr(it, name)) for it in samples]}"
            for (node, _), samples in self.samples.items()
            for name, rise in rises(samples).items()
            if rise > RISE_MAX[name]
        ]
