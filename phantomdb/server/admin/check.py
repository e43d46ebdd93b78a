"""The state of one check of `phantomdb verify`, in bounded space."""

from collections.abc import Sequence
from dataclasses import dataclass, field

#: The most findings of each kind that a run keeps.
FINDINGS_MAX = 1_000


@dataclass(slots=True)
class Check:
    """The progress and the findings of one check."""

    name: str
    #: The unit of `done` and `total`.
    unit: str = ""
    done: int = 0
    total: int = 0
    read_bytes: int = 0
    #: The damage that it has found.
    problems: list[str] = field(default_factory=list)
    #: Why some things could not be checked.
    failures: list[str] = field(default_factory=list)
    #: The things to which the check does not apply, and why.
    skipped: list[str] = field(default_factory=list)
    #: How many things of other kinds than `unit` it has checked.
    counts: dict[str, int] = field(default_factory=dict)

    def add(
        self,
        problems: Sequence[str] = (),
        failures: Sequence[str] = (),
        skipped: Sequence[str] = (),
    ) -> None:
        """Keep some findings."""
        self.problems += problems[: FINDINGS_MAX - len(self.problems)]
        self.failures += failures[: FINDINGS_MAX - len(self.failures)]
        self.skipped += skipped[: FINDINGS_MAX - len(self.skipped)]
