"""Each of Elasticsearch's own REST tests passes, or fails for a cause in `rest_failures.toml`."""

import re
import tomllib
from pathlib import Path

import pytest
from kit.cluster.nodes import running_cluster
from kit.search.opensearch import has_opensearch
from kit.search.rest_spec import Suite

pytestmark = [
    pytest.mark.slow,
    pytest.mark.timeout(1_800),
    pytest.mark.skipif(not has_opensearch(), reason="needs Java, Maven and root"),
]
KNOWN = tomllib.loads(Path(__file__).with_name("rest_failures.toml").read_text())


@pytest.fixture(scope="module")
def suite():
    return Suite()


@pytest.fixture(scope="module")
def empty_node(tmp_path_factory):
    with running_cluster(tmp_path_factory.mktemp("rest"), nodes=1, serves_search=True) as cluster:
        yield cluster.nodes[0]


def area_of(test):
    return re.split("[./]", test)[0]


def is_known(test, failure):
    return any(
        re.match(tests, test) and re.match(failures, failure)
        for cause in KNOWN["causes"].values()
        for tests, failures in cause
    )


def test_every_area_is_listed(suite):
    assert {area_of(it.name) for it in suite.cases} == KNOWN["passing"].keys()


@pytest.mark.parametrize("area", KNOWN["passing"])
def test_each_failure_has_a_known_cause(suite, empty_node, area):
    cases = [it for it in suite.cases if area_of(it.name) == area]
    results = list(suite.run(cases, empty_node))
    unknown = [
        (test, it) for test, failures in results for it in failures if not is_known(test, it)
    ]
    assert unknown == []
    assert sum(not failures for _, failures in results) == KNOWN["passing"][area]
    assert "Traceback" not in empty_node.log.read_text()
