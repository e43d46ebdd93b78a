"""The code of docs/guide: each page runs from top to bottom, against three nodes."""

import re
from pathlib import Path

import pytest

from phantomdb.client.processes import Cluster

PAGES = sorted((Path(__file__).parents[2] / "docs" / "guide").glob("*.md"))
CODE = re.compile(r"^```python\n(.*?)^```$", re.MULTILINE | re.DOTALL)


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.stem)
def test_a_page_runs_as_it_stands(request: pytest.FixtureRequest, page: Path) -> None:
    code = "\n".join(CODE.findall(page.read_text()))
    distributes = "create_distributed_table" in code
    cluster: Cluster = request.getfixturevalue(
        "sharding_cluster" if distributes else "shared_cluster"
    )
    for number, node in enumerate(cluster.nodes, 5001):
        assert str(number) in code, "it knows all nodes"
        code = code.replace(str(number), str(node.pg.port))
    exec(compile(code, page.name, "exec"), {"__name__": page.stem})
