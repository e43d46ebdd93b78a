"""Reads the definitions of local tables."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from string.templatelib import Template
from typing import Self

from phantomdb.base.errors import Refused
from phantomdb.base.quoting import quote_identifier
from phantomdb.base.sql_templates import identifiers
from phantomdb.logical.subscriber.connection import Connection

_TABLE = """
    SELECT n.nspname, c.relname, c.relkind
    FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.oid = $1
"""
_COLUMNS = """
    SELECT a.attnum, a.attname, format_type(a.atttypid, a.atttypmod), format_type(a.atttypid, -1),
        t.oid, t.typbasetype, a.attgenerated, a.attnotnull
    FROM pg_attribute a JOIN pg_type t ON t.oid = a.atttypid
    WHERE a.attrelid = $1 AND a.attnum > 0 AND NOT a.attisdropped
"""
_TYPE = "SELECT format_type(oid, -1), typbasetype FROM pg_type WHERE oid = $1"
_KEYS = """
    SELECT indkey, indnkeyatts FROM pg_index
    WHERE indrelid = $1 AND indisunique AND indimmediate AND indisvalid AND indpred IS NULL
    ORDER BY indisreplident DESC, indisprimary DESC, indexrelid
"""
_PARTITIONS = "SELECT relid::oid FROM pg_partition_tree($1::oid::regclass)"
_TRIGGERS = "SELECT oid FROM pg_trigger WHERE tgrelid = ANY ($1::oid[]) AND tgenabled IN ('R', 'A')"
#: PostgreSQL applies changes without statements, while ours would fire a statement trigger for each
#: row. A deferrable one would fire only after several transactions.
#: In `tgtype`, 1 is FOR EACH ROW, and 28 is INSERT, DELETE or UPDATE.
_REFUSED_TRIGGERS = """
    SELECT CASE WHEN tgdeferrable THEN 'deferrable' ELSE 'statement' END, tgname FROM pg_trigger
    WHERE oid = ANY ($2::oid[])
        AND (tgdeferrable OR tgrelid = $1 AND tgtype & 1 = 0 AND tgtype & 28 <> 0)
"""


@dataclass(frozen=True, slots=True)
class LocalColumn:
    """A column. Its types are SQL text."""

    name: str
    type: str
    type_oid: int
    #: Its type without domains and limits. A cast to a limited type would cut a long value.
    unbounded_type: str
    is_generated: bool


@dataclass(frozen=True, slots=True)
class LocalTable:
    """A table of the subscribing database."""

    oid: int
    schema: str
    name: str
    is_partitioned: bool
    columns: dict[str, LocalColumn]
    #: The lists of columns that identify a row, the preferred one first.
    keys: list[list[str]]
    #: Its own OID and those of its partitions.
    family: list[str]
    #: The OIDs of their triggers that fire for replicated changes.
    triggers: set[str]
    #: The kind and the name of those that would not fire as in PostgreSQL.
    refused_triggers: list[list[str]]

    @classmethod
    def read(cls, db: Connection, oid: int) -> Self | None:
        """Return a table, unless it has been dropped."""
        if not (found := db.query(_TABLE, oid)):
            return None
        [[schema, table, kind]] = found

        columns = {}
        not_null = {}
        for row in db.query(_COLUMNS, oid):
            number, name, exact, plain, type_oid, base, generated, is_not_null = row
            unbounded = plain if base == "0" else _base_type(db, base)
            columns[name] = LocalColumn(name, exact, int(type_oid), unbounded, bool(generated))
            if is_not_null == "t":
                not_null[number] = name

        unique = [numbers.split()[: int(count)] for numbers, count in db.query(_KEYS, oid)]
        keys = [
            [not_null[number] for number in key] for key in unique if set(key) <= not_null.keys()
        ]
        family = (
            [partition for [partition] in db.query(_PARTITIONS, oid)] if kind == "p" else [str(oid)]
        )
        triggers = replica_triggers(db, family)
        refused = db.query(_REFUSED_TRIGGERS, oid, _array(triggers)) if triggers else []
        return cls(oid, schema, table, kind == "p", columns, keys, family, triggers, refused)

    @property
    def shown(self) -> str:
        """Its name in messages."""
        return f"{self.schema}.{self.name}"

    @property
    def own_rows(self) -> Template:
        """Its name in a statement that must not reach the tables that inherit from it."""
        name = self.schema, self.name
        return t"{name:i}" if self.is_partitioned else t"ONLY {name:i}"

    def writable(self, names: Sequence[str]) -> list[str]:
        """Return the published columns that are not generated here. Raises `Refused`."""
        if missing := [quote_identifier(name) for name in names if name not in self.columns]:
            raise Refused(f"the table is missing replicated columns: {', '.join(missing)}")
        if not (writable := [name for name in names if not self.columns[name].is_generated]):
            raise Refused("a table without replicated columns is not supported")
        return writable

    def with_columns(self, names: Sequence[str]) -> Template:
        """Return its name with a list of columns, for COPY."""
        return t"{self.schema:i}.{self.name:i} ({identifiers(names):q})"


def replica_triggers(db: Connection, tables: Iterable[str]) -> set[str]:
    """Return the OIDs of some tables' triggers that fire for replicated changes."""
    return {oid for [oid] in db.query(_TRIGGERS, _array(tables))}


def _array(oids: Iterable[str]) -> str:
    return "{" + ",".join(oids) + "}"


def _base_type(db: Connection, oid: str) -> str:
    [[name, base]] = db.query(_TYPE, oid)
    return name if base == "0" else _base_type(db, base)
