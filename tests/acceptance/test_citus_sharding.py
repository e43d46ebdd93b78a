"""Acceptance: distributed and reference tables through Citus's functions, on four nodes.

The names of classes and functions are fixed, because users select tests by name. Times are recorded
as properties of their tests, and never asserted.
"""

import random
import time
from collections import Counter, defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing

import pytest
from kit.cluster.gauges import metric
from kit.cluster.nodes import running_cluster, session, wait_until
from kit.harness.lending import lent_cluster
from kit.harness.named import TARGET
from kit.sharding.plans import placements, strategies
from kit.sharding.rebalancing import copies, wait_moved
from kit.sharding.spread import rows_by_shard, shard_of, start_shard_groups, wait_spread
from kit.sql.databases import Database, fresh_database
from kit.sql.vectors import BUCKETS, INDEX, TABLE, Embeddings, Items, text, top_10
from kit.transactions.bank import Books, Tellers, audit, open_bank, wait_resolved
from psycopg import errors

pytestmark = [pytest.mark.slow, pytest.mark.citus, pytest.mark.portable(nodes=3)]

SCHEMA = """
    CREATE EXTENSION IF NOT EXISTS citus;
    CREATE TABLE kinds (kind int PRIMARY KEY, label text);
    CREATE TABLE tenants (namespace text PRIMARY KEY, plan int);
    CREATE TABLE entries (
        namespace text, id int, kind int, amount int CHECK (amount >= 0), body text,
        PRIMARY KEY (namespace, id)
    );
    SELECT create_reference_table('kinds');
    SELECT create_distributed_table('tenants', 'namespace');
    SELECT create_distributed_table('entries', 'namespace', colocate_with => 'tenants');
"""
#: Enough namespaces to reach all 32 shards.
PLANS = {f"tenant-{number}": number % 4 for number in range(200)}
LABELS = {0: "note", 1: "task", 2: "event", 3: "unused"}
#: Namespace, id, kind and amount.
ENTRIES = [
    (namespace, id_, (at + id_) % 3, 100 + at * id_)
    for at, namespace in enumerate(PLANS)
    for id_ in range(3)
]
INSERT = "INSERT INTO entries (namespace, id, kind, amount) VALUES "
ALL = "SELECT namespace, id, kind, amount FROM entries"
MOVE = "UPDATE entries SET amount = amount + %s WHERE namespace = %s AND id = %s"


@pytest.fixture(scope="module")
def four_nodes(tmp_path_factory):
    """Run four nodes, so that none holds all shards."""
    with lent_cluster(tmp_path_factory.mktemp("four-sharded"), nodes=4) as cluster:
        start_shard_groups(cluster, 32)
        yield cluster


@pytest.fixture
def sessions(four_nodes):
    """Give a session on each node, in a fresh database with the empty tables."""
    addresses = [node.pg for node in four_nodes.nodes]
    with fresh_database(addresses[0].port, host=addresses[0].host) as made, ExitStack() as stack:
        gateways = [Database(it.port, made.name, it.host) for it in addresses]
        opened = [stack.enter_context(closing(gateway.connect())) for gateway in gateways]
        opened[0].execute(SCHEMA)
        yield opened


@pytest.fixture
def db(sessions):
    return sessions[0]


@pytest.fixture
def filled(db):
    insert(db, "INSERT INTO kinds VALUES ", LABELS.items())
    insert(db, "INSERT INTO tenants VALUES ", PLANS.items())
    insert(db, INSERT, ENTRIES)


def insert(db, head, values):
    """Insert all rows with one statement."""
    return db.execute(head + ", ".join(map(repr, values)))


def rows(db, sql, *values):
    return sorted(db.execute(sql, values or None).fetchall())


def sums(pairs):
    """Sum amounts by their keys, as GROUP BY would."""
    totals = Counter()
    for key, amount in pairs:
        totals[key] += amount
    return sorted(totals.items())


def addresses(cluster):
    return sorted((node.pg.host, node.pg.port) for node in cluster.nodes)


def commits_across_shards(node):
    return metric(node, 'phantomdb_commits_total{path="several_groups"}')


