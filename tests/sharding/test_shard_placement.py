"""Shard groups on three nodes: Citus's views of them, and where their leaders are."""

import json
from collections import Counter

import psycopg
import pytest
from kit.cluster.availability import command, get, settled, switch
from kit.cluster.gauges import metric
from kit.cluster.nodes import LOOK_S, running_cluster, session, wait_until
from kit.sharding import spread

from phantomdb.client import view

pytestmark = pytest.mark.slow

SHARDS = 12


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with running_cluster(tmp_path_factory.mktemp("placed")) as running:
        with session(settled(running.nodes)[-1]) as db:
            db.execute(
                "CREATE TABLE items (k bigint PRIMARY KEY, body text); CREATE TABLE kinds (k int)"
            )
            db.execute(f"SELECT create_distributed_table('items', 'k', shard_count => {SHARDS})")
            db.execute("SELECT create_reference_table('kinds')")
        yield running


@pytest.fixture
def ask(cluster):
    with session(settled(cluster.nodes)[1]) as db:
        yield lambda sql, *values: db.execute(sql, values or None).fetchall()


def leaders(node):
    return {group.id: group.leader for group in view.ask(node.admin, LOOK_S).groups}


def wait_spread(nodes):
    """Wait until these nodes lead equal shares, and the primary leads group 2."""

    def is_spread():
        led = leaders(nodes[0])
        shares = Counter(leader for group, leader in led.items() if group > 2)
        return led[1] == led[2] and shares == {it.name: SHARDS // len(nodes) for it in nodes}

    wait_until(nodes[0], "the leaders are spread", is_spread)


def test_nodes_are_listed_with_their_sql_ports(cluster, ask):
    nodes = sorted((node.pg.host, node.pg.port) for node in cluster.nodes)
    assert sorted(ask("SELECT * FROM citus_get_active_worker_nodes()")) == nodes
    assert sorted(ask("SELECT nodename, nodeport FROM pg_dist_node WHERE isactive")) == nodes
    health = "SELECT count(*) FROM citus_check_cluster_node_health() h WHERE h.result"
    wait_until(cluster.nodes[0], "all nodes reach each other", lambda: ask(health) == [(9,)])


def test_every_shard_has_a_replica_on_every_node(cluster, ask):
    assert ask("""SELECT table_name::text, citus_table_type, count(DISTINCT shardid),
                  count(DISTINCT nodeport), count(*)
                  FROM citus_shards GROUP BY 1, 2 ORDER BY 1""") == [
        ("items", "distributed", SHARDS, 3, 3 * SHARDS),
        ("kinds", "reference", 1, 3, 3),
    ]
    assert ask("""SELECT partmethod::text, count(DISTINCT placementid) FROM pg_dist_partition
                  JOIN pg_dist_shard USING (logicalrelid) JOIN pg_dist_placement USING (shardid)
                  JOIN pg_dist_node USING (groupid) GROUP BY 1 ORDER BY 1""") == [
        ("h", 3 * SHARDS),
        ("n", 3),
    ]
    bounds = ask("""SELECT shardminvalue::int, shardmaxvalue::int FROM pg_dist_shard
                    WHERE logicalrelid = 'items'::regclass ORDER BY shardid""")
    assert [low for low, _ in bounds] + [2**31] == [-(2**31)] + [high + 1 for _, high in bounds]
    wait_spread(cluster.nodes)
    first = dict(reversed(ask("SELECT shardid, nodeport FROM citus_shards")))
    led = ask("SELECT shardid, leader FROM phantom_shards")
    assert first == {shard: cluster.node(leader).pg.port for shard, leader in led}


def test_a_value_names_its_shard_whatever_its_type(ask):
    shard = "get_shard_id_for_distribution_column"
    [ids] = ask(f"SELECT {shard}('items', 7), {shard}('items', '7'), {shard}('items', $1)", "7")
    assert len(set(ids)) == 1
    assert ask(
        f"SELECT DISTINCT {shard}('items', k) FROM generate_series(1, 500) k ORDER BY 1"
    ) == ask("SELECT shardid FROM pg_dist_shard WHERE logicalrelid = 'items'::regclass ORDER BY 1")
    assert ask(f"SELECT {shard}('kinds')") == ask(
        "SELECT shardid FROM pg_dist_shard WHERE shardminvalue IS NULL"
    )
    for arguments, sqlstate in [
        ("'items'", "22004"),
        ("'items', 'x'", "22P02"),
        ("'pg_class', 1", "55000"),
    ]:
        with pytest.raises(psycopg.Error) as refused:
            ask(f"SELECT {shard}({arguments})")
        assert refused.value.sqlstate == sqlstate


def test_rows_fill_the_shard_that_their_value_names(ask):
    [(shard,)] = ask("SELECT get_shard_id_for_distribution_column('items', 1)")
    ask(
        """INSERT INTO items SELECT k, repeat(md5(k::text), 30) FROM generate_series(1, 3000) k
           WHERE get_shard_id_for_distribution_column('items', k) = $1 RETURNING k""",
        shard,
    )
    [(count, named)] = ask(
        "SELECT count(*), min(get_shard_id_for_distribution_column('items', k)) FROM items"
    )
    sizes = dict(ask("SELECT * FROM citus_shard_sizes()"))
    assert max(sizes, key=sizes.get) == named == shard
    assert sizes[shard] > 500 * count
    [totals] = ask("SELECT citus_table_size('items'), pg_relation_size('items')")
    assert totals == pytest.approx((sizes[shard],) * 2, rel=0.1)
    assert ask("SELECT table_size FROM citus_tables WHERE table_name = 'items'::regclass")[0][
        0
    ].endswith(" kB")


def test_the_command_line_lists_shards(cluster, ask):
    wait_spread(cluster.nodes)
    node = cluster.nodes[0]
    listed = command(node, "shard", "list", "--table", "items", "--json").stdout.splitlines()
    assert [(it["shard"], it["group"], it["leader"]) for it in map(json.loads, listed)] == ask(
        "SELECT shardid, raft_group, leader FROM phantom_shards WHERE raft_group > 2"
    )
    assert "public.kinds" in command(node, "shard", "list").stdout
    assert command(node, "shard", "list", "--table", "nothing").returncode == 1
    assert command(node, "status").stdout.count(f"{SHARDS // 3} of {SHARDS}") == 3
    assert "shard groups" in command(node, "node", "list").stdout


def test_a_switchover_leaves_shard_leaders_where_they_are(cluster):
    wait_spread(cluster.nodes)
    before = leaders(cluster.nodes[0])
    new = switch(cluster.nodes)
    wait_until(
        new,
        "only groups 1 and 2 moved",
        lambda: leaders(new) == before | {1: new.name, 2: new.name},
    )


def test_outcomes_are_dropped_in_seconds_although_a_leader_moves(cluster):
    def outcomes():
        return sum(metric(node, "phantomdb_commit_outcomes") for node in cluster.nodes)

    for _ in range(3):
        with session(settled(cluster.nodes)[0]) as db:
            db.execute("CREATE TABLE brief (k bigint)")
            db.execute("SELECT create_distributed_table('brief', 'k', colocate_with => 'items')")
            db.execute("DROP TABLE brief")
        switch(cluster.nodes)
    # Recovery would drop them only after a minute.
    wait_until(cluster.nodes[0], "no outcomes are left", lambda: not outcomes(), seconds=20)


@pytest.mark.parametrize("how", ["kill", "stop"])
def test_leaders_leave_a_lost_node_and_return_to_it(cluster, how):
    lost, *others = settled(cluster.nodes)
    getattr(lost, how)()
    wait_spread(others)
    with session(others[0]) as db:
        results = (
            "SELECT result, count(*) FROM citus_check_cluster_node_health() GROUP BY 1 ORDER BY 1"
        )
        wanted = [(False, 2), (True, 4), (None, 3)]
        wait_until(
            others[0], "links are reported", lambda: db.execute(results).fetchall() == wanted
        )
        assert db.execute("SELECT count(*) FROM citus_get_active_worker_nodes()").fetchall() == [
            (2,)
        ]
    lost.start()
    lost.wait_ready()
    wait_spread(cluster.nodes)


def test_a_node_tagged_nofailover_leads_no_shard(cluster):
    *others, tagged = settled(cluster.nodes)
    tagged.stop()
    tagged.start("--tags", "nofailover=true")
    tagged.wait_ready()
    settled(cluster.nodes)
    with session(tagged) as db:
        db.execute(
            "CREATE TABLE more (k text);"
            "SELECT create_distributed_table('more', 'k', shard_count => 6)"
        )
    names = {node.name for node in others}
    wait_until(tagged, "the others lead all", lambda: set(leaders(tagged).values()) == names)


def test_a_node_adds_the_groups_that_were_allocated_while_it_was_down(tmp_path):
    with running_cluster(tmp_path) as cluster:
        gateway, _, away = settled(cluster.nodes)
        away.kill()
        with session(gateway) as db:
            db.execute("CREATE TABLE t AS SELECT generate_series(1, 100) k")
            db.execute(f"SELECT create_distributed_table('t', 'k', shard_count => {SHARDS})")
        away.start()
        away.wait_ready()
        assert len(get(away, "/v1/shards")) == len(leaders(away)) - 2 == SHARDS
        wait_spread(cluster.nodes)
        with session(away) as db:
            assert db.execute("SELECT sum(k) FROM t").fetchall() == [(5050,)]


def test_shards_with_one_copy_leave_the_planned_shares_unequal(tmp_path):
    with running_cluster(tmp_path) as three, session(settled(three.nodes)[0]) as db:
        for number, copies in enumerate([1, 3, 1]):
            db.execute(f"SET phantom.shard_copies = {copies}; CREATE TABLE t{number} (k int)")
            options = "shard_count => 2, colocate_with => 'none'"
            db.execute(f"SELECT create_distributed_table('t{number}', 'k', {options})")
        spread.wait_spread(three)
        shards = view.ask(three.nodes[0].admin, LOOK_S).groups[2:]
        assert sorted(Counter(it.planned_leader for it in shards).values()) == [1, 2, 3]
