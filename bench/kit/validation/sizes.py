"""How large the measurements of the performance validation are."""

import os
from dataclasses import dataclass

from kit.cells import SECONDS, rounds

Figures = dict[str, float]


@dataclass(frozen=True)
class Sizes:
    """A median is of `cells` measurements of `seconds` each. The defaults are the full size."""

    seconds: float = SECONDS
    cells: int = rounds(5)
    documents: int = int(os.environ.get("PHANTOMDB_BENCH_DOCUMENTS", "100000"))
    rows: int = int(os.environ.get("PHANTOMDB_BENCH_ROWS", "500000"))
    moved_mib: int = int(os.environ.get("PHANTOMDB_BENCH_SHARD_MIB", "256"))


SMALL = Sizes(seconds=1, cells=1, documents=2_000, rows=10_000, moved_mib=8)