class TestCitusClusterSetup:
    @pytest.mark.smoke
    def test_citus_extension_enabled(self, sessions):
        for db in sessions:
            db.execute("CREATE EXTENSION IF NOT EXISTS citus")
            assert rows(db, "SELECT count(*) FROM pg_extension WHERE extname = 'citus'") == [(1,)]
            [(version,)] = rows(db, "SELECT citus_version()")
            assert version.startswith("Citus ")

    def test_worker_nodes_active(self, four_nodes, sessions):
        workers = "SELECT node_name, node_port FROM citus_get_active_worker_nodes()"
        health = "SELECT result FROM citus_check_cluster_node_health()"
        for node, db in zip(four_nodes.nodes, sessions, strict=True):
            wait_until(
                node,
                "every node has announced its SQL address",
                lambda db=db: rows(db, workers) == addresses(four_nodes),
            )
            wait_until(
                node,
                "all nodes reach each other",
                lambda db=db: db.execute(health).fetchall() == [(True,)] * len(sessions) ** 2,
            )

    def test_distributed_tables_exist(self, sessions):
        listed = """SELECT table_name::text, distribution_column, shard_count, colocation_id
                    FROM citus_tables WHERE citus_table_type = 'distributed'"""
        [(colocation,)] = rows(
            sessions[0],
            "SELECT DISTINCT colocationid FROM pg_dist_partition WHERE partmethod = 'h'",
        )
        for db in sessions:
            assert rows(db, listed) == [
                ("entries", "namespace", 32, colocation),
                ("tenants", "namespace", 32, colocation),
            ]

    def test_reference_tables_exist(self, four_nodes, db):
        listed = """SELECT table_name::text, shard_count FROM citus_tables
                    WHERE citus_table_type = 'reference'"""
        assert rows(db, listed) == [("kinds", 1)]
        held = "SELECT nodename, nodeport FROM citus_shards WHERE table_name = 'kinds'::regclass"
        assert rows(db, held) == addresses(four_nodes)


class TestShardDistribution:
    def test_shard_count_per_table(self, sessions, db):
        db.execute("CREATE TABLE small (k int PRIMARY KEY)")
        db.execute("SELECT create_distributed_table('small', 'k', shard_count => 8)")
        counts = "SELECT logicalrelid::text, count(*) FROM pg_dist_shard GROUP BY 1"
        assert dict(rows(db, counts)) == {"entries": 32, "tenants": 32, "small": 8, "kinds": 1}
        replicas = "SELECT count(*), count(DISTINCT nodeport) FROM citus_shards GROUP BY shardid"
        assert rows(db, replicas) == [(3, 3)] * 72 + [(len(sessions),) * 2]

    def test_data_distribution_by_namespace(self, four_nodes, db):
        sizes = """SELECT DISTINCT shardid, shard_size FROM citus_shards
                   WHERE table_name = 'entries'::regclass"""
        named = set()
        for namespace in ("north", "south", "east"):
            fill_namespace(db, namespace, 200)
            named.add(shard_of(db, "entries", namespace))
            wait_until(
                four_nodes.nodes[0],
                "the named shards have grown",
                lambda: {shard for shard, size in rows(db, sizes) if size > 10_000} == named,
            )
            mine = "SELECT count(*) FROM entries WHERE namespace = %s"
            assert rows(db, mine, namespace) == [(200,)]
        assert len(named) > 1

    @pytest.mark.usefixtures("filled")
    def test_co_location_query_efficiency(self, db, record_property):
        join = "SELECT plan, sum(amount) FROM tenants JOIN entries USING (namespace)"
        began = time.monotonic()
        found = rows(db, f"{join} GROUP BY plan")
        record_property("join_s", time.monotonic() - began)
        assert found == sums((PLANS[namespace], amount) for namespace, _, _, amount in ENTRIES)
        assert rows(db, f"{join} WHERE namespace = %s GROUP BY plan", "tenant-7") == [(3, 321)]
        [step] = placements(db, f"{join} GROUP BY plan", analyze=True)
        assert (step["Split Tables"], step.get("Whole Tables")) == ("entries, tenants", None)
        # No row moves for the join: each task sends at most one row for each plan.
        assert all(node["Actual Rows"] <= 4 * node["Workers"] for node in step["Nodes"])


class TestDistributedQueries:
    def test_distributed_insert(self, four_nodes, sessions):
        db, other, *_ = sessions
        before = commits_across_shards(four_nodes.nodes[0])
        assert insert(db, INSERT, ENTRIES).rowcount == len(ENTRIES)
        commits = commits_across_shards(four_nodes.nodes[0]) - before
        assert commits == 1 or (TARGET and commits > 1), "only a named cluster has other clients"
        assert rows(other, ALL) == sorted(ENTRIES)
        expected = dict(sums((shard_of(db, "entries", namespace), 3) for namespace in PLANS))
        assert len(expected) == 32
        assert rows_by_shard(other, "entries", "namespace") == expected

    @pytest.mark.usefixtures("filled")
    def test_distributed_aggregation(self, sessions):
        writer, *readers = sessions
        expected = sums((kind, amount) for _, _, kind, amount in ENTRIES)

        def transfer():
            """Move amounts between entries of one kind, which leaves each kind's sum as it is."""
            draw = random.Random(1)
            for number in range(40):
                pair = draw.sample([it for it in ENTRIES if it[2] == number % 3], 2)
                with writer.transaction():
                    for change, (namespace, id_, _, _) in zip((-1, 1), pair, strict=True):
                        writer.execute(MOVE, (change, namespace, id_))

        with ThreadPoolExecutor(1) as thread:
            transfers, is_last = thread.submit(transfer), False
            while not is_last:
                is_last = transfers.done()
                for db in readers:
                    assert rows(db, "SELECT kind, sum(amount) FROM entries GROUP BY 1") == expected
            transfers.result()
        assert rows(writer, ALL) != sorted(ENTRIES)

    def test_distributed_vector_search(self, sessions):
        source = Embeddings(dimensions=32)
        items = Items(source.draw(1_000))
        sessions[0].execute(f"{TABLE.format(32)}; SELECT create_distributed_table('items', 'id')")
        items.copy(sessions[0])
        sessions[0].execute(INDEX)
        for db, query in zip(sessions, source.draw(len(sessions)), strict=True):
            db.execute("SET hnsw.ef_search = 50")
            assert "hnsw" in str(db.execute(f"EXPLAIN {top_10()}", (text(query),)).fetchall())
            for buckets in (BUCKETS, 20):
                found = [id_ for (id_,) in db.execute(top_10(buckets), (text(query),))]
                assert found == items.nearest(query, buckets)


