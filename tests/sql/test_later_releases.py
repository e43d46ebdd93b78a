"""PhantomDB has the fixes of minor releases that are newer than the tests' PostgreSQL.

A file in `later_releases` has the statements whose answers a release has changed, and is named
after it. A line `#= ANSWER` follows each statement that returns rows, a notice or an error.
PostgreSQL must give the same answers if it is that release or a later one.
"""

from contextlib import ExitStack
from pathlib import Path

import pytest
from kit.clients.frontend import Frontend
from kit.sql.databases import fresh_database
from kit.sql.postgres import is_postgres_before
from kit.sql.sqlfile import brief, statements

FILES = sorted(Path(__file__).with_name("later_releases").glob("*.sql"))


def recorded(path):
    """Yield each statement with its answer."""
    lines = [*path.read_text().splitlines(), ""]
    for statement in statements(path):
        following = lines[statement.line + statement.sql.count("\n")]
        yield statement, following[3:] if following.startswith("#= ") else "[]"


def described(answer):
    return "; ".join([*(f"{it['C']} {it['M']}" for it in answer.notices), brief(answer)])


@pytest.mark.parametrize("path", FILES, ids=lambda path: path.stem)
def test_a_statement_has_the_answer_of_a_later_release(node, oracle, path):
    ports = {"PhantomDB": node.pg.port}
    if not is_postgres_before(path.stem):
        ports["PostgreSQL"] = oracle
    wrong = []
    for server, port in ports.items():
        with ExitStack() as stack:
            database = stack.enter_context(fresh_database(port, "later"))
            session = stack.enter_context(Frontend.connect(port, database=database.name))
            for statement, wanted in recorded(path):
                if (found := described(session.query(statement.sql))) != wanted:
                    wrong += [f"{statement.line}: {statement.sql}", f"  {server}: {found}"]
                    wrong += [f"  recorded: {wanted}"]
    assert not wrong, "\n".join(wrong)
