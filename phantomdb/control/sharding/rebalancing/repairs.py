"""Makes tables whole after a shard was emptied, or after a recovery that may have torn commits.

The leader of the system group takes the placements that need a repair, and:

1. writes the schema keys that a group lacks, without which it refuses its tables' statements;
2. rebuilds the unique indexes whose entries are placed by their own key, and so in other shards
   than their rows;
3. counts the rows whose foreign keys have no parent, and records that as a decision.

Each step can be repeated, and the placements are cleared last, so a new leader starts over.
"""

from collections.abc import Sequence
from dataclasses import replace
from string.templatelib import Template

import trio

from phantomdb.base.errors import PhantomError, Refused
from phantomdb.base.groups import ROWS_GROUP, SYSTEM_GROUP
from phantomdb.base.sql_templates import join
from phantomdb.control.catalog import keys
from phantomdb.control.catalog.descriptors import Index, Table
from phantomdb.control.sharding.rebalancing.survey import Survey
from phantomdb.core.rows import RowSpan, RowWrite
from phantomdb.core.sql import SqlSession

#: The time limit of one statement, which may read a whole table.
STATEMENT_S = 6 * 3_600.0
#: The pause after an index has met duplicates, which an operator must remove.
RETRY_S = 30.0
_UNIQUE_VIOLATION = "23505"

#: The definitions of an index, of its constraint, and of the foreign keys that rest on it.
_INDEX = "SELECT $1::oid::regclass::text, pg_get_indexdef($1), obj_description($1)"
_CONSTRAINTS = """
    SELECT conrelid::regclass::text, conname::text, pg_get_constraintdef(oid),
        contype = 'f', obj_description(oid)
    FROM pg_constraint WHERE conindid = $1 ORDER BY 4"""
#: A branch is left out, because the parents of most rows are in other partitions.
_FOREIGN_KEYS = """
    SELECT conname::text, conrelid::regclass::text, confrelid::regclass::text,
        a.attname::text, b.attname::text
    FROM pg_constraint k, generate_series(1, 32) n, pg_attribute a, pg_attribute b
    WHERE contype = 'f' AND (conrelid = ANY($1::oid[]) OR confrelid = ANY($1::oid[]))
        AND a.attrelid = conrelid AND a.attnum = conkey[n]
        AND b.attrelid = confrelid AND b.attnum = confkey[n]
        AND NOT EXISTS (
            SELECT FROM pg_constraint p WHERE p.oid = k.conparentid AND p.conrelid = k.conrelid)"""


class Repairs:
    """Repairs the groups whose placements ask for that."""

    def __init__(self, survey: Survey) -> None:
        self._survey = survey
        self._node = survey.node
        self._retry_at = 0.0
        #: Why the last attempt has stopped at an index, which is recorded only once.
        self._obstacle = ""

    def _pending(self) -> set[int]:
        return {
            placement.group
            for placement in self._survey.store.placements.values()
            if placement.needs_repair
        }

    async def step(self) -> None:
        """Repair all that is pending, if this node leads. Raises `PhantomError`."""
        groups, survey = self._pending(), self._survey
        if not groups or self._node.group(SYSTEM_GROUP).leader != self._node.id:
            return
        emptied = {group: survey.store.placements[group].emptied_at for group in groups}
        for group in sorted(groups):
            await self._write_schema_keys(group)
        if trio.current_time() < self._retry_at:
            return
        tables = await self._tables(groups)
        findings = []
        for database in sorted({database for database, _ in tables}):
            with await self._node.connect("", STATEMENT_S, database=database) as session:
                await session.execute("SET search_path = pg_catalog")
                database_tables = [
                    table for table_database, table in tables if table_database == database
                ]
                findings += [
                    f"{database}: {finding}"
                    for finding in await self._repair(session, database_tables)
                ]
        await survey.store.refresh()
        done = [
            placement
            for placement in survey.store.placements.values()
            if emptied.get(placement.group) == placement.emptied_at
        ]
        rows = survey.store.writes(
            survey.store.state, [replace(placement, needs_repair=False) for placement in done]
        )
        what = f"the tables in group {', '.join(map(str, sorted(groups)))} are repaired"
        await survey.commit(rows, _decision(what, "; ".join(findings) or "no row is orphaned"))

    async def _tables(self, groups: set[int]) -> list[tuple[str, Table]]:
        await self._node.barrier(ROWS_GROUP)
        found = (
            (db, Table.decode(encoded))
            for db, encoded in await self._node.distributed_tables(with_sequences=True)
        )
        return [
            (db, table)
            for db, table in found
            if table.sharding and groups & set(table.sharding.groups)
        ]

    async def _write_schema_keys(self, group: int) -> None:
        # This read waits for a schema change that the loss has left prepared in the catalog.
        await self._node.read_rows(ROWS_GROUP, [RowSpan(keys.schema_keys(ROWS_GROUP))])
        [rows] = await self._node.read_rows(group, [RowSpan(keys.schema_keys(group))])
        present = {keys.value_number(row.value[4:]) for row in rows}
        # No schema change can commit while a key is missing, so these versions stay current.
        writes = [
            RowWrite(keys.schema_keys(group), [table.oid], table.schema_key_value, seen=0)
            for _, table in await self._tables({group})
            if table.oid not in present
        ]
        if writes:
            await self._node.write_rows(group, writes)

    async def _repair(self, session: SqlSession, tables: Sequence[Table]) -> list[str]:
        """Repair the tables of one database, and return what was done and found."""
        findings = []
        for table in tables:
            for index in (index for index in table.indexes if table.is_placed_by_its_key(index)):
                try:
                    await _rebuild(session, index)
                except PhantomError as error:
                    if error.sqlstate == _UNIQUE_VIOLATION:
                        await self._pause(f"{index.name} of {table.name} has duplicates")
                    raise
                findings.append(f"{index.name} is rebuilt")
        return findings + await _orphans(session, tables)

    async def _pause(self, obstacle: str) -> None:
        self._retry_at = trio.current_time() + RETRY_S
        hint = "Delete the duplicates, or drop the index. Until then, it may miss rows."
        if obstacle != self._obstacle:
            await self._survey.commit([], _decision("the repair waits", f"{obstacle}. {hint}"))
            self._obstacle = obstacle
        raise Refused(obstacle, hint=hint)


