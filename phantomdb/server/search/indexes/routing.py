"""`routing`: the shard that it chooses, and how a row stores it. Pure.

SQL places a row by the hash of its primary key, and the core indexes only `_source`. So:

    the key    is the document's id, plus a suffix if the id alone would hash to another shard than
               the routing does. It depends only on the id and the shard, so an id is unique within
               a shard, as in Elasticsearch.
    `_source`  ends with the member `_routing`, and then `_routing.id` if the key has a suffix. Both
               are keyword fields, which an index gets with its first routed document.

A document without routing is stored as it is.
"""

import itertools
import json
import re
from contextlib import suppress

from phantomdb.core.search.routing import shard_of_text
from phantomdb.server.search import values
from phantomdb.server.search.errors import illegal

FIELD, ID_FIELD = "_routing", "_routing.id"
BYTES_MAX = 512
#: The values in the `routing` of a search.
VALUES_MAX = 1_024
#: The suffix is this and a number. It sorts before any printable character, so keys sort as ids do.
_SEPARATOR = "\x01routed"
_STRING = r'"(?:[^"\\]|\\.)*+"'
_MEMBERS = re.compile(rf'"_routing":({_STRING})(?:,"_routing\.id":{_STRING})?}}')


def read(given: object) -> str | None:
    """Read the `routing` of one document. An empty value counts as none."""
    text = "" if given is None else values.text(given, "routing")
    if "\0" in text or len(text.encode()) > BYTES_MAX:
        raise illegal(f"a [routing] value has at most {BYTES_MAX} bytes, and no NUL character")
    return text or None


def read_list(given: str) -> frozenset[str]:
    """Read the `routing` of a search: values with commas between them."""
    listed = values.array(given.split(","), "routing", VALUES_MAX)
    return frozenset(filter(None, map(read, listed)))


def of_document(name: str, alias: values.Json, given: str | None) -> str | None:
    """Return a document's routing, from its request and the options of the alias that it names."""
    own = read(alias.get("index_routing"))
    if own and given not in (None, own):
        raise illegal(
            f"Alias [{name}] has index routing associated with it [{own}], and was provided "
            f"with routing value [{given}], rejecting operation"
        )
    return own or given


def of_search(aliases: list[values.Json], given: frozenset[str]) -> frozenset[str]:
    """Return the routing of a search in an index that it names by these aliases. Empty means all.

    The index's own name counts as an alias without options.
    """
    if not all(alias.get("search_routing") for alias in aliases):
        return given
    own = frozenset[str]().union(*(read_list(alias["search_routing"]) for alias in aliases))
    return own & given if given else own


def key_of(document_id: str, routing: str | None, shard_count: int) -> str:
    """Return the primary key of a document's row. Takes `shard_count` hashes on average."""
    if routing is None:
        return document_id
    wanted = shard_of_text(routing, shard_count)
    suffixed = (f"{document_id}{_SEPARATOR}{number}" for number in itertools.count())
    keys = itertools.chain([document_id], suffixed)
    return next(key for key in keys if shard_of_text(key, shard_count) == wanted)


def id_of(key: str) -> str:
    """Return the id of the document with a key."""
    if _SEPARATOR not in key:
        return key
    document_id, _, number = key.rpartition(_SEPARATOR)
    return document_id if document_id and number.isdigit() else key


def key_behind(document_id: str) -> str:
    """Return a text that sorts behind all keys of an id, and before the next id's keys."""
    return f"{document_id}{_SEPARATOR}:"


def pack(source: bytes, routing: str | None, key: str) -> bytes:
    """Return the `_source` of a row. `source` is a valid JSON object."""
    if routing is None:
        return source
    own = {FIELD: routing} | ({} if (document_id := id_of(key)) == key else {ID_FIELD: document_id})
    head = source.rstrip()[:-1]
    return head + (b"" if head.rstrip().endswith(b"{") else b",") + values.dumps(own)[1:]


def may_be_packed(stored: str) -> bool:
    """Whether the `_source` of a row may have a routing."""
    return '"_routing"' in stored


def unpack(stored: str) -> tuple[str, str | None]:
    """Return the document and the routing in the `_source` of a row."""
    if (at := stored.rfind('"_routing"')) < 0:
        return stored, None
    head = stored[:at]
    with suppress(ValueError, RecursionError):  # Only SQL can store what fails here.
        if (found := _MEMBERS.fullmatch(stored, at)) and head.rstrip().endswith((",", "{")):
            return head.removesuffix(",") + "}", json.loads(found[1])
        # An UPDATE by way of `jsonb` moves the members.
        members = values.split(memoryview(stored.encode()))
        if isinstance(members, dict) and FIELD in members:
            routing = json.loads(values.dumps(members.pop(FIELD)))
            if isinstance(routing, str):
                members.pop(ID_FIELD, None)
                return values.dumps(members).decode(), routing
    return stored, None
