"""The lag of a link between two clusters, from a write's start until a reader sees it in the other.

Clients update random rows at a fixed rate, half of it in each cluster. Every twentieth write of a
client goes to a row of its own, and a reader in the other cluster polls that row.
Transactions arrive in order, so these samples stand for all writes. The target is printed as met or
missed, and never asserted.

`PHANTOMDB_BENCH_RATE` is the writes a second, 1,000 by default. `PHANTOMDB_BENCH_S` is the
duration, 30 s. `PHANTOMDB_BENCH_ROWS` is the table's size, 100,000. `PHANTOMDB_BENCH_NODES` is the
nodes of each cluster, 3.
"""

import os
import random
import statistics
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import pytest
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster, session
from kit.streams.regions import linked, run_sql, status, wait_equal, wait_for
from kit.targets import verdict
from kit.transactions.steady import settled

pytestmark = pytest.mark.timeout(3_600)

RATE = int(os.environ.get("PHANTOMDB_BENCH_RATE", "1000"))
SECONDS = float(os.environ.get("PHANTOMDB_BENCH_S", "30"))
ROWS = int(os.environ.get("PHANTOMDB_BENCH_ROWS", "100000"))
NODES = int(os.environ.get("PHANTOMDB_BENCH_NODES", "3"))
#: Even clients write to one cluster, and odd ones to the other. No two write the same row.
CLIENTS = 16
SAMPLE_EVERY = 20
WRITES = int(SECONDS * RATE / CLIENTS) // SAMPLE_EVERY * SAMPLE_EVERY
POLL_S = 0.02


def write(node, client, begin):
    """Write on schedule. Returns when each sample was sent, by its number, and the end."""
    draw, sent = random.Random(client), {}
    with session(node) as db:
        for number in range(1, WRITES + 1):
            time.sleep(max(0, begin + (number * CLIENTS + client) / RATE - time.monotonic()))
            key = draw.randrange(1, ROWS // CLIENTS) * CLIENTS + client
            if (number + client) % SAMPLE_EVERY == 0 or number == WRITES:
                key, sent[number] = client, time.monotonic()
            settled(partial(db.execute, "UPDATE items SET n = $2 WHERE k = $1", (key, number)))
    return sent, time.monotonic()


def watch(node, clients):
    """Return when each of the clients' writes was first seen."""
    seen = {client: [0.0] for client in clients}
    query = "SELECT k, n FROM items WHERE k = ANY($1)"
    deadline = time.monotonic() + 10 * SECONDS + 60
    with session(node) as db:
        while any(len(times) <= WRITES for times in seen.values()):
            assert time.monotonic() < deadline, "the writes have not arrived"
            for client, number in settled(partial(db.execute, query, (list(clients),))):
                seen[client] += [time.monotonic()] * (number + 1 - len(seen[client]))
            time.sleep(POLL_S)
    return seen


def cpu_s(pid):
    fields = Path(f"/proc/{pid}/stat").read_text(encoding="ascii").rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def measure(nodes):
    """Return the lags of the samples, and the rate of writes that was reached."""
    with ThreadPoolExecutor(CLIENTS + 2) as threads:
        begin = time.monotonic() + 1
        readers = [threads.submit(watch, nodes[1 - it], range(it, CLIENTS, 2)) for it in (0, 1)]
        writers = [threads.submit(write, nodes[it % 2], it, begin) for it in range(CLIENTS)]
        sent, ends = zip(*(it.result() for it in writers), strict=True)
        seen = readers[0].result() | readers[1].result()
    lags = [seen[it][number] - at for it in range(CLIENTS) for number, at in sent[it].items()]
    return lags, CLIENTS * WRITES / (max(ends) - begin)


def test_lag_at_a_steady_rate_of_writes(benchmark, tmp_path):
    with (
        running_cluster(tmp_path / "eu", nodes=NODES) as eu,
        running_cluster(tmp_path / "us", nodes=NODES) as us,
    ):
        nodes = [leader_of(it, ROWS_GROUP) for it in (eu, us)]
        run_sql(nodes, "CREATE TABLE items (k int PRIMARY KEY, n int, note text)")
        series = f"generate_series(0, {ROWS - 1}) k"
        run_sql(nodes[:1], f"INSERT INTO items SELECT k, 0, repeat('x', 100) FROM {series}")
        with linked("items", nodes, "items", tmp_path) as link:
            began = time.monotonic()
            link.start()
            wait_for(link, "it has copied", lambda: status(nodes[1], "items").get("rows"), 3_000)
            copy_s = time.monotonic() - began
            wait_for(link, "it runs", lambda: (status(nodes[1], "items")["lag_s"] or 9) < 1, 600)
            pids = [link.process.pid, *(it.pid for it in eu.nodes + us.nodes)]
            before = [cpu_s(pid) for pid in pids]
            lags, rate = benchmark.pedantic(measure, (nodes,), rounds=1)
            link_s, *nodes_s = (cpu_s(pid) - it for pid, it in zip(pids, before, strict=True))
            wait_equal(link, nodes, "SELECT count(*), sum(n), sum(k::int8 * n) FROM items")
    p99 = statistics.quantiles(lags, n=100, method="inclusive")[98]
    figures = {
        "writes a second": rate,
        "lag p50 s": statistics.median(lags),
        "lag p99 s": p99,
        "lag max s": max(lags),
        "link cpu us a write": 1e6 * link_s / (CLIENTS * WRITES),
        "nodes cpu us a write": 1e6 * sum(nodes_s) / (CLIENTS * WRITES),
        "copied rows a second": ROWS / copy_s,
    }
    for name, value in figures.items():
        benchmark.extra_info[name] = round(value, 3)
        print(f"  {name}: {value:,.2f}")
    print(verdict("link_lag", "lag p99, s", p99))
    print(verdict("link_lag", "share of the offered writes", rate / RATE))
