"""Indexes flights through Elasticsearch's API, and checks searches against SQL."""

import json
from http import HTTPStatus

from phantomdb.base.errors import PhantomError
from phantomdb.client import transport
from phantomdb.client.transactions import execute
from phantomdb.tools.demo.check import Checks
from phantomdb.tools.demo.sessions import connect
from phantomdb.tools.processes import Cluster, NodeProcess

DOCUMENTS = 5_000
_TIMEOUT_S = 45.0
_FLIGHTS = t"""SELECT carrier, origin, dest, dep_delay FROM flights
    WHERE month = 1 AND dep_delay IS NOT NULL LIMIT {DOCUMENTS:l}"""
_BUSIEST = {
    "size": 0,
    "query": {"bool": {"filter": [{"term": {"origin": "JFK"}}, {"range": {"delay": {"gt": 15}}}]}},
    "aggs": {"late": {"terms": {"field": "carrier", "size": 3}}},
}
_BUSIEST_BY_SQL = """SELECT _source->>'carrier', count(*) FROM es.departures
    WHERE _source->>'origin' = 'JFK' AND (_source->>'delay')::float8 > 15
    GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT 3"""


def _send(node: NodeProcess, method: str, path: str, body: transport.Body) -> str:
    assert node.search is not None, "the demo's nodes have search listeners"
    headers = {"content-type": "application/json"}
    reply = transport.fetch(node.search, method, path, body, timeout_s=_TIMEOUT_S, headers=headers)
    if reply.status >= HTTPStatus.BAD_REQUEST:
        raise PhantomError(f"{method} {path} failed: {reply.text}")
    return reply.text


def show(cluster: Cluster, checks: Checks) -> None:
    """Load documents through one node, and search them through another without a refresh."""
    say, writer, reader = checks.output.say, cluster.nodes[0], cluster.nodes[-1]
    names = ("carrier", "origin", "dest", "delay")
    fields = {name: {"type": "double" if name == "delay" else "keyword"} for name in names}
    index = {"settings": {"number_of_shards": 3}, "mappings": {"properties": fields}}
    with connect(writer.pg) as db:
        rows = execute(db, _FLIGHTS).fetchall()
        documents = (json.dumps(dict(zip(names, row, strict=True)), default=str) for row in rows)
        say(f"{writer.name} http>  POST /departures/_bulk with {len(rows):,} flights")
        _send(writer, "PUT", "/departures", index)
        _send(
            writer,
            "POST",
            "/departures/_bulk",
            "".join(f'{{"index":{{}}}}\n{document}\n' for document in documents),
        )
        count = json.loads(_send(reader, "GET", "/departures/_count", {}))["count"]
        detail = f"{count:,} documents on {reader.name}, without a refresh"
        checks.add(
            "a document is found once it is acknowledged", holds=count == len(rows), detail=detail
        )

        say(f"{reader.name} http>  POST /departures/_search {json.dumps(_BUSIEST)}")
        reply = json.loads(_send(reader, "POST", "/departures/_search", _BUSIEST))
        found = [
            (bucket["key"], bucket["doc_count"])
            for bucket in reply["aggregations"]["late"]["buckets"]
        ]
        say(f"  ->  {', '.join(f'{key}: {n}' for key, n in found)} in {reply['took']} ms")
        is_equal = db.execute(_BUSIEST_BY_SQL).fetchall() == found
        checks.add("SQL over the same documents gives the same counts", holds=is_equal)
