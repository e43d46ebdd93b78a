"""The tables in the schema `kv`, which are created on first use.

Each database number has two colocated tables. `keys` has a row for each key, whose `id` is eight
bytes of the key's hash and then the key. That order gives SCAN its cursor and eviction its random
samples. `items` holds the elements of large collections under the `generation` in their key's row,
so deleting or overwriting a collection writes one row.

The core's shortcut shares `keys`. It must get no index or foreign key, or upserts would no longer
go straight to their shard's leader.
"""

from bisect import bisect_right
from collections.abc import Callable, Iterator, Sequence
from enum import IntEnum
from string.templatelib import Template

import trio

from phantomdb.base.errors import by_sqlstate
from phantomdb.base.own_schemas import FOREIGN_OBJECTS, OWN_PATH, refuse_foreign
from phantomdb.base.retries import WRITE_RACE, SqlStates, retrying
from phantomdb.core.resp import kv_id
from phantomdb.core.sql.pool import SUPERUSER, Pool, text_rows
from phantomdb.server.redis.limits import DATABASES

#: Members of these roles may use keys and pub/sub, and may run scripts.
KEYS_ROLE = "phantom_cache"
SCRIPTS_ROLE = "phantom_scripts"
#: The shards of new tables, unless a setting says otherwise. With one, a pipeline is one commit.
SHARDS = 1
#: The rows that one statement reads of a longer range.
PAGE_ROWS = 1_000
HASH_BYTES = 8
#: The condition for a row that commands see.
LIVE = t"kind <> 0 AND (expires IS NULL OR expires > phantom.clock())"
#: A key's share of `maxmemory` beyond its name and content.
ROW_BYTES = 48

#: The values of a statement with several rows. Keys and small collections come on top.
_STATEMENT_BYTES_MAX = 1 << 20
#: Nodes that create the same objects at once get these errors.
_RACES = WRITE_RACE | SqlStates("42710", "42P06", "42P07")
_ATTEMPTS = 20
_PAUSE_S = 0.05
_EXISTING = """
SELECT relname::text FROM pg_class JOIN pg_namespace n ON n.oid = relnamespace
 WHERE nspname = 'kv' AND relkind = 'r'"""
_WANTED_SHARDS = "SELECT value FROM kv.settings WHERE name = 'key-shards'"
_SHARD_STARTS = """
SELECT logicalrelid::text, shardminvalue FROM pg_dist_shard
 WHERE logicalrelid::text LIKE 'kv.keys%' AND shardminvalue IS NOT NULL"""
_OPEN_TABLES = """
SELECT 1 FROM pg_class c
 WHERE c.oid = to_regclass($1) AND NOT relrowsecurity AND ($2::text = '' OR EXISTS (
       SELECT FROM pg_roles r
        WHERE rolname = $2::text AND has_schema_privilege(r.oid, c.relnamespace, 'USAGE')
          AND has_table_privilege(r.oid, c.oid, 'SELECT')
          AND has_table_privilege(r.oid, c.oid, 'INSERT')
          AND has_table_privilege(r.oid, c.oid, 'UPDATE')
          AND has_table_privilege(r.oid, c.oid, 'DELETE')))"""
_SHARED = (
    t"CREATE SCHEMA IF NOT EXISTS kv",
    t"CREATE TABLE kv.settings (name text PRIMARY KEY, value text NOT NULL)",
    t"CREATE TABLE IF NOT EXISTS kv.scripts (sha1 text PRIMARY KEY, body bytea NOT NULL)",
    t"GRANT USAGE ON SCHEMA kv TO {KEYS_ROLE:i}",
)
_FUNCTIONS = (
    t"CREATE TABLE IF NOT EXISTS kv.libraries (name bytea PRIMARY KEY, code bytea NOT NULL)",
    (
        t"CREATE TABLE kv.functions (folded_name bytea PRIMARY KEY, name bytea NOT NULL, "
        t"library bytea NOT NULL, description bytea, flags text NOT NULL)"
    ),
)


class KeyKind(IntEnum):
    """The column `kind`."""

    #: A missing key. A transaction locks one with such a row, and deletes that before it commits.
    NONE = 0
    STRING = 1
    HASH = 2
    LIST = 3
    SET = 4
    ZSET = 5
    #: A string that is valid while a table's row has the version in `head`.
    FOLLOWER = 6
    STREAM = 7


