"""Measures a database in bounded time.

A row's ID begins with a uniform hash of its key. So the first rows are a random sample, and the
hash at which they end tells which share of the database they are.
"""

from dataclasses import dataclass

from phantomdb.core.sql.pool import Pool, byte_rows, integer_rows
from phantomdb.server.redis.store.tables import HASH_BYTES, LIVE, ROW_BYTES, keys_table

#: A database with up to this many rows is measured exactly. The error beyond is about 1 %.
EXACT_ROWS_MAX = 10_000
#: A row's share of `maxmemory`; the same as `Entry.size_bytes`.
SIZE = t"({ROW_BYTES:l} + length(id) + coalesce(bytes, length(value), 0))::int8"
#: Only a large collection has items in rows of their own, and a generation that names them.
_IS_LARGE_COLLECTION = t"generation IS NOT NULL"
#: Above every row's ID, unless all eight bytes of its hash are 0xFF.
LAST_ID = b"\xff" * 16


@dataclass(frozen=True, slots=True)
class Usage:
    """The live keys of a database."""

    keys: int
    expiring: int
    average_ttl_ms: int
    size_bytes: int


async def id_after(pool: Pool, database: int, start: bytes, rows: int) -> bytes | None:
    """Return the ID that lies `rows` rows after `start`, if there are that many."""
    table = keys_table(database)
    query = t"SELECT id FROM {table:q} WHERE id >= {start} ORDER BY id LIMIT 1 OFFSET {rows}"
    found = byte_rows(await pool.query(query))
    return found[0][0] if found else None


async def measure(pool: Pool, database: int, large_bytes: int | None = None) -> Usage:
    """Measure a database. `large_bytes` is the size of its large collections, if that is known.

    A sample could miss the few collections that hold most of the bytes.
    """
    end = await id_after(pool, database, b"", EXACT_ROWS_MAX)
    query = t"""
        SELECT count(*), count(expires), coalesce(avg(expires - phantom.clock()), 0)::int8,
            coalesce(sum({SIZE:q}), 0)::int8,
            coalesce(sum({SIZE:q}) FILTER (WHERE {_IS_LARGE_COLLECTION:q}), 0)::int8
        FROM {keys_table(database):q} WHERE id < {end or LAST_ID} AND {LIVE:q}"""
    [[keys, expiring, ttl_ms, size, large]] = integer_rows(await pool.query(query))
    if end is None:
        return Usage(keys, expiring, ttl_ms, size)
    scale = (1 << 8 * HASH_BYTES) / max(int.from_bytes(end[:HASH_BYTES]), 1)
    total = size * scale if large_bytes is None else (size - large) * scale + large_bytes
    return Usage(round(keys * scale), round(expiring * scale), ttl_ms, round(total))
