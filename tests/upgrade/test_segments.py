"""Segments of an earlier version are built again from their rows, with today's terms."""

from pathlib import Path

import pytest
from kit.cluster.nodes import running_cluster
from kit.search.indexes import ids, ok
from upgrade.archives import unpack

#: One node with the index `old`, whose segment has a file of version 0.
ARCHIVE = Path(__file__).parent / "segments-0" / "node.tar.xz"
FIELDS = {"t": {"type": "text", "analyzer": "english"}, "k": {"type": "keyword"}}
DOCUMENTS = (
    '{"t": "the company\\u2019s generous analogies"}',
    '{"t": ["Ida Stone", "Omar Field"], "k": 9400111899223197428490}',
    '{"t": "dying skies", "k": 1.50}',
)


@pytest.mark.slow
def test_documents_of_old_segments_are_found_by_todays_terms(tmp_path):
    unpack(ARCHIVE, tmp_path)
    [file] = tmp_path.glob("*/indexes/*.seg")
    old = file.read_bytes()
    with running_cluster(tmp_path, nodes=1, serves_search=True) as cluster:
        for query, expected in [
            ({"match": {"t": {"query": "company generously", "operator": "and"}}}, ["0"]),
            ({"match": {"t": "skies"}}, ["2"]),
            ({"match_phrase": {"t": {"query": "stone omar", "slop": 2}}}, []),
            ({"terms": {"k": ["9400111899223197428490", "1.50"]}}, ["1", "2"]),
        ]:
            assert ids(ok(cluster.nodes[0], "POST", "/old/_search", {"query": query})) == expected
    assert old not in [it.read_bytes() for it in tmp_path.glob("*/indexes/*.seg")]
