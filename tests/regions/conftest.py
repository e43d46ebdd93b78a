import pytest
from kit.cluster.nodes import running_cluster


@pytest.fixture(scope="module")
def pair(tmp_path_factory):
    with (
        running_cluster(tmp_path_factory.mktemp("eu"), nodes=1) as eu,
        running_cluster(tmp_path_factory.mktemp("us"), nodes=1) as us,
    ):
        yield eu.nodes[0], us.nodes[0]
