"""Functions and types of release level 1 are refused while a node lacks that level."""

import sys

import pytest
from kit.cluster import running_cluster, session, wait_until
from kit.steady import settled
from upgrade import newer_sql

#: Runs a node that lacks the level, while the file in its first argument exists.
START = """
import pathlib, sys
from phantomdb import core
from phantomdb.cli import main
if pathlib.Path(sys.argv.pop(1)).exists() and "n3" in sys.argv:
    core.FEATURES &= ~(15 << 60)
main()
"""
ROUTINE = """
    CREATE FUNCTION joined(a text[]) RETURNS text IMMUTABLE STRICT LANGUAGE plpgsql
    AS 'BEGIN LOOP RETURN concat(VARIADIC a); END LOOP; END'"""
NEWER = [
    "SELECT to_jsonb(name) @? '$.datetime()' FROM mixed",
    "SELECT concat(VARIADIC ARRAY[k]) FROM mixed_shards",
    "SELECT joined(ARRAY[name]) FROM mixed",
    "CREATE INDEX ON mixed (num_nulls(VARIADIC ARRAY[k]))",
    "SELECT to_number(name, 'L9') FROM mixed WHERE k = 1",
    "SELECT max(make_time(k, 0, 0)::timetz) OVER () FROM mixed",
    "ALTER TABLE mixed ADD opens timetz[]",
    "CREATE DOMAIN opening AS timetz",
    "ALTER TABLE mixed ALTER x SET DEFAULT to_number('1', '9')",
    "ALTER TABLE mixed ADD CHECK (to_number(name, 'L9') > 0) NOT VALID",
    "CREATE VIEW parsed_names AS SELECT to_number(name, 'L9') FROM mixed",
    "CREATE POLICY early ON mixed USING (CURRENT_TIME < '12:00+00')",
]
#: These bind to calls that older nodes know.
OLDER = [
    "SELECT make_date(day => k, month => 1, year => 1) FROM mixed",
    "SELECT corr(x, k) FROM mixed_shards",
    "SELECT count(*) FROM mixed JOIN pg_timezone_names USING (name)",
]


@pytest.mark.slow
def test_functions_and_types_of_a_later_level_wait_for_the_last_node(tmp_path):
    (is_old := tmp_path / "old").touch()
    command = (sys.executable, "-P", "-c", START, str(is_old), "start")
    with running_cluster(tmp_path, command=command) as cluster, session(cluster.nodes[0]) as db:
        first, _, old = cluster.nodes
        settled(lambda: db.execute(ROUTINE))
        newer_sql.set_up(db)
        assert newer_sql.refusals(db, NEWER + OLDER) == dict.fromkeys(NEWER, "55000")
        handled = """DO $$ BEGIN PERFORM to_number(name, 'L9') FROM mixed;
            EXCEPTION WHEN object_not_in_prerequisite_state OR OTHERS THEN NULL; END $$"""
        assert newer_sql.refusals(db, [handled]) == {handled: "55000"}
        old.stop()
        is_old.unlink()
        old.start()
        old.wait_ready()
        wait_until(first, "all of it is allowed", lambda: not newer_sql.refusals(db, NEWER))
