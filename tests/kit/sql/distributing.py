"""Distributes each table that a file of statements creates, right after it is created.

The distribution column is the first column of the primary key, else the first that is NOT NULL,
else the first.
"""

import re
import tomllib
from functools import cache
from pathlib import Path

from kit.clients.frontend import Frontend
from kit.sharding.splits import SPLIT, WIDEST

SHARDS = 4
_CREATE = re.compile(r'CREATE TABLE (?!IF NOT EXISTS)("[^"]+"|[\w.]+)\s[^;]*', re.IGNORECASE)
_INSERT = re.compile(r'INSERT INTO ("[^"]+"|[\w.]+)', re.IGNORECASE)
_COLUMN = """
    SELECT attname FROM pg_attribute
    LEFT JOIN pg_constraint ON conrelid = attrelid AND contype = 'p'
    WHERE attrelid = {table}::regclass AND attnum > 0
    ORDER BY attnum = conkey[1] DESC NULLS LAST, attnotnull DESC, attnum LIMIT 1"""


@cache
def exceptions(path: Path) -> dict[str, dict[str, str]]:
    """Read why tables cannot be distributed, by file and table."""
    found: dict[str, dict[str, str]] = {}
    for entry in tomllib.loads(path.read_text()).get("local", []):
        for name, tables in entry["tables"].items():
            found.setdefault(f"{name}.sql", {}).update(dict.fromkeys(tables, entry["reason"]))
    return found


def _literal(text: str) -> str:
    return "'" + text.replace("'", "''") + "'"


class Distributor:
    """Follows the statements of one session."""

    def __init__(self, frontend: Frontend, local: dict[str, str]) -> None:
        self._frontend = frontend
        self._local = local

    def after(self, sql: str) -> list[str]:
        """Distribute the table that a statement has created, if any; returns what went wrong."""
        created = _CREATE.fullmatch(sql)
        if not created or created[1] in self._local or " PARTITION OF " in sql:
            return []
        table = _literal(created[1])
        answer = self._frontend.query(_COLUMN.format(table=table))
        for (column,) in answer.rows:
            arguments = f"{table}, {_literal(column.decode())}, shard_count => {SHARDS}"
            answer = self._frontend.query(f"SELECT create_distributed_table({arguments})")
        return [f"cannot distribute {table}: {error['M']}" for error in answer.errors]


class Splitter(Distributor):
    """Also splits a shard after a table's first INSERT outside a transaction block."""

    def after(self, sql: str) -> list[str]:
        inserted = _INSERT.match(sql)
        if not inserted or self._frontend.query("").status != "I":
            return super().after(sql)
        table = _literal(inserted[1])
        is_due = f"""
            SELECT FROM citus_tables, pg_roles WHERE table_name = {table}::regclass
                AND shard_count = {SHARDS} AND rolname = current_user AND rolsuper"""
        if not self._frontend.query(is_due).rows:
            return []
        [widest] = self._frontend.query(WIDEST.format(table=table)).values()
        answer = self._frontend.query(SPLIT.format(*widest))
        return [f"cannot split {table}: {error['M']}" for error in answer.errors]
