"""The reports of a migration: its refusals, the differences in behaviour, and its progress."""

from collections.abc import Callable, Iterable
from contextlib import AbstractContextManager
from dataclasses import dataclass
from typing import Literal, Protocol

from phantomdb.base.errors import Refused


@dataclass(frozen=True, slots=True)
class Finding:
    """A refusal stops a move, and a difference does not."""

    kind: Literal["refused", "differs"]
    object: str
    message: str
    hint: str = ""


class MoveBlocked(Refused):
    """A command cannot go on, for the reasons in `findings`."""

    def __init__(self, message: str, findings: list[Finding], *, hint: str = "") -> None:
        super().__init__(message, hint=hint)
        self.findings = findings


class ProgressDisplay(Protocol):
    """The display of long steps."""

    def gauge(self, unit: str) -> AbstractContextManager[Callable[[int, int, str], None]]:
        """Yield a function of the units done, their total, and a note."""


def refused(subject: str, message: str, hint: str = "") -> Finding:
    """Return a finding that stops a move."""
    return Finding("refused", subject, message, hint)


def differs(subject: str, message: str, hint: str = "") -> Finding:
    """Return a finding that is only reported."""
    return Finding("differs", subject, message, hint)


def has_refusal(findings: Iterable[Finding]) -> bool:
    """Whether any finding stops a move."""
    return any(finding.kind == "refused" for finding in findings)
