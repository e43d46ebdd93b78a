"""The soak test's large table, whose rows do not compress. Most of its reads miss the cache."""

import random
from functools import partial

from kit.cluster.nodes import session
from kit.soak.sql import StagedLoad, create

ROW_BYTES = 2_000
_ROWS_PER_COPY = 4_000
_SCHEMA = (
    "CREATE TABLE archive (id int PRIMARY KEY, stage int NOT NULL, body bytea)",
    "SELECT create_distributed_table('archive', 'id', shard_count => 3, colocate_with => 'none')",
)


def _body(item: int, stage: int) -> bytes:
    return random.Random(f"{item} {stage}").randbytes(ROW_BYTES)


class ArchiveLoad(StagedLoad):
    """Each step rewrites a drawn row, and reads it with its neighbours through another node."""

    name = "archived"
    pause_s = 0.1

    def __init__(self, node, size_bytes: int) -> None:
        super().__init__()
        self._items = range(size_bytes // ROW_BYTES)
        create(node, _SCHEMA)
        with session(node) as db:
            for first in self._items[::_ROWS_PER_COPY]:
                with db.cursor().copy("COPY archive FROM STDIN (FORMAT binary)") as copy:
                    copy.set_types(["int4", "int4", "bytea"])
                    for item in self._items[first : first + _ROWS_PER_COPY]:
                        copy.write_row((item, 0, _body(item, 0)))

    def step(self, _number, writer, reader):
        first = self.draw.choice(self._items)
        self.advance(first, partial(self._write, self.session(writer), first))
        query = "SELECT * FROM archive WHERE id >= $1 ORDER BY id LIMIT 10"
        rows = self.session(reader).execute(query, (first,)).fetchall()
        assert [it for it, *_ in rows] == list(self._items[first : first + 10]), "a row is lost"
        for item, stage, body in rows:
            assert stage in self.stages.get(item, {0}), f"row {item} is at stage {stage}"
            assert body == _body(item, stage), f"row {item} is damaged"

    @staticmethod
    def _write(db, item: int, stage: int) -> None:
        # A late write with an unknown outcome must not undo a newer one.
        update = "UPDATE archive SET stage = $2, body = $3 WHERE id = $1 AND stage < $2"
        db.execute(update, (item, stage, _body(item, stage)))

    def read_stages(self, db):
        changed = "json_agg(ARRAY[id, stage]) FILTER (WHERE stage > 0)"
        count, stages = db.execute(f"SELECT count(*), {changed} FROM archive").fetchone()
        assert count == len(self._items), f"the archive has {count} rows"
        return dict(stages or ())
