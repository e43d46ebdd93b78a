"""Moves of shards: Citus's functions, ALTER SYSTEM, the commands, repairs and refusals."""

import json

import psycopg
import pytest
from kit.cluster.availability import command, get, settled, wait_decided
from kit.cluster.nodes import running_cluster, session, wait_until
from kit.sharding.rebalancing import (
    copies,
    local_groups,
    run,
    wait_moved,
    wait_no_strays,
    wait_status,
)
from kit.sql.databases import fresh_database
from kit.transactions.waiting import result

from phantomdb.client.admin import Admin

ITEMS = """CREATE TABLE {0} (k int PRIMARY KEY); INSERT INTO {0} SELECT generate_series(1, 100);
           SELECT create_distributed_table('{0}', 'k', shard_count => 8)"""


def distribute(db, table, shard_copies=3):
    """Create a table with 8 shards, and return the warnings."""
    said = []
    db.add_notice_handler(lambda notice: said.append(notice.message_primary))
    db.execute(f"SET phantom.shard_copies = {shard_copies}; {ITEMS.format(table)}")
    return list(said)


def is_whole(node, table):
    with session(node) as db:
        return result(db, f"SELECT count(*), sum(k) FROM {table}") == [(100, 5050)]


def refusal(node, *words):
    done = command(node, *words)
    assert done.returncode == 3, done.stdout + done.stderr
    return done.stderr


class TestOneNode:
    @pytest.fixture
    def db(self, sharding_node):
        with fresh_database(sharding_node.pg.port) as made, made.connect() as db:
            db.execute("CREATE TABLE plain (k int)")
            yield db

    @pytest.mark.parametrize(
        ("sql", "expected"),
        [
            ("SELECT citus_rebalance_start()", [(None,)]),
            ("SELECT * FROM citus_rebalance_start(drain_only => true) job", [(None,)]),
            ("SELECT citus_rebalance_wait() AS waited", [("",)]),
            ("SELECT rebalance_table_shards()", [("",)]),
            ("SELECT count(*) FROM citus_rebalance_status() WHERE state = 'running'", [(0,)]),
            ("SELECT * FROM get_rebalance_table_shards_plan(excluded_shard_list => '{}')", []),
            ("SELECT count(*) FROM pg_class WHERE relname LIKE 'citus_rebalance%'", [(0,)]),
            ("SELECT rebalance_table_shards('plain')", "55000"),
            ("SELECT rebalance_table_shards('absent')", "42P01"),
            ("SELECT rebalance_table_shards(threshold => 'NaN')", "22023"),
            ("SELECT rebalance_table_shards(excluded_shard_list => ARRAY[1, NULL])", "22023"),
            ("SELECT citus_rebalance_start(rebalance_strategy => 'by_luck')", "22023"),
            ("SELECT citus_move_shard_placement(-1, 1, 2)", "22023"),
            ("SELECT citus_move_shard_placement(NULL, NULL, NULL, NULL, NULL)", "22023"),
            ("SELECT citus_drain_node('nowhere', 1)", "22023"),
            ("SELECT citus_drain_node('n1')", "42883"),
            ("SELECT citus_drain_node(nodename, nodeport) FROM pg_dist_node", "0A000"),
            ("SELECT * FROM pg_dist_node, citus_drain_node(nodename, nodeport)", "42703"),
            ("SELECT * FROM plain, citus_rebalance_stop()", "0A000"),
            ("SELECT * FROM citus_rebalance_wait() a, citus_rebalance_stop() b", "0A000"),
            ("SELECT citus_rebalance_status()", "0A000"),
            ("SELECT * FROM citus_rebalance_stop", "42809"),
            ("BEGIN READ ONLY; SELECT citus_rebalance_stop()", "25006"),
            ("BEGIN; ALTER SYSTEM RESET ALL", "25001"),
            ("CREATE ROLE guest; SET ROLE guest; SELECT citus_rebalance_stop()", "42501"),
            ("CREATE ROLE guest; SET ROLE guest; ALTER SYSTEM RESET ALL", "42501"),
            ("ALTER SYSTEM SET phantom.repair_after = 'soon'", "22023"),
            ("ALTER SYSTEM SET no_such_setting = 1", "42704"),
            ("SET phantom.repair_after = '1min'", "55P02"),
            ("SET phantom.shard_copies = 0", "22023"),
        ],
    )
    def test_a_call_gives_its_result_or_a_clear_error(self, db, sql, expected):
        assert result(db, sql) == expected

    def test_explain_does_not_make_the_call(self, sharding_node, db):
        db.execute("EXPLAIN SELECT citus_rebalance_stop()")
        assert get(sharding_node, "/v1/rebalance")["paused"] is False

    def test_the_last_node_cannot_leave(self, sharding_node, db):
        with pytest.raises(psycopg.errors.ObjectNotInPrerequisiteState, match="last copy"):
            db.execute("SELECT citus_remove_node(%s, %s)", ("localhost", sharding_node.pg.port))
        admin = Admin(sharding_node.admin)
        assert admin.exchange("POST", "/v1/nodes/drain", {"name": "n1"})[0] == 412
        assert admin.exchange("POST", "/v1/nodes/drain", {"name": 1})[0] == 400
        assert admin.exchange("POST", "/v1/nodes/remove", {"name": "n9"})[0] == 400
        assert result(db, "SELECT shouldhaveshards FROM pg_dist_node") == [(True,)]

    def test_alter_system_reaches_open_and_new_sessions(self, sharding_node, db):
        show = "SHOW phantom.repair_after"
        assert result(db, "ALTER SYSTEM SET phantom.repair_after = '90s'") == "ALTER SYSTEM"
        assert result(db, "SELECT pg_reload_conf()") == [(True,)]
        with session(sharding_node) as other:
            assert result(db, show) == result(other, show) == [("90s",)]
            db.execute("ALTER SYSTEM RESET phantom.repair_after")
            assert result(db, show) == result(other, show) == [("5min",)]


