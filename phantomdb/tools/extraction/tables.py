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
from typing import NamedTuple, Self

from phantomdb.base.errors import PhantomError, UsageError
from phantomdb.base.quoting import quote_identifier
from phantomdb.tools.extraction import homes
from phantomdb.tools.extraction.staging import Relation, Staging, has_default_privileges
from phantomdb.tools.extraction.transfer import (
    NAME_BYTES_MAX,
    Connection,
    Server,
    Transfer,
    absent,
    check_name,
    remove_prefixes,
    taken,
)

_PART = r'"(?:[^"]|"")+"|[^\s".]+'
#: The trigger of a search index. It touches only its own row, so a copy needs it and may have it.
_COUNTING = re.compile(r"CREATE TRIGGER count_write .* EXECUTE FUNCTION es_meta\.count_write\(\)")
_CLASSES = "pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace"
_NAMES = f"""
    SELECT relname::text FROM {_CLASSES} WHERE nspname = $1
    UNION SELECT typname::text FROM pg_type t JOIN pg_namespace n ON n.oid = typnamespace
    WHERE nspname = $1"""
_TABLE = "SELECT oid FROM pg_class WHERE oid = to_regclass($1) AND relkind IN ('r', 'p')"
_PARENTS = """
    SELECT inhparent::regclass::text, relispartition
    FROM pg_inherits JOIN pg_class c ON c.oid = inhrelid WHERE inhrelid = $1::oid"""
_PARTITIONS = "SELECT relid::oid FROM pg_partition_tree($1::oid::regclass) WHERE level > 0"
#: Some tables, with their indexes and the sequences that they own.
_RELATIONS = f"""
    SELECT c.oid, nspname::text, relname::text,
        CASE lower(relkind::text) WHEN 'i' THEN 'INDEX' WHEN 's' THEN 'SEQUENCE' ELSE 'TABLE' END
    FROM {_CLASSES} WHERE c.oid = ANY($1::oid[])
        OR c.oid IN (SELECT indexrelid FROM pg_index WHERE indrelid = ANY($1::oid[]))
        OR relkind = 'S' AND c.oid IN (
            SELECT objid FROM pg_depend WHERE refobjid = ANY($1::oid[]) AND deptype IN ('a', 'i'))
    ORDER BY 1"""
#: The sequences that the defaults of some tables use, each with its owning table if it has one.
_SEQUENCES = f"""
    SELECT c.oid, nspname::text, relname::text, o.refobjid, o.deptype = 'i'
    FROM {_CLASSES} LEFT JOIN pg_depend o ON o.objid = c.oid AND o.deptype IN ('a', 'i')
        AND o.classid = 'pg_class'::regclass
    WHERE relkind = 'S' AND c.oid IN (
        SELECT refobjid FROM pg_attrdef a JOIN pg_depend d ON d.objid = a.oid
        WHERE d.classid = 'pg_attrdef'::regclass AND adrelid = ANY($1::oid[]))
    ORDER BY 1"""
#: The first column of some tables whose default uses a sequence, and its table's owner.
_USER = f"""
    SELECT nspname::text, relname::text, attname::text, pg_get_userbyid(relowner)::text
    FROM {_CLASSES} JOIN pg_attrdef a ON adrelid = c.oid
        JOIN pg_attribute ON attrelid = adrelid AND attnum = adnum
        JOIN pg_depend d ON d.objid = a.oid AND d.classid = 'pg_attrdef'::regclass
    WHERE c.oid = ANY($1::oid[]) AND refobjid = $2::oid
    ORDER BY array_position($1::oid[], c.oid), attnum LIMIT 1"""
