"""The workload that releases from 50ec0068 on add: stored code and expressions, gin and streams."""

import psycopg
import pytest
from kit.cluster.nodes import session
from kit.redis.resp import client
from upgrade.workload import SCHEMAS

#: Written in UTC. The time literals have no zone, and the rows lie an hour on either side of them.
OBJECTS = """
CREATE EXTENSION IF NOT EXISTS pg_trgm;
CREATE SCHEMA {s}_logic;
SET search_path = {s}_logic, public;
CREATE DOMAIN positive AS int CHECK (VALUE > 0);
CREATE TYPE size AS (width int, unit text);
CREATE TABLE notes (id positive PRIMARY KEY, tenant int, body text, meta jsonb, size size);
CREATE TABLE history (note int, operation text);
CREATE INDEX notes_meta ON notes USING gin (meta);
CREATE INDEX notes_words ON notes USING gin (to_tsvector('english', body));
CREATE INDEX notes_trigrams ON notes USING gin (body gin_trgm_ops);
CREATE FUNCTION scaled(n int, factor int DEFAULT 2) RETURNS int
    LANGUAGE sql IMMUTABLE AS 'SELECT n * factor';
CREATE FUNCTION shares(total int) RETURNS SETOF int LANGUAGE plpgsql AS $$ BEGIN
    FOR n IN 0..2 LOOP
        BEGIN RETURN NEXT total / n; EXCEPTION WHEN division_by_zero THEN RETURN NEXT -1; END;
    END LOOP; END $$;
CREATE FUNCTION remember() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER AS $$ BEGIN
    INSERT INTO {s}_logic.history VALUES (NEW.id, TG_OP); RETURN NEW; END $$;
CREATE TRIGGER remember AFTER INSERT OR UPDATE ON notes
    FOR EACH ROW WHEN (NEW.tenant = 1) EXECUTE FUNCTION remember();
CREATE PROCEDURE add_note(n int, words text) LANGUAGE plpgsql AS $$ BEGIN
    INSERT INTO {s}_logic.notes VALUES (n, n % 2, words, to_jsonb(ARRAY[n % 2]), ROW(n, 'cm'));
    END $$;
CALL add_note(1, 'running foxes');
CALL add_note(2, 'a fox runs');
CALL add_note(3, 'running owls');
UPDATE notes SET body = 'sleeping owls' WHERE id = 3;
CREATE MATERIALIZED VIEW counted AS SELECT count(*) FROM notes;
ALTER TABLE notes ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON notes USING (tenant = current_setting('app.tenant')::int);

CREATE TABLE events (id int, at timestamptz) PARTITION BY RANGE (at);
CREATE TABLE early PARTITION OF events FOR VALUES FROM (MINVALUE) TO ('2024-06-01');
CREATE TABLE late PARTITION OF events DEFAULT;
INSERT INTO events VALUES (1, '2024-05-31 23:00'), (2, '2024-06-01 01:00');
CREATE TABLE hashed (id int PRIMARY KEY) PARTITION BY HASH (id);
CREATE TABLE hashed0 PARTITION OF hashed FOR VALUES WITH (MODULUS 2, REMAINDER 0);
CREATE TABLE hashed1 PARTITION OF hashed FOR VALUES WITH (MODULUS 2, REMAINDER 1);
INSERT INTO hashed SELECT generate_series(1, 6);

CREATE TABLE reports (
    id int PRIMARY KEY, at timestamptz DEFAULT '2024-06-01 12:00' CHECK (at >= '2024-01-01'),
    day date DEFAULT '03/04/2024', kept interval DEFAULT '1 day 2 hours');
INSERT INTO reports TABLE events;
INSERT INTO reports VALUES (3);
CREATE VIEW recent AS SELECT id FROM reports WHERE at >= timestamptz '2024-06-01';
ALTER TABLE reports ENABLE ROW LEVEL SECURITY;
CREATE POLICY embargo ON reports USING (at < '2024-06-01');
GRANT USAGE ON SCHEMA {s}_logic TO {s}_readers;
GRANT SELECT, INSERT ON notes, reports TO {s}_readers;
"""
#: A condition for each gin index. All match the note 1, and the one that `check` adds.
SEARCHES = {
    "notes_meta": "meta @> '[1]'",
    "notes_words": "to_tsvector('english', body) @@ to_tsquery('english', 'run')",
    "notes_trigrams": "body LIKE '%running%'",
}
_QUERIES = [
    *(f"TABLE {{s}}_logic.{it} ORDER BY 1" for it in ("notes", "counted", "reports", "recent")),
    *(f"TABLE {{s}}_logic.{it} ORDER BY 1" for it in ("events", "early", "hashed", "hashed0")),
    *(f"SELECT id FROM {{s}}_logic.notes WHERE {it} ORDER BY 1" for it in SEARCHES.values()),
    "TABLE {s}_logic.history ORDER BY 1, 2",
    "SELECT {s}_logic.scaled(n) FROM {s}_logic.shares(10) n",
    "SELECT policyname, cmd FROM pg_policies WHERE schemaname = '{s}_logic' ORDER BY 1",
]
QUERIES = [query.format(s=name) for name in SCHEMAS for query in _QUERIES]


