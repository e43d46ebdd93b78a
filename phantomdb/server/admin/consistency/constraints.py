"""Builds the queries that count the violations of a table's constraints.

Each is one statement, so it reads one snapshot, and spills like any other join or aggregate.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field
from string.templatelib import Template

from phantomdb.base.errors import Corrupted
from phantomdb.base.sql_templates import join, render_text
from phantomdb.control.catalog.descriptors import MATCH_FULL, NOT_VALID, ForeignKey, Index, Table
from phantomdb.server.admin.consistency.snapshot import Snapshot

_FLOAT8 = 701
_TIMESTAMPTZ = 1184
#: A foreign key converts values to these referenced types, where `=` might convert the other side.
_CASTS = {19: t"name", 25: t"text", 700: t"float4", 1042: t"bpchar", 1043: t"text"}
_UNCHECKED = "Writes skip this check if triggers are disabled, or under session_replication_role."


@dataclass(frozen=True, slots=True)
class Constraint:
    """A constraint's query. Two are equal if they test the same, whatever else has changed."""

    oid: int
    is_foreign_key: bool
    object: str
    query: str
    #: The words for the violations that the query counts.
    counted: str
    hint: str
    #: The versions of the descriptors from which the query was built.
    versions: tuple[int, ...] = field(compare=False)
    #: Why the query cannot be used, if so.
    obstacle: str = ""
    #: Whether `query` returns the text of another, which has a row if there is any violation.
    is_indirect: bool = False


def schema_of(table: Table) -> tuple[str, int | None]:
    """Return the name of a table's schema, and the OID of its database unless that is the first."""
    schema, _, database = table.schema.partition("\1")
    return schema, int(database) if database else None


async def constraints_of(
    snapshot: Snapshot, table: Table, only: int | None = None
) -> list[Constraint]:
    """Return the valid foreign keys, deferrable keys and exclusions. `only` selects one OID."""
    indexes = () if table.partitioning else table.indexes
    deferrable = (index for index in indexes if index.deferrable and not index.exclusion)
    found = [_unique_key(table, index) for index in deferrable if only in (None, index.oid)]
    found += [
        _exclusion(table, index)
        for index in indexes
        if index.exclusion and only in (None, index.oid)
    ]

    # One join at the partitioned table covers all partitions, and reads the referenced table once.
    keys = [key for key in _valid_keys(table) if only in (None, key.oid)]
    if keys and table.partition and (above := await snapshot.table(table.partition[0])):
        covered = [_meaning(above, key) for key in _valid_keys(above)]
        keys = [key for key in keys if _meaning(table, key) not in covered]

    for key in keys:
        parent = await snapshot.table(key.parent)
        if parent is None:
            raise Corrupted(f'foreign key "{key.name}" references a table that does not exist')
        found.append(_foreign_key(table, key, parent))
    return found


def _valid_keys(table: Table) -> list[ForeignKey]:
    # A branch references one partition, while most rows have their parents in the others.
    return [
        foreign_key
        for foreign_key in table.foreign_keys
        if not (foreign_key.branch or foreign_key.flags & NOT_VALID)
    ]


def _meaning(table: Table, key: ForeignKey) -> object:
    columns = render_text(_columns(table, key.columns))
    return columns, key.parent, key.parent_columns, key.flags & MATCH_FULL


def _source(table: Table) -> Template:
    """A constraint covers a table's partitions, but not its children by INHERITS."""
    name = schema_of(table)[0], table.name
    return t"{name:i}" if table.partitioning else t"ONLY {name:i}"


def _columns(table: Table, numbers: Sequence[int]) -> Template:
    return join(", ", (t"c.{table.columns[number - 1].name:i}" for number in numbers))


def _foreign_key(child: Table, key: ForeignKey, parent: Table) -> Constraint:
    matches = []
    obstacle = ""
    for number, parent_number in zip(key.columns, key.parent_columns, strict=True):
        own = child.columns[number - 1]
        referenced = parent.columns[parent_number - 1]
        if (own.type_oid == _TIMESTAMPTZ) != (referenced.type_oid == _TIMESTAMPTZ):
            obstacle = "its matches depend on the time zone of each writer"
        match = t"p.{referenced.name:i} = c.{own.name:i}"
        if own.type_oid not in (referenced.type_oid, _FLOAT8) and referenced.type_oid in _CASTS:
            match += t"::{_CASTS[referenced.type_oid]:q}"
        # Two collations would conflict, though all agree on equality.
        matches.append(match if own.collation == referenced.collation else t'{match:q} COLLATE "C"')

    # MATCH SIMPLE exempts a row with any NULL, and MATCH FULL one with only NULLs.
    nulls_max = len(key.columns) - 1 if key.flags & MATCH_FULL else 0
    columns = _columns(child, key.columns)
    orphans = (
        t"FROM {_source(child):q} c WHERE num_nulls({columns:q}) <= {nulls_max:l}"
        t" AND NOT EXISTS (SELECT FROM {_source(parent):q} p WHERE {join(' AND ', matches):q})"
    )
    return Constraint(
        key.oid,
        is_foreign_key=True,
        object=f"foreign key {key.name}",
        query=render_text(t"SELECT count(*) {orphans:q}"),
        counted=f"rows without a parent in {parent.name}",
        hint=f"{_UNCHECKED} List the rows with: {render_text(t'SELECT * {orphans:q}')}",
        versions=(child.version, parent.version),
        obstacle=obstacle,
    )


def _unique_key(table: Table, index: Index) -> Constraint:
    """The index of a deferrable key has room for duplicates, so its entries do not show them."""
    columns = _columns(table, [number for number, _ in index.keys])
    where = t"" if index.nulls_are_equal else t" WHERE num_nulls({columns:q}) = 0"
    repeated = t"FROM {_source(table):q} c{where:q} GROUP BY {columns:q} HAVING count(*) > 1"
    return Constraint(
        index.oid,
        is_foreign_key=False,
        object=f"constraint {index.name}",
        query=render_text(t"SELECT count(*) FROM (SELECT 1 {repeated:q}) repeated"),
        counted="duplicate keys",
        hint=f"List the keys with: {render_text(t'SELECT {columns:q} {repeated:q}')}",
        versions=(table.version,),
    )


def _exclusion(table: Table, index: Index) -> Constraint:
    """The core has the query, with which it also validates a new constraint."""
    query = render_text(t"SELECT phantom.conflict_query({index.oid:l})")
    return Constraint(
        index.oid,
        is_foreign_key=False,
        object=f"constraint {index.name}",
        query=query,
        counted="conflicting pairs of rows, at least",
        hint=f"Show one in psql with: {query} \\gexec",
        versions=(table.version,),
        is_indirect=True,
    )
