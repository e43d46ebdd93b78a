"""Gives a new schema or database a home: a shard group that holds its tables whole."""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from phantomdb.control.catalog.decisions import Change, Decision
from phantomdb.control.catalog.descriptors import Namespace
from phantomdb.control.catalog.distribution.tables import ShardRequest
from phantomdb.control.catalog.roles.descriptor import Database
from phantomdb.control.catalog.templates.copy import CopyDatabase


@dataclass(frozen=True, slots=True)
class WithHome:
    """CREATE SCHEMA or CREATE DATABASE with a home. It needs `first_set` before `decide`."""

    creation: Change
    target: ShardRequest
    first_set: int | None = None
    #: Whether the user has left the choice of having a home to the cluster.
    is_optional: bool = False

    @property
    def oids_needed(self) -> int:
        """The OIDs needed: those of the creation."""
        return self.creation.oids_needed

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptor."""
        assert self.first_set is not None, "a home is placed before the change is decided"
        if isinstance(self.creation, CopyDatabase):
            copied = replace(self.creation, home=self.first_set).decide(numbers)
            subject = f'the home of "{self.creation.creation.name}"'
            return replace(copied, notices=self.target.warnings(subject))

        decision = self.creation.decide(numbers)
        with_homes = {
            oid: _with_home(container, self.first_set)
            for oid, container in decision.objects.items()
            if isinstance(container, Namespace | Database)
        }
        notices = decision.notices
        for unit in with_homes.values():
            notices += self.target.warnings(f'the home of "{unit.name}"')
        return replace(decision, objects={**decision.objects, **with_homes}, notices=notices)


def _with_home(unit: Namespace | Database, home: int) -> Namespace | Database:
    if isinstance(unit, Database):
        return replace(unit, home=home, first_home=home)
    return replace(unit, home=home)
