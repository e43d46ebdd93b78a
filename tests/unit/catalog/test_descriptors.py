"""Descriptors: the bytes that both languages write. The Rust tests read the hex files too."""

from dataclasses import replace
from pathlib import Path

import cbor2
import pytest
from hypothesis import given
from hypothesis import strategies as st

from phantomdb.control.catalog.descriptors import (
    CASCADE,
    TABLE_FORMAT,
    Check,
    Column,
    ForeignKey,
    Index,
    Sharding,
    Table,
)
from phantomdb.control.catalog.formulas import Formula, KeyExpression
from phantomdb.control.catalog.keys import number_value, value_number

FLIGHTS = Table(
    16_385,
    1,
    16_386,
    1,
    "public",
    "flights",
    (
        Column("carrier", 25, -1, not_null=True),
        Column("flight", 23, -1, not_null=True),
        Column("delay", 701, -1, not_null=False),
    ),
    (1, 2),
    "flights_pkey",
)
DELAYS = Index(
    16_400, 16_401, "flights_delay", ((3, 3), (1, 0)), is_unique=True, is_constraint=False
)
WITH_RULES = replace(
    FLIGHTS,
    indexes=(DELAYS,),
    checks=(Check(16_402, "late", "($3 > 0)", "$3 > 0"),),
    foreign_keys=(ForeignKey(16_403, "flights_carrier_fkey", (1,), 16_385, (1,), CASCADE),),
    referenced_by=(16_385,),
)

#: A table that uses every field of constraints.
WITH_CONSTRAINTS = replace(
    WITH_RULES,
    checks=tuple(replace(check, is_not_valid=True) for check in WITH_RULES.checks),
    foreign_keys=tuple(replace(it, set_columns=(1,), flags=15) for it in WITH_RULES.foreign_keys),
)

#: With an index over `lower(carrier)` of the flights that were late.
WITH_FORMULAS = replace(
    WITH_RULES,
    indexes=(
        replace(
            DELAYS,
            keys=(*DELAYS.keys, (0, 0)),
            expressions=(
                KeyExpression(
                    "lower", 25, "default", Formula("lower($1)", "lower($1)"), is_call=True
                ),
            ),
            condition=Formula("($3 > 0)", "$3 > 0"),
        ),
    ),
)

U32 = st.integers(0, 2**32 - 1)
COLUMNS = st.lists(
    st.builds(
        Column,
        st.text(),
        U32,
        st.integers(-1, 2**31 - 1),
        not_null=st.booleans(),
        collation=st.sampled_from(["default", "C", "POSIX"]),
        default=st.none() | st.text() | st.tuples(U32, st.integers(0, 2)),
        missing=st.none() | st.binary(),
        is_dropped=st.booleans(),
    )
).map(tuple)
TABLES = st.builds(
    Table,
    U32,
    U32,
    U32,
    U32,
    st.text(),
    st.text(),
    COLUMNS,
    st.lists(st.integers(1, 1_600)).map(tuple),
    st.text(),
)


def test_the_bytes_are_those_of_the_core() -> None:
    written = {
        "flights": FLIGHTS,
        "flights_with_rules": WITH_RULES,
        "flights_with_constraints": WITH_CONSTRAINTS,
        "flights_with_formulas": WITH_FORMULAS,
        "flights_distributed": replace(FLIGHTS, distribution=Sharding(2, 10, 32)),
    }
    for name, table in written.items():
        golden = bytes.fromhex((Path(__file__).parent / f"{name}.hex").read_text())
        assert table.encode() == golden
        assert Table.decode(golden) == table


@given(TABLES)
def test_a_descriptor_round_trips(table: Table) -> None:
    assert Table.decode(table.encode()) == table


@given(TABLES, st.lists(st.integers() | st.text()))
def test_fields_of_a_newer_node_are_ignored(table: Table, more: list[object]) -> None:
    values = cbor2.loads(table.encode())
    # Before more fields, a newer node writes all that this one knows.
    values[8] = [
        [*column, *["default", None, None, False, None, None][len(column) - 4 :], *more]
        for column in values[8]
    ]
    assert Table.decode(cbor2.dumps([*values, *more])) == table


def test_every_format_is_read() -> None:
    field_counts = [11, 16, 16, 20, 21, 22, 22, 24, 24, 25, 27, 28, 29, 30]
    distributed = replace(WITH_FORMULAS, distribution=Sharding(2, 10, 32))
    tables = [FLIGHTS, WITH_RULES, WITH_FORMULAS, distributed, distributed]
    tables += [replace(distributed, search_mapping="{}")] * (TABLE_FORMAT - len(tables))
    for number, (table, count) in enumerate(zip(tables, field_counts, strict=True), start=1):
        values = cbor2.loads(table.encode())
        assert Table.decode(cbor2.dumps([number, *values[1:count]])) == table


def test_a_newer_format_is_not_read() -> None:
    values = cbor2.loads(FLIGHTS.encode())
    with pytest.raises(AssertionError, match="format 20"):
        Table.decode(cbor2.dumps([20, *values[1:]]))


@given(U32)
def test_numbers_in_rows_round_trip(number: int) -> None:
    assert value_number(number_value(number)) == number
