"""The SQL examples of the manual run. `test_guide.py` runs the Python ones."""

import re
from pathlib import Path

import psycopg
import pytest

from phantomdb.tools.processes import Cluster

DOCS = Path(__file__).parents[2] / "docs"
SQL = re.compile(r"^```sql\n(.*?)^```$", re.MULTILINE | re.DOTALL)


@pytest.mark.parametrize("page", ["quickstart.md", "operate/security.md"])
def test_the_sql_of_a_page_runs(shared_cluster: Cluster, page: str) -> None:
    blocks = SQL.findall((DOCS / page).read_text())
    assert blocks
    port = shared_cluster.nodes[0].pg.port
    with (
        psycopg.connect(host="127.0.0.1", port=port, user="postgres", autocommit=True) as db,
        db.transaction(force_rollback=True),
    ):
        for block in blocks:
            db.execute(block)