class TestReferenceTablesForce:
    def test_reference_table_replication(self, four_nodes, sessions):
        written = []
        for kind, writer in enumerate(sessions):
            written.append((kind, f"through {kind}"))
            writer.execute("INSERT INTO kinds VALUES (%s, %s)", written[-1])
            assert [rows(db, "SELECT * FROM kinds") for db in sessions] == [written] * len(sessions)
        for node, db in zip(four_nodes.nodes, sessions, strict=True):
            db.execute("SET phantom.follower_reads = nearest")
            wait_until(
                node,
                f"the replica on {node.name} has all rows",
                lambda db=db: rows(db, "SELECT * FROM kinds") == written,
            )

    @pytest.mark.smoke
    @pytest.mark.usefixtures("filled")
    def test_join_distributed_with_reference(self, sessions):
        inner = "SELECT label, count(*) FROM entries JOIN kinds USING (kind) GROUP BY 1"
        outer = "SELECT label, count(id) FROM kinds LEFT JOIN entries USING (kind) GROUP BY 1"
        expected = sums((LABELS[kind], 1) for _, _, kind, _ in ENTRIES)
        for db in sessions:
            assert rows(db, inner) == expected
            assert rows(db, outer) == [*expected, ("unused", 0)]
            assert strategies(db, inner) == ["reference join, partial aggregate"]
            assert strategies(db, outer) == ["gather rows"]


class TestShardRebalancing:
    @pytest.mark.own_nodes
    def test_shard_placement_info(self, four_nodes, db):
        wait_spread(four_nodes)
        leaders = dict(rows(db, "SELECT shardid, leader FROM phantom_shards"))
        port_of_group = dict(rows(db, "SELECT groupid, nodeport FROM pg_dist_node"))
        listed, placed = defaultdict(list), defaultdict(list)
        for shard, port in db.execute("SELECT shardid, nodeport FROM citus_shards"):
            listed[shard].append(port)
        for shard, group in db.execute("SELECT shardid, groupid FROM pg_dist_placement"):
            placed[shard].append(port_of_group[group])
        assert listed == placed
        assert len(listed) == 65
        for shard, ports in listed.items():
            assert len(set(ports)) == len(ports) >= 3
            assert ports[0] == four_nodes.node(leaders[shard]).pg.port

        shard = shard_of(db, "entries", "north")
        held = listed[shard]
        [free] = {node.pg.port for node in four_nodes.nodes} - set(held)
        move = "SELECT citus_move_shard_placement(%s, '127.0.0.1', %s, '127.0.0.1', %s)"
        ports = """SELECT nodeport FROM citus_shards WHERE shardid = %s UNION ALL
                   SELECT nodeport FROM pg_dist_placement JOIN pg_dist_node USING (groupid)
                    WHERE shardid = %s"""
        for source, target in ((held[1], free), (free, held[1])):
            db.execute(move, (shard, source, target))
            expected = sorted([(held[0],), (held[2],), (target,)] * 2)
            assert rows(db, ports, shard, shard) == expected

    def test_shard_sizes(self, four_nodes, db):
        of_entries = "SELECT shardid FROM pg_dist_shard WHERE logicalrelid = 'entries'::regclass"
        shards = [shard for (shard,) in rows(db, of_entries)]
        totals = [0]

        def has_grown():
            sizes = dict(rows(db, "SELECT shard_id, size FROM citus_shard_sizes()"))
            total = sum(sizes[shard] for shard in shards)
            [(table_size,)] = rows(db, "SELECT citus_table_size('entries')")
            if total > totals[-1] + 20_000 and table_size == pytest.approx(total, rel=0.1):
                totals.append(total)
            return totals[-1] == total > 0

        for count, names in enumerate(("abc", "defgh"), start=2):
            for namespace in names:
                fill_namespace(db, namespace, 100)
            wait_until(
                four_nodes.nodes[0],
                "the sizes have grown, and agree",
                lambda count=count: has_grown() and len(totals) == count,
            )

    @pytest.mark.timeout(300)
    def test_rebalance_is_online(self, tmp_path, record_property):
        plan = "SELECT shardid, targetport FROM get_rebalance_table_shards_plan('accounts')"
        books = Books()
        with running_cluster(tmp_path, nodes=4) as cluster, session(cluster.nodes[0]) as db:
            open_bank(cluster, shards=32)
            db.execute("SELECT citus_rebalance_stop()")
            with Tellers(cluster, books):
                fifth = cluster.add()
                wait_until(fifth, "a plan uses the fifth node", lambda: rows(db, plan))
                assert {port for _, port in rows(db, plan)} == {fifth.pg.port}
                began = time.monotonic()
                db.execute("SELECT citus_rebalance_start()")
                wait_moved(cluster.nodes[0])
                record_property("rebalance_s", time.monotonic() - began)
                books.wait_for(10)
            assert rows(db, "SELECT state FROM citus_rebalance_status()") == [("finished",)]
            assert rows(db, plan) == []
            shares = copies(db, "accounts")
            assert list(shares.values()) == pytest.approx([96 / 5] * 5, rel=0.1)
            audit(cluster.nodes, books)


