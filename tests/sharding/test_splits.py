"""Splitting a shard, and isolating a tenant."""

import psycopg
import pytest
from kit.cluster.damage import verify
from kit.cluster.nodes import running_cluster, session, wait_until
from kit.sharding.splits import SPLIT, halve, halving
from kit.sql.databases import fresh_database
from kit.transactions.waiting import blocked, result

from phantomdb.client.admin import Admin
from phantomdb.feed import Source
from phantomdb.tools.processes import COMMAND

SHOP = """
    SET citus.shard_count = 2;
    CREATE TABLE people (id int PRIMARY KEY, email text UNIQUE, tags int[]);
    CREATE INDEX ON people USING gin (tags);
    CREATE UNIQUE INDEX ON people (upper(email)) WHERE id > 5;
    CREATE TABLE visits (person int REFERENCES people, day int) PARTITION BY RANGE (day);
    CREATE TABLE early PARTITION OF visits FOR VALUES FROM (0) TO (1000);
    CREATE INDEX ON visits (day);
    SELECT create_distributed_table('people', 'id');
    SELECT create_distributed_table('visits', 'person');
    INSERT INTO people SELECT g, 'e' || nullif(g, 3), ARRAY[g % 4] FROM generate_series(1, 200) g;
    INSERT INTO visits SELECT id, id FROM people"""
CONTENTS = """
    SELECT (SELECT sum(day) FROM people JOIN visits ON person = id),
        (SELECT count(*) FROM people WHERE tags @> '{1}'),
        (SELECT id FROM people WHERE email = 'e7'), (SELECT person FROM visits WHERE day = 9)"""
WHOLE = [(20_100, 50, 7, 9)]
COLOCATIONS = "SELECT shard_count, count(*) FROM citus_tables GROUP BY colocation_id, 1 ORDER BY 1"
ISOLATE = "SELECT isolate_tenant_to_new_shard('people', 5, 'CASCADE')"
SHARD_OF = "get_shard_id_for_distribution_column('people', id)"


@pytest.fixture(scope="module")
def own_node(tmp_path_factory):
    """Keep the many groups of these tests away from the shared nodes."""
    with running_cluster(tmp_path_factory.mktemp("splits"), nodes=1) as cluster:
        yield cluster.nodes[0]


@pytest.fixture
def database(own_node):
    with fresh_database(own_node.pg.port) as created:
        yield created


@pytest.fixture
def db(database):
    with database.connect() as opened:
        opened.execute(SHOP)
        yield opened


@pytest.mark.slow
def test_a_tenant_gets_a_shard_of_its_own_and_other_shards_keep_their_ids(db, own_node):
    before = dict(db.execute(f"SELECT id, {SHARD_OF} FROM people").fetchall())
    [shard] = db.execute(ISOLATE.replace("5", "%s"), [5]).fetchone()
    after = dict(db.execute(f"SELECT id, {SHARD_OF} FROM people").fetchall())

    assert [tenant for tenant, it in after.items() if it == shard] == [5]
    assert all((after[tenant] == it) == (it != before[5]) for tenant, it in before.items())
    assert result(db, COLOCATIONS) == [(4, 3)]
    assert result(db, CONTENTS) == WHOLE
    assert result(db, ISOLATE) == "55000"
    assert result(db, "DELETE FROM people WHERE id = 5") == "23503"
    assert verify(own_node) == (0, [])


def test_deleted_rows_do_not_return_in_later_splits(db):
    for left in (150, 100, 50, 10):
        halve(db, "people")
        db.execute(f"DELETE FROM visits WHERE day > {left}; DELETE FROM people WHERE id > {left}")
        assert result(db, "SELECT count(*) FROM people") == [(left,)]
    assert result(db, COLOCATIONS) == [(6, 3)]


def test_new_tables_and_partitions_join_the_split_shards(db):
    db.execute(ISOLATE)
    db.execute("CREATE TABLE late PARTITION OF visits DEFAULT")
    for name, more in ("a", ""), ("b", ", colocate_with => 'people', shard_count => 2"):
        db.execute(f"CREATE TABLE {name} AS SELECT id FROM people")
        db.execute(f"SELECT create_distributed_table('{name}', 'id'{more})")
    join = "SELECT count(*) FROM people JOIN a USING (id) JOIN b USING (id)"
    assert result(db, join) == [(200,)]
    assert "colocated join" in str(result(db, f"EXPLAIN {join}"))
    assert result(db, COLOCATIONS) == [(4, 6)]


def test_a_table_with_a_wider_key_stays_colocated(db):
    db.execute("ALTER TABLE people ALTER id TYPE bigint")
    db.execute(ISOLATE)
    assert result(db, COLOCATIONS) == [(4, 3)]