#: The statements that drop and create each foreign key and trigger, and each statistics object,
#: whose name and schema do not follow its table.
_TIES = """
    SELECT format('DROP STATISTICS %s.%I', stxnamespace::regnamespace::text, stxname),
        pg_get_statisticsobjdef(oid)
    FROM pg_statistic_ext WHERE stxrelid = ANY($1::oid[])
    UNION ALL
    SELECT format('ALTER TABLE %s DROP CONSTRAINT %I', conrelid::regclass::text, conname),
        format('ALTER TABLE %s ADD CONSTRAINT %I %s',
            conrelid::regclass::text, conname, pg_get_constraintdef(oid))
    FROM pg_constraint WHERE contype = 'f' AND conparentid = 0 AND conrelid = ANY($1::oid[])
    UNION ALL
    SELECT format('DROP TRIGGER %I ON %s', tgname, tgrelid::regclass::text),
        pg_get_triggerdef(oid) || coalesce('; ALTER TABLE ' || tgrelid::regclass::text
            || CASE tgenabled::text WHEN 'D' THEN ' DISABLE' WHEN 'R' THEN ' ENABLE REPLICA'
                WHEN 'A' THEN ' ENABLE ALWAYS' END || ' TRIGGER ' || quote_ident(tgname), '')
    FROM pg_trigger WHERE NOT tgisinternal AND tgparentid = 0 AND tgrelid = ANY($1::oid[])"""


