"""Runs all of tests/sql in a partly upgraded cluster: `python tests/upgrade/roll_sql.py PYTHON`.

PYTHON is the interpreter of an earlier release; further arguments name files. The statements go to
an upgraded node, first while the others lead. Any may be refused, but none may end in an internal
error or stop a node.
"""

import sys
from collections import Counter
from pathlib import Path
from tempfile import TemporaryDirectory

sys.path.append(str(Path(__file__).parent.parent))

from kit.cluster import ROWS_GROUP, leader_of, running_cluster, wait_caught_up
from kit.databases import fresh_database
from kit.distributing import Distributor
from kit.frontend import Frontend
from kit.sqlfile import brief, statements
from upgrade.roll import START

SQL = Path(__file__).parents[1] / "sql"
#: The classes of internal errors, and of lost connections or unknown outcomes.
UNCLEAR = ("XX", "08", "58", "40003")


def run_file(node, path, *, is_distributed):
    """Yield each statement with its answer."""
    with (
        fresh_database(node.pg.port) as database,
        Frontend.connect(node.pg.port, database=database.name) as db,
    ):
        distributor = Distributor(db, {})
        for statement in statements(path):
            answer = db.query(statement.sql)
            if is_distributed and not answer.errors:
                distributor.after(statement.sql)
            yield statement, answer


def check(cluster, node, paths, *, is_distributed):
    """Print the unclear answers, and return their number."""
    counts = Counter()
    for path in paths:
        for statement, answer in run_file(node, path, is_distributed=is_distributed):
            is_unclear = answer.sqlstate.startswith(UNCLEAR)
            counts["unclear" if is_unclear else "refused" if answer.errors else "answered"] += 1
            if is_unclear:
                print(f"{path.name}:{statement.line}: {brief(answer)}", flush=True)  # noqa: T201
        for member in cluster.nodes:
            wait_caught_up(cluster, member)
    print(f"{'distributed' if is_distributed else 'local'} tables: {dict(counts)}")  # noqa: T201
    return counts["unclear"]


def main(python, paths, top):
    interpreter, unclear = top / "interpreter", 0
    interpreter.write_text(python)
    with running_cluster(top, command=("sh", "-c", START, str(interpreter))) as cluster:
        leader = leader_of(cluster, ROWS_GROUP)
        follower = next(node for node in cluster.nodes if node is not leader)
        interpreter.write_text(sys.executable)
        for node, is_distributed in (follower, False), (leader, True):
            node.stop()
            node.start()
            node.wait_ready()
            unclear += check(cluster, follower, paths, is_distributed=is_distributed)
    assert not unclear, f"{unclear} answers are unclear"


if __name__ == "__main__":
    with TemporaryDirectory() as folder:
        files = [SQL / name for name in sys.argv[2:]] or sorted(SQL.glob("*.sql"))
        main(sys.argv[1], files, Path(folder))
