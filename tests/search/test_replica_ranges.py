"""`auto_expand_replicas` gives an index the copies that the nodes allow."""

import pytest
from kit.search.indexes import new_name, ok, refusal, wait_green

ONE_COPY = {"number_of_replicas": 0}


def copies(node, index):
    wait_green(node, index)
    return len(ok(node, "GET", f"/_cat/shards/{index}?format=json"))


@pytest.mark.parametrize(("given", "count"), [("0-1", 3), ("0-all", 3), ("0-0", 1), ("false", 1)])
def test_a_range_overrides_the_number_of_replicas(search_cluster, given, count):
    node, name = search_cluster.nodes[0], new_name()
    ok(node, "PUT", f"/{name}", {"settings": ONE_COPY | {"auto_expand_replicas": given}})
    assert copies(node, name) == count
    ok(node, "DELETE", f"/{name}")


def test_the_range_of_a_template_applies(search_cluster):
    node, name = search_cluster.nodes[0], new_name()
    template = {"index_patterns": f"{name}-*", "settings": {"auto_expand_replicas": "0-1"}}
    ok(node, "PUT", f"/_template/{name}", template)
    ok(node, "PUT", f"/{name}-1", {"settings": ONE_COPY})
    assert copies(node, f"{name}-1") == 3
    ok(node, "DELETE", f"/_template/{name}")
    ok(node, "DELETE", f"/{name}-1")


def test_a_later_range_adds_copies_and_takes_none_away(search_cluster):
    node, name = search_cluster.nodes[0], new_name()
    ok(node, "PUT", f"/{name}", {"settings": ONE_COPY | {"number_of_shards": 2}})
    ok(node, "PUT", f"/{name}/_doc/1?routing=a", {"text": "kept"})
    for given in ("0-1", "0-0"):
        ok(node, "PUT", f"/{name}/_settings", ONE_COPY | {"auto_expand_replicas": given})
        assert copies(node, name) == 6
        assert ok(node, "GET", f"/{name}/_count?q=kept&routing=a")["count"] == 1
    ok(node, "DELETE", f"/{name}")


@pytest.mark.parametrize("given", ["2-1", "5-all"])
def test_a_range_that_cannot_be_met_is_refused(search_node, given):
    body = {"settings": {"auto_expand_replicas": given}}
    status, reason = refusal(search_node, "PUT", f"/{new_name()}", body)
    assert (status, "auto_expand_replicas" in reason) == (400, True)
