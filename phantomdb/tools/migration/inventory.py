"""Lists the source's tables and sequences. Names are qualified, and quoted where necessary."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from string.templatelib import Template

from phantomdb.base.errors import UsageError
from phantomdb.tools.migration.endpoints import Endpoint

#: The relations that pg_dump writes, as `c`.
RELATIONS = t"""
    pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
    WHERE n.nspname !~ '^pg_' AND n.nspname <> 'information_schema' AND NOT EXISTS (
        SELECT FROM pg_depend
        WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e')"""
NAME = t"format('%I.%I', n.nspname, c.relname)"
KIND = "SELECT relkind::text FROM pg_class WHERE oid = to_regclass($1)"
_COLUMNS = t"FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped"
_IDENTITY_INDEX = t"""
    FROM pg_index WHERE indrelid = c.oid AND indisvalid AND indimmediate
        AND CASE c.relreplident WHEN 'd' THEN indisprimary WHEN 'i' THEN indisreplident END"""
_SEQUENCES = t"SELECT {NAME:q} FROM {RELATIONS:q} AND c.relkind = 'S' ORDER BY 1"
_TABLE_OID = "SELECT oid FROM pg_class WHERE oid = to_regclass($1) AND relkind IN ('r', 'p')"

#: The last value of each sequence, and whether that value was used.
type Sequences = dict[str, tuple[int, bool]]


@dataclass(frozen=True, slots=True)
class Table:
    """A table that stores rows, such as a partition, but not a partitioned table."""

    oid: int
    name: str
    columns: list[str]
    #: The columns that are not generated.
    written_columns: list[str]
    estimated_rows: int
    is_unlogged: bool
    has_replica_identity: bool
    #: The clause of REPLICA IDENTITY, for a table that has no usable one.
    identity_clause: str
    #: Whether its replica identity, or else its whole row, has a generated column.
    has_generated_identity: bool

    @property
    def sql(self) -> Template:
        """Its name, as a fragment of a statement."""
        return Template(self.name)

    @property
    def obstacle(self) -> str:
        """Why the table cannot be streamed, if so."""
        if self.is_unlogged:
            return "it is unlogged"
        # PostgreSQL 18 would refuse its updates, and earlier versions would send incomplete keys.
        if self.has_generated_identity:
            return "its replica identity would have a generated column"
        return "" if self.columns else "it has no columns"

    @property
    def needs_identity(self) -> bool:
        """Whether publishing the table would make its updates and deletes fail."""
        return not (self.obstacle or self.has_replica_identity)


def tables(source: Endpoint, skipped: Sequence[int]) -> list[Table]:
    """Return the tables, except for `skipped` and their partitions."""
    oids = t"{list(skipped)}::oid[]"
    query = t"""
        SELECT c.oid, {NAME:q},
            ARRAY(SELECT quote_ident(attname) {_COLUMNS:q} ORDER BY attnum),
            ARRAY(SELECT quote_ident(attname) {_COLUMNS:q} AND attgenerated = '' ORDER BY attnum),
            greatest(c.reltuples, 0)::int8,
            c.relpersistence = 'u',
            c.relreplident = 'f' OR EXISTS (SELECT {_IDENTITY_INDEX:q}),
            CASE c.relreplident WHEN 'n' THEN 'NOTHING' ELSE 'DEFAULT' END,
            EXISTS (SELECT {_COLUMNS:q} AND attgenerated <> ''
                AND coalesce((SELECT attnum = ANY (indkey) {_IDENTITY_INDEX:q}), true))
        FROM {RELATIONS:q} AND c.relkind = 'r' AND c.oid <> ALL ({oids:q})
            AND NOT EXISTS (SELECT FROM pg_partition_ancestors(c.oid) WHERE relid = ANY ({oids:q}))
        ORDER BY 2"""
    found = [Table(*row) for row in source.run(query)]
    if source.is_phantomdb:  # A cluster logs every table, and can publish it by name.
        return [replace(table, is_unlogged=False) for table in found]
    return found


def table_oids(source: Endpoint, names: Sequence[str]) -> list[int]:
    """Look up the tables that a user has named. The default schema is `public`."""
    oids = set()
    with source.transaction():
        source.run("SET LOCAL search_path = public")
        for name in names:
            found = source.run(_TABLE_OID, name)
            if not found:
                raise UsageError(f"the source has no table {name}")
            oids.add(found[0][0])
    return sorted(oids)


def sequences(source: Endpoint) -> Sequences:
    """Read all sequences."""
    return {
        name: source.run(t"SELECT last_value, is_called FROM {Template(name):q}")[0]
        for (name,) in source.run(_SEQUENCES)
    }


def identity(source: Endpoint) -> str:
    """Return a text that identifies the database, under whatever address."""
    [(system, database)] = source.run(
        "SELECT system_identifier, oid FROM pg_control_system(), pg_database"
        " WHERE datname = current_database()"
    )
    return f"{system}/{database}"
