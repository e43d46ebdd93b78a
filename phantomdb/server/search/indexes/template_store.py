"""Keeps the templates as rows of the table `es_meta.templates`, which the first one creates.

Every role may read them. A change runs as the caller's role, so it needs privileges on the table.
"""

from collections.abc import Callable
from string.templatelib import Template
from typing import Any

from phantomdb.base.errors import PhantomError
from phantomdb.base.retries import CONFLICT, SqlStates, backoff, retrying
from phantomdb.base.sql_templates import Statement
from phantomdb.base.world import Random
from phantomdb.control.catalog.search_names import META_SCHEMA
from phantomdb.core.sql.pool import SUPERUSER
from phantomdb.server.search import values
from phantomdb.server.search.errors import illegal
from phantomdb.server.search.indexes.own_schemas import OwnSchemas
from phantomdb.server.search.indexes.sessions import ATTEMPTS, Sessions
from phantomdb.server.search.indexes.templates import Templates
from phantomdb.server.search.values import Json

#: Limits on all templates together, which are read whenever an index is created.
TEMPLATES_MAX = 1_000
TEMPLATES_BYTES_MAX = 4_000_000
_CREATE = t"""CREATE TABLE IF NOT EXISTS es_meta.templates (
    kind text, name text, body text NOT NULL, PRIMARY KEY (kind, name))"""
_SELECT = t"SELECT kind, name, body FROM es_meta.templates"
_PUT = """INSERT INTO es_meta.templates VALUES ($1, $2, $3)
    ON CONFLICT (kind, name) DO UPDATE SET body = excluded.body"""
_DELETE = "DELETE FROM es_meta.templates WHERE kind = $1 AND name = $2"
#: The schema or the table does not exist.
_ABSENT = SqlStates("3F000", "42P01")


class TemplateStore:
    """Reads and changes the templates."""

    def __init__(self, sessions: Sessions, schemas: OwnSchemas, random: Random) -> None:
        self._schemas = schemas
        self._sessions = sessions
        self._random = random

    async def load(self) -> Templates:
        """Return all templates."""
        return await self._read(_SELECT)

    async def find(self, kind: str, name: str) -> Json | None:
        """Return one template or pipeline, if it exists."""
        if "\0" in name:
            return None
        found = await self._read(_SELECT + t" WHERE kind = {kind} AND name = {name}")
        return found.by_kind[kind].get(name)

    async def _read(self, query: Template) -> Templates:
        if not await self._schemas.exists(META_SCHEMA):
            return Templates()
        try:
            return _decode((await self._sessions.execute(SUPERUSER, query)).rows)
        except PhantomError as error:
            if error.sqlstate not in _ABSENT:
                raise
        return Templates()

    async def change(self, role: str, edit: Callable[[Templates], Templates]) -> None:
        """Apply `edit` to the newest templates, in a serializable transaction."""
        is_absent = not await self._schemas.exists(META_SCHEMA)
        pauses = backoff(self._random)
        async for attempt in retrying(_ABSENT | CONFLICT, attempts=ATTEMPTS + 1, pause_s=pauses):
            with attempt:
                if is_absent:
                    edit(Templates())  # A request that fails must create nothing.
                    await self._schemas.ensure(META_SCHEMA)
                    await self._sessions.execute_all(SUPERUSER, [_CREATE])
                await self._change(role, edit)
            is_absent = (
                isinstance(attempt.error, PhantomError) and attempt.error.sqlstate in _ABSENT
            )

    async def _change(self, role: str, edit: Callable[[Templates], Templates]) -> None:
        async with self._sessions.session(role) as session:
            await session.execute("BEGIN ISOLATION LEVEL SERIALIZABLE")
            old = _decode((await session.execute(_SELECT)).rows)
            await session.execute_many([*_statements(old, edit(old)), ("COMMIT", ())])


def _decode(rows: list[list[Any]]) -> Templates:
    templates = Templates()
    for kind, name, body in rows:
        templates.by_kind[kind][name] = values.loads(body)
    return templates


def _statements(old: Templates, new: Templates) -> list[Statement]:
    if (
        sum(map(len, new.by_kind.values())) > TEMPLATES_MAX
        or len(values.dumps(new.by_kind)) > TEMPLATES_BYTES_MAX
    ):
        raise illegal(f"there are at most {TEMPLATES_MAX} templates of {TEMPLATES_BYTES_MAX} bytes")
    statements: list[Statement] = []
    for kind, named in new.by_kind.items():
        statements += [(_DELETE, (kind, name)) for name in old.by_kind[kind].keys() - named.keys()]
        statements += [
            (_PUT, (kind, name, values.dumps(body).decode()))
            for name, body in named.items()
            if body is not old.by_kind[kind].get(name)
        ]
    return statements
