"""The code of docs/guide: each page runs from top to bottom, against three nodes."""

import re
from pathlib import Path

import pytest

from phantomdb.tools.processes import Cluster

PAGES = sorted((Path(__file__).parents[2] / "docs" / "guide").glob("*.md"))
CODE = re.compile(r"^```python\n(.*?)^```$", re.MULTILINE | re.DOTALL)


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.stem)
def test_a_page_runs_as_it_stands(sharding_cluster: Cluster, page: Path) -> None:
    code, cluster = "\n".join(CODE.findall(page.read_text())), sharding_cluster
    # The feed finds the other nodes by itself.
    ports, is_feed = {"8001": cluster.nodes[0].admin.port}, "phantomdb.feed" in code
    for number, node in enumerate(cluster.nodes, 5001):
        is_named = str(number) in code or str(number + 4200) in code  # By SQL or by search.
        assert is_named or "127.0.0.1" not in code or is_feed, "it knows all nodes"
        ports[str(number)] = node.pg.port
    ports |= {str(at): node.resp.port for at, node in enumerate(cluster.nodes, 6381) if node.resp}
    ports |= {str(n): it.search.port for n, it in enumerate(cluster.nodes, 9201) if it.search}
    code = re.sub("|".join(ports), lambda found: str(ports[found[0]]), code)
    exec(compile(code, page.name, "exec"), {"__name__": page.stem})
