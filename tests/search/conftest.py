"""Clients of the shared node and of the shared cluster, and a loaded index on the cluster."""

import pytest
from kit.search.indexes import client_of, corpus, load, wait_green
from kit.search.opensearch import has_opensearch, opensearch


@pytest.fixture(scope="session")
def search_node(shared_node):
    return shared_node


@pytest.fixture(scope="session")
def client(search_node):
    with client_of(search_node) as opened:
        yield opened


@pytest.fixture(scope="session")
def any_node(search_cluster):
    """Give a client that sends each request to the next of three nodes."""
    with client_of(*search_cluster.nodes) as opened:
        yield opened


@pytest.fixture(scope="session")
def documents():
    return corpus(10_000)


@pytest.fixture(scope="session")
def products(search_cluster, any_node, documents):
    """Give an index of five single-copy shards, so that most answers cross the network."""
    name = load(any_node, documents, shards=5, replicas=0)
    wait_green(search_cluster.nodes[0], name)
    return name


@pytest.fixture(scope="module")
def plain_opensearch():
    if not has_opensearch():
        pytest.skip("needs Java, Maven and root")
    with opensearch("-XX:TieredStopAtLevel=1") as peer:
        yield peer


@pytest.fixture(params=["search_node", pytest.param("plain_opensearch", marks=pytest.mark.slow)])
def server(request):
    """Give a node, and then a real OpenSearch, which must pass the same test."""
    return request.getfixturevalue(request.param)
