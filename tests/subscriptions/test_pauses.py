"""A subscription pauses instead of diverging, and resumes exactly where it stopped."""

import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import partial

import psycopg
import pytest
from kit.backup.backups import back_up, restored
from kit.cluster.console import fetch
from kit.cluster.gauges import series
from kit.cluster.nodes import running_cluster, wait_until
from kit.cluster.runbooks import quoted_in
from kit.sql.postgres import postgres
from kit.streams.subscriptions import LOGICAL, children, lines, paired

TABLE = "CREATE TABLE t (k int PRIMARY KEY, v text)"
WAITS = quoted_in("A subscription is behind", "SELECT")


def wait_blocked(pair):
    pair.wait("the worker waits", lambda: any(it[1] for it in pair.target.execute(WAITS)))


@pytest.mark.slow
def test_a_conflict_pauses_after_the_earlier_commits_and_can_be_skipped(pair):
    step = partial(quoted_in, "A subscription is not running")
    pair.both(TABLE)
    pair.source.execute("CREATE PUBLICATION p FOR TABLE t")
    pair.create("enabled = false, copy_data = false")
    pair.target.execute("INSERT INTO t VALUES (15, 'own')")
    for first in (0, 10, 20):
        pair.source.execute(f"INSERT INTO t SELECT generate_series({first}, {first + 9})")
    pair.alter("ENABLE")
    status = pair.wait_for("paused")
    [(name, _, error, lsn)] = pair.target.execute(step("SELECT"))
    assert f"table public.t failed for key (k)=(15) in the transaction at {lsn}: dupl" in error
    assert (status.error_table, status.error_key) == ("public.t", "(k)=(15)")
    keys = "SELECT array_agg(k ORDER BY k) FROM t"
    assert pair.target.execute(keys).fetchone() == ([*range(10), 15],)

    states = partial(series, pair.node, "phantomdb_subscription_state")
    paused = {'{database="subscriber",state="paused",subscription="s"}': 1}
    wait_until(pair.node, "the metric shows it", lambda: states() == paused)
    page = fetch(pair.node, "/ui/replication")[1]
    assert lsn in page
    assert "(k)=(15)" not in page + pair.node.log.read_text()
    assert "The subscription s is paused" in fetch(pair.node, "/ui/")[1]

    for action in ("SKIP", "ENABLE"):
        statement = step(f"ALTER SUBSCRIPTION NAME {action}")
        pair.target.execute(statement.replace("NAME", name).replace("LSN", lsn))
    pair.catch_up()
    assert pair.target.execute(keys).fetchone() == ([*range(10), 15, *range(20, 30)],)
    counts = "SELECT subskiplsn, apply_error_count FROM pg_subscription, pg_stat_subscription_stats"
    assert pair.target.execute(counts).fetchall() == [("0/0", 1)]


@pytest.mark.slow
def test_each_kind_of_conflict_is_named_and_resumes_once_it_is_mended(pair):
    pair.both(f"{TABLE}; INSERT INTO t VALUES (7)")
    pair.source.execute("INSERT INTO t SELECT generate_series(8, 40)")
    pair.source.execute("CREATE PUBLICATION p FOR ALL TABLES")
    pair.create()

    def mend(words, statement):
        assert words in pair.wait_for("paused").error
        pair.target.execute(statement)
        pair.alter("ENABLE")
        pair.assert_equal("t")

    mend("COPY of table public.t failed for key (k)=(7)", "DELETE FROM t")
    for change in ("UPDATE t SET v = k", "DELETE FROM t WHERE k < 20"):
        pair.target.execute("DELETE FROM t WHERE k = 9")
        pair.source.execute(change)
        mend(f"{change[:6]} of table public.t failed for key (k)=(9)", "INSERT INTO t VALUES (9)")

    pair.source.execute("ALTER TABLE t ADD w text; UPDATE t SET w = 'a'")
    mend('columns: "w"', "CREATE DOMAIN short AS varchar(2); ALTER TABLE t ADD w short")
    pair.source.execute("UPDATE t SET w = 'long'")
    mend("too long", "ALTER TABLE t ALTER w TYPE text")
    pair.source.execute("CREATE TABLE added AS SELECT 1 AS n")
    mend("table public.added", "CREATE TABLE added (n int)")
    pair.target.execute("ALTER TABLE t ADD CONSTRAINT own UNIQUE (v) DEFERRABLE")
    pair.source.execute("UPDATE t SET v = '21' WHERE k = 20")
    mend("(v)=(21)", "ALTER TABLE t DROP CONSTRAINT own")


@pytest.mark.slow
def test_an_idle_subscription_stores_positions_and_then_confirms_them(pair):
    pair.both(TABLE)
    pair.subscribe("TABLE t")
    pair.source.execute("CREATE TABLE unpublished AS SELECT generate_series(1, 10000)")
    pair.catch_up()
    slot = "SELECT confirmed_flush_lsn <= %s FROM pg_replication_slots"
    with pair.subscriber.begun() as holder:
        [stored] = holder.execute("SELECT lsn FROM phantom_subscription.positions FOR UPDATE")
        pair.source.execute("DELETE FROM unpublished")
        wait_blocked(pair)
        time.sleep(1.5)  # Three heartbeats.
        assert pair.source.execute(slot, stored).fetchall() == [(True,)]
    pair.catch_up()


