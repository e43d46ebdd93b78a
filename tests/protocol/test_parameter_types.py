"""Types that a client declares for its parameters: every number, in Parse, Bind and Execute.

A number of a type that no value has is an error, as PostgreSQL has it, and never the node's end.
"""

import pytest
from kit.clients.frontend import BINARY, SYNC, TEXT, Frontend, bind, describe, execute, parse

from phantomdb.tools.processes import NodeProcess

#: PostgreSQL's built-in types and more.
OIDS = range(4001)
#: The types that we have, and those that it leaves open.
NUMBERS = (16, 20, 21, 23, 26, 700, 701, 1700)
TEXTS = (17, 18, 19, 25, 705, 1042, 1043, 2950, 3220)
TIMES = (1082, 1083, 1114, 1184, 1186, 1266)
JSON = (114, 3802)
ADDRESSES = (650, 774, 829, 869)
TID = 27
XID = 28
TXID_SNAPSHOT = 2970
MONEY = 790
REFCURSOR = 1790
BITS = (1560, 1562)
TEXT_SEARCH = (3614, 3615)
RANGES = (3904, 3906, 3908, 3910, 3912, 3926)
PACKED = (*ADDRESSES, *BITS, *TEXT_SEARCH, *RANGES)
NAMES = (24, 2202, 2205, 2206, 3734)
#: The vectors of catalogs: PostgreSQL 15 is content with the beginning of one.
VECTORS = (22, 30)
#: Arrays of all others.
ARRAYS = (
    *(199, 1000, 1001, 1002, 1003, 1005, 1007, 1008, 1009, 1014, 1015, 1016, 1021, 1022),
    *(1028, 1115, 1182, 1183, 1185, 1187, 1231, 2207, 2210, 2211, 2951, 3221, 3807),
    *(651, 1040, 1041, 1270, 1561, 1563, 3643, 3645, 3735),
    *(271, 775, 791, 1010, 1011, 2201, 2949),
    *(oid + 1 for oid in RANGES),
)
#: The type `void`, which accepts any input.
VOID = 2278
RECORD_ARRAY = 2287
OURS = (0, *NUMBERS, *TEXTS, *TIMES, *JSON, *NAMES, *VECTORS, *ARRAYS, VOID)
OURS += (*PACKED, TID, XID, TXID_SNAPSHOT, MONEY, REFCURSOR, RECORD_ARRAY)
ANY = 2276
#: Scripts that are sent before the first answer is read.
AT_ONCE = 100
#: Values that some type takes in either format.
VALUES = (None, b"1", b"ab", b"\0\0\0\1", b"2020-01-01", b"\xff" * 8)


def script(oid: int, value: bytes | None, form: int) -> bytes:
    """Declare a type, and give it one value."""
    steps = (
        parse("SELECT $1 IS NULL", types=(oid,)),
        bind([value], formats=[form]),
        *(describe("P"), execute(), SYNC),
    )
    return b"".join(steps)


def answers(port: int, scripts: list[bytes]) -> list[tuple[str, list[tuple[str | None, ...]]]]:
    """Return code and rows that each script gets."""
    found = []
    with Frontend.connect(port) as db:
        for first in range(0, len(scripts), AT_ONCE):
            some = scripts[first : first + AT_ONCE]
            db.send(*some)
            for _ in some:
                answer = db.answer()
                found.append((answer.sqlstate, answer.values()))
    return found


@pytest.mark.slow
@pytest.mark.parametrize("form", [TEXT, BINARY])
def test_every_type_number_is_answered(node: NodeProcess, form: int) -> None:
    found = answers(node.pg.port, [script(oid, b"1", form) for oid in OIDS])
    refused = {oid for oid, (code, _) in zip(OIDS, found, strict=True) if code == "0A000"}
    assert refused == set(OIDS) - set(OURS)


def test_a_type_that_is_absent_is_named(node: NodeProcess) -> None:
    with Frontend.connect(node.pg.port) as db:
        for oid, name in [(142, "xml"), (719, "circle[]"), (600, "point")]:
            db.send(script(oid, b"1", TEXT))
            assert db.answer().error["M"] == f"type {name} is not supported"


@pytest.mark.parametrize("form", [TEXT, BINARY])
def test_declared_types_take_what_postgresql_takes(
    oracle: int, node: NodeProcess, form: int
) -> None:
    # The validity of names is tested in tests/sql/registered.sql.
    compared = [oid for oid in OURS if oid not in (*NAMES, *VECTORS, *PACKED)]
    scripts = [script(oid, value, form) for oid in compared for value in VALUES]
    # In a binary `tid`, a row's key may follow the six bytes that PostgreSQL accepts.
    with_key = [script(TID, it, BINARY) for it in VALUES if it and len(it) > 6]
    assert answers(node.pg.port, with_key) == [("", [("f",)])] * 2
    scripts = [it for it in scripts if it not in with_key]
    assert answers(node.pg.port, scripts) == answers(oracle, scripts)


@pytest.mark.parametrize("form", [TEXT, BINARY])
def test_packed_types_refuse_what_postgresql_refuses(
    oracle: int, node: NodeProcess, form: int
) -> None:
    """The codes for malformed binary values differ. PostgreSQL also reads a date as a macaddr."""
    values = [it for it in VALUES if form == BINARY or it != b"2020-01-01"]
    scripts = [script(oid, value, form) for oid in PACKED for value in values]
    ours, theirs = answers(node.pg.port, scripts), answers(oracle, scripts)
    assert [rows for _, rows in ours] == [rows for _, rows in theirs]
    assert {code for code, _ in ours} <= {"", "22P02", "22P03", "08P01", "22021", "42601"}


def test_no_value_has_type_any(oracle: int, node: NodeProcess) -> None:
    scripts = [script(ANY, b"1", TEXT)]
    theirs, ours = answers(oracle, scripts), answers(node.pg.port, scripts)
    assert ours == theirs == [("0A000", [])]
