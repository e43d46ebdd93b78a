"""The statements that apply a published table's changes to its local table.

Columns are matched by name. Values travel as text: in COPY, as parameters, or as one array for each
column. A statement that does not find all of its rows raises `SqlError`.
"""

from collections.abc import Callable, Hashable, Sequence
from operator import itemgetter
from string.templatelib import Template

from phantomdb.base.errors import Refused
from phantomdb.base.quoting import quote_identifier
from phantomdb.base.sql_templates import join
from phantomdb.logical.pgoutput import NULL, UNCHANGED, Change, Relation, Row
from phantomdb.logical.subscriber.connection import Connection, SqlError
from phantomdb.logical.subscriber.tables import LocalTable

#: Separators that no text has, so that many values are escaped in one pass.
_FIELD, _LINE = b"\xfd", b"\xfc"
_COPY_ESCAPES = (
    (b"\\", b"\\\\"),
    (b"\t", b"\\t"),
    (b"\n", b"\\n"),
    (b"\r", b"\\r"),
    (NULL, b"\\N"),
    (_FIELD, b"\t"),
    (_LINE, b"\n"),
)
#: Common types of keys, which have arrays and `=`. Such a comparison can select an index or shard.
_SCALARS = frozenset(
    {"smallint", "integer", "bigint", "numeric", "text", "character varying", "bpchar", "uuid"}
    | {"bytea", "date", "timestamp without time zone", "timestamp with time zone"}
)


def _array(values: Sequence[bytes]) -> bytes:
    escaped = _FIELD.join(values).replace(b"\\", b"\\\\").replace(b'"', b'\\"')
    return (b'{"' + escaped.replace(_FIELD, b'","') + b'"}').replace(b'"' + NULL + b'"', b"NULL")


