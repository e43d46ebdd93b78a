"""The soak test's bulk loads: each batch is one COPY, large enough for replicas to ingest it.

The table has a gin index and a policy. It has no trigger, which would turn a COPY into INSERTs.
"""

from functools import partial
from hashlib import md5

from kit.soak.sql import (
    CLERK,
    OWN_ROWS,
    TENANTS,
    StagedLoad,
    as_clerk,
    as_owner,
    create,
    has_index,
    through_index,
)
from kit.sql.loading import copy_in

LOADED, DELETED = 1, 2
#: An index that `kit.soak.reshaping` builds and drops.
CODE_INDEX = "readings_by_code"
#: About 3 MB, so that a batch is written as intents and each of four shards ingests its share.
LINES, _REPEATS = 3_000, 32
#: Older batches are deleted, which bounds the work of a redistribution.
_KEPT = 2
_SCHEMA = (
    """CREATE TABLE readings (
        batch int, line int, tenant int NOT NULL, tags int[], code int, body text,
        PRIMARY KEY (batch, line)) WITH (autovacuum_enabled = false)""",
    "CREATE INDEX ON readings USING gin (tags)",
    "ALTER TABLE readings ENABLE ROW LEVEL SECURITY",
    f"CREATE POLICY own ON readings {OWN_ROWS}",
    f"GRANT SELECT ON readings TO {CLERK}",
    "CREATE TABLE deleted_batches (batch int)",
)
_IS_INTACT = f"""tenant = line % {TENANTS} AND tags = ARRAY[-batch, line % 7]
    AND code = batch * {LINES} + line AND body = repeat(md5(code::text), {_REPEATS})"""
_TOTALS = "SELECT batch, count(*), sum(line) FROM readings WHERE {} GROUP BY 1 ORDER BY 1"


def _line(batch: int, line: int) -> str:
    code = batch * LINES + line
    body = md5(b"%d" % code, usedforsecurity=False).hexdigest() * _REPEATS
    return f"{batch}\t{line}\t{line % TENANTS}\t{{{-batch},{line % 7}}}\t{code}\t{body}\n"


def _totals(batches, lines=range(LINES)):
    return [(batch, len(lines), sum(lines)) for batch in batches]


class BatchLoad(StagedLoad):
    """Each step loads or deletes a batch. A clerk must then see all of its own lines, or none."""

    name = "batches"
    pause_s = 1.5

    def __init__(self, node) -> None:
        super().__init__()
        create(node, _SCHEMA)

    def step(self, number, writer, reader):
        loaded = [batch for batch, stages in self.stages.items() if min(stages) == LOADED]
        batch, tenant = loaded[0] if len(loaded) > _KEPT else number, number % TENANTS
        stage = self.advance(batch, partial(self._write, as_owner(self.session(writer)), batch))
        db = as_clerk(self.session(reader), tenant)
        found = db.execute(_TOTALS.format("tags @> ARRAY[$1::int]"), (-batch,)).fetchall()
        expected = _totals([batch] if stage == LOADED else [], range(tenant, LINES, TENANTS))
        assert found == expected, f"{reader.name} has {found} of batch {batch} at stage {stage}"

    def _write(self, db, batch: int, stage: int) -> None:
        if stage == LOADED:
            lines = (_line(batch, line) for line in range(LINES))
            assert copy_in(db, lines, "COPY readings FROM STDIN") == LINES
            return
        delete = """WITH gone AS (DELETE FROM readings WHERE batch = $1 RETURNING batch)
            INSERT INTO deleted_batches SELECT DISTINCT batch FROM gone"""
        count = db.execute(delete, (batch,)).rowcount
        assert count == 1 or DELETED in self.stages[batch], f"batch {batch} was lost"

    def read_stages(self, db):
        found = db.execute(_TOTALS.format("true")).fetchall()
        batches = [batch for batch, *_ in found]
        assert found == _totals(batches), f"a part of a batch is stored: {found}"
        assert db.execute(_TOTALS.format(_IS_INTACT)).fetchall() == found, "a line is damaged"
        tagged = through_index(db, "tags_idx", _TOTALS.format("tags @> '{3}'"))
        assert tagged == _totals(batches, range(3, LINES, 7)), f"the index of tags has {tagged}"
        if has_index(db, CODE_INDEX):
            coded = through_index(db, CODE_INDEX, _TOTALS.format("code BETWEEN 0 AND 2000000000"))
            assert coded == found, f"the index of codes has {coded}"
        deleted = [batch for (batch,) in db.execute("SELECT batch FROM deleted_batches")]
        stages = dict.fromkeys(batches, LOADED) | dict.fromkeys(deleted, DELETED)
        assert len(stages) == len(batches + deleted), f"deleted batches have returned: {deleted}"
        seen = as_clerk(db, 1).execute(_TOTALS.format("true")).fetchall()
        assert seen == _totals(batches, range(1, LINES, TENANTS)), f"the policy shows {seen}"
        return stages
