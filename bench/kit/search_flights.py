"""The demo's flights as documents, and searches of them."""

from phantomdb.tools.demo import flights

_TYPES = {"int2": "short", "int4": "integer", "timestamptz": "date"}
_FIELDS = {name: _TYPES.get(kind, "keyword") for name, kind in flights.FLIGHTS.columns}
MAPPINGS = {
    "properties": {name: {"type": it} for name, it in (_FIELDS | {"route": "text"}).items()}
}
QUERIES = {
    "term": {"query": {"term": {"carrier": "UA"}}},
    "match": {"query": {"match": {"route": "chicago atlanta"}}},
}
_DELAY = {"delay": {"avg": {"field": "dep_delay"}}}
AGGREGATIONS = {
    name: {"size": 0, "query": {"term": {"origin": "JFK"}}, "aggs": {"it": it}}
    for name, it in {
        "by carrier": {"terms": {"field": "carrier"}, "aggs": _DELAY},
        "by day": {"date_histogram": {"field": "time_hour", "calendar_interval": "day"}},
        "distances": {"stats": {"field": "distance"}},
    }.items()
}


def _rows(table: flights.Table, count: int | None = None) -> list[flights.Row]:
    batches = flights.batches(table, flights.find(), batch_rows=1_000, rows_max=count)
    return [row for batch in batches for row in batch]


def documents(count: int) -> dict[int, dict[str, object]]:
    """Return at most so many flights, by id. `route` has the names of both airports."""
    airports = {code: name for code, name, *_ in _rows(flights.AIRPORTS)}
    found = {}
    for at, row in enumerate(_rows(flights.FLIGHTS, count)):
        flight = {
            name: int(value) if kind in ("short", "integer") else value
            for (name, kind), value in zip(_FIELDS.items(), row, strict=True)
            if value is not None
        }
        ends = (airports.get(flight[it], flight[it]) for it in ("origin", "dest"))
        found[at] = flight | {"route": " to ".join(ends)}
    return found
