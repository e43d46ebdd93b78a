"""Checks the tables of all databases, one at a time.

Rows are read at a snapshot, but expressions and names are bound in the present catalog. So a
difference or an error counts only if the catalog still agrees with the snapshot afterwards.
Otherwise the check starts again. Each check has its own snapshot, so that old versions are kept
only while one table is read.
"""

from collections.abc import Awaitable, Callable
from functools import partial

from phantomdb.base.errors import PhantomError
from phantomdb.base.groups import ROWS_GROUP
from phantomdb.control.catalog import keys
from phantomdb.control.catalog.descriptors import NOT_VALID, Table, decode_any
from phantomdb.control.catalog.roles.descriptor import Database
from phantomdb.core import Node
from phantomdb.core.changes import KeyRange, Page
from phantomdb.core.pacing import Pacer
from phantomdb.server.admin.check import Check
from phantomdb.server.admin.consistency.constraints import Constraint, constraints_of, schema_of
from phantomdb.server.admin.consistency.indexes import IndexComparison, stored_indexes
from phantomdb.server.admin.consistency.snapshot import Snapshot, retried, snapshot_now

#: How often a check starts, if schema changes keep disturbing it.
ATTEMPTS = 10
#: The limit of one statement, which may join two large tables.
STATEMENT_S = 7 * 86_400.0
_FIRST_DATABASE = "postgres"
_SETTINGS = (t"SET search_path = ''", t"SET phantom.follower_reads = off")
_SNAPSHOT_TOO_OLD = "72000"
#: The message of a data exception can quote a value.
_DATA_EXCEPTION = "22"
_REBUILD = "Queries that use it may be wrong. Rebuild it with REINDEX INDEX CONCURRENTLY."


class _Disturbed(Exception):
    """A schema change may have caused the outcome of a check."""


async def check_tables(node: Node, report: Check) -> None:
    """Check all indexes and foreign keys, and fill `report` meanwhile.

    Raises `PhantomError` if the tables cannot be listed. Any later error becomes a failure in the
    report. Cancellation leaves nothing behind.
    """
    report.unit = "tables"
    report.counts = {"indexes": 0, "entries": 0, "foreign_keys": 0}
    names = await _list_tables(node)
    report.total = len(names)
    for oid, name in names.items():
        await _TableCheck(node, oid, name, report).run()
        report.done += 1


async def _list_tables(node: Node) -> dict[int, str]:
    """Return the full names of the tables that have an index or a foreign key, by OID."""
    databases: dict[int | None, str] = {None: _FIRST_DATABASE}
    tables: list[tuple[int, int | None, str]] = []
    pacer = Pacer()

    async def add(page: Page) -> None:
        for descriptor in map(decode_any, page.rows()):
            if isinstance(descriptor, Database):
                databases[descriptor.oid] = descriptor.name
            elif isinstance(descriptor, Table) and (descriptor.indexes or descriptor.foreign_keys):
                schema, database = schema_of(descriptor)
                tables.append((descriptor.oid, database, f"{schema}.{descriptor.name}"))
            await pacer.pause()

    # The descriptors in `FORMER_TABLES` predate indexes and foreign keys.
    async with snapshot_now(node) as snapshot:
        await snapshot.scan(KeyRange.of_relation(ROWS_GROUP, keys.TABLES & 0xFFFF_FFFF), add)
    return {oid: f"{databases.get(database, database)}.{name}" for oid, database, name in tables}


