"""The facts about statements: their counters in the whole cluster, and their plans."""

import re
from string.templatelib import Template

from phantomdb.base.errors import PhantomError, Refused
from phantomdb.base.retries import retrying
from phantomdb.base.sql_templates import render_text
from phantomdb.server.console.parameters import NormalizedStatement
from phantomdb.server.console.queries import ROWS_MAX
from phantomdb.server.console.sources import Json, Sources

#: The orders of the list: each one's label and column.
ORDERS = {
    "total": ("Total time", "total_exec_time"),
    "mean": ("Mean time", "mean_exec_time"),
    "calls": ("Calls", "calls"),
    "read": ("Rows read", "rows_read"),
    "errors": ("Errors", "errors"),
}
_STATEMENTS = t"""
    SELECT queryid, userid::int8, dbid::int8, pg_get_userbyid(userid)::text AS role,
           (SELECT datname::text FROM pg_database WHERE oid = dbid) AS database, query AS text,
           calls, errors, rows, rows_read, total_exec_time / 1000 AS total_s,
           mean_exec_time / 1000 AS mean_s, min_exec_time / 1000 AS min_s,
           max_exec_time / 1000 AS max_s, sum(total_exec_time / 1000) OVER () AS all_s
    FROM pg_stat_statements"""
_HAS_PLAN = re.compile(r"[( ]*(select|insert|update|delete|with|values|table)\b", re.IGNORECASE)
#: The most guesses about a statement's parameters.
_GUESSES_MAX = 20
#: The core cuts texts at 4,000 bytes, and then drops a split character and a trailing blank.
_CUT_TEXT_BYTES_MIN = 3_996


async def top_statements(sources: Sources, order: str) -> list[Json]:
    """Return the first statements in one of `ORDERS`."""
    _, column = ORDERS[order]
    return await sources.rows(t"{_STATEMENTS:q} ORDER BY {column:i} DESC LIMIT {ROWS_MAX}")


async def find_statement(sources: Sources, key: str) -> Json | None:
    """Return the statement with the key `database.role.queryid`."""
    query = t"SELECT * FROM ({_STATEMENTS:q}) s WHERE concat_ws('.', dbid, userid, queryid) = {key}"
    return next(iter(await sources.rows(query)), None)


async def plan(sources: Sources, statement: Json) -> list[str]:
    """Return the plan that a statement gets now, for unknown parameters. Nothing is executed."""
    if not _HAS_PLAN.match(statement["text"]):
        return []
    if statement["database"] is None:
        raise Refused("its database has been dropped")
    if len(statement["text"].encode()) >= _CUT_TEXT_BYTES_MIN:
        # Its beginning may be valid SQL with another plan.
        raise Refused("its text is too long to be kept whole")
    guess = NormalizedStatement(statement["text"])

    def has_next_guess(error: PhantomError) -> bool:
        return guess.adapt(error.sqlstate, error.message)

    async for attempt in retrying(has_next_guess, attempts=1 + _GUESSES_MAX, pause_s=0):
        # The options are explicit, so that the user's text cannot add any.
        text = render_text(t"EXPLAIN (ANALYZE false) {Template(guess.text):q}")
        with attempt:
            rows = await sources.rows(
                text, *[None] * guess.count, database=statement["database"], has_default_path=True
            )
    return [line for row in rows for line in row.values()]
