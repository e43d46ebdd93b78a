"""LangChain's PGVector stores, filters and finds documents. Takes the URL of an empty database."""

import sys

from langchain_core.documents import Document
from langchain_core.embeddings import DeterministicFakeEmbedding
from langchain_postgres import PGVector

store = PGVector(
    DeterministicFakeEmbedding(size=16),
    connection=sys.argv[1].replace("postgresql:", "postgresql+psycopg:"),
    collection_name="notes",
)
store.add_documents(
    [
        Document(f"note {n}", id=str(n), metadata={"lang": "de" if n % 2 else "en", "page": n})
        for n in range(20)
    ]
)


def found(query, k, **options):
    return [int(document.id) for document in store.similarity_search(query, k, **options)]


assert found("note 7", 1) == [7]
assert sorted(found("note 7", 20, filter={"lang": {"$in": ["de"]}})) == list(range(1, 20, 2))
assert sorted(found("note 7", 20, filter={"lang": {"$like": "e%"}})) == list(range(0, 20, 2))
assert len(store.max_marginal_relevance_search("note 3", k=3)) == 3

store.add_documents([Document("rewritten", id="7", metadata={"lang": "fr"})])
assert found("rewritten", 1) == [7]
assert store.get_by_ids(["7"])[0].metadata == {"lang": "fr"}
store.delete(["7"])
assert 7 not in found("rewritten", 20)
store.delete_collection()
store.drop_tables()
