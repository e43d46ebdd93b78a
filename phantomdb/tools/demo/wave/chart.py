"""Draws load and nodes over time, one line for each moment, so that it reads well in a log too."""

from phantomdb.base.world import Clock
from phantomdb.tools.demo.output import Output

#: The interval between lines.
LINE_S = 2.0
_BAR_WIDTH = 24


class Chart:
    """Two bars that grow downwards in time, with notes on what happened."""

    def __init__(self, output: Output, clock: Clock, *, load_max: float, nodes_max: int) -> None:
        self._output, self._clock = output, clock
        self._load_max, self._nodes_max = load_max, nodes_max
        self._start_ns = clock.monotonic_ns()
        self._drawn_s: float | None = None
        self._notes: list[str] = []

    def is_due(self) -> bool:
        """Whether it is time for the next line."""
        return self._drawn_s is None or self._elapsed_s() >= self._drawn_s + LINE_S

    def has_notes(self) -> bool:
        """Whether a note waits for the next line."""
        return bool(self._notes)

    def note(self, text: str) -> None:
        """Put a note on the next line."""
        self._notes.append(text)

    def draw(self, load: float, nodes: int) -> None:
        """Print a line."""
        if self._drawn_s is None:
            self._output.say(f"{'time':>5}  {'statements/s':<{_BAR_WIDTH + 7}} nodes")
        self._drawn_s = self._elapsed_s()
        bar = "#" * min(round(_BAR_WIDTH * load / self._load_max), _BAR_WIDTH)
        line = (
            f"{self._drawn_s:3.0f} s  {load:5,.0f} {bar:<{_BAR_WIDTH}}  "
            f"{nodes} {'o' * nodes:<{self._nodes_max}}  {'; '.join(self._notes)}"
        )
        self._output.say(line.rstrip())
        self._notes.clear()

    def _elapsed_s(self) -> float:
        return (self._clock.monotonic_ns() - self._start_ns) / 1e9
