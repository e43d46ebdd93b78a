"""The history of each node's metrics, as rows of the system group, which outlive the node.

A step of time keeps only its peak. So a short stall still shows after a week, and merging a value
twice changes nothing. Without a quorum the peaks wait in memory. Old rows are deleted, so a node
has about 40 of them.
"""

import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, replace

from phantomdb.base.groups import SYSTEM_GROUP
from phantomdb.control.catalog.keys import DAY_TRENDS, WEEK_TRENDS
from phantomdb.core import Node
from phantomdb.core.rows import RowSpan, RowWrite

#: The steps in one row.
STEPS = 12
#: The interval between saves, and so the history that a crash can lose.
SAVE_S = 60.0
_EMPTY = (None,) * STEPS
_SWEEP_S = 3_600


@dataclass(frozen=True, slots=True)
class Span:
    """One resolution of the history."""

    relation: int
    step_s: int
    kept_s: int

    def is_expired(self, start_s: int, now_s: float) -> bool:
        """Whether a block that begins at `start_s` has only steps that are too old."""
        return start_s + STEPS * self.step_s <= now_s - self.kept_s


SPANS = {"day": Span(DAY_TRENDS, 300, 86_400), "week": Span(WEEK_TRENDS, 3_600, 7 * 86_400)}


@dataclass(frozen=True, slots=True)
class Block:
    """One node's peaks by figure, in `STEPS` steps from a Unix time on. `None` is unknown."""

    node: str
    start_s: int
    peaks: Mapping[str, Sequence[float | None]]

    @classmethod
    def decode(cls, value: bytes) -> Block:
        """Read a row. A newer node may have added fields."""
        fields = json.loads(value)
        return cls(fields["node"], fields["start_s"], fields["peaks"])

    def encode(self) -> bytes:
        """Return its JSON."""
        return json.dumps(asdict(self), separators=(",", ":")).encode()

    def merged(self, other: Block) -> Block:
        """Return the higher value of each step."""
        peaks = dict(self.peaks)
        for figure, values in other.peaks.items():
            pairs = zip(peaks.get(figure, _EMPTY), values, strict=True)
            peaks[figure] = [
                max((peak for peak in pair if peak is not None), default=None) for pair in pairs
            ]
        return replace(self, peaks=peaks)


class Trends:
    """Records one node's figures, and reads all nodes'. Raises as `Node.write_rows` does."""

    def __init__(self, node: Node, name: str) -> None:
        self._node = node
        self._name = name
        self._unsaved: dict[tuple[Span, int], Block] = {}
        self._swept_s = 0.0

    def add(self, figures: Mapping[str, float | None]) -> None:
        """Note the present values."""
        now_s = int(self._node.now().timestamp())
        rounded = {
            name: float(f"{value:.4g}") for name, value in figures.items() if value is not None
        }
        for span in SPANS.values():
            start_s = now_s - now_s % (STEPS * span.step_s)
            step = (now_s - start_s) // span.step_s
            peaks = {
                name: [*_EMPTY[:step], value, *_EMPTY[step + 1 :]]
                for name, value in rounded.items()
            }
            block = Block(self._name, start_s, peaks)
            self._unsaved[span, start_s] = self._unsaved.get((span, start_s), block).merged(block)
        for span, start_s in list(self._unsaved):
            if span.is_expired(start_s, now_s):
                del self._unsaved[span, start_s]

    async def save(self) -> None:
        """Merge the noted values into their rows, and now and then delete the expired rows."""
        if not (saving := dict(self._unsaved)):
            return
        wanted = [RowSpan(span.relation, [start_s, self._name]) for span, start_s in saving]
        stored = await self._node.read_rows(SYSTEM_GROUP, wanted)
        writes = []
        for ((span, start_s), block), rows in zip(saving.items(), stored, strict=True):
            whole = Block.decode(rows[0].value).merged(block) if rows else block
            writes.append(RowWrite(span.relation, [start_s, self._name], whole.encode(), None))
        await self._node.write_rows(SYSTEM_GROUP, writes)
        self._unsaved = {
            key: block for key, block in self._unsaved.items() if block is not saving.get(key)
        }
        await self._sweep()

    async def _sweep(self) -> None:
        # A wall clock that is far ahead must not erase the other nodes' history.
        now_s = min(self._node.now().timestamp(), self._node.stats()["clock_ms"] / 1_000)
        if now_s < self._swept_s + _SWEEP_S:
            return
        for span in SPANS.values():
            blocks = map(Block.decode, await self.read(span))
            expired = (block for block in blocks if span.is_expired(block.start_s, now_s))
            if writes := [
                RowWrite(span.relation, [block.start_s, block.node], None, None)
                for block in expired
            ]:
                await self._node.write_rows(SYSTEM_GROUP, writes)
        self._swept_s = now_s

    async def read(self, span: Span) -> list[bytes]:
        """Return the JSON of all blocks. This node's unsaved ones may overlap its stored ones."""
        unsaved = [
            block.encode() for (block_span, _), block in self._unsaved.items() if block_span == span
        ]
        [rows] = await self._node.read_rows(SYSTEM_GROUP, [RowSpan(span.relation)])
        return [row.value for row in rows] + unsaved
