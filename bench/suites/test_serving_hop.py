"""The cost of running Redis and search in a child process, against running them in the node's own.

The measure is the processor time of a node and its children for one request. Both nodes run at
once and take turns, and the median ratio of the rounds counts.
"""

import json
import sys
from functools import partial

import pytest
from kit import one_process, redis_load
from kit.builds import compare
from kit.cluster.nodes import running_cluster
from kit.search.indexes import client_of, corpus, load, send
from kit.searching import QUERIES, hammer
from kit.targets import verdict

REQUESTS = 1_000
BULK = "".join(f'{{"index":{{}}}}\n{json.dumps(it)}\n' for it in corpus(500).values())


def redis(words, clients, node):
    count = REQUESTS * (1 if clients == 1 else 3)
    redis_load.run(node.resp.port, count, "-r", 1_000, "-c", clients, *words)
    return count


def search(clients, node):
    return len(hammer([node], "read", QUERIES["term"], seconds=1, clients=clients).latencies_s)


def bulk(node):
    for _ in range(10):
        status, reply = send(node.search, "POST", "/written/_bulk", BULK)
        assert status == 200
        assert not reply["errors"]
    return 10


HSET, HGET = ("HSET", "hash:__rand_int__", "f", "x" * 64), ("HGET", "hash:__rand_int__", "f")
#: Each runs some requests on a node, and returns their number.
LOADS = {
    "HSET, 1 client": partial(redis, HSET, 1),
    "HGET, 1 client": partial(redis, HGET, 1),
    "HSET, 50 clients": partial(redis, HSET, 50),
    "HGET, 50 clients": partial(redis, HGET, 50),
    "term query, 1 client": partial(search, 1),
    "term query, 16 clients": partial(search, 16),
    "_bulk of 500 documents": bulk,
}


@pytest.mark.timeout(1_800)
def test_the_hop_to_the_serving_process(tmp_path):
    start = partial(running_cluster, nodes=1, serves_resp=True, serves_search=True)
    with (
        start(tmp_path / "before", command=(sys.executable, "-P", one_process.__file__)) as before,
        start(tmp_path / "after") as after,
    ):
        nodes = before.nodes + after.nodes
        for node in nodes:
            with client_of(node) as client:
                load(client, corpus(5_000), name="read")
                load(client, {}, name="written")
                client.indices.refresh(index="read")
        print("\n| Processor time of a request | One process | With the child | Ratio |")
        highest = max(compare(name, run, nodes) for name, run in LOADS.items())
        print(verdict("serving_hop", "highest ratio", highest))
