"""Runs all of tests/sql in a partly upgraded cluster: `python tests/upgrade/roll_sql.py PYTHON`.

PYTHON is the interpreter of the previous release; further arguments name files. The statements go
to an upgraded node, first while the others lead. So does a call of every cast, operator and
function. Any may be refused, but none may end in an internal error or stop a node.
"""

import sys
from collections import Counter
from itertools import product
from pathlib import Path
from tempfile import TemporaryDirectory

sys.path.append(str(Path(__file__).parent.parent))

from kit.clients.frontend import Frontend, message, query
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster, session, wait_caught_up
from kit.sql.databases import fresh_database
from kit.sql.distributing import Distributor
from kit.sql.edge_values import VALUES
from kit.sql.postgres import postgres
from kit.sql.signatures import calls
from kit.sql.sqlfile import brief, statements
from upgrade.roll import START

SQL = Path(__file__).parents[1] / "sql"
#: The classes of internal errors, and of lost connections or unknown outcomes.
UNCLEAR = ("XX", "08", "58", "40003")
#: PostgreSQL gives these refusals no SQLSTATE of their own either.
WITHOUT_A_CODE = 'role "pg_database_owner" cannot'


def run_file(node, path, *, is_distributed):
    """Yield each statement with its answer."""
    with (
        fresh_database(node.pg.port) as database,
        Frontend.connect(node.pg.port, database=database.name) as db,
    ):
        distributor = Distributor(db, {})
        for statement in statements(path):
            try:
                # The server ignores the end of a COPY that it has refused.
                db.send(query(statement.sql), message(b"c"))
                answer = db.answer()
            except OSError as error:
                error.add_note(f"{path.name}:{statement.line}: {statement.sql}")
                raise
            if is_distributed and not answer.errors:
                distributor.after(statement.sql)
            yield statement, answer


def kind_of(answer, where):
    """Classify an answer, and print it if it is unclear."""
    if answer.sqlstate.startswith(UNCLEAR) and WITHOUT_A_CODE not in brief(answer):
        print(f"{where}: {brief(answer)}", flush=True)  # noqa: T201
        return "unclear"
    return "refused" if answer.errors else "answered"


def check(cluster, node, paths, *, is_distributed):
    """Run the files, and return the number of unclear answers."""
    counts = Counter()
    for path in paths:
        for statement, answer in run_file(node, path, is_distributed=is_distributed):
            counts[kind_of(answer, f"{path.name}:{statement.line}")] += 1
        for member in cluster.nodes:
            wait_caught_up(cluster, member)
    print(f"{'distributed' if is_distributed else 'local'} tables: {dict(counts)}")  # noqa: T201
    return counts["unclear"]


def check_calls(node):
    """Have the leader evaluate each cast, operator and function. Count the unclear answers."""
    with postgres() as oracle:
        signatures = calls(oracle)
    signatures += [(f"({{}})::{target}", [source]) for source, target in product(VALUES, repeat=2)]
    concrete = {"anyarray": "int[]", "anycompatiblearray": "int[]", "char": '"char"'}
    counts = Counter()
    with Frontend.connect(node.pg.port) as db:
        assert not db.query("CREATE TABLE blank AS SELECT NULL::text AS v").errors
        for template, types in signatures:
            names = [concrete.get(it, "int" if it.startswith("any") else it) for it in types]
            call = template.format(*(f"v::{name}" for name in names))
            answer = db.query(f"SELECT ({call}) IS NULL FROM blank")
            counts[kind_of(answer, call)] += 1
    print(f"calls: {dict(counts)}")  # noqa: T201
    return counts["unclear"]


def check_system_relations(node):
    """Join each of a node's system views with a table, whose leader may have another release."""
    listing = "SELECT oid::regclass FROM pg_class WHERE relkind = 'v' AND oid < 16384"
    counts = Counter()
    with Frontend.connect(node.pg.port) as db, session(node) as other:
        for (view,) in other.execute(listing):
            counts[kind_of(db.query(f"SELECT count(*) FROM blank, {view}"), view)] += 1
    print(f"system views: {dict(counts)}")  # noqa: T201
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
            if node is follower:
                unclear += check_calls(follower) + check_system_relations(follower)
            else:
                unclear += sum(map(check_system_relations, cluster.nodes))
            unclear += check(cluster, follower, paths, is_distributed=is_distributed)
    assert not unclear, f"{unclear} answers are unclear"


if __name__ == "__main__":
    with TemporaryDirectory() as folder:
        files = [SQL / name for name in sys.argv[2:]] or sorted(SQL.glob("*.sql"))
        main(sys.argv[1], files, Path(folder))
