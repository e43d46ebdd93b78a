"""Clusters that many tests share: the suite's own, or the one that the environment names."""

from contextlib import nullcontext
from itertools import cycle, islice
from pathlib import Path

from kit.cluster.nodes import running_cluster
from kit.harness.named import TARGET


def lent_cluster(directory: Path, **options):
    """Return a context manager for the named cluster, or else as `running_cluster` does."""
    return nullcontext(TARGET.cluster) if TARGET else running_cluster(directory, **options)


def three_of(cluster) -> list:
    """Return three nodes. Those of a smaller cluster repeat."""
    return list(islice(cycle(cluster.nodes), 3))
