"""Creates, changes and drops the tables of indexes, by SQL."""

from collections.abc import Callable, Iterator

import trio

from phantomdb.base.errors import Conflict, PhantomError
from phantomdb.base.quoting import quote_identifier
from phantomdb.base.retries import CONFLICT
from phantomdb.base.world import Random
from phantomdb.core.sql.pool import SUPERUSER
from phantomdb.server.search import values
from phantomdb.server.search.errors import SearchError, illegal
from phantomdb.server.search.indexes.catalog import SCHEMA, Catalog, Index, table_name
from phantomdb.server.search.indexes.mapping import Definition
from phantomdb.server.search.indexes.sessions import ATTEMPTS, Sessions
from phantomdb.server.search.values import Json

#: SQL's names have 63 bytes, and the primary key's name is the table's with one more.
NAME_BYTES_MAX = 62
SHARDS_MAX = 256
REPLICAS_MAX = 4
_DEFAULTS = {"number_of_shards": "1", "number_of_replicas": "2"}
_FORBIDDEN = frozenset('\\/*?"<>| ,#:')
_NO_SCHEMA, _DUPLICATE_SCHEMA, _DUPLICATE_TABLE = "3F000", "42P06", "42P07"
_RETRY_S = 0.02
_COLUMNS = """_id text, _source json NOT NULL,
    _version int8 NOT NULL DEFAULT 1, _seq_no int8 NOT NULL DEFAULT 0"""


def check_name(name: str) -> None:
    """Raise a 400 unless a new index may have this name."""
    if name != name.lower():
        why = "must be lowercase"
    elif _FORBIDDEN.intersection(name) or not name.isprintable():
        why = f"must not contain the following characters [{''.join(sorted(_FORBIDDEN))}]"
    elif name in ("", ".", "..") or name.startswith(("_", "-", "+")):
        why = "must not be empty, '.' or '..', or start with '_', '-' or '+'"
    elif len(name.encode()) > NAME_BYTES_MAX:
        why = f"must not be longer than {NAME_BYTES_MAX} bytes"
    else:
        return
    reason = f"Invalid index name [{values.shown(name)}], {why}"
    raise SearchError(400, "invalid_index_name_exception", reason)


def read_settings(given: object) -> Json:
    """Return the settings of a request by their flat names, with strings as values."""
    settings: Json = {}
    for name, value in _flattened(given):
        match name:
            case "number_of_shards":
                settings[name] = str(values.integer(value, name, 1, SHARDS_MAX))
            case "number_of_replicas":
                settings[name] = str(values.integer(value, name, 0, REPLICAS_MAX))
            case "refresh_interval":
                settings[name] = values.text("1s" if value is None else value, name)
                if settings[name] != "-1":
                    values.duration_ms(settings[name], name)
            case _:
                raise illegal(f"unknown or unsupported setting [index.{values.shown(name)}]")
    return settings


def _flattened(given: object) -> Iterator[tuple[str, object]]:
    for name, value in values.members(given, "settings").items():
        inner = values.members(value, name) if name == "index" else {name: value}
        yield from ((key.removeprefix("index."), it) for key, it in inner.items())


def _literal(text: str) -> str:
    return "E'" + text.replace("\\", "\\\\").replace("'", "''") + "'"


