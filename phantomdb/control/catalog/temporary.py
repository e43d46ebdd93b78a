"""A session's temporary schema, which is created with its first table and emptied by DISCARD.

It is an ordinary schema that other sessions cannot see into. After the session has ended,
`phantomdb/control/cluster/orphaned_schemas.py` drops it.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import ClassVar

from phantomdb.control.catalog.decisions import Change, Decision
from phantomdb.control.catalog.descriptors import Namespace, Table
from phantomdb.control.catalog.foreign_keys import Draft
from phantomdb.control.catalog.roles.access import FIRST_ROLE, Access


@dataclass(frozen=True, slots=True)
class WithSchema:
    """Wraps a change that creates an object in a temporary schema that does not exist yet."""

    change: Change
    schema: str

    @property
    def oids_needed(self) -> int:
        """The OIDs needed: one more for the schema."""
        return self.change.oids_needed + 1

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors. Raises as the wrapped change does."""
        oid, *others = numbers
        decision = self.change.decide(others)
        if not decision.objects:
            return decision
        # The session may use it under any role, and no role may grant privileges on it.
        schema = Namespace(oid, 1, self.schema, access=Access(FIRST_ROLE))
        return replace(decision, objects={oid: schema, **decision.objects})


@dataclass(frozen=True, slots=True)
class ClearSchema:
    """DISCARD TEMP. `related` are the schema's tables, on which nothing outside can depend."""

    oids_needed: ClassVar[int] = 0

    schema: str
    related: tuple[Table, ...]

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors."""
        assert not numbers
        draft = Draft(self.related)
        for table in self.related:
            if table.schema == self.schema:
                draft.drop(table)
        return draft.decision()