def test_a_joining_table_locks_no_other(database, db):
    db.execute("BEGIN; CREATE TABLE a (id int); SELECT create_distributed_table('a', 'id')")
    with database.connect() as other:
        other.execute("SET lock_timeout = '10s'; SET citus.shard_count = 2")
        other.execute("CREATE TABLE b (id int REFERENCES people)")
        other.execute("SELECT create_distributed_table('b', 'id')")
    db.execute("ALTER TABLE a ADD FOREIGN KEY (id) REFERENCES people; COMMIT")
    assert result(db, COLOCATIONS) == [(2, 5)]


def test_a_split_waits_for_another_before_it_copies(database, db):
    with database.connect() as writer, database.connect() as second, database.connect() as observer:
        writer.execute("BEGIN; UPDATE visits SET day = day")
        first_ends = blocked(db, ISOLATE, observer=observer)
        second_ends = blocked(second, ISOLATE, observer=observer)
        working = result(observer, "SELECT pid FROM phantom_stat_progress")
        assert [(it.info.backend_pid,) in working for it in (db, second)] == [True, False]
        writer.execute("COMMIT")
        assert first_ends() == result(observer, f"SELECT {SHARD_OF} FROM people WHERE id = 5")
        assert second_ends() == "55000"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("hold", "release"),
    [
        ("BEGIN; SELECT FROM days FOR UPDATE", "COMMIT"),
        ("BEGIN; ALTER TABLE people VALIDATE CONSTRAINT positive", "COMMIT"),
        (
            (
                "BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT FROM people WHERE id = 5;"
                " INSERT INTO notes VALUES (1); PREPARE TRANSACTION 'reader'"
            ),
            "COMMIT PREPARED 'reader'",
        ),
    ],
)
def test_writers_pass_a_split_that_waits(database, db, hold, release):
    db.execute("""
        CREATE TABLE notes (n int); CREATE TABLE days (day int PRIMARY KEY);
        INSERT INTO days VALUES (1); SELECT create_reference_table('days');
        ALTER TABLE people ADD born int REFERENCES days;
        ALTER TABLE people ADD CONSTRAINT positive CHECK (id > 0) NOT VALID""")
    with database.connect() as holder, database.connect() as writer:
        holder.execute(hold)
        finish = blocked(db, halving(db, "people"), observer=writer)
        writer.execute("SET lock_timeout = '10s'")
        written = result(writer, "UPDATE people SET tags = NULL WHERE id = 6")
        holder.execute(release)
        assert (written, finish()) == ("UPDATE 1", [("",)])
    assert result(db, CONTENTS) == WHOLE


def test_a_split_takes_an_idempotency_key(db):
    db.execute("SET phantom.idempotency_key = 'split'")
    db.execute(ISOLATE)
    db.execute("RESET phantom.idempotency_key")
    assert result(db, COLOCATIONS) == [(4, 3)]


@pytest.mark.parametrize(
    "change",
    [
        "ALTER TABLE people ALTER id TYPE bigint",
        "REINDEX TABLE people",
        "CREATE UNIQUE INDEX CONCURRENTLY ON people (lower(email))",
        "SELECT alter_distributed_table('people', shard_count => 4, cascade_to_colocated => true)",
        "SELECT alter_distributed_table('visits', 'day')",
        "SELECT undistribute_table('people')",
    ],
)
def test_split_tables_can_be_rewritten(db, change):
    db.execute(ISOLATE)
    db.execute(change)
    assert result(db, CONTENTS) == WHOLE


@pytest.mark.parametrize(
    ("change", "tables"),
    [
        ("SELECT 1", 3),
        ("ALTER TABLE people ADD note text", 3),
        ("CREATE TABLE late PARTITION OF visits DEFAULT", 4),
    ],
)
def test_a_split_has_the_changes_that_commit_while_it_waits(database, db, change, tables):
    with database.connect() as other, database.connect() as observer:
        other.execute(f"BEGIN; {change}; DELETE FROM visits WHERE day > 10")
        other.execute("DELETE FROM people WHERE id > 10")
        finish = blocked(db, halving(db, "people"), observer=observer)
        other.execute("COMMIT")
        assert finish() == [("",)]
    assert result(db, CONTENTS) == [(55, 3, 7, 9)]
    assert result(db, COLOCATIONS) == [(3, tables)]
    freed = "INSERT INTO people SELECT g, 'e' || g FROM generate_series(11, 200) g"
    assert db.execute(freed).rowcount == 190


def test_a_split_takes_a_table_that_joins_meanwhile(database, db):
    with database.connect() as other, database.connect() as observer:
        other.execute("BEGIN; CREATE TABLE late AS SELECT generate_series(1, 50) AS id")
        other.execute("SELECT create_distributed_table('late', 'id', colocate_with => 'visits')")
        finish = blocked(db, halving(db, "people"), observer=observer)
        other.execute("COMMIT")
        assert finish() == [("",)]
    assert result(db, COLOCATIONS) == [(3, 4)]
    assert result(db, "SELECT count(*) FROM late") == [(50,)]