def _decision(what: str, why: str) -> dict[str, str]:
    return {"kind": "shard repair", "subject": "cluster", "what": what, "why": why}


async def _rebuild(session: SqlSession, index: Index) -> None:
    """Drop and create an index in one transaction, with its constraints and comments."""
    [[name, definition, comment]] = (await session.execute(_INDEX, index.oid)).rows
    relation = Template(name)
    drops = [] if index.is_constraint else [t"DROP INDEX {relation:q}"]
    creates = [] if index.is_constraint else [Template(definition)]
    constraints = (await session.execute(_CONSTRAINTS, index.oid)).rows
    for (
        table_name,
        constraint,
        constraint_definition,
        is_foreign,
        constraint_comment,
    ) in constraints:
        table = Template(table_name)
        drops.insert(0, t"ALTER TABLE {table:q} DROP CONSTRAINT {constraint:i}")
        # The referenced rows may be lost.
        unchecked = (
            t" NOT VALID"
            if is_foreign and not constraint_definition.endswith(" NOT VALID")
            else t""
        )
        addition = t"ADD CONSTRAINT {constraint:i} {Template(constraint_definition):q}{unchecked:q}"
        creates.append(t"ALTER TABLE {table:q} {addition:q}")
        if constraint_comment:
            creates.append(
                t"COMMENT ON CONSTRAINT {constraint:i} ON {table:q} IS {constraint_comment:l}"
            )
    if comment:
        creates.append(t"COMMENT ON INDEX {relation:q} IS {comment:l}")
    await session.execute_many([t"BEGIN", *drops, *creates, t"COMMIT"])


async def _orphans(session: SqlSession, tables: Sequence[Table]) -> list[str]:
    """Describe the foreign keys of these tables, and to them, that have rows without a parent."""
    pairs: dict[tuple[str, str, str], list[tuple[str, str]]] = {}
    listed = await session.execute(_FOREIGN_KEYS, [table.oid for table in tables])
    for name, child, parent, referencing, referenced in listed.rows:
        pairs.setdefault((name, child, parent), []).append((referencing, referenced))
    findings = []
    for (name, child, parent), columns in sorted(pairs.items()):
        is_set = join(" AND ", (t"num_nulls(c.{referencing:i}) = 0" for referencing, _ in columns))
        matches = join(
            " AND ",
            (t"c.{referencing:i} = p.{referenced:i}" for referencing, referenced in columns),
        )
        query = t"""
            SELECT count(*) FROM {Template(child):q} c WHERE {is_set:q}
                AND NOT EXISTS (SELECT 1 FROM {Template(parent):q} p WHERE {matches:q})"""
        [[count]] = (await session.execute(query)).rows
        findings += [f"{count:,} rows of {child} have no parent for {name}"] * bool(count)
    return findings
