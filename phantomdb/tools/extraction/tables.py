"""Restores one table with its partitions, indexes and sequences, in one transaction.

Foreign keys and triggers tie a table to others, which have moved on since the backup. A copy under
a new name gets none, so that it neither blocks nor changes live tables. Under its old name, a
table gets each one that still applies. All others are reported with their SQL. In the same way, a
copy gets its own copy of each sequence that it has shared with other tables. The copy of a search
index keeps the trigger that counts its writes.
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import count
from string.templatelib import Template
from typing import NamedTuple, Self

from psycopg.rows import TupleRow

from phantomdb.base.errors import PhantomError, UsageError
from phantomdb.base.quoting import quote_identifier
from phantomdb.tools.extraction import homes
from phantomdb.tools.extraction.staging import Relation, Staging, has_default_privileges
from phantomdb.tools.extraction.transfer import (
    NAME_BYTES_MAX,
    Connection,
    Server,
    Transfer,
    check_name,
    name_taken_error,
    not_in_backup_error,
    remove_prefixes,
)

_PART = r'"(?:[^"]|"")+"|[^\s".]+'
#: The trigger of a search index. It touches only its own row, so a copy needs it and may have it.
_COUNTING = re.compile(r"CREATE TRIGGER count_write .* EXECUTE FUNCTION es_meta\.count_write\(\)")
_CLASSES = t"pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace"


class RelationName(NamedTuple):
    """A relation's name."""

    schema: str
    name: str

    @classmethod
    def parse(cls, text: str, default_schema: str) -> Self:
        """Read a name as SQL does. Raises `UsageError`."""
        found = re.fullmatch(rf"(?:({_PART})\.)?({_PART})", text)
        if not found:
            hint = "Write it as in SQL: orders, shop.orders or '\"Order Lines\"'."
            raise UsageError(f"{text!r} is not a table's name", hint=hint)
        return cls(_unquoted(found[1]) if found[1] else default_schema, _unquoted(found[2]))

    @property
    def sql(self) -> Template:
        """The name as a fragment of a statement."""
        return t"{self.schema:i}.{self.name:i}"

    def __str__(self) -> str:
        """Return the quoted name, for `to_regclass` and for the patterns of `pg_dump`."""
        return quote_identifier(*self)


def _unquoted(part: str) -> str:
    is_quoted = part.startswith('"')
    name = part[1:-1].replace('""', '"') if is_quoted else part
    check_name(name)
    return name if is_quoted else name.encode().lower().decode()  # SQL folds only ASCII.


