"""Load for the search API: keep-alive connections that cost the client little."""

import json
import selectors
import socket
import time
from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import dataclass

from kit.cpu import used_s

FILTER = {"bool": {"filter": {"range": {"price": {"gte": 10, "lt": 80}}}}}
#: The fourteen aggregations, by name.
AGGREGATIONS = {
    "terms": {"field": "category"},
    "histogram": {"field": "price", "interval": 5},
    "date_histogram": {"field": "at", "calendar_interval": "month"},
    "range": {"field": "price", "ranges": [{"to": 20}, {"from": 20, "to": 50}, {"from": 50}]},
    "filters": {"filters": {"sold": {"term": {"sold": True}}, "a": {"term": {"tags": "a"}}}},
    "cardinality": {"field": "user"},
    **{
        kind: {"field": "price"}
        for kind in (
            "stats",
            "extended_stats",
            "avg",
            "min",
            "max",
            "sum",
            "value_count",
            "percentiles",
        )
    },
}
QUERIES = {
    "term": {"query": {"term": {"category": "c07"}}},
    "match": {"query": {"match": {"title": "oldfox wetelk"}}},
}


def aggregating(kind):
    return {"size": 0, "query": FILTER, "aggs": {"it": {kind: AGGREGATIONS[kind]}}}


@dataclass(frozen=True)
class Measured:
    """The sorted latencies of a run, its length, and each server's processor time."""

    latencies_s: list[float]
    seconds: float
    used_s: list[float]

    @property
    def rate(self):
        return len(self.latencies_s) / self.seconds

    def ms(self, share=0.5):
        return 1_000 * self.latencies_s[int(share * (len(self.latencies_s) - 1))]

    def __str__(self):
        cpu_ms = 1_000 * sum(self.used_s) / len(self.latencies_s)
        latencies = f"p50 {self.ms():6.2f} ms  p99 {self.ms(0.99):6.2f} ms"
        return f"{self.rate:7.0f}/s  {latencies}  {cpu_ms:5.2f} ms of CPU"


def hammer(servers: Sequence, index, body, *, seconds, clients=1):
    """Repeat one search from `clients` connections, which are spread over the servers."""
    text = json.dumps(body)
    head = f"POST /{index}/_search?request_cache=false HTTP/1.1\r\nHost: h\r\n"
    head += "Content-Type: application/json\r\n"
    request = f"{head}Content-Length: {len(text)}\r\n\r\n{text}".encode()
    latencies_s, before = [], [used_s([it.pid]) for it in servers]
    with ExitStack() as stack:
        selector, began = stack.enter_context(selectors.DefaultSelector()), time.perf_counter()
        for at in range(clients):
            address = servers[at % len(servers)].search
            connection = stack.enter_context(
                socket.create_connection((address.host, address.port), 60)
            )
            connection.sendall(request)
            selector.register(connection, selectors.EVENT_READ, [time.perf_counter(), b""])
        while selector.get_map():
            ready = selector.select(60)
            assert ready, "no reply within a minute"
            for key, _ in ready:
                received = key.fileobj.recv(1 << 20)
                assert received, "the server has closed a connection"
                key.data[1] += received
                if _is_complete(key.data[1]):
                    now = time.perf_counter()
                    latencies_s.append(now - key.data[0])
                    key.data[:] = now, b""
                    if now < began + seconds:
                        key.fileobj.sendall(request)
                    else:
                        selector.unregister(key.fileobj)
        took_s = time.perf_counter() - began
    used = [used_s([it.pid]) - old for it, old in zip(servers, before, strict=True)]
    return Measured(sorted(latencies_s), took_s, used)


def _is_complete(reply):
    head, has_head, body = reply.partition(b"\r\n\r\n")
    if not has_head or len(body) < int(head.lower().partition(b"content-length:")[2].split()[0]):
        return False
    assert head.startswith(b"HTTP/1.1 200"), reply[:500]
    assert b'"failed":0' in body, body[:500]
    return True


def bulk_bodies(documents, size=2_000):
    lines = [f'{{"index":{{"_id":"{key}"}}}}\n{json.dumps(it)}\n' for key, it in documents.items()]
    return ["".join(lines[at : at + size]).encode() for at in range(0, len(lines), size)]
