"""The soak test's clerk, who writes a table with partitions, triggers, gin indexes and a policy.

A note is inserted, updated, moved to another partition, and perhaps deleted. A BEFORE trigger
computes its tags. An AFTER trigger records each write in a table that the clerk cannot use.
"""

from collections import defaultdict
from functools import partial

import psycopg
import pytest
from kit.soak.sql import (
    CLERK,
    OWN_ROWS,
    TENANTS,
    StagedLoad,
    as_clerk,
    create,
    has_index,
    through_index,
)

INSERTED, UPDATED, MOVED, DELETED = 1, 2, 3, 4
#: An index that `kit.soak.reshaping` builds and drops.
META_INDEX = "notes_by_meta"
#: The trigger's records of each stage. A row that moves is deleted and inserted.
_RECORDS = {
    INSERTED: [("INSERT", INSERTED)],
    UPDATED: [("UPDATE", UPDATED)],
    MOVED: [("DELETE", UPDATED), ("INSERT", MOVED)],
    DELETED: [("DELETE", MOVED)],
}
_HISTORIES = {
    tuple(sorted(it for past in range(1, stage + 1) for it in _RECORDS[past])): stage
    for stage in _RECORDS
}
#: The first notes, with ids below 1. They make the table large enough to be moved online.
_FIRST = range(-599, 1)
_BODY = "(SELECT string_agg(md5(id || '-' || n), '') FROM generate_series(1, 24) n)"
_INSERT = f"""INSERT INTO notes (tenant, id, stage, meta, body)
    SELECT abs(id) % {TENANTS}, id, 1, '{{"stage": 1}}', {_BODY} FROM"""
_SCHEMA = (
    "CREATE EXTENSION IF NOT EXISTS vector",
    """CREATE TABLE notes (
        tenant int, id int, stage int, tags text[], meta jsonb, body text, place vector(2),
        PRIMARY KEY (tenant, id, stage)) PARTITION BY RANGE (stage)""",
    f"CREATE TABLE notes_open PARTITION OF notes FOR VALUES FROM ({INSERTED}) TO ({MOVED})",
    "CREATE TABLE notes_closed PARTITION OF notes DEFAULT",
    "ALTER TABLE notes_open SET (autovacuum_enabled = false)",
    "ALTER TABLE notes_closed SET (autovacuum_enabled = false)",
    "CREATE INDEX ON notes USING gin (tags)",
    "CREATE INDEX ON notes_open USING hnsw (place vector_l2_ops)",
    "CREATE TABLE history (id int NOT NULL, operation text, stage int)",
    "SELECT create_distributed_table('history', 'id', shard_count => 2)",
    """CREATE FUNCTION tag_note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
        NEW.tags := ARRAY['n' || NEW.id, 's' || NEW.stage];
        NEW.place := ARRAY[NEW.id, NEW.stage];
        RETURN NEW;
    END $$""",
    """CREATE FUNCTION record_note() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER AS $$ BEGIN
        INSERT INTO history
            VALUES (coalesce(NEW.id, OLD.id), TG_OP, coalesce(NEW.stage, OLD.stage));
        RETURN NULL;
    END $$""",
    "CREATE TRIGGER tag BEFORE INSERT OR UPDATE ON notes FOR EACH ROW EXECUTE FUNCTION tag_note()",
    """CREATE TRIGGER record AFTER INSERT OR UPDATE OR DELETE ON notes
        FOR EACH ROW EXECUTE FUNCTION record_note()""",
    "ALTER TABLE notes ENABLE ROW LEVEL SECURITY",
    f"CREATE POLICY own ON notes {OWN_ROWS}",
    f"GRANT SELECT, INSERT, UPDATE, DELETE ON notes TO {CLERK}",
    f"{_INSERT} generate_series({_FIRST[0]}, {_FIRST[-1]}) id",
)
_ROWS = f"SELECT id, tenant, stage, tags, meta, tableoid::regclass::text, body = {_BODY} FROM notes"


def _tenant(note: int) -> int:
    return abs(note) % TENANTS


def _row(note: int, stage: int):
    partition = "notes_open" if stage < MOVED else "notes_closed"
    return note, _tenant(note), stage, [f"n{note}", f"s{stage}"], {"stage": stage}, partition, True


