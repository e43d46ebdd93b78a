"""The soak test's schema changes: it moves, splits and indexes the tables that other loads write.

A change that is acknowledged must show through another node, and one that is refused must leave no
trace. The other loads' checks show whether it has kept their rows.
"""

from dataclasses import dataclass, field
from functools import partial

import psycopg
from kit.cluster.nodes import session
from kit.soak.batches import CODE_INDEX
from kit.soak.notes import META_INDEX
from kit.soak.sql import SqlLoad, StagedLoad, as_owner, has_index
from kit.transactions.bank import REFUSALS
from kit.transactions.steady import settled

#: The errors of a change that an earlier one with an unknown outcome has overtaken.
_OVERTAKEN = frozenset({"42P16", "55000", "42P07", "42704"})


@dataclass
class Distribution:
    """A table's distribution column and shard count; `None` while it is local."""

    table: str
    choices: tuple[tuple[str, int] | None, ...]
    load: StagedLoad | None = None
    cascades: bool = False
    possible: set = field(default_factory=set)

    def read(self, db):
        query = "SELECT distribution_column, shard_count FROM citus_tables WHERE table_name = "
        return db.execute(f"{query}'{self.table}'::regclass").fetchone()

    def statement(self, old, new) -> str:
        if new is None:
            return f"SELECT undistribute_table('{self.table}')"
        arguments = f"'{self.table}', '{new[0]}', shard_count => {new[1]}"
        if old is None:
            return f"SELECT create_distributed_table_concurrently({arguments})"
        return (
            f"SELECT alter_distributed_table({arguments}, cascade_to_colocated => {self.cascades})"
        )


class Split(Distribution):
    """A table with two shards, or with four once a tenant has its own."""

    def statement(self, old, new) -> str:
        if new > old:
            return f"SELECT isolate_tenant_to_new_shard('{self.table}', 7)"
        options = f"shard_count => {new[1]}, colocate_with => 'none'"
        return f"SELECT alter_distributed_table('{self.table}', {options})"


@dataclass
class Home:
    """Whether a schema has a home."""

    schema: str
    load = None
    choices = (True, False)
    possible: set = field(default_factory=set)

    def read(self, db):
        query = f"SELECT FROM citus_schemas WHERE schema_name::text = '{self.schema}'"
        return db.execute(query).rowcount == 1

    def statement(self, _old, new) -> str:
        return f"SELECT citus_schema_{'' if new else 'un'}distribute('{self.schema}')"


@dataclass
class Index:
    """Whether an index exists."""

    name: str
    definition: str
    load: StagedLoad
    choices = (True, False)
    possible: set = field(default_factory=set)

    def read(self, db):
        return has_index(db, self.name)

    def statement(self, _old, new) -> str:
        if new:
            return f"CREATE INDEX CONCURRENTLY {self.name} ON {self.definition}"
        return f"DROP INDEX {self.name}"


def shapes_of(notes: StagedLoad, batches: StagedLoad) -> list[Distribution | Home | Index]:
    """Return all that `ReshapeLoad` changes."""
    return [
        Distribution("notes", (("tenant", 2), ("id", 3), ("id", 4), None), notes),
        Distribution("readings", (("line", 2), ("line", 4), ("batch", 3), None), batches),
        Split("routes", (("id", 2), ("id", 4))),
        Home("depot"),
        Distribution("kv.keys0", (("id", 1), ("id", 2)), cascades=True),
        Distribution("accounts", (("id", 4), ("id", 6))),
        Distribution("es.soak", (("_id", 2), ("_id", 3))),
        Index(META_INDEX, "notes_open USING gin (meta)", notes),
        Index(CODE_INDEX, "readings (code)", batches),
    ]


class ReshapeLoad(SqlLoad):
    """Each step makes the next shape take another of its choices."""

    name = "changes"
    pause_s = 0.5
    #: A move catches up ten times if each round finds a new batch, so it outlasts ten bulk loads.
    statement_s = 150

    def __init__(self, node, shapes) -> None:
        super().__init__()
        self._shapes = shapes
        self.is_changing = False
        with session(node) as db:
            for shape in shapes:
                shape.possible = {shape.read(db)}

    def step(self, number, writer, reader):
        shape = self._shapes[(number - 1) % len(self._shapes)]
        db = as_owner(self.session(writer))
        old = self._read(shape, db)
        new = self.draw.choice([it for it in shape.choices if it != old])
        self.is_changing = True
        try:
            db.execute(shape.statement(old, new))
        except psycopg.Error as error:
            if error.sqlstate in _OVERTAKEN and len(shape.possible) > 1:
                return
            if error.sqlstate not in REFUSALS:
                shape.possible.add(new)
            error.add_note(shape.statement(old, new))
            raise
        finally:
            self.is_changing = False
        shape.possible = {new}
        self.acknowledged.add(number)
        self._read(shape, as_owner(self.session(reader)))
        if shape.load:
            # The next change may rebuild the storage, and so hide a fault from the audit.
            shape.load.check(self.session(reader))

    def _read(self, shape, db):
        found = shape.read(db)
        assert found in shape.possible, f"the catalog has {found} for {shape}"
        return found

    def audit(self, nodes):
        for node in nodes:
            with session(node) as db:
                for shape in self._shapes:
                    settled(partial(self._read, shape, db))