class Tables:
    """Creates the tables, and remembers which exist."""

    def __init__(self, pool: Pool) -> None:
        self._pool = pool
        self._known: set[str] = set()
        self._creating = trio.Lock()
        #: The least hash of each shard but the first, by table, as of the last `read_shards`.
        self._bounds: dict[str, list[int]] = {}
        #: Whether a table had several shards then.
        self.has_shards = False

    def forget(self) -> None:
        """Look again at the next use, because a table may have been dropped."""
        self._known = set()

    async def databases(self) -> list[int]:
        """Return the numbers of the databases that have tables."""
        await self._find_tables()
        return [number for number in range(DATABASES) if f"keys{number}" in self._known]

    async def ensure_shared(self) -> None:
        """Create the schema, the roles, and the tables of settings and scripts."""
        if "settings" not in self._known:
            await self._create("settings", _SHARED)

    async def ensure_functions(self) -> None:
        """Create the tables of FUNCTION."""
        if "functions" not in self._known:
            await self.ensure_shared()
            await self._create("functions", _FUNCTIONS)

    async def ensure(self, number: int, role: str) -> None:
        """Create the tables of a database. Raises 42501 if they are absent and `role` may not."""
        if f"keys{number}" not in self._known:
            await self.ensure_shared()
            await self._check_creator(number, role)
            [[shards]] = text_rows(await self._pool.query(_WANTED_SHARDS)) or [[""]]
            count = int(shards) if shards.isdecimal() else SHARDS
            await self._create(f"keys{number}", _definitions(number, count))
            await self.read_shards()

    async def is_open_to(self, number: int, role: str) -> bool:
        """Whether a role may read and write a database, and all roles see the same rows of it."""
        checks = [(_OPEN_TABLES, (f"kv.{table}{number}", role)) for table in ("keys", "items")]
        return all(result.rows for result in await self._pool.run(checks))

    async def read_shards(self) -> None:
        """Read the bounds of the shards again, which a split or a new count may have changed."""
        starts: dict[str, list[int]] = {}
        for table, least in text_rows(await self._pool.query(_SHARD_STARTS)):
            starts.setdefault(table, []).append(int(least))
        self._bounds = {table: sorted(own)[1:] for table, own in starts.items()}
        self.has_shards = any(self._bounds.values())

    def shard_of(self, number: int, key: bytes) -> int:
        """Return the position of the shard of a key's rows. Only speed depends on this."""
        bounds = self._bounds.get(f"kv.keys{number}")
        return bisect_right(bounds, _hash_of(key)) if bounds else 0

    async def _check_creator(self, number: int, role: str) -> None:
        uses_keys = t"SELECT pg_has_role({role}::name, {KEYS_ROLE:l}, 'USAGE')::text"
        if role == SUPERUSER or text_rows(await self._pool.query(uses_keys)) == [["true"]]:
            return
        if number not in await self.databases():
            reason = f'role "{role}" is not a member of {KEYS_ROLE}'
            raise by_sqlstate("42501", f"permission denied for database {number}: {reason}")

    async def _find_tables(self) -> None:
        """Find the tables. Raises `Refused` if the schema or a part of it is a user's."""
        found = {name for [name] in text_rows(await self._pool.query(_EXISTING))}
        if not found or found != self._known:
            refuse_foreign("kv", text_rows(await self._pool.query(FOREIGN_OBJECTS, "kv")))
        self._known = found

    async def _create(self, table: str, statements: Sequence[Template]) -> None:
        async with self._creating:
            async for attempt in retrying(_RACES, attempts=_ATTEMPTS, pause_s=_PAUSE_S):
                if table not in self._known:
                    await self._find_tables()
                if table in self._known:
                    return
                with attempt:
                    await self._run_with_roles(statements)
            await self._find_tables()

    async def _run_with_roles(self, statements: Sequence[Template]) -> None:
        query = t"SELECT rolname::text FROM pg_roles WHERE rolname IN ({KEYS_ROLE}, {SCRIPTS_ROLE})"
        found = text_rows(await self._pool.query(query))
        roles = [
            t"CREATE ROLE {role:i}" for role in (KEYS_ROLE, SCRIPTS_ROLE) if [role] not in found
        ]
        await self._pool.run([t"BEGIN", Template(OWN_PATH), *roles, *statements, t"COMMIT"])


def keys_table(number: int) -> Template:
    """Return the name of a database's table of keys."""
    return t"kv.keys{number:l}"


def items_table(number: int) -> Template:
    """Return the name of a database's table of items."""
    return t"kv.items{number:l}"


def _definitions(number: int, shards: int) -> list[Template]:
    keys, items = keys_table(number), items_table(number)
    return [
        t"""CREATE TABLE {keys:q} (id bytea PRIMARY KEY, kind int2, value bytea, expires int8,
            version int8, generation int8, count int8, bytes int8, head int8)""",
        t"DROP TABLE IF EXISTS {items:q}",
        t"""CREATE TABLE {items:q} (id bytea, generation int8, field bytea, value bytea,
            PRIMARY KEY (id, generation, field))""",
        t"SELECT create_distributed_table('{keys:q}', 'id', shard_count => {shards:l})",
        t"SELECT create_distributed_table('{items:q}', 'id', colocate_with => '{keys:q}')",
        t"GRANT SELECT, INSERT, UPDATE, DELETE, TRUNCATE ON {keys:q}, {items:q} TO {KEYS_ROLE:i}",
    ]


def _hash_of(key: bytes) -> int:
    """Return the hash by which the core places a key's rows, as `pg_dist_shard` shows hashes."""
    encoded = b"\x01%b\x00\x00" % kv_id(key).replace(b"\x00", b"\x00\xff")
    return int.from_bytes(kv_id(encoded)[:4]) - (1 << 31)


def in_chunks[T](rows: Sequence[T]) -> Iterator[Sequence[T]]:
    """Split rows for multi-row statements. Few sizes occur, so few texts are prepared."""
    start = 0
    for size in (128, 64, 32, 16):
        while len(rows) - start >= size:
            yield rows[start : start + size]
            start += size
    if start < len(rows):
        yield rows[start:]


def in_bounded_chunks[T](rows: Sequence[T], size_of: Callable[[T], int]) -> Iterator[Sequence[T]]:
    """Like `in_chunks`, but each chunk is small enough for one log entry."""
    for chunk in in_chunks(rows):
        if (half := len(chunk) // 2) and sum(map(size_of, chunk)) > _STATEMENT_BYTES_MAX:
            yield from in_bounded_chunks(chunk[:half], size_of)
            yield from in_bounded_chunks(chunk[half:], size_of)
        else:
            yield chunk
