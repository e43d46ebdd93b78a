"""The checks that decide whether the demo has passed."""

from dataclasses import dataclass, field

from phantomdb.tools.demo.output import Output


@dataclass(frozen=True, slots=True)
class Check:
    """The result of one check."""

    name: str
    holds: bool
    detail: str


@dataclass(slots=True)
class Checks:
    """Collects results, and prints each as it arrives."""

    output: Output
    done: list[Check] = field(default_factory=list)

    def add(self, name: str, *, holds: bool, detail: str = "") -> None:
        """Record and print a result."""
        self.done.append(Check(name, holds, detail))
        self.output.verdict(name, holds=holds, detail=detail)

    @property
    def failed(self) -> list[Check]:
        """The checks that failed."""
        return [check for check in self.done if not check.holds]
