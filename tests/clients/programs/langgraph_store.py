"""LangGraph's PostgreSQL store saves and finds items. Takes the URL of an empty database."""

import sys

from langgraph.store.postgres import PostgresStore

ANN = ("users", "ann")

with PostgresStore.from_conn_string(sys.argv[1]) as store:
    store.setup()
    store.put(ANN, "seat", {"likes": "aisle"})
    store.put(ANN, "seat", {"likes": "window"})
    store.put(ANN, "meal", {"likes": "soup"}, ttl=10)
    store.put(("users", "bob"), "seat", {"likes": "aisle"})

    assert store.get(ANN, "seat").value == {"likes": "window"}
    assert store.get(ANN, "meal").value == {"likes": "soup"}
    assert sorted(item.key for item in store.search(ANN)) == ["meal", "seat"]
    [found] = store.search(("users",), filter={"likes": "aisle"})
    assert (found.namespace, found.key) == (("users", "bob"), "seat")
    store.delete(ANN, "seat")
    assert store.get(ANN, "seat") is None
