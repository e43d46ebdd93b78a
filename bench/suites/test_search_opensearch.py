"""Search in one shard on one node, beside OpenSearch 2.19 without its request cache.

`PHANTOMDB_BENCH_DOCUMENTS` is the size, 100,000 by default. `PHANTOMDB_BENCH_S` is how long a cell
takes, 5 s by default. Before it, OpenSearch runs until its JIT compiler no longer raises the rate.
The loads are drawn products and real flights. Targets are printed; those of rates are known misses.
"""

import os
import statistics
import time

import pytest
from kit import search_flights
from kit.cells import SECONDS, rounds
from kit.cluster.nodes import running_cluster
from kit.cpu import settle, used_s
from kit.search.indexes import MAPPINGS, corpus, ok, send
from kit.search.opensearch import opensearch
from kit.searching import AGGREGATIONS, QUERIES, aggregating, bulk_bodies, hammer
from kit.targets import known_miss, verdict

pytestmark = pytest.mark.timeout(1_800)

DOCUMENTS = int(os.environ.get("PHANTOMDB_BENCH_DOCUMENTS", "100000"))
#: A warm-up ends once so many slices in a row have gained less than a share, or after the most.
SLICE_S, STEADY_SLICES, SLICES_MAX, GAIN = 2, 3, 20, 0.03
#: Queries first run so often, since noise can end a warm-up before the JIT compiler has.
WARM_UP_QUERIES = 30_000
NAMES = ("PhantomDB", "OpenSearch")


def fill(server, index, bodies, mappings=MAPPINGS):
    """Return the seconds until all documents are searchable, and the server's processor time."""
    body = {"settings": {"number_of_replicas": 0}, "mappings": mappings}
    assert send(server.search, "PUT", f"/{index}", body)[0] == 200
    began, before_s = time.perf_counter(), used_s([server.pid])
    for text in bodies:
        assert not send(server.search, "POST", f"/{index}/_bulk", text)[1]["errors"]
    send(server.search, "POST", f"/{index}/_refresh")
    count = send(server.search, "GET", f"/{index}/_count")[1]["count"]
    assert count == sum(text.count(b"\n") for text in bodies) // 2
    return time.perf_counter() - began, used_s([server.pid]) - before_s


@pytest.fixture(scope="module")
def bodies():
    return bulk_bodies(corpus(DOCUMENTS))


@pytest.fixture(scope="module")
def servers(tmp_path_factory, bodies):
    folder = tmp_path_factory.mktemp("search")
    with running_cluster(folder, nodes=1, serves_search=True) as cluster, opensearch() as peer:
        for server in (cluster.nodes[0], peer):
            fill(server, "products", bodies)
        settle([cluster.nodes[0].pid, peer.pid])
        yield cluster.nodes[0], peer


def warm_up(server, index, body, clients):
    left = WARM_UP_QUERIES if clients > 1 else 0
    while left > 0:
        left -= len(hammer([server], index, body, seconds=SLICE_S, clients=clients).latencies_s)

    best, steady = 0, 0
    for _ in range(SLICES_MAX):
        rate = hammer([server], index, body, seconds=SLICE_S, clients=clients).rate
        best, steady = max(best, rate), 0 if rate > best * (1 + GAIN) else steady + 1
        if steady == STEADY_SLICES:
            return


def ratio(servers, name, body, clients, index="products"):
    """Let the servers take turns, and print and return the round with the median ratio."""
    node, peer = servers
    warm_up(peer, index, body, clients)
    hammer([node], index, body, seconds=0.5, clients=clients)
    pairs = [
        [hammer([it], index, body, seconds=SECONDS, clients=clients) for it in servers]
        for _ in range(rounds(3))
    ]
    ours, theirs = sorted(pairs, key=lambda it: it[0].rate / it[1].rate)[(len(pairs) - 1) // 2]
    for who, run in zip(NAMES, (ours, theirs), strict=True):
        print(f"{name:15} {who:11}{run}")
    return ours.rate / theirs.rate


def test_filtered_aggregations(benchmark, servers):
    def measure():
        return {kind: ratio(servers, kind, aggregating(kind), 1) for kind in AGGREGATIONS}

    ratios = benchmark.pedantic(measure, rounds=1, iterations=1)
    benchmark.extra_info.update(ratios, median=statistics.median(ratios.values()))
    print(", ".join(f"{kind} {it:.2f}x" for kind, it in ratios.items()))
    median = statistics.median(ratios.values())
    print(judged := verdict("search_opensearch", "aggregations, median", median))
    print(verdict("search_opensearch", "aggregations, least", min(ratios.values())))
    known_miss([judged])


@pytest.mark.parametrize("kind", QUERIES)
def test_query_rate(benchmark, servers, kind):
    rate = benchmark.pedantic(ratio, (servers, kind, QUERIES[kind], 16), rounds=1, iterations=1)
    benchmark.extra_info["rate"] = rate
    print(judged := verdict("search_opensearch", f"{kind} queries", rate))
    known_miss([judged])


def test_flights(servers):
    bodies = bulk_bodies(search_flights.documents(DOCUMENTS))
    for server in servers:
        fill(server, "flights", bodies, search_flights.MAPPINGS)
    settle([it.pid for it in servers])

    def checked_ratio(name, body, clients):
        path = "/flights/_search?track_total_hits=true"
        ours, theirs = (ok(it, "POST", path, body)["hits"]["total"]["value"] for it in servers)
        assert ours == theirs > 0
        return ratio(servers, name, body, clients, "flights")

    rates = {f"{it[0]} queries": checked_ratio(*it, 16) for it in search_flights.QUERIES.items()}
    rates["aggregations, median"] = statistics.median(
        checked_ratio(*it, 1) for it in search_flights.AGGREGATIONS.items()
    )
    judged = [verdict("search_opensearch", f"flights: {name}", it) for name, it in rates.items()]
    print(*judged, sep="\n")
    known_miss(judged)


def test_bulk_until_searchable(servers, bodies):
    """The first load, by the fixture, was the warm-up."""
    runs = [fill(server, "again", bodies) for server in servers]
    for who, (took_s, cpu_s) in zip(NAMES, runs, strict=True):
        print(f"{who:11}{DOCUMENTS / took_s:8.0f} documents/s  {cpu_s:5.1f} s of CPU")
    print(verdict("search_opensearch", "_bulk", runs[1][0] / runs[0][0]))


def test_write_until_found(servers):
    settle(it.pid for it in servers)
    address, times_s = servers[0].search, []
    for n in range(DOCUMENTS, DOCUMENTS + 300):
        began = time.perf_counter()
        send(address, "PUT", f"/products/_doc/{n}", {"n": n, "title": "fresh"})
        found = send(address, "POST", "/products/_count", {"query": {"term": {"n": n}}})[1]
        times_s.append(time.perf_counter() - began)
        assert found["count"] == 1
    print(f"p50 {1_000 * statistics.median(times_s):.1f} ms")
    print(
        verdict("search_opensearch", "write until found, p99 in ms", 1_000 * sorted(times_s)[296])
    )