class Name(NamedTuple):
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

    def __str__(self) -> str:
        """Return it quoted, for SQL and for the patterns of `pg_dump`."""
        return ".".join(map(quote_identifier, self))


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
    old: Name
    new: Name
    #: A random name that needs no quotes.
    staging: str

    def check(self) -> None:
        """Refuse a name that is in use, or whose schema is missing."""
        schema = self.new.schema
        with self.target.session() as db:
            if not db.execute("SELECT 1 FROM pg_namespace WHERE nspname = $1", [schema]).fetchall():
                hint = "Create it, or name another one in --as."
                raise UsageError(f'schema "{schema}" does not exist', hint=hint)
            if self.new.name in _names(db, schema):
                raise taken(str(self.new))

    def run(self, transfer: Transfer) -> list[str]:
        """Restore the table, and return warnings."""
        database = self.target.parameters["dbname"]
        transfer.require_database(database)
        needs_staging = transfer.keeps_owners and has_default_privileges(self.target)
        staging = Staging(self.target, self.staging) if needs_staging else None
        with transfer.source.database(database).session() as db:
            found = db.execute(_TABLE, [str(self.old)]).fetchone()
            if found is None:
                raise absent(f"table {self.old}")
            warnings = self._detach(db, found[0])
            oids = [found[0], *(oid for (oid,) in db.execute(_PARTITIONS, found))]
            follows_schema = homes.follow_their_schemas(db, oids)
            warnings += self._adopt_sequences(db, oids)
            self._rename(db, oids)
            ties = db.execute(_TIES, [oids]).fetchall()
            for drop, _ in ties:
                db.execute(drop)
            creates = [create for _, create in ties] + remove_prefixes(db, oids)
            if staging:
                staging.prepare(db, _relations(db, oids))
            names = [Name(it.schema, it.name) for it in _relations(db, oids) if it.kind == "TABLE"]

        # A table that has left its schema's home gets a label, which would ask for another shard.
        labels = ["--no-security-labels"] if follows_schema else []
        transfer.dump(database, ["--strict-names", *labels, *(f"--table={it}" for it in names)])
        if staging:
            with self.target.session() as db:
                moves = homes.joining(db, *self.new, self.staging) if follows_schema else []
            staging.load(transfer, moves)
        else:
            transfer.load(self.target, "--single-transaction")
        return warnings + [it for create in creates if (it := self._add_tie(create))]

    def _detach(self, db: Connection, oid: int) -> list[str]:
        """Keep the table out of live parents. Returns warnings."""
        warnings = []
        for parent, is_partition in db.execute(_PARENTS, [oid]).fetchall():
            detach = f"ALTER TABLE {parent} DETACH PARTITION {self.old}"
            db.execute(detach if is_partition else f"ALTER TABLE {self.old} NO INHERIT {parent}")
            warnings.append(f"{self.new} is not attached to {parent}")
        return warnings

    def _adopt_sequences(self, db: Connection, oids: Sequence[int]) -> list[str]:
        """Make the tables own the sequences of their defaults, so that those are dumped too.

        Under its old name, a table keeps sharing a live sequence, so that a partition can be
        attached again without repeating its table's values. Returns warnings.
        """
        warnings = []
        for oid, schema, name, owning, is_identity in db.execute(_SEQUENCES, [oids]).fetchall():
            if owning in oids:
                continue
            sequence = Name(schema, name)
            with self.target.session() as live:
                is_live = name in _names(live, schema)
            # The sequence of an identity column cannot change its owner.
            if is_identity or (is_live and self.new == self.old):
                warnings.append(f"{self.new} draws from the live sequence {sequence}")
                continue

            # A sequence must have the schema and the owner of its table.
            [(home, table, column, role)] = db.execute(_USER, [oids, oid])
            db.execute(f"ALTER SEQUENCE {sequence} OWNED BY NONE")
            db.execute(f"ALTER SEQUENCE {sequence} OWNER TO {quote_identifier(role)}")
            free = _claim(f"{table}_{column}_seq", _names(db, schema) | _names(db, home))
            sequence = _renamed(db, "SEQUENCE", sequence, free)
            if schema != home:
                db.execute(f"ALTER SEQUENCE {sequence} SET SCHEMA {quote_identifier(home)}")
            owner = quote_identifier(home, table, column)
            db.execute(f"ALTER SEQUENCE {Name(home, free)} OWNED BY {owner}")
        return warnings

    def _rename(self, db: Connection, oids: Sequence[int]) -> None:
        """Give the tables and their parts names that are free in `target`."""
        relations = _relations(db, oids)
        schemas = {self.new.schema, *(schema for _, schema, _, _ in relations)}
        with self.target.session() as live:
            in_target = {Name(it, name) for it in schemas for name in _names(live, it)}
        used = {self.new.name}.union(*(_names(db, it) for it in schemas))
        used |= {it.name for it in in_target}

        # The parts follow the table's name: `orders_pkey` becomes `copy_pkey`.
        tables = {}
        for oid, schema, name, kind in relations:
            own = Name(schema, name)
            if self.new != self.old or own in in_target:
                suffix = name.removeprefix(f"{self.old.name}_")
                own = _renamed(db, kind, own, _claim(f"{self.new.name}_{suffix}", used))
            if kind == "TABLE":
                tables[oid] = own
        if self.new == self.old:
            return

        # The new name is free in the target, but the backup may have it.
        schema = quote_identifier(self.new.schema)
        db.execute(f"CREATE SCHEMA IF NOT EXISTS {schema}")
        if db.execute("SELECT 1 WHERE to_regclass($1) IS NOT NULL", [str(self.new)]).fetchall():
            _renamed(db, "TABLE", self.new, _claim(self.new.name, used))
        for oid, own in tables.items():
            if own.schema != self.new.schema:
                db.execute(f"ALTER TABLE {own} SET SCHEMA {schema}")
                tables[oid] = Name(self.new.schema, own.name)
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


def _relations(db: Connection, oids: Sequence[int]) -> list[Relation]:
    return [Relation(*it) for it in db.execute(_RELATIONS, [oids])]


def _names(db: Connection, schema: str) -> set[str]:
    return {name for (name,) in db.execute(_NAMES, [schema])}


def _renamed(db: Connection, kind: str, old: Name, name: str) -> Name:
    db.execute(f"ALTER {kind} {old} RENAME TO {quote_identifier(name)}")
    return Name(old.schema, name)


def _claim(wanted: str, used: set[str]) -> str:
    """Add a name like `wanted` to `used`, cut and numbered if necessary, and return it."""
    suffixes = (str(number or "") for number in count())
    encoded = wanted.encode()
    names = (encoded[: NAME_BYTES_MAX - len(it)].decode(errors="ignore") + it for it in suffixes)
    name = next(it for it in names if it not in used)
    used.add(name)
    return name