class Lifecycle:
    """Runs those schema changes. Each returns once the catalog's view includes it."""

    def __init__(self, catalog: Catalog, sessions: Sessions, random: Random) -> None:
        self._catalog = catalog
        self._sessions = sessions
        self._random = random
        #: Changes of one node would only conflict with each other.
        self._changing = trio.Lock()

    async def create(self, role: str, name: str, settings: Json, mappings: object) -> None:
        """Create an index that `role` owns. Raises a 400 if the name is taken."""
        check_name(name)
        definition = Definition.empty(_DEFAULTS | settings).with_mappings(mappings)
        shards, replicas = (int(definition.settings[it]) for it in _DEFAULTS)
        table, key = table_name(name), quote_identifier(f"_{name}")
        texts = [
            "BEGIN",
            # A Raft group with an even number of voters survives no more than a smaller one.
            f"SET LOCAL phantom.shard_copies = {(replicas + 1) | 1}",
            f"CREATE TABLE {table} ({_COLUMNS}, CONSTRAINT {key} PRIMARY KEY (_id))",
            f"""SELECT create_distributed_table({_literal(table)}, '_id',
                colocate_with => 'none', shard_count => {shards})""",
            f"ALTER TABLE {table} SET (phantom.search_mapping = {_literal(definition.text)})",
            "COMMIT",
        ]
        async with self._changing:
            for attempt in range(ATTEMPTS + 1):
                try:
                    async with self._sessions.session(role) as session:
                        await session.execute_many([(text, ()) for text in texts])
                    break
                except PhantomError as error:
                    if error.sqlstate == _DUPLICATE_TABLE:
                        kind, reason = "resource_already_exists_exception", "already exists"
                        raise SearchError(
                            400, kind, f"index [{name}] {reason}", index=name
                        ) from None
                    if error.sqlstate == _NO_SCHEMA and attempt < ATTEMPTS:
                        await self._create_schema(attempt)
                    else:
                        await self._back_off(error, attempt)
        await self._catalog.refresh()

    async def _create_schema(self, attempt: int) -> None:
        texts = [f"CREATE SCHEMA {SCHEMA}", f"GRANT USAGE ON SCHEMA {SCHEMA} TO PUBLIC"]
        try:
            async with self._sessions.session(SUPERUSER) as session:
                await session.execute_many([(text, ()) for text in texts])
        except PhantomError as error:
            if error.sqlstate != _DUPLICATE_SCHEMA:
                await self._back_off(error, attempt)

    async def _back_off(self, error: PhantomError, attempt: int) -> None:
        if error.sqlstate not in CONFLICT or attempt == ATTEMPTS:
            raise error
        await trio.sleep(_RETRY_S * attempt * self._random.random())

    async def get_or_create(self, role: str, name: str) -> Index:
        """Return an index, which is created with the defaults if it is missing."""
        if name not in self._catalog.indexes:
            try:
                await self.create(role, name, {}, {})
            except SearchError as error:
                await self._catalog.refresh()
                if name not in self._catalog.indexes:
                    raise error from None
        return self._catalog.get(name)

    async def drop(self, role: str, indexes: list[Index]) -> None:
        """Drop indexes with their documents, all or none."""
        if indexes:
            tables = ", ".join(it.table for it in indexes)
            await self._sessions.execute(role, f"DROP TABLE {tables}")
            await self._catalog.refresh()

    async def change(self, role: str, name: str, edit: Callable[[Definition], Definition]) -> Index:
        """Apply `edit` to the newest definition, without losing a concurrent change."""
        async with self._changing:
            for attempt in range(ATTEMPTS + 1):
                await self._catalog.refresh()
                index = self._catalog.get(name)
                changed = edit(index.definition)
                if changed.text == index.definition.text:
                    return index
                try:
                    await self._replace(role, index, changed)
                    break
                except PhantomError as error:
                    await self._back_off(error, attempt)
        await self._catalog.refresh()
        return self._catalog.get(name)

    async def _replace(self, role: str, index: Index, changed: Definition) -> None:
        """Compare and set. The commit conflicts with any change that ALTER TABLE has not seen."""
        option = f"phantom.search_mapping = {_literal(changed.text)}"
        async with self._sessions.session(role) as session:
            await session.execute_many(
                [("BEGIN", ()), (f"ALTER TABLE {index.table} SET ({option})", ())]
            )
            await self._catalog.reload()
            if self._catalog.indexes.get(index.name) is not index:
                raise Conflict(f"the mapping of [{index.name}] was changed concurrently")
            await session.execute("COMMIT")
