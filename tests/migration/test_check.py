"""`phantomdb migrate check` lists the obstacles to a move, and `start` refuses the same."""

import pytest
from kit.sql.postgres import postgres
from kit.streams.migrating import contents, objects, pair_of, run

pytestmark = pytest.mark.slow
AWKWARD = """
    CREATE EXTENSION cube;
    CREATE EXTENSION postgres_fdw;
    CREATE SERVER far FOREIGN DATA WRAPPER postgres_fdw;
    CREATE USER MAPPING FOR postgres SERVER far OPTIONS (password 'hunter2');
    CREATE TABLE sorted (name text COLLATE "haw-x-icu" PRIMARY KEY);
    CREATE VIEW names AS TABLE sorted;
    CREATE TABLE fine (id int PRIMARY KEY);
    CREATE TABLE keyless (id int UNIQUE REFERENCES fine);
    CREATE TABLE deferred (id int PRIMARY KEY DEFERRABLE);
    CREATE TABLE hidden (id int PRIMARY KEY);
    ALTER TABLE hidden REPLICA IDENTITY NOTHING;
    CREATE UNLOGGED TABLE scratch (id int);
    CREATE FUNCTION sliced() RETURNS void LANGUAGE plpgsql
        AS 'DECLARE a int[]; BEGIN a[1:2] := ARRAY[1, 2]; END';
    SELECT lo_create(0);
    SET password_encryption = md5;
    CREATE ROLE moved_old PASSWORD 'hunter2';
    ALTER ROLE moved_old SET log_statement = 'all'"""


@pytest.mark.smoke
def test_check_lists_every_obstacle_and_writes_nothing(pair):
    run(pair.source, AWKWARD)
    snapshot = run(pair.source, "SELECT pg_current_snapshot()")
    result = pair.command("check", "--skip-table=fine", "--json", code=1)
    assert objects(result, "refused") == {
        *("extension cube", "extension postgres_fdw", "large objects", "dependent objects"),
        *("server far", "user mapping USER MAPPING postgres SERVER far"),
        *(f"table public.{it}" for it in ("sorted", "keyless", "deferred", "hidden")),
    }
    assert objects(result, "differs") == {
        *("table public.scratch", "function public.sliced()", "max_slot_wal_keep_size"),
        *("role postgres", "role moved_old", "setting log_statement of role moved_old"),
        "foreign key keyless_id_fkey of public.keyless",
    }
    assert "hunter2" not in str(result)
    assert run(pair.source, "SELECT pg_current_snapshot()") == snapshot
    assert pair.leftovers() == []


def test_a_refused_start_leaves_no_role_and_no_table(pair):
    run(pair.source, AWKWARD)
    assert "refused  table public.keyless" in pair.command("start", code=3)
    assert contents(pair.target) == {}
    assert run(pair.target, "SELECT 1 FROM pg_roles WHERE rolname = 'moved_old'") == []
    assert pair.leftovers() == []

    run(pair.target, "CREATE TABLE mine (id int)")
    assert "is not empty" in pair.command("start", code=3)
    assert "is not PhantomDB" in pair.command("start", "--dsn", pair.source.url, code=2)
    assert "the source is PhantomDB" in pair.command("start", pair.target.url, code=3)


@pytest.mark.usefixtures("source_port")
def test_check_lists_the_missing_settings_and_rights(node):
    settings = {"max_replication_slots": "1", "max_wal_senders": "1", "timezone": "Asia/Tokyo"}
    standbys = {"synchronous_standby_names": "*", "synchronous_commit": "local"}
    with postgres(**settings, **standbys) as port, pair_of(port, [node]) as pair:
        run(pair.source, "CREATE DATABASE de TEMPLATE template0 LOCALE_PROVIDER icu ICU_LOCALE de")
        result = pair.command("check", "--json", pair.source.url.replace("moved", "de"), code=1)
        assert objects(result, "differs") >= {"collation de", "setting TimeZone"}
        assert "has another collation" not in str(result)

        run(
            pair.source,
            """CREATE ROLE moved_weak LOGIN;
            CREATE TABLE theirs (id serial PRIMARY KEY);
            CREATE TABLE secured (id int PRIMARY KEY);
            ALTER TABLE secured OWNER TO moved_weak, ENABLE ROW LEVEL SECURITY,
                FORCE ROW LEVEL SECURITY""",
        )
        result = pair.command("check", "--json", f"{pair.source.url}&user=moved_weak", code=1)
    assert objects(result, "refused") == {
        *("wal_level", "max_replication_slots", "max_wal_senders", "synchronous_standby_names"),
        *("role moved_weak", "replication connection", "sequence public.theirs_id_seq"),
        *("table public.theirs", "table public.secured", "schema"),
    }