class Target:
    """A local table, with its columns in the source's order."""

    def __init__(self, db: Connection, table: LocalTable, relation: Relation) -> None:
        """Raises `Refused` if the table lacks a published column, or has a refused trigger."""
        if table.refused_triggers:
            kind, name = table.refused_triggers[0]
            trigger = f"{kind} trigger {quote_identifier(name)}"
            raise Refused(f"{trigger} is not supported with ENABLE REPLICA or ALWAYS")
        self._db = db
        self.table = table
        self._names = [column.name for column in relation.columns]
        writable = table.writable(self._names)
        self._columns = [table.columns[name] for name in self._names]
        self._written = [at for at, column in enumerate(self._columns) if not column.is_generated]
        self._copy_target = table.with_columns(writable)
        #: More terms for an UPDATE's condition. A cast to a column's former type could round a
        #: value, so it then finds no row, and the worker tries again with the new definition.
        self._type_checks = join(
            "",
            (
                t" AND pg_typeof(t.{ours.name:i})::oid = {ours.type_oid:l}"
                for ours, theirs in zip(self._columns, relation.columns, strict=True)
                if ours.type_oid != theirs.type_oid
            ),
        )

        identity = [column.name for column in relation.columns if column.is_key]
        unique = next((key for key in table.keys if set(key) <= set(identity)), None)
        self._key = [self._names.index(name) for name in unique or identity]
        #: Returns a row's key. It is `None` if several rows may have one replica identity.
        self.key_of: Callable[[Row], Hashable] | None = itemgetter(*self._key) if unique else None

    def shown_key(self, change: Change) -> str:
        """Return the key of a change's row for a message, or the whole row if it has none."""
        row = change.old or change.new or []
        shown = self._key or range(len(row))
        values = b", ".join(row[at] for at in shown).replace(NULL, b"null")
        return f"({', '.join(self._names[at] for at in shown)})=({values.decode(errors='replace')})"

    def insert(self, rows: Sequence[Row]) -> None:
        """Insert rows."""
        if len(self._written) < len(self._columns):
            rows = [[row[at] for at in self._written] for row in rows]
        lines = _LINE.join(map(_FIELD.join, rows)) + _LINE
        if UNCHANGED in lines:
            # A row filter turns an UPDATE into an INSERT when a row begins to pass it.
            message = "the publisher has left out a large value; it needs REPLICA IDENTITY FULL"
            raise SqlError(message, "55000")
        for raw, escaped in _COPY_ESCAPES:
            lines = lines.replace(raw, escaped)
        self._db.copy_in(self._copy_target, [lines])

    def update(self, rows: Sequence[Row]) -> None:
        """Replace rows with distinct keys, with a statement for each set of changed columns."""
        every = tuple(at for at in self._written if at not in self._key)
        groups: dict[tuple[int, ...], list[Row]] = {}
        for row in rows:
            sent = tuple(at for at in every if row[at] != UNCHANGED) if UNCHANGED in row else every
            groups.setdefault(sent, []).append(row)

        for sent, group in groups.items():
            used = [*self._key, *sent]
            matches = join(" AND ", (t"t.{self._names[at]:i} = u.c{at:l}" for at in self._key))
            # The join alone would not tell the planner which shards and rows to read.
            self._write_many(
                t"UPDATE {self.table.own_rows:q} t"
                t" SET {self._assignments({at: t'u.c{at:l}' for at in sent}):q}"
                t" FROM ({self._unnested(used):q}) u"
                t" WHERE {matches:q} AND {self._any_key():q}{self._type_checks:q}",
                used,
                group,
            )

    def delete(self, rows: Sequence[Row]) -> None:
        """Delete rows with distinct keys."""
        statement = t"DELETE FROM {self.table.own_rows:q} t WHERE {self._any_key():q}"
        self._write_many(statement, self._key, rows)

    def apply(self, change: Change) -> None:
        """Apply one change of any kind."""
        new = change.new or []
        if change.verb == "INSERT":
            self.insert([new])
            return

        old = change.old or new
        parameters: list[bytes | None] = []
        condition = self._one_row(old, parameters)
        key_parameters = parameters.copy()
        statement = t"DELETE FROM {self.table.own_rows:q} t"
        if change.verb == "UPDATE":
            condition += self._type_checks
            values = {}
            for at in self._written:
                # As in PostgreSQL, a trigger's UPDATE OF counts each column that is sent.
                is_set = at not in self._key or new[at] != old[at] or self.table.triggers
                if new[at] != UNCHANGED and is_set:
                    parameters.append(None if new[at] == NULL else new[at])
                    sql_type = Template(self._columns[at].unbounded_type)
                    values[at] = t"${len(parameters):l}::text::{sql_type:q}"
            statement = t"UPDATE {self.table.own_rows:q} t SET {self._assignments(values):q}"

        if not self._db.run(t"{statement:q} WHERE {condition:q}", *parameters):
            # A BEFORE trigger may have skipped the row.
            query = t"SELECT 1 FROM {self.table.own_rows:q} t WHERE {condition:q}"
            if not (self.table.triggers and self._db.query(query, *key_parameters)):
                raise _missing_row()

    def _one_row(self, row: Row, parameters: list[bytes | None]) -> Template:
        """Return a condition for one row with this identity, and add its parameters."""
        terms = []
        for at in self._key:
            column = self._columns[at]
            if row[at] == NULL:
                # A composite value whose fields are all NULL passes IS NULL, but has a text.
                terms.append(t"t.{column.name:i}::text IS NULL")
                continue
            parameters.append(row[at])
            value = t"${len(parameters):l}::text::{Template(column.type):q}"
            if self.key_of or column.unbounded_type in _SCALARS:
                terms.append(t"t.{column.name:i} = {value:q}")
            if not self.key_of:
                # Some types have no `=`, and others ignore differences, as in 1.0 and 1.00.
                terms.append(t"concat(t.{column.name:i}) = concat({value:q})")
                # `concat` turns NULL into an empty text, which a value can have too.
                terms.append(t"t.{column.name:i}::text IS NOT NULL")
        condition = join(" AND ", terms)
        if self.key_of:
            return condition
        first = t"SELECT t.ctid FROM {self.table.own_rows:q} t WHERE {condition:q} LIMIT 1"
        return t"{condition:q} AND t.ctid = ({first:q})"

    def _assignments(self, values: dict[int, Template]) -> Template:
        """Return a SET list. An UPDATE that changes nothing must still find its row."""
        first = self._written[0]
        values = values or {first: t"t.{self._names[first]:i}"}
        return join(", ", (t"{self._names[at]:i} = {value:q}" for at, value in values.items()))

    def _unnested(self, used: Sequence[int]) -> Template:
        """Return a query for the rows whose columns are the first parameters."""
        casts = []
        for at in used:
            column = self._columns[at]
            sql_type = Template(column.type if at in self._key else column.unbounded_type)
            casts.append(t"c{at:l}::{sql_type:q}")
        arrays = join(", ", (t"${number + 1:l}::text[]" for number in range(len(used))))
        names = join(", ", (t"c{at:l}" for at in used))
        return t"SELECT {join(', ', casts):q} FROM unnest({arrays:q}) a({names:q})"

    def _any_key(self) -> Template:
        """Return a condition for the rows whose keys are the first parameters."""
        first, *others = key = [self._columns[at] for at in self._key]
        if not others and first.unbounded_type in _SCALARS:
            return t"t.{first.name:i} = ANY ($1::text[]::{Template(first.unbounded_type):q}[])"
        columns = join(", ", (t"t.{column.name:i}" for column in key))
        return t"({columns:q}) IN ({self._unnested(self._key):q})"

    def _write_many(self, statement: Template, used: Sequence[int], rows: Sequence[Row]) -> None:
        columns = list(zip(*rows, strict=True))
        if self._db.run(statement, *(_array(columns[at]) for at in used)) != len(rows):
            raise _missing_row()


def _missing_row() -> SqlError:
    return SqlError("the row does not exist", "P0002")
