"""Whole scenarios on real processes: transfers across shards while the cluster is in trouble."""

import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import pytest
from kit.cluster.availability import command
from kit.cluster.members import running, wait_members, wait_state, wait_voters
from kit.cluster.nodes import (
    ROWS_GROUP,
    WAIT_S,
    leader_of,
    running_cluster,
    session,
    wait_caught_up,
    wait_until,
)
from kit.cluster.scaling import crowd, decisions, local_scaler, set_policy, wait_plan, wait_rest
from kit.sharding.plans import (
    DISTRIBUTE_TENANTS,
    STRATEGIES,
    TENANTS,
    is_same_answer,
    placements,
    planned_and_spanning,
)
from kit.sharding.rebalancing import run, wait_moved, wait_moving, wait_no_strays
from kit.sharding.spread import distribute, wait_spread
from kit.streams import regions
from kit.transactions.bank import Books, Tellers, audit, open_bank
from kit.transactions.steady import settled
from kit.transactions.steady import settled as steady
from kit.transactions.waiting import result

from acceptance.purchases import run_purchase
from phantomdb.client import view

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]


class TestDistributedComprehensive:
    def test_node_failure_and_recovery(self, tmp_path: Path, record_property) -> None:
        books = Books()
        with running_cluster(tmp_path) as cluster:
            first, second, third = cluster.nodes
            open_bank(cluster)
            with Tellers(cluster, books):
                books.wait_for(20)
                cluster.add("--labels", "size=small", "--memory", "32MiB")

                # A crash: the node recovers from the log.
                second.kill()
                began = time.monotonic()
                wait_state(running(cluster), second, "unreachable")
                record_property("failure_seen_by_all_s", time.monotonic() - began)
                books.wait_for(10, through=[first, third])
                second.start()
                second.wait_ready()
                wait_members(cluster.nodes)
                books.wait_for(10, through=[second])

                # A lost disk: a new node takes the name, and gets copies from the others.
                wait_moved(first, on=cluster.nodes)
                third.kill()
                cluster.add("--replace", name=third.name)
                wait_members(running(cluster))
                wait_voters(running(cluster), 3)
                wait_moved(first, on=running(cluster))

                removed = command(first, "node", "remove", second.name, "--yes")
                assert removed.returncode == 0, removed.stderr
                assert second.wait_stopped(WAIT_S) == 0
                books.wait_for(10, through=[first])
            wait_members(running(cluster))
            wait_no_strays(running(cluster))
            audit(running(cluster), books)
            # The two nodes that joined have everything between them.
            first.kill()
            audit(running(cluster), books)

    def test_network_partition_handling(self, tmp_path):
        books, query = Books(), "SELECT * FROM notes ORDER BY k"
        with (
            regions.cluster_over(tmp_path, ("eu", "us", "ap")) as cluster,
            running_cluster(tmp_path / "other", nodes=1) as other,
        ):
            eu, us, ap = cluster.nodes
            here, there, far = cluster.places.values()
            open_bank(cluster, shards=3)
            run(eu, "region", "survive", "region")
            run(eu, "region", "prefer", "eu")
            regions.wait_leaders_in(cluster, "eu", us)
            assert regions.replica_regions(cluster) == {("ap", "eu", "us")}
            pair = us, other.nodes[0]
            regions.run_sql(pair, "CREATE TABLE notes (k int PRIMARY KEY, v text)")
            with regions.linked("notes", pair, "notes", tmp_path, has_cables=True) as link:
                link.start()
                regions.run_sql([us], "INSERT INTO notes VALUES (1, 'old')")
                assert regions.wait_equal(link, pair, query) == [(1, "old")]
                with Tellers(cluster, books):
                    # A partial link: ap reaches only us, and must not depose the leaders in eu.
                    with here.cut_from([far]):
                        wait_until(ap, "us relays", lambda: view.ask(ap.admin, 10).impaired_links)
                        books.wait_for(5, through=[eu, us, ap])
                        assert leader_of(cluster, ROWS_GROUP) is eu

                    # The leaders' region is cut off, and so is the other cluster.
                    link.cut(pair[1])
                    with here.cut_from([there, far]):
                        assert leader_of(cluster, ROWS_GROUP, without=[eu]) in (us, ap)
                        books.wait_for(5, through=[us, ap])
                        regions.rows(us, "UPDATE notes SET v = 'earlier' RETURNING k")
                        with session(eu) as db:
                            assert result(db, "INSERT INTO notes VALUES (2, 'lost')") == "25006"
                        regions.run_sql(pair[1:], "UPDATE notes SET v = 'later'")
                    link.mend(pair[1])
                    books.wait_for(5, through=cluster.nodes)
                assert regions.wait_equal(link, pair, query) == [(1, "later")]
            conflict = run(eu, "region", "conflicts")
            assert (conflict["local"]["v"], conflict["remote"]["v"]) == ("earlier", "later")
            regions.wait_leaders_in(cluster, "eu", us)
            audit(cluster.nodes, books)

    def test_distributed_transaction_with_failures(self, tmp_path):
        books = Books()
        with running_cluster(tmp_path) as cluster:
            open_bank(cluster)
            gateway, victim, third = cluster.nodes
            with session(gateway) as db, session(third) as other:
                failures = {
                    "UPDATE accounts SET balance = nullif(id, 7)": "23502",
                    "INSERT INTO accounts SELECT generate_series(59, 99), 0": "23505",
                    "UPDATE accounts SET balance = 1 / (id - 7)": "22012",
                }
                for sql, sqlstate in failures.items():
                    db.execute("BEGIN; DELETE FROM accounts WHERE id < 5")
                    assert (result(db, sql), result(db, "SELECT 1")) == (sqlstate, "25P02")
                    assert result(db, "COMMIT") == "ROLLBACK"
                db.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM accounts")
                other.execute("UPDATE accounts SET balance = balance")
                assert result(db, "UPDATE accounts SET balance = 0") == "40001"
                assert result(other, "SELECT FROM accounts FOR UPDATE NOWAIT") != "55P03"
                db.execute("ROLLBACK; BEGIN; UPDATE accounts SET balance = 0")
                assert result(other, "SELECT FROM accounts FOR UPDATE NOWAIT") == "55P03"
                db.execute("ROLLBACK")
            with Tellers(cluster, books):
                books.wait_for(10, through=cluster.nodes)
                victim.kill()
                books.wait_for(10, through=[gateway, third])
            audit([gateway, third], books)
            assert run_purchase(cluster.nodes, is_refused=True) == ("compensated", [0, 0, 0])
            assert run_purchase(cluster.nodes, is_refused=False) == ("done", [-7, 0, 7])

    def test_cross_shard_query_with_joins(self, tmp_path):
        join = "SELECT plan, sum(amount) FROM tenants JOIN events USING (tenant)"
        with running_cluster(tmp_path) as cluster, session(cluster.nodes[0]) as db:
            settled(partial(db.execute, TENANTS + DISTRIBUTE_TENANTS))
            wait_spread(cluster)
            [pushed] = placements(db, f"{join} GROUP BY 1", analyze=True)
            assert (pushed["Task Count"], len(pushed["Nodes"])) == (6, 3)
            [pruned] = placements(db, f"{join} WHERE tenant = 7 GROUP BY 1")
            assert pruned["Shards Pruned"].count("5 of 6") == 2
            joins = [sql for sql in STRATEGIES if " JOIN " in sql]
            expected = {sql: planned_and_spanning(db, sql)[1] for sql in joins}

            def compare():
                for sql in joins * 3:
                    found = settled(partial(db.execute, sql)).fetchall()
                    assert is_same_answer(sql, found, expected[sql]), sql

            for victim in cluster.nodes[1:]:
                with ThreadPoolExecutor(1) as thread:
                    comparing = thread.submit(compare)
                    victim.kill()
                    comparing.result()
                victim.start()
                compare()
                victim.wait_ready()
                wait_caught_up(cluster, victim)

    def test_elastic_scaling_under_load(self, tmp_path: Path, record_property) -> None:
        books, scaled, sizes = Books(), tmp_path / "scaled", set()

        def reaches(state: str):
            def holds(plan) -> bool:
                sizes.add(len(plan["members"]))
                return plan["action"] and plan["action"]["state"] == state

            return holds

        with running_cluster(tmp_path) as cluster, local_scaler(cluster.nodes[0], scaled) as scaler:
            node = cluster.nodes[0]
            open_bank(cluster, shards=10)
            with Tellers(cluster, books):
                books.wait_for(20)
                with crowd(node, 150):
                    began = time.monotonic()
                    set_policy(node, "load", target=20, max_nodes=5, for_s=2)
                    wait_plan(node, "it grows", reaches("growing"))
                    scaler.kill()
                    scaler.start()
                    plan = wait_rest(node, 5)
                    record_property("growth_s", time.monotonic() - began)
                    assert "has its maximum of 5 nodes" in plan["why"]
                    usage = [member["usage"] for member in plan["members"]]
                    assert sum(it["connections"] for it in usage) >= 150
                    assert sum(it["statements"] for it in usage) > 0
                    assert all(it["cpu"] > 0 and it["disk"] > 0 for it in usage)
                    shares = run(node, "rebalance", "status")["nodes"]
                    assert {it["copies"] for it in shares} <= {5, 6, 7}, shares

                # Without its runner, the cluster finishes the drain and keeps the machine.
                wait_plan(node, "it drains", reaches("draining"))
                scaler.kill()
                wait_plan(node, "the victim is removed", reaches("removed"))
                assert (scaled / "auto2").exists()
                scaler.start()
                assert "has its minimum of 3 nodes" in wait_rest(node, 3)["why"]
                books.wait_for(20)
            assert sizes <= {3, 4, 5}
            assert [it["copies"] for it in wait_moved(node)["nodes"]] == [10] * 3
            assert not list(scaled.glob("*.json"))
            assert "the maximum is 5" in decisions(node, "load")["grow from 3 to 5 nodes"]
            audit(cluster.nodes, books)

    def test_data_rebalancing_after_node_addition(self, tmp_path):
        digest = """
            SELECT count(*), count(DISTINCT id), sum(length(body) * id + ascii(body)) FROM events
        """
        with running_cluster(tmp_path) as cluster, session(cluster.nodes[0]) as db:
            first = cluster.nodes[0]
            db.execute("""
                CREATE TABLE events (tenant int, id int, body text, PRIMARY KEY (tenant, id));
                SELECT create_distributed_table('events', 'tenant', shard_count => 16);
                INSERT INTO events
                SELECT 5000 / id, id, md5(id::text) FROM generate_series(1, 5000) id
            """)
            before = db.execute(digest).fetchall()
            fourth = cluster.add("--labels", "zone=b")
            moves = wait_moving(first)
            assert all(it["to"] == "n4" and "mean" in it["reason"] for it in moves)
            first.pause()
            first.watch(1)
            first.resume()

            status = wait_moved(fourth, cluster.nodes)
            assert (status["job"]["author"], status["job"]["state"]) == ("automatic", "finished")
            assert [it["copies"] for it in status["nodes"]] == [12] * 4
            assert status["nodes"][-1]["labels"] == {"zone": "b"}
            wait_spread(cluster)
            wait_no_strays(cluster.nodes)
            for node in cluster.nodes:
                with session(node) as other:
                    assert other.execute(digest).fetchall() == before

    def test_concurrent_operations(self, tmp_path):
        books = Books()
        with running_cluster(tmp_path) as cluster:
            first, second, third = cluster.nodes
            open_bank(cluster)

            def distribute_table(node):
                with session(node) as db:
                    steady(partial(db.execute, f"CREATE TABLE IF NOT EXISTS {node.name} (k text)"))
                    distribute(db, node.name, "k", shards=3)

            with Tellers(cluster, books), ThreadPoolExecutor(4) as threads:
                joiners = [cluster.add(wait=False) for _ in range(2)]
                tables = [threads.submit(distribute_table, node) for node in (first, second)]
                for joiner in joiners:
                    joiner.wait_ready()
                wait_moving(first)
                removals = [
                    threads.submit(run, asked, "node", "remove", name, "--yes")
                    for asked, name in ((first, "n2"), (joiners[0], "n3"))
                ]
                for task in (*tables, *removals):
                    task.result()
                books.wait_for(10, through=[first])
            assert [second.wait_stopped(), third.wait_stopped()] == [0, 0]
            staying = [first, *joiners]
            wait_moved(first, staying)
            wait_no_strays(staying)
            audit(staying, books)

            # Each of three drains is safe alone, but one node must remain.
            with ThreadPoolExecutor(3) as threads:
                drains = threads.map(lambda it: command(it, "node", "drain", it.name), staying)
                assert sorted(done.returncode for done in drains) == [0, 0, 3]
            audit(staying, books)
