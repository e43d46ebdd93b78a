"""Haystack's document store keeps documents with embeddings, and its retrievers find them."""

import os
import sys

# Haystack reads this when it is imported.
os.environ["HAYSTACK_TELEMETRY_ENABLED"] = "False"

from haystack import Document
from haystack.document_stores.types import DuplicatePolicy
from haystack_integrations.components.retrievers.elasticsearch import (
    ElasticsearchBM25Retriever,
    ElasticsearchEmbeddingRetriever,
)
from haystack_integrations.document_stores.elasticsearch import ElasticsearchDocumentStore

DOCUMENTS = [
    Document(id=name, content=text, embedding=vector, meta={"kind": kind, "year": year})
    for name, text, vector, kind, year in (
        ("owl", "an owl is a bird", [1.0, 0.0, 0.0], "bird", 2001),
        ("heron", "the heron stands in the rain", [1.0, 0.0, 1.0], "bird", 2010),
        ("tea", "green tea from Darjeeling", [0.0, 1.0, 0.0], "drink", 2015),
    )
]
RECENT = {"field": "meta.year", "operator": ">=", "value": 2005}
BIRDS = {"field": "meta.kind", "operator": "in", "value": ["bird"]}


def names(result):
    return [it.id for it in result["documents"]]


store = ElasticsearchDocumentStore(hosts=sys.argv[1], index="haystack")
by_text = ElasticsearchBM25Retriever(document_store=store)
by_vector = ElasticsearchEmbeddingRetriever(document_store=store, top_k=2)
assert names(by_vector.run([1.0, 0.0, 0.0])) == []
assert store.write_documents(DOCUMENTS[:2]) == 2
assert store.write_documents(DOCUMENTS, DuplicatePolicy.SKIP) == 1

assert names(by_text.run("darjeling")) == ["tea"]
assert names(by_text.run("bird", filters=RECENT)) == ["heron"]
assert names(by_vector.run([1.0, 0.0, 0.0])) == ["owl", "heron"]
assert names(by_vector.run([1.0, 0.0, 0.0], filters=RECENT)) == ["heron", "tea"]
[found] = store.filter_documents({"operator": "AND", "conditions": [RECENT, BIRDS]})
assert (found.id, found.embedding, found.meta) == ("heron", [1, 0, 1], DOCUMENTS[1].meta)
assert store.get_metadata_field_min_max("year") == {"min": 2001, "max": 2015}
assert store.count_unique_metadata_by_filter(RECENT, ["kind"]) == {"kind": 2}

store.delete_documents(["owl"])
assert store.delete_by_filter(BIRDS) == 1
assert store.count_documents() == 1
store.delete_all_documents(recreate_index=True)
assert store.count_documents() == 0