def test_a_table_follows_a_split_that_overtakes_its_move(database, db):
    db.execute("CREATE TABLE late (id int)")
    move = "SELECT create_distributed_table_concurrently('late', 'id', colocate_with => 'visits')"
    with database.connect() as writer, database.connect() as other:
        writer.execute("BEGIN; INSERT INTO late SELECT generate_series(1, 50)")
        finish = blocked(db, move, observer=other)
        other.execute("DROP TABLE people CASCADE")
        halve(other, "visits")
        writer.execute("COMMIT")
        assert finish() == [("",)]
    assert result(db, COLOCATIONS) == [(3, 3)]
    assert result(db, "SELECT count(*) FROM late") == [(50,)]


@pytest.mark.parametrize("read", ["SELECT * FROM people WHERE id = 5", "TABLE visits"])
def test_an_older_snapshot_is_refused(database, db, read):
    with database.connect() as reader:
        reader.execute(f"BEGIN ISOLATION LEVEL REPEATABLE READ; {read}")
        db.execute(ISOLATE)
        assert result(reader, read) == "40001"


@pytest.mark.parametrize("order", [1, -1])
def test_a_split_shares_its_commit_with_no_write(db, order):
    def send():
        with db.pipeline():
            for statement in [ISOLATE, "DELETE FROM visits"][::order]:
                db.execute(statement)

    with pytest.raises(psycopg.errors.ActiveSqlTransaction):
        send()
    assert result(db, CONTENTS) == WHOLE
    assert result(db, COLOCATIONS) == [(2, 3)]


def test_bad_calls_change_nothing(db):
    db.execute("CREATE TABLE plain (id int); CREATE TABLE whole (id int)")
    db.execute("SELECT create_distributed_table('whole', NULL)")
    [(upper,)] = result(db, f"SELECT max({SHARD_OF}) FROM people")
    with_nodes = f"SELECT citus_split_shard_by_split_points({upper}, '{{65535}}', '%s')"
    refusals = {
        ISOLATE.replace("CASCADE", ""): "0A000",
        ISOLATE.replace("people", "whole"): "0A000",
        ISOLATE.replace("people", "plain"): "55000",
        ISOLATE.replace("5", "'five'"): "22P02",
        ISOLATE.replace("5", "NULL"): "22004",
        ISOLATE.replace(")", ", 'fast')"): "22023",
        f"{ISOLATE}; SELECT 1": "25001",
        f"DO $$BEGIN {ISOLATE.replace('SELECT', 'PERFORM')}; END$$": "25001",
        SPLIT.format(-1, 65_535): "22023",
        SPLIT.format(upper + 1, 65_535): "22023",
        SPLIT.format(upper, ""): "22023",
        SPLIT.format(upper, -1): "22023",
        SPLIT.format(upper, 2**31 - 1): "22023",
        SPLIT.format(upper, "200000,100000"): "22023",
        SPLIT.format(upper, "NULL"): "22004",
        SPLIT.format(upper, ",".join(str(it << 16) for it in range(1, 256))): "54000",
        with_nodes % "{1}": "22023",
        with_nodes % "{1,9}": "22023",
    }
    assert {call: result(db, call) for call in refusals} == refusals

    db.execute("CREATE ROLE clerk; ALTER TABLE people OWNER TO clerk; SET ROLE clerk")
    assert result(db, ISOLATE) == "42501"
    assert result(db, COLOCATIONS) == [(1, 1), (2, 3)]


@pytest.mark.slow
@pytest.mark.parametrize("rows", [1_000, 100_000])
def test_splitting_one_of_32_shards_copies_under_5_percent_of_the_rows(tmp_path, rows):
    with running_cluster(tmp_path, nodes=1) as cluster, session(cluster.nodes[0]) as db:
        db.execute("CREATE TABLE t (k int PRIMARY KEY, v text)")
        db.execute("SELECT create_distributed_table('t', 'k')")
        db.execute(f"INSERT INTO t SELECT g, md5(g::text) FROM generate_series(1, {rows}) g")
        split = halving(db, "t")
        with Source(Admin(cluster.nodes[0].admin)) as source:
            before = source.now()
            db.execute(split)
            # A copied row has the timestamp of the split.
            stamps = [it.ts for it in source.window(["t"], None).changes()]
        assert 0.01 < sum(it > before for it in stamps) / rows < 0.05
        assert result(db, "SELECT count(*) FROM t") == [(rows,)]


@pytest.mark.slow
def test_a_large_shard_splits_by_itself(tmp_path):
    command = *COMMAND, "--split-above", "2MiB"
    with running_cluster(tmp_path, command=command) as cluster, session(cluster.nodes[1]) as db:
        db.execute("CREATE TABLE t (k int PRIMARY KEY, v text)")
        db.execute("SELECT create_distributed_table('t', 'k', shard_count => 1)")
        db.execute("""
            INSERT INTO t SELECT g % 1000, string_agg(md5(g::text), '')
            FROM generate_series(1, 90000) g GROUP BY 1""")
        wait_until(cluster.nodes[1], "a split", lambda: result(db, COLOCATIONS) == [(2, 1)])
        assert result(db, "SELECT count(*) FROM t") == [(1_000,)]
