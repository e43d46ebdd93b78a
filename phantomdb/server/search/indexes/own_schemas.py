"""Creates the search API's schemas, and checks that no user has made them."""

from collections.abc import Callable

from phantomdb.base.errors import PhantomError
from phantomdb.base.own_schemas import FOREIGN_OBJECTS, FOREIGN_SCHEMA, refuse_foreign
from phantomdb.control.catalog.search_names import SCHEMA
from phantomdb.core.sql.pool import SUPERUSER
from phantomdb.server.search.indexes.sessions import Sessions

_DUPLICATE_SCHEMA = "42P06"
_EXISTS = "SELECT 1 FROM pg_catalog.pg_namespace WHERE nspname = $1::name"


class OwnSchemas:
    """The schemas `es` and `es_meta`. Methods raise `Refused` for a schema of a user."""

    def __init__(self, sessions: Sessions, catalog_version: Callable[[], int]) -> None:
        self._sessions = sessions
        self._catalog_version = catalog_version
        #: For each schema, the version of the catalog in which it was last found and checked.
        self._checked: dict[str, int] = {}

    async def exists(self, schema: str) -> bool:
        """Whether a schema exists. If not, it must not be used: a user may create it any time."""
        version = self._catalog_version()
        if self._checked.get(schema) != version:
            if not (await self._sessions.execute(SUPERUSER, _EXISTS, schema)).rows:
                return False
            query = FOREIGN_SCHEMA if schema == SCHEMA else FOREIGN_OBJECTS
            refuse_foreign(schema, (await self._sessions.execute(SUPERUSER, query, schema)).rows)
            self._checked[schema] = version
        return True

    async def ensure(self, schema: str) -> None:
        """Create a schema that every role may use, unless it exists."""
        if not await self.exists(schema):
            try:
                await self._sessions.execute_all(
                    SUPERUSER,
                    [t"CREATE SCHEMA {schema:i}", t"GRANT USAGE ON SCHEMA {schema:i} TO PUBLIC"],
                )
            except PhantomError as error:
                if error.sqlstate != _DUPLICATE_SCHEMA or not await self.exists(schema):
                    raise
