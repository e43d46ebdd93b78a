"""Indexes whose aliases overlap, and drawn lists of names and alias actions for them."""

from contextlib import contextmanager

from kit.search.indexes import ok, send

OWNERS = ("ann", "bob")
ANN, BOB = ({"filter": {"term": {"owner": it}}} for it in OWNERS)
#: The aliases of each index. The last index is hidden.
INDEXES = {
    "n-log1": {"n-logs": {}, "n-t-ann": ANN, "n-t-bob": BOB},
    "n-log2": {"n-logs": {}, "n-t-ann": ANN, "n-quiet": BOB | {"is_hidden": True}},
    "n-shop": {"n-t-cy": {}, "n-live": BOB},
    "n-secret": {"n-view": ANN},
}
ALIASES = sorted({alias for it in INDEXES.values() for alias in it})
PATTERNS = ["n-*", "n-l*", "n-log*", "n-t-*", "n-t-b*", "n-s*", "n-*2", "n-q*", "n-*e*", "n-no*"]
NAMES = [*INDEXES, *ALIASES, "n-none"]


def create(server, name):
    settings = {"number_of_shards": 1, "number_of_replicas": 0, "hidden": name == "n-secret"}
    mappings = {"properties": {"owner": {"type": "keyword"}}}
    ok(
        server,
        "PUT",
        f"/{name}",
        {"settings": settings, "mappings": mappings, "aliases": INDEXES[name]},
    )


@contextmanager
def loaded(server):
    """Create the indexes, each with a document of each owner."""
    for name in INDEXES:
        create(server, name)
        for owner in OWNERS:
            ok(server, "PUT", f"/{name}/_doc/{owner}?refresh=true", {"owner": owner})
    try:
        yield server
    finally:
        ok(server, "DELETE", f"/{','.join(INDEXES)}?ignore_unavailable=true")


def found(server, path, query=None):
    """Return the hits of a search as `index/id`, sorted, or the status of its refusal."""
    body = {"query": query or {"match_all": {}}, "size": 100}
    status, reply = send(server.search, "POST", path, body)
    if status != 200:
        return "unsupported" if "is not supported;" in reply["error"]["reason"] else status
    return sorted(f"{it['_index']}/{it['_id']}" for it in reply["hits"]["hits"])


def expression(draw, names=NAMES, patterns=PATTERNS):
    return [
        "-" * (draw.random() < (0.5 if at else 0.03)) + draw.choice(draw.choice([names, patterns]))
        for at in range(draw.choice([1, 2, 2, 3, 4]))
    ]


def parameters(draw):
    choices = {
        "ignore_unavailable": ["true"],
        "allow_no_indices": ["false"],
        "expand_wildcards": ["all", "open,hidden", "none", "closed", "hidden"],
    }
    return "&".join(
        f"{key}={draw.choice(it)}" for key, it in choices.items() if draw.random() < 0.25
    )


def action(draw):
    [kind] = draw.choices(["add", "remove", "remove_index"], [12, 12, 1])
    if kind == "remove_index":
        return {kind: {"index": draw.choice(["n-log2", "n-s*", "n-logs"])}}
    some = [draw.choice([*INDEXES, "n-*", "n-log*"])]
    body = {"indices": expression(draw) if draw.random() < 0.15 else some}
    aliases = ["n-logs", "n-live", "n-t-ann", "n-new"]
    if kind == "add":
        flags = [{"is_write_index": True}, {"is_hidden": True}, {"alias": "n-log2"}]
        return {
            kind: body | {"alias": draw.choice(aliases)} | draw.choice([{}, ANN, BOB] * 3 + flags)
        }
    if draw.random() < 0.3:
        named = draw.sample(aliases, draw.randint(1, 2))
        return {kind: body | {"aliases": named, "must_exist": draw.random() < 0.4}}
    return {kind: body | {"aliases": expression(draw, aliases, ["n-l*", "n-t-*", "_all"])}}
