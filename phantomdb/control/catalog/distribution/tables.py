"""The descriptors that `create_distributed_table` and its siblings produce.

The core has checked the arguments (`rust_core/sql/statement/src/schema/distribution`). A table
whose rows move gets empty storage for itself and its indexes. An online move fills that storage
before the descriptors are written. Otherwise a hidden table keeps the old rows under the old
distribution until the statement's steps have copied them.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Literal

from phantomdb.base.errors import AbsentFeature, Notice
from phantomdb.control.catalog.decisions import WARNING, Decision, updated
from phantomdb.control.catalog.descriptors import Descriptor, Namespace, Table
from phantomdb.control.catalog.distribution.residents import with_marked_parents
from phantomdb.control.catalog.messages import call
from phantomdb.control.catalog.roles.descriptor import Database
from phantomdb.control.catalog.sharding import Reference, Sharding, Splits, shards_of

#: Types whose equal values have equal keys, and so equal hashes: integers; text and varchar.
_HASH_FAMILIES = (frozenset({20, 21, 23}), frozenset({25, 1043}))
#: The fewest copies with which a shard survives the loss of a node.
_COPIES = 3
_UNDISTRIBUTE = "Call undistribute_table() first, or distribute the table by another column."


@dataclass(frozen=True, slots=True, order=True)
class Colocation:
    """A range of sets that holds the shards of tables with one type of distribution column."""

    first_set: int
    count: int
    type_oid: int
    splits: Splits = ()

    def sets(self) -> list[int]:
        """Return the sets of its present shards."""
        return [shard.group - 1 for shard in shards_of(self.first_set, self.count, self.splits)]


@dataclass(frozen=True, slots=True)
class ShardRequest:
    """The shards that a table needs, and the colocations `in_use` in all databases.

    `colocate_with` is Citus's keyword, `home` for a schema or a database, or the first set of the
    table that the user named.
    """

    count: int
    type_oid: int
    colocate_with: Literal["default", "none", "home"] | int
    in_use: tuple[Colocation, ...] = ()
    copies: int = _COPIES
    #: The set of each schema and database with a home.
    homes: tuple[int, ...] = ()
    #: The splits of the shards that `colocate_with` names.
    splits: Splits = ()
    #: The split colocations of the table's own database, if a default may choose them.
    joinable: tuple[Colocation, ...] = ()

    def used_sets(self) -> set[int]:
        """Return the sets of all tables and homes."""
        return set(self.homes).union(*(colocation.sets() for colocation in self.in_use))

    def warnings(self, subject: str) -> tuple[Notice, ...]:
        """Return a warning if `subject` has too few copies to survive the loss of a node."""
        if self.copies >= _COPIES:
            return ()
        is_single = self.copies == 1
        copies = "only one copy" if is_single else "only two copies"
        risk = "If its disk fails, their rows are lost." if is_single else ""
        warning = Notice(
            WARNING,
            f"{subject} has {copies}",
            hint="Set phantom.shard_copies to 3 to survive the loss of a node.",
            detail=f"While a node is down, its shards are unavailable. {risk}".strip(),
        )
        return (warning,)


@dataclass(frozen=True, slots=True)
class Redistributed:
    """A table with its new distribution column, and the way in which its rows move, if they do."""

    table: Table
    column: int
    #: The name for the old rows while steps copy them.
    hidden: str | None
    is_online: bool = False

    @property
    def oids_needed(self) -> int:
        """The OIDs needed: for the hidden table, and for new storage."""
        storage = 1 + len(self.table.indexes)
        return 1 + storage if self.hidden is not None else storage * self.is_online


@dataclass(frozen=True, slots=True)
class Distribute:
    """Gives tables a new distribution. A `ShardRequest` needs `first_set` before `decide`."""

    tables: tuple[Redistributed, ...]
    target: ShardRequest | Reference | None
    first_set: int | None = None
    #: Tables that only get a new version, so that the change waits for their writers.
    children: tuple[Table, ...] = ()
    #: The schema or database that gains or loses its home.
    unit: Namespace | Database | None = None
    related: tuple[Table, ...] = ()

    @property
    def oids_needed(self) -> int:
        """The OIDs needed: for hidden tables, and for new storage."""
        return sum(table.oids_needed for table in self.tables)

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors."""
        fresh_oids = iter(numbers)
        objects: dict[int, Descriptor | None] = {
            child.oid: replace(child, version=child.version + 1) for child in self.children
        }
        for move in self.tables:
            table = move.table
            if move.hidden is not None:
                hidden = old_rows(table, move.hidden, next(fresh_oids))
                objects[hidden.oid] = hidden
                # The steps encode each row anew, with all of its columns.
                columns = tuple(replace(column, missing=None) for column in table.columns)
                table = _with_new_storage(replace(table, columns=columns), fresh_oids)
            elif move.is_online:
                table = _with_new_storage(table, fresh_oids)
            distribution = self._distribution(move.column)
            objects[table.oid] = replace(
                table, version=table.version + 1, distribution=distribution
            )
        if unit := self.unit:
            home = None if unit.home else self.first_set
            objects |= updated(replace(unit, home=home)).objects
        return with_marked_parents(Decision(objects, self._warnings()), self.related)

    def _warnings(self) -> tuple[Notice, ...]:
        if not isinstance(self.target, ShardRequest):
            return ()
        if self.unit:
            return self.target.warnings(f'the home of "{self.unit.name}"')
        if self.tables:
            return self.target.warnings(f'each shard of table "{self.tables[0].table.name}"')
        return ()

    def _distribution(self, column: int) -> Sharding | Reference | None:
        if not isinstance(self.target, ShardRequest):
            return self.target
        assert self.first_set is not None, "shards are placed before the change is decided"
        return Sharding(column, self.first_set, self.target.count, self.target.splits)