@dataclass(frozen=True, slots=True)
class TableRestore:
    """A table of the backup, and its name in the same database of `target`.

    Methods raise `PhantomError`.
    """

    target: Server
    old: RelationName
    new: RelationName
    #: A random name for temporary objects.
    staging: str

    def check(self) -> None:
        """Refuse a name that is in use, or whose schema is missing."""
        schema = self.new.schema
        with self.target.session() as db:
            if not db.execute(t"SELECT 1 FROM pg_namespace WHERE nspname = {schema}").fetchall():
                hint = "Create it, or name another one in --as."
                raise UsageError(f'schema "{schema}" does not exist', hint=hint)
            if self.new.name in _names(db, schema):
                raise name_taken_error(str(self.new))

    def run(self, transfer: Transfer) -> list[str]:
        """Restore the table, and return warnings."""
        database = self.target.parameters["dbname"]
        transfer.require_database(database)
        needs_staging = transfer.keeps_owners and has_default_privileges(self.target)
        staging = Staging(self.target, self.staging) if needs_staging else None
        with transfer.source.database(database).session() as db:
            oids = _table_and_partitions(db, self.old)
            warnings = self._detach(db, oids[0])
            follows_schema = homes.follow_their_schemas(db, oids)
            warnings += self._adopt_sequences(db, oids)
            self._rename(db, oids)
            ties = _ties(db, oids)
            for drop, _ in ties:
                db.execute(drop)
            creates = [create for _, create in ties] + remove_prefixes(db, oids)
            if staging:
                staging.prepare(db, _relations(db, oids))
            names = [
                RelationName(relation.schema, relation.name)
                for relation in _relations(db, oids)
                if relation.kind == "TABLE"
            ]

        # A table that has left its schema's home gets a label, which would ask for another shard.
        labels = ["--no-security-labels"] if follows_schema else []
        transfer.dump(database, ["--strict-names", *labels, *(f"--table={name}" for name in names)])
        if staging:
            with self.target.session() as db:
                moves = homes.move_statements(db, *self.new, self.staging) if follows_schema else []
            staging.load(transfer, moves)
        else:
            transfer.load(self.target, "--single-transaction")
        return warnings + [warning for create in creates if (warning := self._add_tie(create))]

    def _detach(self, db: Connection, oid: int) -> list[str]:
        """Keep the table out of live parents. Returns warnings."""
        warnings = []
        parents = t"""
            SELECT inhparent::regclass::text, relispartition
            FROM pg_inherits JOIN pg_class c ON c.oid = inhrelid WHERE inhrelid = {oid}::oid"""
        for parent, is_partition in db.execute(parents).fetchall():
            if is_partition:
                db.execute(t"ALTER TABLE {Template(parent):q} DETACH PARTITION {self.old.sql:q}")
            else:
                db.execute(t"ALTER TABLE {self.old.sql:q} NO INHERIT {Template(parent):q}")
            warnings.append(f"{self.new} is not attached to {parent}")
        return warnings

    def _adopt_sequences(self, db: Connection, oids: Sequence[int]) -> list[str]:
        """Make the tables own the sequences of their defaults, so that those are dumped too.

        Under its old name, a table keeps sharing a live sequence, so that a partition can be
        attached again without repeating its table's values. Returns warnings.
        """
        warnings = []
        for oid, schema, name, owning_table, is_identity in _default_sequences(db, oids):
            if owning_table in oids:
                continue
            sequence = RelationName(schema, name)
            with self.target.session() as live:
                is_live = name in _names(live, schema)
            # The sequence of an identity column cannot change its owner.
            if is_identity or (is_live and self.new == self.old):
                warnings.append(f"{self.new} draws from the live sequence {sequence}")
                continue

            # A sequence must have the schema and the owner of its table.
            table_schema, table, column, role = _first_user(db, oids, oid)
            db.execute(t"ALTER SEQUENCE {sequence.sql:q} OWNED BY NONE")
            db.execute(t"ALTER SEQUENCE {sequence.sql:q} OWNER TO {role:i}")
            free = _claim(f"{table}_{column}_seq", _names(db, schema) | _names(db, table_schema))
            sequence = _renamed(db, "SEQUENCE", sequence, free)
            if schema != table_schema:
                db.execute(t"ALTER SEQUENCE {sequence.sql:q} SET SCHEMA {table_schema:i}")
            owner = t"{table_schema:i}.{table:i}.{column:i}"
            db.execute(t"ALTER SEQUENCE {table_schema:i}.{free:i} OWNED BY {owner:q}")
        return warnings

    def _rename(self, db: Connection, oids: Sequence[int]) -> None:
        """Give the tables and their parts names that are free in `target`."""
        relations = _relations(db, oids)
        schemas = {self.new.schema, *(schema for _, schema, _, _ in relations)}
        with self.target.session() as live:
            in_target = {
                RelationName(schema, name) for schema in schemas for name in _names(live, schema)
            }
        used = {self.new.name}.union(*(_names(db, schema) for schema in schemas))
        used |= {relation.name for relation in in_target}

        # The parts follow the table's name: `orders_pkey` becomes `copy_pkey`.
        tables = {}
        for oid, schema, name, kind in relations:
            own = RelationName(schema, name)
            if self.new != self.old or own in in_target:
                suffix = name.removeprefix(f"{self.old.name}_")
                own = _renamed(db, kind, own, _claim(f"{self.new.name}_{suffix}", used))
            if kind == "TABLE":
                tables[oid] = own
        if self.new == self.old:
            return

        # The new name is free in the target, but the backup may have it.
        db.execute(t"CREATE SCHEMA IF NOT EXISTS {self.new.schema:i}")
        if db.execute(t"SELECT 1 WHERE to_regclass({str(self.new)}) IS NOT NULL").fetchall():
            _renamed(db, "TABLE", self.new, _claim(self.new.name, used))
        for oid, own in tables.items():
            if own.schema != self.new.schema:
                db.execute(t"ALTER TABLE {own.sql:q} SET SCHEMA {self.new.schema:i}")
                tables[oid] = RelationName(self.new.schema, own.name)
        _renamed(db, "TABLE", tables[oids[0]], self.new.name)

    def _add_tie(self, create: str) -> str:
        """Create a foreign key, trigger or key prefix if it applies, or else return a warning."""
        if self.new != self.old and not _COUNTING.match(create):
            return f"left out of the copy: {create}"
        try:
            with self.target.session() as db:
                db.execute(create)
        except PhantomError as error:
            return f"not restored: {create}: {error.message}"
        return ""


def _table_and_partitions(db: Connection, table: RelationName) -> list[int]:
    """Return the OID of a table, and then the OIDs of its partitions. Raises `UsageError`."""
    query = (
        t"SELECT oid FROM pg_class WHERE oid = to_regclass({str(table)}) AND relkind IN ('r', 'p')"
    )
    if (found := db.execute(query).fetchone()) is None:
        raise not_in_backup_error(f"table {table}")
    query = t"SELECT relid::oid FROM pg_partition_tree({found[0]}::oid::regclass) WHERE level > 0"
    return [found[0], *(oid for (oid,) in db.execute(query))]


