"""Keeps a foreign key to a partitioned table in step with that table's partitions.

As in PostgreSQL, such a key has a *branch* for each partition: a copy that references it. Writes,
DROP and TRUNCATE of a partition thus find the referencing table as for any other key.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import count

from phantomdb.base.errors import PhantomError
from phantomdb.control.catalog.decisions import Change, Decision
from phantomdb.control.catalog.descriptors import PARENT_DISABLED, ForeignKey, Table
from phantomdb.control.catalog.foreign_keys import Draft, has_unique_key
from phantomdb.control.catalog.partitions import with_complete_indexes

#: PostgreSQL's limit on the length of a name.
_NAME_BYTES = 63
#: The first of the OIDs for a trial run, which no table has.
_TRIAL_OID = 1 << 32


class InvalidForeignKey(PhantomError, sqlstate="42830"):
    """The referenced columns are not unique."""


@dataclass(frozen=True, slots=True)
class WithBranches:
    """Wraps a change that may add or alter such a key, or attach or detach a partition."""

    change: Change
    related: tuple[Table, ...]

    @property
    def oids_needed(self) -> int:
        """The OIDs that a trial run takes. Raises as `decide` does."""
        numbers = count(_TRIAL_OID)
        self._decide(numbers)
        return next(numbers) - _TRIAL_OID

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors. Raises `InvalidForeignKey`, or as the wrapped change does."""
        return self._decide(iter(numbers))

    def _decide(self, fresh_oids: Iterator[int]) -> Decision:
        decision = self.change.decide([next(fresh_oids) for _ in range(self.change.oids_needed)])
        changed = {
            oid: table for oid, table in decision.objects.items() if isinstance(table, Table)
        }
        others = (table for table in self.related if table.oid not in decision.objects)
        draft = Draft([*others, *changed.values()])
        old_key_oids = {key.oid for table in self.related for key in table.foreign_keys}

        children = {oid for table in changed.values() for oid in (table.oid, *table.referenced_by)}
        for child in filter(None, map(draft.get, sorted(children))):
            keys = _with_branches(draft, child, fresh_oids)
            if keys != child.foreign_keys:
                draft.put(replace(child, foreign_keys=keys))
                _check_unique(draft, [key for key in keys if key.oid not in old_key_oids])
            if len(keys) < len(child.foreign_keys):
                # The check of a detached partition needs the locks of the referenced tables.
                lost_key_oids = {key.oid for key in set(child.foreign_keys) - set(keys)}
                parents = (
                    key.parent for key in keys if key.oid in lost_key_oids and not key.branch
                )
                for parent in filter(None, map(draft.get, parents)):
                    draft.put(parent)

        # A table that the change has written has its next version already.
        objects = dict(decision.objects)
        for oid, table in draft.decision().objects.items():
            assert isinstance(table, Table), "branches drop nothing"
            objects[oid] = replace(table, version=changed.get(oid, table).version)
        return replace(decision, objects=objects)


def _with_branches(draft: Draft, child: Table, fresh_oids: Iterator[int]) -> tuple[ForeignKey, ...]:
    """Return a table's declared keys, followed by their present branches."""
    # If the request lacks a parent of this table, the change has not altered the table's keys.
    if not all(draft.get(foreign_key.parent) for foreign_key in child.foreign_keys):
        return child.foreign_keys

    declared = [foreign_key for foreign_key in child.foreign_keys if not foreign_key.branch]
    existing_branches = {
        (foreign_key.oid, foreign_key.parent): foreign_key
        for foreign_key in child.foreign_keys
        if foreign_key.branch
    }
    taken_names: set[str] = set()
    branches = []
    for key in declared:
        parent = draft.get(key.parent)
        assert parent is not None, "all parents were found"
        names = (
            candidate
            for candidate in _branch_names(child, key)
            if not (candidate in taken_names or child.has_constraint(candidate))
        )
        for partition in draft.tree(parent)[1:]:
            branch = existing_branches.get((key.oid, partition.oid)) or replace(
                key,
                name=next(names),
                parent=partition.oid,
                parent_columns=_partition_columns(partition, parent, key.parent_columns),
                flags=key.flags & ~PARENT_DISABLED,
                branch=next(fresh_oids),
            )
            taken_names.add(branch.name)
            flags = key.flags & ~PARENT_DISABLED | branch.flags & PARENT_DISABLED
            branches.append(replace(branch, flags=flags))
    return (*declared, *branches)


def _partition_columns(partition: Table, parent: Table, columns: Sequence[int]) -> tuple[int, ...]:
    numbers = {column.name: number for number, column in enumerate(partition.columns, 1)}
    return tuple(numbers[parent.columns[number - 1].name] for number in columns)


def _branch_names(child: Table, key: ForeignKey) -> Iterator[str]:
    """Yield the names that a key's branches may get."""
    stem = "_".join([child.name, *(child.columns[number - 1].name for number in key.columns)])
    for number in count():
        label = f"_fkey{number or ''}"
        yield stem.encode()[: _NAME_BYTES - len(label)].decode(errors="ignore") + label


def _check_unique(draft: Draft, keys: Sequence[ForeignKey]) -> None:
    """Refuse a new key whose parent has a unique index that was made with ONLY."""
    for key in keys:
        parent = draft.get(key.parent)
        if parent and not has_unique_key(with_complete_indexes(parent), key.parent_columns):
            what = "there is no unique constraint matching given keys"
            raise InvalidForeignKey(f'{what} for referenced table "{parent.name}"')