@pytest.mark.slow
def test_the_stream_outlives_a_local_wait_beyond_the_sources_timeout(pair):
    pair.both(TABLE)
    pair.source.execute("ALTER DATABASE publisher SET wal_sender_timeout = '4s'")
    pair.subscribe()
    sender = "SELECT active_pid FROM pg_replication_slots WHERE slot_name = 's'"
    before = pair.source.execute(sender).fetchone()
    with pair.subscriber.begun() as holder:
        holder.execute("LOCK t")
        pair.source.execute("INSERT INTO t SELECT generate_series(1, 1000)")
        wait_blocked(pair)
        time.sleep(6)
        lags = partial(series, pair.node, quoted_in("A subscription is behind", "phantomdb_"))
        pair.wait("the lag shows", lambda: sum(lags().values()) > 50_000)
    pair.assert_equal("t")
    assert pair.source.execute(sender).fetchone() == before


@pytest.mark.slow
@pytest.mark.parametrize("trouble", ["killed", "rewritten"])
def test_an_interrupted_copy_keeps_its_finished_tables_and_no_further_slot(pair, trouble):
    pair.both("""
        CREATE TABLE a (k int PRIMARY KEY); CREATE TABLE b (k int); CREATE TABLE c (k int);
        CREATE TABLE d (k int REFERENCES a)
    """)
    write = ";".join(f"INSERT INTO {it} VALUES ({{0}})" for it in "abcd").format
    pair.source.execute(f"CREATE PUBLICATION p FOR ALL TABLES; {write(1)}")
    with pair.subscriber.begun() as holder:
        holder.execute("LOCK b")
        pair.create()
        wait_blocked(pair)
        assert pair.status().tables_ready == 1
        pair.source.execute(write(2))
        if trouble == "killed":
            children(pair.node)[0].kill()
            pair.source.execute("TRUNCATE a, d")
        else:
            pair.source.execute("ALTER TABLE c ALTER k TYPE bigint")
        pair.source.execute(write(3))
    pair.assert_equal(*"abcd")
    assert pair.slots() == ["s"]


@pytest.mark.slow
def test_a_slot_is_recorded_before_it_is_created(pair):
    pair.both(TABLE)
    pair.source.execute("CREATE PUBLICATION p FOR TABLE t")
    with ThreadPoolExecutor() as threads, pair.publisher.begun() as writer:
        writer.execute("INSERT INTO t VALUES (1)")
        creating = threads.submit(pair.create)
        wait_until(pair.node, "the slot waits for the writer", pair.slots)
        children(pair.node)[0].kill()
        with pytest.raises(psycopg.Error, match="unknown whether the slot exists"):
            creating.result(60)
    assert "has not finished" in pair.status().error
    pair.target.execute("DROP SUBSCRIPTION s")
    assert not pair.slots()


@pytest.mark.slow
def test_a_missing_slot_a_newer_one_and_another_server_are_refused(pair):
    pair.both(TABLE)
    pair.subscribe()
    pair.alter("DISABLE")
    pair.wait_released()
    pair.source.execute("SELECT pg_drop_replication_slot('s'); INSERT INTO t VALUES (1)")
    pair.alter("ENABLE")
    assert 'slot "s" does not exist' in pair.wait_for("paused").error
    assert not pair.slots()

    pair.source.execute("SELECT pg_create_logical_replication_slot('s', 'pgoutput')")
    pair.alter("ENABLE")
    assert "those between are missing" in pair.wait_for("paused").error
    with postgres(**LOGICAL) as port:
        pair.alter(f"CONNECTION 'host=127.0.0.1 port={port} user=postgres'")
        pair.alter("ENABLE")
        assert "system identifier" in pair.wait_for("paused").error
    with pytest.raises(psycopg.errors.ConnectionFailure, match="slot_name = NONE"):
        pair.target.execute("DROP SUBSCRIPTION s")


@pytest.mark.slow
@pytest.mark.parametrize("action", ["enable", "drop"])
def test_a_restored_cluster_neither_skips_ahead_nor_drops_the_slot(source_port, tmp_path, action):
    with (
        running_cluster(tmp_path / "old", nodes=1) as cluster,
        paired(source_port, cluster.nodes[0]) as pair,
    ):
        pair.both(TABLE)
        pair.subscribe()
        back_up(pair.node, tmp_path / "backup")
        pair.source.execute("INSERT INTO t VALUES (1)")
        pair.catch_up()
        pair.alter("DISABLE")
        pair.source.execute("INSERT INTO t VALUES (2)")
        with (
            restored(tmp_path / "backup", tmp_path / "new") as new,
            replace(pair.subscriber, port=new.nodes[0].pg.port).connect() as db,
        ):
            copy = replace(pair, node=new.nodes[0], target=db)
            assert "has been restored" in copy.status().error
            if action == "enable":
                copy.alter("ENABLE")
                assert "those between are missing" in copy.wait_for("paused").error
            else:
                db.execute("DROP SUBSCRIPTION s")
            assert not lines(db, "t")
        pair.alter("ENABLE")
        pair.assert_equal("t")


@pytest.mark.slow
def test_a_statement_trigger_pauses_instead_of_firing_for_each_row(pair):
    pair.both(TABLE)
    pair.target.execute("""
        CREATE FUNCTION pass() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';
        CREATE TRIGGER once AFTER INSERT ON t EXECUTE FUNCTION pass();
        ALTER TABLE t ENABLE ALWAYS TRIGGER once
    """)
    pair.subscribe()
    pair.source.execute("INSERT INTO t VALUES (1), (2)")
    assert 'statement trigger "once"' in pair.wait_for("paused").error
    pair.target.execute("ALTER TABLE t ENABLE TRIGGER once")
    pair.alter("ENABLE")
    pair.assert_equal("t")