class NoteLoad(StagedLoad):
    """Each step advances a note as its tenant's clerk, and looks for it as two clerks."""

    name = "notes"
    pause_s = 0.05

    def __init__(self, node) -> None:
        super().__init__()
        create(node, _SCHEMA)
        self.stages = {note: {INSERTED} for note in _FIRST}
        self._unfinished: list[int] = []

    def step(self, number, writer, reader):
        is_new = len(self._unfinished) < 8
        note = number if is_new else self._unfinished.pop(self.draw.randrange(8))
        if is_new and number % 4 == 0 and self.stages.get(-number // 4) == {INSERTED}:
            note = -number // 4
        db = as_clerk(self.session(writer), _tenant(note))
        stage = self.advance(note, partial(self._write, db, note))
        if stage < (DELETED if note % 3 else MOVED):
            self._unfinished.append(note)
        tagged = f"{_ROWS} WHERE tags @> ARRAY[$1]"
        db = as_clerk(self.session(reader), _tenant(note))
        found = db.execute(tagged, (f"n{note}",)).fetchall()
        assert found == ([] if stage == DELETED else [_row(note, stage)]), (note, stage, found)
        as_clerk(db, (_tenant(note) + 1) % TENANTS)
        assert not db.execute(tagged, (f"n{note}",)).fetchall(), f"a stranger reads note {note}"
        if number % 5 == 0:
            self._trespass(db, note)

    def _write(self, db, note: int, stage: int) -> None:
        if stage == INSERTED:
            cursor = db.execute(f"{_INSERT} (VALUES ($1::int)) new (id)", (note,))
        elif stage == DELETED:
            cursor = db.execute("DELETE FROM notes WHERE tags @> ARRAY[$1]", (f"n{note}",))
        else:
            change = "stage = stage + 1, meta = jsonb_build_object('stage', stage + 1)"
            cursor = db.execute(f"UPDATE notes SET {change} WHERE id = $1", (note,))
        assert cursor.rowcount == 1, f"stage {stage} of note {note} wrote {cursor.rowcount} rows"

    def _trespass(self, db, note: int) -> None:
        """Try to write the rows of another tenant, and the history."""
        deleted = db.execute("DELETE FROM notes WHERE id = $1", (note,)).rowcount
        assert not deleted, f"a stranger has deleted note {note}"
        for statement in f"{_INSERT} (VALUES ({note})) new (id)", "DELETE FROM history":
            with pytest.raises(psycopg.errors.InsufficientPrivilege):
                db.execute(statement)

    def read_stages(self, db):
        records = defaultdict(list)
        for note, *record in db.execute("SELECT * FROM history ORDER BY operation, stage"):
            records[note].append(tuple(record))
        stages = {note: _HISTORIES.get(tuple(it)) for note, it in records.items()}
        wrong = {note: records[note] for note, stage in stages.items() if stage is None}
        assert not wrong, f"the trigger has recorded {wrong}"
        rows = [_row(*it) for it in sorted(stages.items()) if it[1] != DELETED]
        found = db.execute(f"{_ROWS} ORDER BY id").fetchall()
        assert found == rows, f"notes and history differ: {[it for it in found if it not in rows]}"
        for stage in INSERTED, UPDATED, MOVED:
            expected = [row[:1] for row in rows if row[2] == stage]
            tagged = f"SELECT id FROM notes WHERE tags @> '{{s{stage}}}' ORDER BY id"
            assert through_index(db, "tags_idx", tagged) == expected, f"wrong tags at {stage}"
            if stage < MOVED and has_index(db, META_INDEX):
                described = f"""SELECT id FROM notes WHERE meta @> '{{"stage": {stage}}}'"""
                found = sorted(through_index(db, META_INDEX, described))
                assert found == expected, f"wrong meta at {stage}"
        for tenant in range(TENANTS):
            seen = as_clerk(db, tenant).execute("SELECT id FROM notes ORDER BY id").fetchall()
            own = [row[:1] for row in rows if row[1] == tenant]
            assert seen == own, f"the policy shows tenant {tenant} wrong notes"
        return stages
