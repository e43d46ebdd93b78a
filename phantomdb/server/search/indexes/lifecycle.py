"""Creates, changes and drops the tables of indexes, by SQL."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import AsyncExitStack

import trio

from phantomdb.base.errors import Conflict, PhantomError
from phantomdb.base.own_schemas import OWN_PATH
from phantomdb.base.quoting import quote_identifier, quote_literal
from phantomdb.base.retries import CONFLICT
from phantomdb.base.world import Random
from phantomdb.control.catalog.search_names import META_SCHEMA, SCHEMA
from phantomdb.core.sql.pool import SUPERUSER
from phantomdb.server.search.errors import SearchError, no_index
from phantomdb.server.search.indexes import alias_callers, aliases, sharing, versions
from phantomdb.server.search.indexes.catalog import Catalog, Index, table_name
from phantomdb.server.search.indexes.mapping import Definition
from phantomdb.server.search.indexes.names import bad_name, check_name
from phantomdb.server.search.indexes.own_schemas import OwnSchemas
from phantomdb.server.search.indexes.sessions import ATTEMPTS, Sessions
from phantomdb.server.search.indexes.settings import CREATED, REPLICAS, expanded_replicas
from phantomdb.server.search.indexes.template_store import TemplateStore
from phantomdb.server.search.values import Json

_NO_SCHEMA, _DUPLICATE_TABLE = "3F000", "42P07"
_NO_TABLE, _DUPLICATE_FUNCTION = "42P01", "42723"
_RETRY_S = 0.02
_COLUMNS = """_id text, _source json NOT NULL,
    _version int8 NOT NULL DEFAULT 1, _seq_no int8 NOT NULL DEFAULT 0"""


#: Returns the new definitions of some indexes, from those of all. `None` drops an index.
type Plan = Callable[[Mapping[str, Definition]], Mapping[str, Definition | None]]


def _creating(name: str, definition: Definition, neighbour: Index | None) -> list[str]:
    shards = int(definition.settings["number_of_shards"])
    colocation = quote_literal(neighbour.table if neighbour else "none")
    table, key = table_name(name), quote_identifier(f"_{name}")
    return [
        f"SET LOCAL phantom.shard_copies = {sharing.copies_of(definition)}",
        f"CREATE TABLE {table} ({_COLUMNS}, CONSTRAINT {key} PRIMARY KEY (_id))",
        f"""SELECT create_distributed_table({quote_literal(table)}, '_id',
            colocate_with => {colocation}, shard_count => {shards})""",
        f"ALTER TABLE {table} SET (phantom.search_mapping = {quote_literal(definition.text)})",
    ]


def _changing(index: Index, new: Definition | None) -> list[str]:
    if new is None:
        return [f"DROP TABLE {index.table}"]
    texts = [f"ALTER TABLE {index.table} SET (phantom.search_mapping = {quote_literal(new.text)})"]
    if (copies := sharing.copies_of(new)) > sharing.copies_of(index.definition):
        # Other indexes may share its groups, so its rows move to new ones.
        texts += [
            f"SET LOCAL phantom.shard_copies = {copies}",
            f"""SELECT alter_distributed_table({quote_literal(index.table)},
                colocate_with => 'none', shard_count => {len(index.groups)})""",
        ]
    return texts


def changed_meanwhile(index: Index) -> Conflict:
    """Return the error for a change that was planned from an outdated definition."""
    return Conflict(f"the index [{index.name}] was changed concurrently")


def already_exists(name: str) -> SearchError:
    """Return the error for the name of a new index that is taken."""
    reason = f"index [{name}] already exists"
    return SearchError(400, "resource_already_exists_exception", reason, index=name)


class Lifecycle:
    """Runs those schema changes. Each returns once the catalog's view includes it."""

    def __init__(
        self,
        catalog: Catalog,
        sessions: Sessions,
        random: Random,
        now_ms: Callable[[], int],
        has_quorum: Callable[[int], bool],
    ) -> None:
        self._now_ms = now_ms
        self._has_quorum = has_quorum
        self._catalog = catalog
        self._sessions = sessions
        self._random = random
        self._schemas = OwnSchemas(sessions, catalog.applied_version)
        self.templates = TemplateStore(sessions, self._schemas, random)
        #: Changes of one node would only conflict with each other.
        self._changing = trio.Lock()

    def _definitions(self) -> dict[str, Definition]:
        return {name: it.definition for name, it in self._catalog.indexes.items()}

    def _neighbour_for(self, new: Definition) -> Index | None:
        return sharing.choose_neighbour(new, self._catalog.indexes.values(), self._has_quorum)

    async def define(self, name: str, parts: Json) -> Definition:
        """Return the definition that a new index would get. Raises a 400."""
        check_name("index", name)
        definition = (await self.templates.load()).define(name, parts)
        await self._catalog.confirm()
        if name in self._catalog.aliases:
            raise bad_name("index", name, "already exists as alias")
        settled = {CREATED: str(self._now_ms())}
        if (replicas := expanded_replicas(definition.settings)) is not None:
            settled[REPLICAS] = str(replicas)
        return definition.with_settings(settled)

    async def _counting(self, name: str) -> list[str]:
        """Return the statements of `versions` for a table, once their function exists."""
        for attempt in range(ATTEMPTS + 1):
            try:
                await self._schemas.ensure(META_SCHEMA)
                if not (await self._sessions.execute(SUPERUSER, versions.HAS_FUNCTION)).rows:
                    await self._sessions.execute_all(SUPERUSER, versions.CREATE_FUNCTION)
                break
            except PhantomError as error:
                if error.sqlstate != _DUPLICATE_FUNCTION:
                    await self._back_off(error, attempt)
        return versions.counting(table_name(name))

    async def count_sql_writes(self, name: str) -> None:
        """Give an index of an earlier release the trigger that its conditional writes rely on."""
        for attempt in range(ATTEMPTS + 1):
            index = self._catalog.indexes.get(name)
            if index is None or not index.predates_counting:
                return
            try:
                await self._sessions.execute_all(SUPERUSER, await self._counting(name))
            except PhantomError as error:
                if error.sqlstate != _NO_TABLE:
                    await self._back_off(error, attempt)
            await self._catalog.confirm()

    async def succeed(
        self, role: str, old: Index, retired: Definition, name: str, new: Definition
    ) -> None:
        """Create an index and change an old one, or neither. Raises `Conflict` if that is stale."""
        async with self._changing:
            if not self._catalog.is_current(old):
                raise changed_meanwhile(old)
            await self._schemas.ensure(SCHEMA)
            before = self._definitions()
            aliases.check(before | {old.name: retired, name: new}, before)
            creating = _creating(name, new, self._neighbour_for(new)) + await self._counting(name)
            try:
                await self._replace(role, {old: retired}, creating)
            except PhantomError as error:
                is_stale = error.sqlstate in (_DUPLICATE_TABLE, _NO_TABLE)
                raise (changed_meanwhile(old) if is_stale else error) from None
        await self._catalog.refresh()

    async def create(self, role: str, name: str, parts: Json) -> None:
        """Create an index that `role` owns, by its templates and the parts of a request.

        Raises a 400 if the name is taken.
        """
        definition = await self.define(name, parts)
        aliases.check((others := self._definitions()) | {name: definition}, others)
        async with self._changing:
            for attempt in range(ATTEMPTS + 1):
                await self._catalog.reload_if_changed()
                neighbour = self._neighbour_for(definition)
                texts = _creating(name, definition, neighbour) + await self._counting(name)
                try:
                    await self._schemas.ensure(SCHEMA)
                    await self._sessions.execute_all(role, texts)
                    break
                except PhantomError as error:
                    if error.sqlstate == _DUPLICATE_TABLE:
                        raise already_exists(name) from None
                    if error.sqlstate in (_NO_SCHEMA, _NO_TABLE) and attempt < ATTEMPTS:
                        await self._catalog.confirm()  # The neighbour or the schema was dropped.
                    else:
                        await self._back_off(error, attempt)
        await self._catalog.refresh()

    async def _back_off(self, error: PhantomError, attempt: int) -> None:
        if error.sqlstate not in CONFLICT or attempt == ATTEMPTS:
            raise error
        await trio.sleep(_RETRY_S * attempt * self._random.random())

    async def get_or_create(self, role: str, name: str) -> Index:
        """Return an index, which is created by its templates if it is missing."""
        if name not in self._catalog.indexes:
            try:
                await self.create(role, name, {})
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

        def plan(definitions: Mapping[str, Definition]) -> dict[str, Definition]:
            if name not in definitions:
                raise no_index(name)
            return {name: edit(definitions[name])}

        await self.change_all(role, plan)
        return self._catalog.get(name)

    async def change_all(self, role: str, plan: Plan) -> None:
        """Apply a plan to the newest definitions, all of it or nothing."""
        async with self._changing:
            for attempt in range(ATTEMPTS + 1):
                await self._catalog.confirm()
                old = self._definitions()
                changes = {
                    self._catalog.get(name): it
                    for name, it in plan(old).items()
                    if it is None or it.text != old[name].text
                }
                if not changes:
                    return
                try:
                    await self._replace(role, changes)
                    break
                except PhantomError as error:
                    await self._back_off(error, attempt)
        await self._catalog.refresh()

    def _joins_alias(self, index: Index, new: Definition) -> bool:
        old, taken = index.definition.aliases, self._catalog.aliases
        return any(name in taken and old.get(name) != it for name, it in new.aliases.items())

    async def _replace(
        self, role: str, changes: Mapping[Index, Definition | None], further: Sequence[str] = ()
    ) -> None:
        """Compare and set. The commit conflicts with any change that the statements missed."""
        texts = [text for index, new in changes.items() for text in _changing(index, new)]
        async with AsyncExitStack() as stack:
            for index, new in changes.items():
                if new and self._joins_alias(index, new):
                    await stack.enter_async_context(
                        alias_callers.recorded(self._sessions, self._schemas, role, index, new)
                    )
            session = await stack.enter_async_context(self._sessions.session(role))
            await session.execute_many([(it, ()) for it in ("BEGIN", OWN_PATH, *texts, *further)])
            await self._catalog.reload()
            for index in changes:
                if not self._catalog.is_current(index):
                    raise changed_meanwhile(index)
            await session.execute("COMMIT")