class TestDistributedTransactions:
    @pytest.mark.destructive
    @pytest.mark.timeout(300)
    def test_two_phase_commit(self, tmp_path):
        books = Books()
        with running_cluster(tmp_path) as cluster:
            open_bank(cluster)
            gateway, *others = random.sample(cluster.nodes, 3)
            with Tellers(cluster, books):
                books.wait_for(random.randint(10, 30), through=cluster.nodes)
                assert commits_across_shards(gateway) > 0
                gateway.kill()
                books.wait_for(10, through=others)
            audit(others, books)
            gateway.start()
            gateway.wait_ready()
            audit(cluster.nodes, books)
        assert books.sums_read

    @pytest.mark.usefixtures("filled")
    def test_distributed_transaction_rollback(self, four_nodes, sessions):
        db, other, *_ = sessions
        fails_on_one_shard = "UPDATE entries SET amount = (namespace <> 'tenant-7')::int - 1"
        with pytest.raises(errors.CheckViolation):
            db.execute(fails_on_one_shard)
        with pytest.raises(errors.UniqueViolation):
            insert(db, INSERT, [*((namespace, 9, 0, 0) for namespace in PLANS), ENTRIES[0]])
        db.execute("BEGIN; DELETE FROM entries WHERE id = 0")
        with pytest.raises(errors.CheckViolation):
            db.execute(fails_on_one_shard)
        assert db.execute("COMMIT").statusmessage == "ROLLBACK"
        assert rows(other, ALL) == sorted(ENTRIES)

        db.execute("BEGIN; DELETE FROM entries WHERE id = 0; SAVEPOINT kept")
        db.execute("DELETE FROM entries WHERE id = 1; ROLLBACK TO kept; COMMIT")
        assert rows(other, ALL) == sorted(it for it in ENTRIES if it[1] != 0)
        assert other.execute("SELECT FROM entries FOR UPDATE NOWAIT").rowcount == 2 * len(PLANS)
        wait_resolved(four_nodes.nodes)


class TestCitusPerformance:
    @pytest.mark.own_nodes
    @pytest.mark.usefixtures("filled")
    def test_parallel_query_execution(self, four_nodes, db, record_property):
        aggregate = """SELECT count(*), count(DISTINCT namespace), sum(amount), min(amount),
                       max(amount) FROM entries"""
        amounts = [amount for *_, amount in ENTRIES]
        began = time.monotonic()
        found = rows(db, aggregate)
        record_property("aggregate_s", time.monotonic() - began)
        assert found == [(len(amounts), len(PLANS), sum(amounts), min(amounts), max(amounts))]
        wait_spread(four_nodes)
        [step] = placements(db, aggregate, analyze=True)
        nodes = step["Nodes"]
        assert (step["Task Count"], len(nodes)) == (32, len(four_nodes.nodes))
        last_start = max(node["Actual Start Time"] for node in nodes)
        assert last_start < min(node["Actual End Time"] for node in nodes)


def fill_namespace(db, namespace, count):
    """Insert rows of about 130 bytes."""
    db.execute(
        """INSERT INTO entries SELECT %s, id, 0, 0, md5(id || 'a') || md5(id || 'b') ||
           md5(id || 'c') || md5(id || 'd') FROM generate_series(1, %s) id""",
        (namespace, count),
    )