def is_recorded(answers):
    """Whether the release that gave these answers took this workload."""
    return any("_logic." in query for query in answers)


def write_stream(node, name):
    """Write four entries: one acknowledged, one pending, one unread and one deleted."""
    key = f"{name}:stream"
    with client(node) as cache:
        for number in range(1, 5):
            cache.xadd(key, {"n": number}, id=f"{number}-1")
        cache.xgroup_create(key, "workers", 0)
        cache.xreadgroup("workers", "ann", {key: ">"}, count=2)
        cache.xack(key, "workers", "1-1")
        cache.xdel(key, "4-1")


def check(node, name):
    """Check that one round's objects still govern new reads and writes."""
    _check_stream(node, f"{name}:stream")
    with session(node) as db:
        db.execute(f"SET search_path = {name}_logic, public")
        _check_notes(db, f"{name}_user")
        for zone in "UTC", "Asia/Tokyo", "America/Lima":
            with db.transaction(force_rollback=True):
                db.execute(f"SET LOCAL TimeZone = '{zone}'")
                _check_times(db, f"{name}_user")


def _column(db, query):
    return sorted(value for (value,) in db.execute(query))


def _check_refused(db, statement, error):
    with pytest.raises(error), db.transaction():
        db.execute(statement)


def _check_stream(node, key):
    with client(node, decode_responses=True, protocol=2) as cache:
        assert cache.xrange(key) == [(f"{n}-1", {"n": str(n)}) for n in (1, 2, 3)]
        [pending] = cache.xpending_range(key, "workers", "-", "+", 9)
        assert (pending["message_id"], pending["consumer"]) == ("2-1", "ann")
        assert cache.xadd(key, {"n": 5}, id="4-*") == "4-2"
        [(_, unread)] = cache.xreadgroup("workers", "bo", {key: ">"})
        assert [entry for entry, _ in unread] == ["3-1", "4-2"]


def _check_notes(db, role):
    db.execute("CALL add_note(5, 'running dogs')")
    assert _column(db, "SELECT operation FROM history WHERE note = 5") == ["INSERT"]
    _check_refused(db, "CALL add_note(0, '')", psycopg.errors.CheckViolation)
    for index, condition in SEARCHES.items():
        query = f"SELECT id FROM notes WHERE {condition}"
        assert {1, 5} <= set(_column(db, query))
        assert index in str(_column(db, f"EXPLAIN ANALYZE {query}"))
    db.execute("REFRESH MATERIALIZED VIEW counted")
    assert _column(db, "TABLE counted") == [4]
    assert db.execute("INSERT INTO hashed TABLE hashed ON CONFLICT DO NOTHING").rowcount == 0

    with db.transaction():
        db.execute(f"SET LOCAL ROLE {role}; SET LOCAL app.tenant = 1")
        assert _column(db, "SELECT id FROM notes") == [1, 3, 5]
        _check_refused(db, "CALL add_note(6, '')", psycopg.errors.InsufficientPrivilege)


def _check_times(db, role):
    assert _column(db, "TABLE recent") == [2, 3]
    db.execute("INSERT INTO events SELECT id + 10, at FROM events")
    assert _column(db, "SELECT id FROM early") == [1, 11]

    db.execute("INSERT INTO reports VALUES (4, DEFAULT), (5, '2024-01-01 01:00+00')")
    defaults = "SELECT DISTINCT at, day, kept FROM reports WHERE id IN (3, 4)"
    assert db.execute(defaults).rowcount == 1
    too_early = "INSERT INTO reports VALUES (6, '2023-12-31 23:00+00')"
    _check_refused(db, too_early, psycopg.errors.CheckViolation)

    db.execute(f"SET LOCAL ROLE {role}")
    assert _column(db, "SELECT id FROM reports") == [1, 5]
