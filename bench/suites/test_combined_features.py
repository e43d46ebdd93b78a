"""The processor time of statements under policies, triggers and partitions, beside PostgreSQL 15.

Both run on one node. Each statement is rolled back, so that every run finds the same rows.
"""

from dataclasses import replace

import pytest
from kit.cells import rate_and_cpu
from kit.endpoints import PEER, connect, measure, one_endpoint, peer_endpoint
from kit.targets import known_miss, verdict

ROWS = 20_000
SCHEMA = f"""
    CREATE TABLE doc (id int PRIMARY KEY, team int, n int);
    CREATE TABLE member (team int PRIMARY KEY);
    INSERT INTO doc SELECT k, k % 10, 0 FROM generate_series(1, {ROWS}) k;
    INSERT INTO member VALUES (0), (2), (4), (6), (8);
    ALTER TABLE doc ENABLE ROW LEVEL SECURITY;
    GRANT SELECT ON doc, member TO reader;
    ANALYZE doc, member
"""
NEW_ROWS = "".join(f"{-key}\t0\t0\n" for key in range(ROWS))

#: The preparation of each session, and its measured statement.
WORKLOADS = {
    "first_page": (
        """CREATE FUNCTION may_read(doc int) RETURNS bool STABLE LANGUAGE plpgsql AS $$
            BEGIN RETURN EXISTS (SELECT FROM member WHERE team = doc % 10); END $$;
        CREATE POLICY readable ON doc USING (may_read(id)); SET ROLE reader""",
        "SELECT * FROM doc ORDER BY id LIMIT 20",
    ),
    "count_under_a_set": (
        """CREATE FUNCTION my_teams() RETURNS SETOF int STABLE LANGUAGE plpgsql AS $$
            BEGIN RETURN QUERY SELECT team FROM member; END $$;
        CREATE POLICY own ON doc USING (team IN (SELECT my_teams())); SET ROLE reader""",
        "SELECT count(*) FROM doc",
    ),
    "audited_backfill": (
        """CREATE TABLE audit (id int, n int);
        CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS $$
            BEGIN INSERT INTO audit VALUES (NEW.id, NEW.n); RETURN NULL; END $$;
        CREATE TRIGGER audit AFTER UPDATE ON doc FOR EACH ROW EXECUTE FUNCTION audit()""",
        "ALTER TABLE doc ADD extra int; UPDATE doc SET extra = id",
    ),
    "routed_insert": (
        """CREATE TABLE event (id int, day int) PARTITION BY LIST (day);
        DO $$ BEGIN FOR day IN 1..365 LOOP
            EXECUTE format('CREATE TABLE event_%s PARTITION OF event FOR VALUES IN (%1$s)', day);
        END LOOP; END $$;
        PREPARE routed AS INSERT INTO event VALUES (1, $1)""",
        "EXECUTE routed (7)",
    ),
    "handler_for_each_row": (
        f"""CREATE PROCEDURE fill() LANGUAGE plpgsql AS $$ BEGIN FOR k IN 1..{ROWS} LOOP
            BEGIN INSERT INTO doc VALUES (2 * k); EXCEPTION WHEN unique_violation THEN NULL; END;
        END LOOP; END $$""",
        "CALL fill()",
    ),
    "validated_copy": (
        """CREATE FUNCTION validate() RETURNS trigger LANGUAGE plpgsql AS $$
            BEGIN IF NEW.n < 0 THEN RAISE 'negative: %', NEW.n; END IF; RETURN NEW; END $$;
        CREATE TRIGGER valid BEFORE INSERT ON doc FOR EACH ROW EXECUTE FUNCTION validate()""",
        "COPY doc FROM STDIN",
    ),
}
#: Their time depends on how fast the machine passes a message between two threads.
WITH_A_REQUEST_PER_ROW = {"audited_backfill", "handler_for_each_row"}


@pytest.fixture(scope="module")
def servers(tmp_path_factory):
    with peer_endpoint() as peer, one_endpoint(tmp_path_factory.mktemp("combined")) as node:
        for endpoint in peer, node:
            with connect(endpoint) as db:
                db.execute("CREATE ROLE reader")
        yield {PEER: peer, "one node": node}


def session_for(endpoint, name):
    with connect(endpoint) as admin:
        admin.execute(f"CREATE DATABASE {name}")
    db = connect(replace(endpoint, database=name))
    db.prepare_threshold = None
    db.execute(f"{SCHEMA}; {WORKLOADS[name][0]}")
    return db


def run_once(db, statement):
    with db.transaction(force_rollback=True):
        if statement.startswith("COPY"):
            with db.cursor().copy(statement) as copy:
                copy.write(NEW_ROWS)
        else:
            db.execute(statement)
    return 1


@pytest.mark.timeout(900)
@pytest.mark.parametrize("name", WORKLOADS)
def test_processor_time(benchmark, servers, name):
    with session_for(servers[PEER], name) as theirs, session_for(servers["one node"], name) as ours:

        def take(endpoint):
            db = theirs if endpoint is servers[PEER] else ours
            return rate_and_cpu(endpoint.pids, lambda: run_once(db, WORKLOADS[name][1]))

        cells = measure(benchmark, servers, "statements a second", take)
    line = verdict("combined features", "processor time", cells["one node"].cpu / cells[PEER].cpu)
    print(line)
    if name in WITH_A_REQUEST_PER_ROW:
        known_miss([line])
    else:
        assert not line.endswith("MISSED")
