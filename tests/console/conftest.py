"""One node with data for every page."""

import pytest
from kit.cluster.console import furnish
from kit.cluster.nodes import running_cluster


@pytest.fixture(scope="module")
def furnished(tmp_path_factory):
    folder = tmp_path_factory.mktemp("console")
    with running_cluster(folder, nodes=1, serves_resp=True, serves_search=True) as cluster:
        [node] = cluster.nodes
        furnish(node, shards=2)
        yield node
        assert "Traceback" not in node.log.read_text()
