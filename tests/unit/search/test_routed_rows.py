"""The keys and sources of routed rows."""

import json

from hypothesis import given
from hypothesis import strategies as st

from phantomdb.core.search.routing import shard_of_text
from phantomdb.server.search.indexes import routing

TEXTS = st.lists(st.sampled_from([*'a{},:"\\ é', "_routing", '"_routing":']), min_size=1).map(
    "".join
)
VALUES = st.recursive(
    TEXTS, lambda it: st.dictionaries(TEXTS | st.just("_routing"), it, max_size=3)
)
DOCUMENTS = st.dictionaries(TEXTS.filter(lambda it: it != "_routing"), VALUES, max_size=3)


@given(TEXTS, TEXTS, st.integers(1, 256))
def test_a_key_lies_in_the_shard_of_its_routing_and_sorts_as_its_id(document_id, value, count):
    key = routing.key_of(document_id, value, count)
    assert shard_of_text(key, count) == shard_of_text(value, count)
    assert routing.id_of(key) == document_id
    assert document_id <= key < routing.key_behind(document_id) < document_id + " "
    assert routing.key_of(document_id, document_id, count) == document_id


@given(DOCUMENTS, TEXTS, st.none() | TEXTS, st.sampled_from([None, 1]))
def test_a_source_is_unpacked_byte_for_byte(document, document_id, value, indent):
    source = json.dumps(document, indent=indent)
    stored = routing.pack(source.encode(), value, routing.key_of(document_id, value, 3)).decode()
    assert json.loads(stored).get("_routing") == value
    assert routing.unpack(stored) == (source, value)
    moved, found = routing.unpack(json.dumps(json.loads(stored), sort_keys=True))
    assert (json.loads(moved), found) == (document, value)
