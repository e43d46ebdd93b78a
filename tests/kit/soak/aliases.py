"""The soak test's client of search aliases, which it swaps between two indexes while it writes."""

from kit.search.indexes import ok, wait_green
from kit.soak.search import HttpLoad, request

INDEXES = ("blue", "green")
_EVEN = {"term": {"is_even": True}}


def _hits(reply) -> list[tuple[int, str]]:
    return sorted((int(hit["_id"]), hit["_index"]) for hit in reply["hits"]["hits"])


class AliasLoad(HttpLoad):
    """The alias `live` names one index, and `even` filters both. Every tenth step swaps `live`.

    A swap also replaces the alias `turn-N` by the next. So a swap with an unknown outcome can be
    sent again, and only one of the two takes effect.
    """

    name = "aliased"
    pause_s = 0.1

    def __init__(self, node) -> None:
        super().__init__()
        self._turn, self._is_swapping, self._audited = 0, False, 0
        self._written: dict[int, str] = {}
        mappings = {"properties": {"n": {"type": "long"}, "is_even": {"type": "boolean"}}}
        for index in INDEXES:
            aliases = {"even": {"filter": _EVEN}}
            if index == INDEXES[0]:
                aliases |= {"live": {}, "turn-0": {}}
            settings = {"number_of_shards": 2, "number_of_replicas": 2}
            body = {"settings": settings, "mappings": mappings, "aliases": aliases}
            ok(node, "PUT", f"/{index}", body)
            # A search for this document shows which indexes an alias names.
            ok(node, "PUT", f"/{index}/_doc/0", {"n": 0})

    def step(self, number, writer, reader):
        if self._is_swapping or number % 10 == 0:
            self._swap(writer)
        live = INDEXES[self._turn % 2]
        path, document = f"/live/_doc/{number}", {"n": number, "is_even": number % 2 == 0}
        _, reply = request(writer, "PUT", f"{path}?require_alias=true", document, expected=(201,))
        assert reply["_index"] == live, f"{writer.name} wrote {number} to the former index"
        self._written[number] = live
        self.acknowledged.add(number)
        query = {"query": {"terms": {"n": [0, number]}}}
        found = _hits(request(reader, "POST", "/live/_search", query)[1])
        assert found == [(0, live), (number, live)], f"live has {found} through {reader.name}"
        found = _hits(request(reader, "POST", "/even/_search", query)[1])
        assert found == ([] if number % 2 else [(number, live)]), f"even has {found}"

    def _swap(self, node) -> None:
        turn = self._turn
        old, new = INDEXES[turn % 2], INDEXES[1 - turn % 2]
        actions = [
            {"remove": {"index": old, "alias": f"turn-{turn}", "must_exist": True}},
            {"remove": {"index": old, "alias": "live"}},
            {"add": {"index": new, "aliases": ["live", f"turn-{turn + 1}"]}},
        ]
        expected = (200, 404) if self._is_swapping else (200,)
        self._is_swapping = True
        request(node, "POST", "/_aliases", {"actions": actions}, expected=expected)
        self._turn, self._is_swapping = turn + 1, False

    def audit(self, nodes):
        wait_green(nodes[0], ",".join(INDEXES))
        recent = {"query": {"range": {"n": {"gt": self._audited}}}, "size": 10_000}
        written = {it for it in self._written.items() if it[0] > self._audited}
        for node in nodes:
            self._audit_names(node)
            found = _hits(ok(node, "POST", f"/{','.join(INDEXES)}/_search", recent))
            assert not written - set(found), f"lost documents: {sorted(written - set(found))}"
            assert len(dict(found)) == len(found), "a document is in both indexes"
            even = _hits(ok(node, "POST", "/even/_search", recent))
            assert even == [it for it in found if it[0] % 2 == 0], "the alias filters wrongly"
        self._audited = self.tried

    def _audit_names(self, node) -> None:
        reply = ok(node, "GET", f"/{','.join(INDEXES)}/_alias")
        names = {index: set(reply[index]["aliases"]) for index in INDEXES}
        allowed = [
            {INDEXES[turn % 2]: {"even", "live", f"turn-{turn}"}, INDEXES[1 - turn % 2]: {"even"}}
            for turn in range(self._turn, self._turn + 1 + self._is_swapping)
        ]
        assert names in allowed, f"{node.name} has the aliases {names} in turn {self._turn}"
