"""The loads of the search benchmarks work at a small size. No figure is kept."""

import pytest
from kit import search_flights
from kit.search.indexes import new_name, ok
from kit.searching import bulk_bodies
from kit.validation.search import doubling
from kit.validation.sizes import SMALL

pytestmark = pytest.mark.slow


def test_each_search_of_flights_selects_a_part_of_them(server):
    ok(server, "PUT", path := f"/{new_name()}", {"mappings": search_flights.MAPPINGS})
    [text] = bulk_bodies(search_flights.documents(500))
    assert not ok(server, "POST", f"{path}/_bulk?refresh=true", text)["errors"]
    for name, body in (search_flights.QUERIES | search_flights.AGGREGATIONS).items():
        assert 0 < ok(server, "POST", f"{path}/_search", body)["hits"]["total"]["value"] < 500, name


def test_joined_and_separate_clusters_answer_every_search(tmp_path):
    assert min(doubling(tmp_path, SMALL, 1)) > 0
