"""The schema of a session's temporary tables: made with the first of them, emptied by DISCARD.

It is a schema like others, which no other session looks into. It goes when its session has ended:
`phantomdb/cluster/orphaned_schemas.py`.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import ClassVar, Protocol

from phantomdb.catalog.decisions import Decision
from phantomdb.catalog.descriptors import Namespace, Table
from phantomdb.catalog.foreign_keys import Draft
from phantomdb.catalog.roles.access import FIRST_ROLE, Access


class Decidable(Protocol):
    """A schema change."""

    @property
    def numbers_wanted(self) -> int:
        """How many unused numbers it takes."""

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Decide, with as many."""


@dataclass(frozen=True, slots=True)
class WithSchema:
    """A change that makes something in a schema which is not there yet."""

    change: Decidable
    schema: str

    @property
    def numbers_wanted(self) -> int:
        """How many unused numbers it takes: one more for the schema."""
        return self.change.numbers_wanted + 1

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Decide, with as many. Raises what the change does."""
        oid, *others = numbers
        decision = self.change.decide(others)
        if not decision.objects:
            return decision
        # Whoever the session runs as may use it, and nobody may grant anything of it.
        made = Namespace(oid, 1, self.schema, access=Access(FIRST_ROLE))
        return replace(decision, objects={oid: made, **decision.objects})


@dataclass(frozen=True, slots=True)
class ClearSchema:
    """DISCARD TEMP; `related` are the tables inside. Nothing outside rests on them."""

    numbers_wanted: ClassVar[int] = 0

    schema: str
    related: tuple[Table, ...]

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Decide; no numbers are wanted."""
        assert not numbers
        draft = Draft(self.related)
        for table in self.related:
            if table.schema == self.schema:
                draft.drop(table)
        return draft.decision()
