"""`db.run` while the nodes under it are killed or frozen."""

import random
from concurrent.futures import ThreadPoolExecutor
from queue import SimpleQueue

import pytest
from kit.clients.applications import dsn_of
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster

import phantomdb

ACCOUNTS, BALANCE, CLIENTS = 20, 1_000, 8
TABLES = f"""
    CREATE TABLE accounts (id int PRIMARY KEY, balance int);
    INSERT INTO accounts SELECT id, {BALANCE} FROM generate_series(0, {ACCOUNTS - 1}) id;
    CREATE TABLE transfers (number int, nonce bigint)
"""


def accounts_of(number):
    return number % ACCOUNTS, (7 * number + 3) % ACCOUNTS


def transfer(connection, number):
    """Move money, and return a number that tells this attempt from the others."""
    change = "UPDATE accounts SET balance = balance + %s WHERE id = %s"
    for amount, account in zip((-number, number), accounts_of(number), strict=True):
        connection.execute(change, [amount, account])
    nonce = random.getrandbits(62)
    connection.execute("INSERT INTO transfers VALUES (%s, %s)", [number, nonce])
    return nonce


@pytest.mark.timeout(600)
@pytest.mark.parametrize(("count", "kills"), [(120, 2), (1_000, 8)])
def test_keyed_transfers_happen_once_while_leaders_and_gateways_die(
    tmp_path, record_property, count, kills
):
    receipts, victims, killed = {}, {}, SimpleQueue()
    with (
        running_cluster(tmp_path) as cluster,
        phantomdb.connect(dsn_of(cluster.nodes), load_balance_hosts="random") as db,
        ThreadPoolExecutor(CLIENTS) as threads,
    ):
        gateways = {node.pg.port: node for node in cluster.nodes}

        def attempt(connection, number):
            nonce = transfer(connection, number)
            if number in victims:
                victim = victims.pop(number) or gateways[connection.info.port]
                victim.kill()
                killed.put(victim)
            return nonce

        def send(number):
            receipts[number] = db.run(lambda it: attempt(it, number), key=f"transfer {number}")

        db.run(lambda it: it.execute(TABLES), key="tables")
        batch = count // kills
        # One transfer of each batch kills a node before it commits: the leader, or its own gateway.
        killers = range(batch // 10, count, batch)
        for turn, killer in enumerate(killers):
            victims[killer] = None if turn % 2 else leader_of(cluster, ROWS_GROUP)
            sending = [threads.submit(send, turn * batch + at) for at in range(batch)]
            victim = killed.get(timeout=120)
            victim.start()
            victim.wait_ready()
            for future in sending:
                future.result(120)

        booked = db.read("SELECT number, nonce FROM transfers ORDER BY number")
        assert booked == [(number, receipts[number].value) for number in range(count)]
        balances = [BALANCE] * ACCOUNTS
        for number in range(count):
            source, target = accounts_of(number)
            balances[source] -= number
            balances[target] += number
        assert db.read("SELECT id, balance FROM accounts ORDER BY id") == list(enumerate(balances))
        retried = {number for number, receipt in receipts.items() if receipt.attempts > 1}
        record_property("retried", len(retried))
        assert retried >= set(killers[1::2])


@pytest.mark.timeout(180)
def test_a_client_leaves_a_frozen_gateway(tmp_path):
    with running_cluster(tmp_path) as cluster:
        leader = leader_of(cluster, ROWS_GROUP)
        nodes = sorted(cluster.nodes, key=lambda node: node is leader)
        with phantomdb.connect(dsn_of(nodes), connect_timeout="2") as db:
            db.run(lambda it: it.execute(TABLES), key="tables")
            nodes[0].pause()
            with pytest.raises(phantomdb.DeadlineExceeded):
                db.run(lambda it: transfer(it, 1), deadline_s=0.5)
            nodes[0].resume()
            assert db.run(lambda it: it.info.port).value == nodes[0].pg.port
            nodes[0].pause()
            port = db.run(lambda it: (transfer(it, 1), it.info.port), key="1").value[1]
            nodes[0].resume()
            assert port != nodes[0].pg.port
            assert db.read("SELECT number FROM transfers") == [(1,)]


@pytest.mark.timeout(180)
def test_a_call_waits_out_a_restart_of_the_only_node(tmp_path):
    with running_cluster(tmp_path, nodes=1) as cluster, ThreadPoolExecutor(2) as thread:
        saga = phantomdb.Saga("first use")
        saga.step(print)
        [node] = cluster.nodes
        with phantomdb.connect(dsn_of([node])) as db:
            db.run(lambda it: it.execute(TABLES))
            node.kill()
            waiting = thread.submit(db.run, lambda it: transfer(it, 1))
            starting = thread.submit(db.sagas.start, saga)
            with pytest.raises(phantomdb.DeadlineExceeded):
                db.read("SELECT 1", deadline_s=4)
            node.start()
            node.wait_ready()
            assert starting.result(60).state() == "running"
            nonce = waiting.result(60).value
            assert db.read("SELECT nonce FROM transfers") == [(nonce,)]
