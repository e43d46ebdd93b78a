"""Turns the changed rows of tables into keys."""

import json
import re
from collections.abc import Awaitable, Callable, Collection, Sequence
from dataclasses import dataclass

from phantomdb.core import Node
from phantomdb.core.pacing import Slices
from phantomdb.core.resp import Binding
from phantomdb.core.sql.pool import SUPERUSER, Pool
from phantomdb.server.admin.changes.recent import RecentChanges
from phantomdb.server.redis.store.bindings import Bindings
from phantomdb.server.redis.store.tables import HASH_BYTES

#: Calls `read_recent` in the node's control plane.
type ReadChanges = Callable[[int, dict[int, str], int | None], Awaitable[Sequence[object]]]

_DATABASE = "SELECT oid::int8 FROM pg_database WHERE datname = current_database()"
_KEY_TABLES = """
SELECT c.oid::int8, relname::text FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
 WHERE nspname = 'kv' AND relkind = 'r' AND relname ~ '^keys[0-9]+$' ORDER BY 1"""
_READS_ALL_ROWS = """
SELECT 1 FROM pg_class c, pg_roles r
 WHERE c.oid = $1::oid AND rolname = $2::text AND (rolsuper OR NOT relrowsecurity)
   AND has_schema_privilege(r.oid, c.relnamespace, 'USAGE')
   AND has_table_privilege(r.oid, c.oid, 'SELECT')"""
_INTEGER = re.compile(rb"0|-?[1-9][0-9]*")
_ANY_TEXT = re.compile(rb".*", re.DOTALL)
#: By type, the texts that SQL prints as it has read them, and that equal no other printed value.
_CANONICAL = {
    **dict.fromkeys(("smallint", "integer", "bigint", "int2", "int4", "int8"), _INTEGER),
    **dict.fromkeys(("text", "varchar", "character varying"), _ANY_TEXT),
    "uuid": re.compile(rb"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}"),
}


def is_canonical(binding: Binding, primary_key: bytes) -> bool:
    """Whether a change of the row is sure to be reported in this spelling, unlike `007`."""
    type_name = dict(binding.columns)[binding.key_column].partition("(")[0]
    return type_name in _CANONICAL and bool(_CANONICAL[type_name].fullmatch(primary_key))


@dataclass(frozen=True, slots=True)
class KeyTable:
    """A table behind keys."""

    oid: int
    name: str
    #: The prefixes that its primary keys get. A database's table has only the empty one.
    prefixes: tuple[bytes, ...] = (b"",)

    def keys_of(self, primary_key: str) -> list[bytes]:
        """Return the keys that depend on a row."""
        if self.prefixes == (b"",):
            return [bytes.fromhex(primary_key.removeprefix("\\x"))[HASH_BYTES:]]
        return [prefix + primary_key.encode() for prefix in self.prefixes]


class ChangedKeys:
    """A position in the changes of all such tables. Its reads raise `PhantomError`."""

    def __init__(self, node: Node, pool: Pool, bindings: Bindings, read: ReadChanges) -> None:
        self._node = node
        self._pool = pool
        self._bindings = bindings
        self._read = read
        self._position: int | None = None
        self._sources: list[KeyTable] = []
        #: The catalog's version at which the next two were read.
        self._catalog_version = -1
        self._database = 0
        self._key_tables: list[KeyTable] = []

    def forget_position(self) -> None:
        """Let the next read start at the present."""
        self._position = None
        self._catalog_version = -1

    async def read(self) -> dict[KeyTable, set[bytes]] | None:
        """Return the keys that have changed since the last call, or `None` if any may have."""
        sources = await self._find_sources()
        after = self._position if sources == self._sources else None
        names = {source.oid: source.name for source in sources}
        window = RecentChanges._make(await self._read(self._database, names, after))
        self._position = window.upto
        self._sources = sources
        if after is None or window.pages is None:
            return None

        changed: dict[KeyTable, set[bytes]] = {}
        async for [page] in Slices(window.pages, 1):
            at, rows = json.loads(page)
            for _ts, _row_id, old, new in rows:
                if old != new:  # A transaction locks a key by writing its row unchanged.
                    keys = sources[at].keys_of((new or old)[window.key_positions[at]])
                    changed.setdefault(sources[at], set()).update(keys)
        return changed

    async def readable_by(self, role: str, sources: Collection[KeyTable]) -> set[KeyTable]:
        """Return the tables of which a role may read every row."""
        if role == SUPERUSER or not sources:
            return set(sources)
        results = await self._pool.run(
            [(_READS_ALL_ROWS, (source.oid, role)) for source in sources]
        )
        return {source for source, result in zip(sources, results, strict=True) if result.rows}

    async def _find_sources(self) -> list[KeyTable]:
        if (version := self._node.stats()["catalog_version"]) != self._catalog_version:
            database, tables = await self._pool.run([(_DATABASE, ()), (_KEY_TABLES, ())])
            [[self._database]] = database.rows
            self._key_tables = [KeyTable(oid, name) for oid, name in tables.rows]
            self._catalog_version = version

        sources = list(self._key_tables)
        bindings = (self._bindings.bound | self._bindings.followed).values()
        for binding in {binding.table: binding for binding in bindings}.values():
            prefixes = (
                prefix.encode() for prefix in (binding.key_prefix, binding.follow_prefix) if prefix
            )
            sources.append(KeyTable(binding.table, binding.name, tuple(prefixes)))
        return sources
