"""Deletes expired keys, and the items of collections that were deleted or overwritten.

Commands already ignore both, so sweeping only frees space. Each delete repeats its condition, and a
generation never returns, so two sweepers at once do no harm.

A restore of a dump loads the items before their keys, and adds the primary keys last. So no items
are deleted while the table of keys has no primary key.
"""

from string.templatelib import Template
from typing import cast

import trio

from phantomdb.core.sql.pool import Pool, byte_rows, integer_rows
from phantomdb.server.redis.space.usage import LAST_ID, SIZE, id_after
from phantomdb.server.redis.store.keyspace import Store
from phantomdb.server.redis.store.tables import HASH_BYTES, items_table, keys_table

#: The rows of one statement.
STEP_ROWS = 2_000
#: After a step, the sweeper rests for this many times its duration, unless it found much garbage.
REST_FACTOR = 50
AWAITED_REST_FACTOR = 5

_PRIMARY_KEY = "SELECT 1 FROM pg_constraint WHERE conrelid = $1::text::regclass AND contype = 'p'"


class Sweeper:
    """Walks the tables of databases."""

    def __init__(self, pool: Pool, store: Store) -> None:
        self._pool = pool
        self._store = store
        #: By database, the bytes in large collections at the last walk.
        self.large_bytes: dict[int, int] = {}

    async def sweep_keys(self, number: int, *, is_awaited: bool) -> None:
        """Delete a database's expired keys; sooner if clients subscribe to `expired` events."""
        start: bytes | None = b""
        while start is not None:
            began = trio.current_time()
            end = await id_after(self._pool, number, start, STEP_ROWS)
            delete = t"""
                DELETE FROM {keys_table(number):q} WHERE id >= {start} AND id < {end or LAST_ID}
                AND expires <= phantom.clock() RETURNING id"""
            deleted = byte_rows(await self._pool.query(delete))
            self._store.counts.expired += len(deleted)
            self._store.on_event(number, "expired", [row_id[HASH_BYTES:] for [row_id] in deleted])
            is_busy = len(deleted) > STEP_ROWS // 10
            await _rest(began, 1 if is_busy else AWAITED_REST_FACTOR if is_awaited else REST_FACTOR)
            start = end

    async def sweep_items(self, number: int) -> None:
        """Delete the items that belong to no live key, skipping from collection to collection."""
        first = t"SELECT id, generation FROM {items_table(number):q} WHERE"
        order = t"ORDER BY id, generation LIMIT 1"
        row_id, generation, total_bytes = b"", 0, 0
        while True:
            began = trio.current_time()
            same_key, next_key = await self._pool.run(
                [
                    t"{first:q} id = {row_id} AND generation > {generation} {order:q}",
                    t"{first:q} id > {row_id} {order:q}",
                ]
            )
            found = cast("list[tuple[bytes, int]]", same_key.rows + next_key.rows)
            if not found:
                break
            row_id, generation = found[0]
            key = t"id = {row_id} AND generation = {generation}"
            owner = t"SELECT {SIZE:q} FROM {keys_table(number):q} WHERE {key:q}"
            sizes = integer_rows(await self._pool.query(owner))
            if sizes:
                total_bytes += sizes[0][0]
            elif not (await self._pool.query(_PRIMARY_KEY, f"kv.keys{number}")).rows:
                return
            # A restore may have ended since the first look.
            elif not (await self._pool.query(owner)).rows:
                await self._delete_items(number, key)
            await _rest(began, REST_FACTOR if sizes else 1)
        self.large_bytes[number] = total_bytes

    async def _delete_items(self, number: int, key: Template) -> None:
        start = b""
        while True:
            rows = t"FROM {items_table(number):q} WHERE {key:q} AND field >= {start}"
            step = t"SELECT field {rows:q} ORDER BY field LIMIT 1 OFFSET {STEP_ROWS:l}"
            ends = byte_rows(await self._pool.query(step))
            end = ends[0][0] if ends else LAST_ID
            await self._pool.query(t"DELETE {rows:q} AND field < {end}")
            if not ends:
                return
            start = end


async def _rest(began: float, factor: int) -> None:
    took_s = trio.current_time() - began
    await trio.sleep(min(took_s * factor, 1.0))
