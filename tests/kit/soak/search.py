"""The soak test's client of one search index, and the base of all its clients of search."""

import http.client

from kit.search.indexes import ids, send, wait_green
from kit.soak.loads import Load


class Unavailable(Exception):
    """A reply reported a fault. The outcome of a write is then unknown."""


def request(node, method, path, body=None, *, expected=(200,)):
    """Send a request, and return its status and its whole reply. Raises `Unavailable`."""
    status, reply = send(node.search, method, path, body)
    if status in (503, 504):
        raise Unavailable(reply)
    assert status in expected, f"{method} {path} through {node.name}: {status} {reply}"
    if "hits" in reply and (reply["_shards"]["failed"] or reply["timed_out"]):
        raise Unavailable(reply)
    return status, reply


class HttpLoad(Load):
    """A load whose steps call `request`."""

    def is_fault(self, error):
        return isinstance(error, Unavailable | OSError | http.client.HTTPException)


class SearchLoad(HttpLoad):
    """Each document must be found through another node as soon as it is acknowledged."""

    name = "search"

    def __init__(self, node) -> None:
        super().__init__()
        self._audited = 0
        mappings = {"properties": {"n": {"type": "long"}, "title": {"type": "text"}}}
        body = {"settings": {"number_of_shards": 3, "number_of_replicas": 2}, "mappings": mappings}
        assert send(node.search, "PUT", "/soak", body)[0] == 200

    def step(self, number, writer, reader):
        document = {"n": number, "title": f"order w{number}"}
        request(writer, "PUT", f"/soak/_doc/{number}", document, expected=(201,))
        self.acknowledged.add(number)
        query = {"query": {"match": {"title": f"w{number}"}}}
        _, reply = request(reader, "POST", "/soak/_search", query)
        assert ids(reply) == [str(number)], f"{reader.name} misses document {number}: {reply}"

    def audit(self, nodes):
        wait_green(nodes[0], "soak")
        recent = {"query": {"range": {"n": {"gt": self._audited}}}, "size": 10_000}
        for node in nodes:
            found = list(map(int, ids(send(node.search, "POST", "/soak/_search", recent)[1])))
            lost = {it for it in self.acknowledged if it > self._audited} - set(found)
            assert not lost, f"{node.name} has lost documents {sorted(lost)}"
            assert len(found) == len(set(found)), f"{node.name} has documents twice"
            count = send(node.search, "GET", "/soak/_count")[1]["count"]
            assert len(self.acknowledged) <= count <= self.tried
        self._audited = self.tried
