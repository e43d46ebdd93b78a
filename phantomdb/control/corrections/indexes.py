"""Rebuilds an index online, and marks the indexes that need no rebuild.

A rebuild is a CREATE INDEX CONCURRENTLY under a random name. This node decides that statement, and
puts the new storage in the place of the old index. One commit therefore swaps them, and a failure
leaves nothing behind.

The statement runs as the superuser, since an owner may lack CREATE on the schema. That lends no
rights to a routine: an index accepts only pure ones, which run without a session.
"""

from collections.abc import Sequence
from dataclasses import replace
from string.templatelib import Template

from phantomdb.base.errors import Conflict
from phantomdb.base.world import Random
from phantomdb.control.catalog.decisions import Change, Decision
from phantomdb.control.catalog.descriptors import Index, Table
from phantomdb.control.catalog.indexes import CreateIndex
from phantomdb.control.catalog.statements.reindex import Reindex
from phantomdb.control.corrections.stale import current_mark
from phantomdb.core.sql import SqlSession

_DEFINITION = "SELECT quote_ident(relname), pg_get_indexdef(oid) FROM pg_class WHERE oid = $1"


def with_marks(decision: Decision, numbers: Sequence[int]) -> Decision:
    """Mark as current the new indexes that would otherwise count as outdated.

    `numbers` has the OIDs of the new indexes.
    """
    objects = dict(decision.objects)
    for oid, table in decision.objects.items():
        if isinstance(table, Table):
            doubtful = (index for index in table.indexes if table.partition or not index.is_plain)
            new = (index.oid for index in doubtful if index.oid in numbers)
            marks = (hint for hint in map(current_mark, new) if hint not in table.hints)
            objects[oid] = replace(table, hints=(*table.hints, *marks))
    return replace(decision, objects=objects)


class Rebuilder:
    """Rebuilds one index at a time. Its node's schema changes must pass through `substitute`."""

    def __init__(self, random: Random) -> None:
        self._random = random
        #: The index and its table's version, by the name in the latest statement.
        self._latest: dict[str, tuple[Index, int]] = {}

    async def rebuild(self, db: SqlSession, table: Table, index: Index) -> None:
        """Rebuild an index. Raises `Conflict` if its table has changed, or the build's error."""
        found = (await db.execute(_DEFINITION, index.oid)).rows
        if not found:
            raise Conflict("the index was dropped concurrently")
        [[quoted_name, definition]] = found
        create, _, rest = definition.partition(f" INDEX {quoted_name} ")
        name = f"rebuild_{self._random.randbytes(16).hex()}"
        self._latest = {name: (index, table.version)}
        await db.execute(t"{Template(create):q} INDEX CONCURRENTLY {name:i} {Template(rest):q}")

    def substitute(self, change: Change) -> Change:
        """Return the replacement for a rebuild's statement, and any other change as it is."""
        if not isinstance(change, CreateIndex) or change.index.name not in self._latest:
            return change
        index, version = self._latest[change.index.name]
        table = change.existing[0]
        # After a rename, the statement's names could mean other columns or another table.
        if table is None or table.version != version or index not in table.indexes:
            raise Conflict("the table was changed concurrently")
        return Reindex([table], frozenset([index.oid]))
