"""Every operator and cast that PostgreSQL 15 has, over the types that we have.

Where it has an answer, so have we, or we refuse by name (0A000); where it refuses, we refuse with
its code.
"""

from collections.abc import Iterator

import pytest
from kit.clients.frontend import Frontend
from kit.harness.marks import slow_except
from kit.sql.claimed import CLAIMED

from phantomdb.tools.processes import NodeProcess

#: The table is empty: the test checks that an operator exists, not its result.
COLUMNS = {
    "b": "bool",
    "i2": "int2",
    "i4": "int4",
    "i8": "int8",
    "f8": "float8",
    "n": "numeric",
    "t": "text",
    "v": "varchar",
    "d": "date",
    "tz": "timestamptz",
    "ti": "time",
    "ts": "timestamp",
    "iv": "interval",
    "f4": "float4",
    "by": "bytea",
    "u": "uuid",
    "bp": "char(3)",
    "ch": '"char"',
    "o": "oid",
    "na": "name",
}
#: The columns, and an untyped NULL.
OPERANDS = [*COLUMNS, "NULL"]
ABSENT = "0A000"


@pytest.fixture
def both(oracle: int, node: NodeProcess) -> Iterator[tuple[Frontend, Frontend]]:
    """Give a session of PostgreSQL and one of PhantomDB, each with the table."""
    columns = ", ".join(f"{name} {ty}" for name, ty in COLUMNS.items())
    with Frontend.connect(oracle) as wanted, Frontend.connect(node.pg.port) as found:
        for side in (wanted, found):
            assert not side.query(f"CREATE TABLE operands ({columns})").errors
            # PhantomDB has its operators on text even without it.
            assert not side.query("CREATE EXTENSION pg_trgm").errors
        try:
            yield wanted, found
        finally:
            for side in (wanted, found):
                side.query("DROP TABLE operands; DROP EXTENSION pg_trgm")


def differences(both: tuple[Frontend, Frontend], expressions: list[str]) -> list[str]:
    """Return where neither the answers nor the codes agree."""
    wrong = []
    for expression in expressions:
        theirs, ours = (side.query(f"SELECT {expression} FROM operands") for side in both)
        codes = [side.error["C"] if side.errors else "" for side in (theirs, ours)]
        if codes[0] != codes[1] and codes != ["", ABSENT]:
            wrong.append(f"{expression}: {codes}")
        elif not ours.errors and ours.columns[0].type_oid != theirs.columns[0].type_oid:
            wrong.append(f"{expression}: of type {ours.columns[0].type_oid}")
    return wrong


@pytest.mark.parametrize("left", slow_except(OPERANDS, {"i4"}))
def test_each_operator_is_accepted_or_refused_as_in_postgresql(
    both: tuple[Frontend, Frontend], left: str
) -> None:
    for operator in [*CLAIMED["operators"], "@#@"]:
        infix = [f"{left} {operator} {right}" for right in OPERANDS]
        assert not differences(both, [f"{operator} {left}", *infix])


@pytest.mark.slow
def test_each_cast_is_accepted_or_refused_as_in_postgresql(both: tuple[Frontend, Frontend]) -> None:
    # Each type is supported, refused by its name, or has no such cast in PostgreSQL either.
    casts = [f"{operand}::{ty}" for ty in CLAIMED["types"] for operand in COLUMNS]
    answers = {cast: both[1].query(f"SELECT {cast} FROM operands") for cast in casts}
    absent = [cast for cast, answer in answers.items() if answer.errors]
    absent = [cast for cast in absent if answers[cast].error["C"] == ABSENT]
    for cast in absent:
        assert answers[cast].error["M"].startswith("type "), answers[cast].error
    assert not differences(both, [cast for cast in casts if cast not in absent])