def _relations(db: Connection, oids: Sequence[int]) -> list[Relation]:
    """Return some tables, with their indexes and the sequences that they own."""
    query = t"""
        SELECT c.oid, nspname::text, relname::text, CASE lower(relkind::text)
            WHEN 'i' THEN 'INDEX' WHEN 's' THEN 'SEQUENCE' ELSE 'TABLE' END
        FROM {_CLASSES:q} WHERE c.oid = ANY({oids}::oid[])
            OR c.oid IN (SELECT indexrelid FROM pg_index WHERE indrelid = ANY({oids}::oid[]))
            OR relkind = 'S' AND c.oid IN (SELECT objid FROM pg_depend
                WHERE refobjid = ANY({oids}::oid[]) AND deptype IN ('a', 'i'))
        ORDER BY 1"""
    return [Relation(*row) for row in db.execute(query)]


def _default_sequences(db: Connection, oids: Sequence[int]) -> list[TupleRow]:
    """Return the sequences that some tables' defaults use, each with its owning table if any."""
    return db.execute(t"""
        SELECT c.oid, nspname::text, relname::text, o.refobjid, o.deptype = 'i'
        FROM {_CLASSES:q} LEFT JOIN pg_depend o ON o.objid = c.oid AND o.deptype IN ('a', 'i')
            AND o.classid = 'pg_class'::regclass
        WHERE relkind = 'S' AND c.oid IN (
            SELECT refobjid FROM pg_attrdef a JOIN pg_depend d ON d.objid = a.oid
            WHERE d.classid = 'pg_attrdef'::regclass AND adrelid = ANY({oids}::oid[]))
        ORDER BY 1""").fetchall()


def _first_user(db: Connection, oids: Sequence[int], sequence_oid: int) -> TupleRow:
    """Return the first column of some tables whose default uses a sequence, and its owner."""
    [row] = db.execute(t"""
        SELECT nspname::text, relname::text, attname::text, pg_get_userbyid(relowner)::text
        FROM {_CLASSES:q} JOIN pg_attrdef a ON adrelid = c.oid
            JOIN pg_attribute ON attrelid = adrelid AND attnum = adnum
            JOIN pg_depend d ON d.objid = a.oid AND d.classid = 'pg_attrdef'::regclass
        WHERE c.oid = ANY({oids}::oid[]) AND refobjid = {sequence_oid}::oid
        ORDER BY array_position({oids}::oid[], c.oid), attnum LIMIT 1""")
    return row


def _ties(db: Connection, oids: Sequence[int]) -> list[TupleRow]:
    """Return the statements that drop and create each foreign key and trigger of some tables.

    Statistics objects are included, because their names and schemas do not follow their tables.
    """
    return db.execute(t"""
        SELECT format('DROP STATISTICS %s.%I', stxnamespace::regnamespace::text, stxname),
            pg_get_statisticsobjdef(oid)
        FROM pg_statistic_ext WHERE stxrelid = ANY({oids}::oid[])
        UNION ALL
        SELECT format('ALTER TABLE %s DROP CONSTRAINT %I', conrelid::regclass::text, conname),
            format('ALTER TABLE %s ADD CONSTRAINT %I %s',
                conrelid::regclass::text, conname, pg_get_constraintdef(oid))
        FROM pg_constraint WHERE contype = 'f' AND conparentid = 0 AND conrelid = ANY({oids}::oid[])
        UNION ALL
        SELECT format('DROP TRIGGER %I ON %s', tgname, tgrelid::regclass::text),
            pg_get_triggerdef(oid) || coalesce('; ALTER TABLE ' || tgrelid::regclass::text
                || CASE tgenabled::text WHEN 'D' THEN ' DISABLE' WHEN 'R' THEN ' ENABLE REPLICA'
                    WHEN 'A' THEN ' ENABLE ALWAYS' END || ' TRIGGER ' || quote_ident(tgname), '')
        FROM pg_trigger
        WHERE NOT tgisinternal AND tgparentid = 0 AND tgrelid = ANY({oids}::oid[])""").fetchall()


def _names(db: Connection, schema: str) -> set[str]:
    query = t"""
        SELECT relname::text FROM {_CLASSES:q} WHERE nspname = {schema}
        UNION SELECT typname::text FROM pg_type t JOIN pg_namespace n ON n.oid = typnamespace
        WHERE nspname = {schema}"""
    return {name for (name,) in db.execute(query)}


def _renamed(db: Connection, kind: str, old: RelationName, name: str) -> RelationName:
    db.execute(t"ALTER {Template(kind):q} {old.sql:q} RENAME TO {name:i}")
    return RelationName(old.schema, name)


def _claim(wanted: str, used: set[str]) -> str:
    """Add a name like `wanted` to `used`, cut and numbered if necessary, and return it."""
    suffixes = (str(number or "") for number in count())
    encoded = wanted.encode()
    names = (
        encoded[: NAME_BYTES_MAX - len(suffix)].decode(errors="ignore") + suffix
        for suffix in suffixes
    )
    name = next(name for name in names if name not in used)
    used.add(name)
    return name
