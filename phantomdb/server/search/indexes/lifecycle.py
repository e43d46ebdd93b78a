"""Creates, changes and drops the tables of indexes, by SQL."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import AsyncExitStack
from itertools import count
from string.templatelib import Template

import trio

from phantomdb.base.errors import Conflict, PhantomError
from phantomdb.base.own_schemas import OWN_PATH
from phantomdb.base.retries import CONFLICT, Attempts, SqlStates, retrying
from phantomdb.base.sql_templates import join, render_text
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
_COLUMNS = t"""_id text, _source json NOT NULL,
    _version int8 NOT NULL DEFAULT 1, _seq_no int8 NOT NULL DEFAULT 0"""


#: Takes all indexes' definitions, and returns the changed definitions. `None` drops an index.
type ChangePlan = Callable[[Mapping[str, Definition]], Mapping[str, Definition | None]]


def _creating(name: str, definition: Definition, neighbour: Index | None) -> list[Template]:
    shards = int(definition.settings["number_of_shards"])
    colocation = render_text(neighbour.table) if neighbour else "none"
    table = table_name(name)
    return [
        t"SET LOCAL phantom.shard_copies = {sharing.copies_of(definition):l}",
        t"CREATE TABLE {table:q} ({_COLUMNS:q}, CONSTRAINT {'_' + name:i} PRIMARY KEY (_id))",
        t"""SELECT create_distributed_table({render_text(table):l}, '_id',
            colocate_with => {colocation:l}, shard_count => {shards:l})""",
        t"ALTER TABLE {table:q} SET (phantom.search_mapping = {definition.text:l})",
    ]


def _changing(index: Index, new: Definition | None) -> list[Template]:
    if new is None:
        return [t"DROP TABLE {index.table:q}"]
    statements = [t"ALTER TABLE {index.table:q} SET (phantom.search_mapping = {new.text:l})"]
    if (copies := sharing.copies_of(new)) > sharing.copies_of(index.definition):
        # Other indexes may share its groups, so its rows move to new ones.
        statements += [
            t"SET LOCAL phantom.shard_copies = {copies:l}",
            t"""SELECT alter_distributed_table({render_text(index.table):l},
                colocate_with => 'none', shard_count => {len(index.groups):l})""",
        ]
    return statements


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
        return {name: index.definition for name, index in self._catalog.indexes.items()}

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

    def _retrying(self, *sqlstates: str) -> Attempts:
        """Repeat a change after a conflict or one of `sqlstates`, with growing random pauses."""
        pauses = (_RETRY_S * number * self._random.random() for number in count())
        return retrying(CONFLICT | SqlStates(*sqlstates), attempts=ATTEMPTS + 1, pause_s=pauses)

    async def _prepare_trigger(self, name: str) -> list[Template]:
        """Return the statements of `versions` for a table, once their function exists."""
        async for attempt in self._retrying(_DUPLICATE_FUNCTION):
            with attempt:
                await self._schemas.ensure(META_SCHEMA)
                if not (await self._sessions.execute(SUPERUSER, versions.HAS_FUNCTION)).rows:
                    await self._sessions.execute_all(SUPERUSER, versions.CREATE_FUNCTION)
        return versions.trigger_statements(table_name(name))

    async def count_sql_writes(self, name: str) -> None:
        """Give an index of an earlier release the trigger that its conditional writes rely on."""
        async for attempt in self._retrying(_NO_TABLE):
            index = self._catalog.indexes.get(name)
            if index is None or not index.predates_counting:
                return
            with attempt:
                await self._sessions.execute_all(SUPERUSER, await self._prepare_trigger(name))
            await self._catalog.confirm()

    async def roll_over(
        self, role: str, old: Index, retired: Definition, name: str, new: Definition
    ) -> None:
        """Create an index and change an old one, or neither. Raises `Conflict` if that is stale."""
        async with self._changing:
            if not self._catalog.is_current(old):
                raise changed_meanwhile(old)
            await self._schemas.ensure(SCHEMA)
            before = self._definitions()
            aliases.check(before | {old.name: retired, name: new}, before)
            creating = _creating(name, new, self._neighbour_for(new)) + await self._prepare_trigger(
                name
            )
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
            async for attempt in self._retrying(_NO_SCHEMA, _NO_TABLE):
                await self._catalog.reload_if_changed()
                neighbour = self._neighbour_for(definition)
                statements = _creating(name, definition, neighbour) + await self._prepare_trigger(
                    name
                )
                with attempt:
                    await self._create_table(role, name, statements)
        await self._catalog.refresh()

    async def _create_table(self, role: str, name: str, statements: Sequence[Template]) -> None:
        try:
            await self._schemas.ensure(SCHEMA)
            await self._sessions.execute_all(role, statements)
        except PhantomError as error:
            if error.sqlstate == _DUPLICATE_TABLE:
                raise already_exists(name) from None
            if error.sqlstate in (_NO_SCHEMA, _NO_TABLE):
                await self._catalog.confirm()  # The neighbour or the schema was dropped.
            raise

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
            tables = join(", ", (index.table for index in indexes))
            await self._sessions.execute(role, t"DROP TABLE {tables:q}")
            await self._catalog.refresh()

    async def change(self, role: str, name: str, edit: Callable[[Definition], Definition]) -> Index:
        """Apply `edit` to the newest definition, without losing a concurrent change."""

        def plan(definitions: Mapping[str, Definition]) -> dict[str, Definition]:
            if name not in definitions:
                raise no_index(name)
            return {name: edit(definitions[name])}

        await self.change_all(role, plan)
        return self._catalog.get(name)

    async def change_all(self, role: str, plan: ChangePlan) -> None:
        """Apply a plan to the newest definitions, all of it or nothing."""
        async with self._changing:
            async for attempt in self._retrying():
                await self._catalog.confirm()
                old = self._definitions()
                changes = {
                    self._catalog.get(name): definition
                    for name, definition in plan(old).items()
                    if definition is None or definition.text != old[name].text
                }
                if not changes:
                    return
                with attempt:
                    await self._replace(role, changes)
        await self._catalog.refresh()

    def _joins_alias(self, index: Index, new: Definition) -> bool:
        old, taken = index.definition.aliases, self._catalog.aliases
        return any(
            name in taken and old.get(name) != options for name, options in new.aliases.items()
        )

    async def _replace(
        self,
        role: str,
        changes: Mapping[Index, Definition | None],
        further: Sequence[Template] = (),
    ) -> None:
        """Compare and set. The commit conflicts with any change that the statements missed."""
        statements = [sql for index, new in changes.items() for sql in _changing(index, new)]
        async with AsyncExitStack() as stack:
            for index, new in changes.items():
                if new and self._joins_alias(index, new):
                    await stack.enter_async_context(
                        alias_callers.recorded_caller(
                            self._sessions, self._schemas, role, index, new
                        )
                    )
            session = await stack.enter_async_context(self._sessions.session(role))
            await session.execute_many([t"BEGIN", Template(OWN_PATH), *statements, *further])
            await self._catalog.reload()
            for index in changes:
                if not self._catalog.is_current(index):
                    raise changed_meanwhile(index)
            await session.execute("COMMIT")