@pytest.mark.slow
@pytest.mark.timeout(600)
class TestSeveralNodes:
    def test_a_second_node_copies_everything_and_may_die(self, tmp_path):
        with running_cluster(tmp_path, nodes=1) as cluster, session(cluster.nodes[0]) as db:
            first = cluster.nodes[0]
            assert distribute(db, "items") == []
            second = cluster.add()
            wait_moved(first, cluster.nodes)
            wait_decided(first, "job 1 starts", "1 of 3 copies")
            assert copies(db, "items") == {first.pg.port: 8, second.pg.port: 8}
            second.kill()
            assert result(db, "UPDATE items SET k = k") == "UPDATE 100"
            wait_status(first, "n2 is missed", lambda it: it["nodes"][1]["condition"] != "up")
            assert "no quorum without n2" in refusal(first, "node", "drain", "n1")
            assert command(first, "node", "remove", "n2").returncode == 1, "it is not confirmed"
            assert run(first, "node", "remove", "n2", "--yes") == {"done": "n2 is removed."}
            assert copies(db, "items") == {first.pg.port: 8}

    def test_single_copies_move_and_the_last_one_is_never_given_up(self, tmp_path):
        with running_cluster(tmp_path) as cluster, session(cluster.nodes[0]) as db:
            first, _, last = cluster.nodes
            settled(cluster.nodes)  # Only nodes that are known to be up get shards.
            [warning] = distribute(db, "single", shard_copies=1)
            assert "only one copy" in warning
            distribute(db, "triple")
            assert sorted(copies(db, "single").values()) == [2, 3, 3]
            assert copies(db, "triple").total() == 24

            last.kill()
            wait_status(first, "n3 is missed", lambda it: it["nodes"][2]["condition"] != "up")
            assert "last copy" in refusal(first, "node", "remove", "n3", "--yes")
            assert "n3" in refusal(first, "node", "drain", "n2")
            assert get(first, "/v1/rebalance")["job"] is None
            last.start()
            last.wait_ready()
            settled(cluster.nodes)

            drained = command(last, "node", "drain", "n3")
            assert (drained.returncode, drained.stdout) == (0, "n3 is drained.\n"), drained.stderr
            assert "only 2 copies" in drained.stderr
            wait_no_strays(cluster.nodes)
            assert local_groups(last) == {1, 2}
            assert is_whole(last, "single")
            run(first, "node", "drain", "n3", "--cancel")
            wait_moved(first, cluster.nodes)
            assert copies(db, "triple").total() == 24
            assert all(is_whole(node, "triple") for node in cluster.nodes)

    def test_a_dead_node_is_replaced_and_gets_shards_again_when_it_returns(self, tmp_path):
        with running_cluster(tmp_path, nodes=4) as cluster, session(cluster.nodes[3]) as db:
            dead, *others = cluster.nodes
            distribute(db, "items")
            db.execute("ALTER SYSTEM SET phantom.repair_after = '2s'")
            dead.kill()
            job = wait_moved(others[0], others)["job"]
            assert (job["kind"], job["author"], job["state"]) == ("repair", "automatic", "finished")
            assert copies(db, "items") == {node.pg.port: 8 for node in others}
            others[0].kill()
            assert is_whole(others[1], "items"), "the repair has restored the margin"

            db.execute("ALTER SYSTEM RESET phantom.repair_after")
            for node in (others[0], dead):
                node.start()
                node.wait_ready()
            wait_moved(dead, cluster.nodes)
            wait_no_strays(cluster.nodes)
            assert is_whole(dead, "items")

    def test_citus_functions_move_one_table_and_remove_a_node(self, tmp_path):
        with running_cluster(tmp_path) as cluster, session(cluster.nodes[0]) as db:
            first = cluster.nodes[0]
            distribute(db, "items")
            db.execute("CREATE TABLE others (k text); SELECT citus_rebalance_stop()")
            db.execute("SELECT create_distributed_table('others', 'k', shard_count => 4)")
            fourth = cluster.add()
            plan = "SELECT table_name::text, shardid FROM get_rebalance_table_shards_plan({})"
            wait_until(first, "the plan uses n4", lambda: result(db, plan.format("")))
            [(_, kept), *_] = result(db, plan.format("'items'"))
            assert len(result(db, plan.format("'items', max_shard_moves => 2"))) == 2

            db.execute(
                "SELECT rebalance_table_shards('items', excluded_shard_list => $1)", [[kept]]
            )
            assert copies(db, "items")[fourth.pg.port] == 5
            assert fourth.pg.port not in copies(db, "others")
            [(state, details)] = result(db, "SELECT state, details FROM citus_rebalance_status()")
            assert (state, list(details["task_state_counts"])) == ("finished", ["done"])
            listed = command(first, "shard", "list", "--json").stdout.splitlines()
            assert sum("n4" in json.loads(line)["replicas"] for line in listed) == 5

            move = f"SELECT citus_move_shard_placement({kept}, {{}}, {{}})"
            assert result(db, move.format(4, 1)) == result(db, move.format(1, 2)) == "22023"
            remove = f"SELECT citus_remove_node('{first.pg.host}', {first.pg.port})"
            assert result(db, remove) == "55000", "a session cannot remove its own node"
            with session(fourth) as other:
                other.execute(remove)
            assert first.wait_stopped() == 0
            assert is_whole(fourth, "items")
            assert get(fourth, "/v1/rebalance")["paused"]