class _TableCheck:
    """The checks of one table. An object that is dropped meanwhile needs none."""

    def __init__(self, node: Node, oid: int, name: str, report: Check) -> None:
        self._node = node
        self._oid = oid
        self._name = name
        self._report = report

    async def run(self) -> None:
        await self._attempt("indexes and constraints", self._check_all)

    async def _attempt(self, what: str, check: Callable[[], Awaitable[None]]) -> None:
        """Run a check until it is undisturbed, or else report a failure."""
        for _ in range(ATTEMPTS):
            try:
                await check()
            except _Disturbed:
                why = "the schema has changed during each attempt"
            except PhantomError as error:
                is_private = error.sqlstate.startswith(_DATA_EXCEPTION)
                message = "an expression has failed for a row" if is_private else error.message
                why = f"{message} ({error.sqlstate})"
                if error.sqlstate != _SNAPSHOT_TOO_OLD:
                    break
            else:
                return
        self._report.add(failures=[f"{what} of {self._name}: {why}"])

    async def _check_all(self) -> None:
        async with snapshot_now(self._node) as snapshot:
            if (table := await snapshot.table(self._oid)) is None:
                return
            constraints = await constraints_of(snapshot, table)
        self._name_skipped(table)

        if indexes := stored_indexes(table):
            await self._attempt(
                ", ".join(f"index {index.name}" for index in indexes), self._check_indexes
            )
        for constraint in constraints:
            if table.schema.startswith("pg_temp_"):
                self._skip(constraint.object, "only its own session can query a temporary table")
            elif constraint.obstacle:
                self._skip(constraint.object, constraint.obstacle)
            else:
                await self._attempt(
                    constraint.object, partial(self._check_constraint, constraint.oid)
                )

    def _skip(self, what: str, why: str) -> None:
        self._report.add(skipped=[f"{what} of {self._name}: {why}"])

    def _name_skipped(self, table: Table) -> None:
        for key in table.foreign_keys:
            if key.flags & NOT_VALID and not key.branch:
                self._skip(f"foreign key {key.name}", "it is NOT VALID")

    async def _check_indexes(self) -> None:
        async with snapshot_now(self._node) as snapshot:
            if (table := await snapshot.table(self._oid)) is None:
                return
            await self._catch_up()
            comparison = IndexComparison(snapshot, schema_of(table)[1], table, self._report)
            try:
                differences = await comparison.differences()
            except PhantomError:
                await self._require_indexes({index.storage_id for index in table.indexes})
                raise

        if differences:
            await self._require_indexes({difference.storage_id for difference in differences})
        self._report.counts["indexes"] += len(stored_indexes(table))
        for index, message in differences.items():
            self._report.add([f"index {index.name} of {self._name}: {message}. {_REBUILD}"])

    async def _catch_up(self) -> None:
        """Make this node's catalog at least as new as the descriptors that were read."""
        await retried(partial(self._node.barrier, ROWS_GROUP))

    async def _require_indexes(self, storage_ids: set[int]) -> None:
        """An index gets new storage whenever the meaning of its entries changes."""
        async with snapshot_now(self._node) as snapshot:
            table = await snapshot.table(self._oid)
        if table is None or not storage_ids <= {index.storage_id for index in table.indexes}:
            raise _Disturbed

    async def _check_constraint(self, oid: int) -> None:
        if (before := await self._find_constraint(oid)) is None:
            return
        database, constraint = before

        async def require_same(*, is_clean: bool) -> None:
            # A name may have meant another object for a while, which only the versions show.
            after = await self._find_constraint(oid)
            if after != before or not (is_clean or after[1].versions == constraint.versions):
                raise _Disturbed

        await self._catch_up()
        try:
            count = await retried(partial(self._count, database, constraint))
        except PhantomError:
            await require_same(is_clean=False)
            raise
        await require_same(is_clean=count == 0)

        self._report.counts["foreign_keys"] += constraint.is_foreign_key
        if count:
            message = f"has {constraint.counted}: {count:,}"
            self._report.add([f"{constraint.object} of {self._name}: {message}. {constraint.hint}"])

    async def _find_constraint(self, oid: int) -> tuple[str, Constraint] | None:
        """Return the present name of the database, and the present form of a constraint."""
        async with snapshot_now(self._node) as snapshot:
            if (table := await snapshot.table(self._oid)) is None:
                return None
            found = await constraints_of(snapshot, table, only=oid)
            return (await _database_name(snapshot, table), found[0]) if found else None

    async def _count(self, database: str, constraint: Constraint) -> int:
        with await self._node.connect("", STATEMENT_S, database=database) as db:
            await db.execute_many(_SETTINGS)
            [[value]] = (await db.execute(constraint.query)).rows
            if not constraint.is_indirect:
                return int(value)
            if value is None:
                raise _Disturbed
            return len((await db.execute(value)).rows)


async def _database_name(snapshot: Snapshot, table: Table) -> str:
    _, oid = schema_of(table)
    encoded = await snapshot.descriptor(oid) if oid else None
    return Database.decode(encoded).name if encoded else _FIRST_DATABASE