def distribute(
    moves: tuple[Mapping[str, Any], ...],
    target: ShardRequest | Reference | None,
    existing: tuple[Table, ...],
    *,
    related: tuple[Table, ...] = (),
    schema: Namespace | None = None,
    database: Database | None = None,
) -> Distribute:
    """Return the change of the first tables of `existing`, each with the fields of its move."""
    pairs = zip(moves, existing, strict=False)
    tables = tuple(call(Redistributed, move, table=table) for move, table in pairs)
    children = existing[len(moves) :]
    return Distribute(tables, target, children=children, unit=schema or database, related=related)


def old_rows(table: Table, name: str, oid: int) -> Table:
    """Return a hidden table or sequence that points at the current storage of `table`."""
    return Table(
        oid,
        1,
        table.storage_id,
        table.colocation,
        table.schema,
        name,
        tuple(replace(column, default=None) for column in table.columns),
        table.primary_key,
        table.primary_key_name,
        sequence=table.sequence and replace(table.sequence, owner=None),
        distribution=table.sharding,
    )


def _with_new_storage(table: Table, fresh_oids: Iterator[int]) -> Table:
    return replace(
        table,
        storage_id=next(fresh_oids),
        indexes=tuple(replace(index, storage_id=next(fresh_oids)) for index in table.indexes),
    )


def check_drop(table: Table, attnum: int) -> None:
    """Raise `NotSupported` if a column that is to be dropped is the distribution column."""
    if table.sharding and table.sharding.column == attnum:
        name = table.columns[attnum - 1].name
        message = f'cannot drop distribution column "{name}" of table "{table.name}"'
        raise AbsentFeature(message, hint=_UNDISTRIBUTE)


def hash_family(type_oid: int) -> frozenset[int]:
    """Return the types whose values hash like equal ones of this type."""
    return next((family for family in _HASH_FAMILIES if type_oid in family), frozenset({type_oid}))


def check_new_type(table: Table, attnum: int, type_oid: int) -> None:
    """Raise `NotSupported` if the new type would change the distribution column's hashes."""
    column = table.columns[attnum - 1]
    hashes_alike = type_oid in hash_family(column.type_oid)
    if table.sharding and table.sharding.column == attnum and not hashes_alike:
        description = f'distribution column "{column.name}" of table "{table.name}"'
        detail = "Values of the new type would belong to other shards."
        raise AbsentFeature(
            f"cannot change the type of {description}", detail=detail, hint=_UNDISTRIBUTE
        )


def check_primary_key(table: Table, key: Sequence[int]) -> None:
    """Raise `NotSupported` for a primary key without the distribution column."""
    if table.sharding and not table.sharding.is_home and table.sharding.column not in key:
        name = table.columns[table.sharding.column - 1].name
        raise AbsentFeature(
            f'cannot add this primary key to distributed table "{table.name}"',
            detail=f'The key does not contain the distribution column "{name}".',
            hint="Add the column to the key, or use a UNIQUE constraint instead.",
        )
