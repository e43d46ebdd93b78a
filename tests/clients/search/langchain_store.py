"""LangChain's ElasticsearchStore keeps texts with their vectors, and finds them in several ways."""

import sys

from langchain_core.documents import Document
from langchain_core.embeddings import Embeddings
from langchain_elasticsearch import DenseVectorStrategy, ElasticsearchStore

TOPICS = (("owl", "heron", "bird"), ("tea", "coffee", "drink"), ("rain", "snow", "weather"))
TEXTS = {
    "owl": ("an owl is a bird", 2001),
    "heron": ("the heron stands in the rain", 2010),
    "tea": ("green tea from Darjeeling", 2015),
    "coffee": ("coffee in the snow", 2020),
}


class ByTopic(Embeddings):
    """Counts the words of each topic."""

    def embed_query(self, text):
        return [0.01 + sum(word in topic for word in text.split()) for topic in TOPICS]

    def embed_documents(self, texts):
        return [self.embed_query(it) for it in texts]


def store_of(name, **options):
    store = ElasticsearchStore(name, embedding=ByTopic(), es_url=sys.argv[1], **options)
    documents = [
        Document(text, metadata={"name": key, "year": year}) for key, (text, year) in TEXTS.items()
    ]
    store.add_documents(documents, ids=list(TEXTS))
    return store


def names(documents):
    return [it.metadata["name"] for it in documents]


store = store_of("notes")
assert names(store.similarity_search("bird", k=2)) == ["owl", "heron"]
recent = [{"range": {"metadata.year": {"gte": 2005}}}]
assert names(store.similarity_search("bird", k=1, filter=recent)) == ["heron"]
[(_, score)] = store.similarity_search_with_score("drink", k=1)
assert abs(score - 1) < 1e-5
varied = store.max_marginal_relevance_search("bird", k=2, fetch_k=4, lambda_mult=0.1)
assert names(varied) == ["owl", "coffee"], names(varied)
store.delete(["owl"])
assert names(store.similarity_search("bird", k=1)) == ["heron"]

store = store_of("notes-l2", distance_strategy="EUCLIDEAN_DISTANCE")
assert names(store.similarity_search("drink weather", k=1)) == ["coffee"]

# The vector prefers the owl. Only the text knows Darjeeling.
for rrf in (True, False):
    store = store_of(f"hybrid-{rrf}".lower(), strategy=DenseVectorStrategy(hybrid=True, rrf=rrf))
    assert set(names(store.similarity_search("bird Darjeeling", k=3))) == {"owl", "heron", "tea"}
