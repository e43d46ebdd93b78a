"""The processor time of a log viewer's page, beside release 0.2.0 and OpenSearch.

    PHANTOMDB_BENCH_BEFORE=RELEASE_VENV/bin/python pytest -s bench/suites/test_search_logs.py

The servers take turns, and the median of the rounds counts.
"""

import json
import statistics
from functools import partial

import pytest
from kit.builds import BEFORE, ROUNDS
from kit.cells import SECONDS
from kit.cluster.nodes import running_cluster
from kit.search.indexes import START_MS, ids, ok
from kit.search.opensearch import has_opensearch, opensearch
from kit.searching import hammer
from kit.targets import known_miss, verdict

from phantomdb.tools.processes import COMMAND

pytestmark = pytest.mark.timeout(1_800)
DAYS, LINES = 90, 600
NAME = "newest 500 lines of 90 indexes"
NEWEST = {"size": 500, "sort": [{"at": "desc"}]}
INDEX = {
    "settings": {"number_of_replicas": 0},
    "mappings": {"properties": {"at": {"type": "date"}, "message": {"type": "text"}}},
}
#: The cells in which OpenSearch's compiler warms up.
WARM_UP_CELLS = 12
one_node = partial(running_cluster, nodes=1, serves_search=True)


def fill(server):
    for day in range(DAYS):
        ok(server, "PUT", f"/logs-{day:02}", INDEX)
        lines = []
        for number in range(day * LINES, (day + 1) * LINES):
            at_ms = START_MS + number * 86_400_000 // LINES
            lines += (
                {"index": {"_id": str(number)}},
                {"at": at_ms, "message": f"request {number} ok"},
            )
        body = "".join(f"{json.dumps(it)}\n" for it in lines)
        assert not ok(server, "POST", f"/logs-{day:02}/_bulk?refresh=true", body)["errors"]
    expected = [str(it) for it in range(DAYS * LINES)[:-501:-1]]
    assert ids(ok(server, "POST", "/logs-*/_search", NEWEST)) == expected


def cost_ms(server):
    measured = hammer([server], "logs-*", NEWEST, seconds=SECONDS)
    return 1_000 * sum(measured.used_s) / len(measured.latencies_s)


def gain(installed, other, name, warm_up_cells=1):
    """Return another server's cost as a multiple of the installed build's."""
    fill(other)
    for server in [installed, *[other] * warm_up_cells]:
        cost_ms(server)
    costs = [(cost_ms(other), cost_ms(installed)) for _ in range(ROUNDS)]
    theirs, ours = map(statistics.median, zip(*costs, strict=True))
    print(f"\n{NAME}: {name} {theirs:.0f} ms, installed build {ours:.0f} ms of processor time")
    return theirs / ours


@pytest.fixture(scope="module")
def installed(tmp_path_factory):
    with one_node(tmp_path_factory.mktemp("installed")) as cluster:
        fill(cluster.nodes[0])
        yield cluster.nodes[0]


@pytest.mark.skipif(not BEFORE, reason="PHANTOMDB_BENCH_BEFORE names no other build")
def test_against_the_release(installed, tmp_path):
    with one_node(tmp_path, command=(BEFORE, *COMMAND[1:])) as other:
        line = verdict("search_logs", NAME, gain(installed, other.nodes[0], "other build"))
    print(line)
    known_miss([line])


@pytest.mark.skipif(not has_opensearch(), reason="needs Java, Maven and root")
def test_against_opensearch(installed):
    with opensearch() as peer:
        gain(installed, peer, "OpenSearch", WARM_UP_CELLS)
