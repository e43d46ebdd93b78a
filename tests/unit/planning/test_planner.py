"""The planner's choices that depend on sizes. Answers are compared in tests/sql."""

from dataclasses import replace

import cbor2
import pytest

from phantomdb.control.planning import messages
from phantomdb.control.planning.bound import codec
from phantomdb.control.planning.bound.tree import (
    BOOL,
    INT8,
    Call,
    Expr,
    Grouping,
    Join,
    JoinKind,
    Query,
    Scan,
    Tag,
    Target,
)
from phantomdb.control.planning.facts import Facts, Table
from phantomdb.control.planning.planner import plan

EQUALS, COUNT = 467, 2803
SHARDS, OTHER_SHARDS = (2, 32), (34, 32)


def table(rows, shards=SHARDS):
    return Table("t", rows, shards, 1, "k", INT8, frozenset([1]))


def column(relation, number):
    return Expr(Tag.COLUMN, INT8, head=(relation, number))


def equals(left, right):
    return Expr(Tag.CALL, BOOL, head=(EQUALS,), operands=(left, right))


def count_of(item, where=None):
    targets = (Target(Expr(Tag.AGGREGATE, INT8, head=(0,))),)
    return Query((item,), targets, where, Grouping((), (Call(COUNT, (), INT8),)))


def joined(kind=JoinKind.INNER):
    return count_of(Join(kind, Scan(0), Scan(1), equals(column(0, 1), column(1, 1))))


def planned(query, *tables):
    return plan(query, Facts(tables, frozenset([EQUALS])))


def test_the_larger_of_two_tables_that_are_not_colocated_drives():
    [fragment] = planned(joined(), table(1_000), table(900_000, OTHER_SHARDS)).fragments
    assert (fragment.driver, fragment.split) == (1, (1,))


@pytest.mark.parametrize(("whole", "tasks"), [(5_000, 256), (50_000, 5), (900_000, 2)])
def test_tasks_are_fewer_the_more_each_must_read_again(whole, tasks):
    [fragment] = planned(joined(), table(1_000_000), table(whole, OTHER_SHARDS)).fragments
    assert fragment.tasks_max == tasks


def test_colocated_tables_are_split_together_whatever_their_sizes():
    [fragment] = planned(joined(JoinKind.LEFT), table(10), table(900_000)).fragments
    assert (fragment.driver, fragment.split, fragment.tasks_max) == (0, (0, 1), 256)


def test_a_small_table_does_not_drive_a_large_one_that_it_would_probe():
    found = planned(joined(JoinKind.LEFT), table(10), table(900_000, OTHER_SHARDS))
    assert (found.gateway, found.fragments) == (None, ())
    assert "more rows again" in found.reason


def unmatched(where):
    """Count the rows of one table that no row of a second has the key of."""
    return replace(joined(JoinKind.ANTI), filter=where)


OWN_CONDITION = equals(column(0, 2), column(0, 3))
MUCH_LARGER = table(1_500_000, OTHER_SHARDS)


@pytest.mark.parametrize("shards", [SHARDS, None])
def test_tasks_filter_a_large_table_whose_rows_the_gateway_looks_up_in_a_larger_one(shards):
    found = planned(unmatched(OWN_CONDITION), table(150_000, shards), MUCH_LARGER)
    [fragment] = found.fragments
    assert fragment.query == Query((Scan(0),), (Target(column(0, 1)),), OWN_CONDITION)
    [join] = found.gateway.items
    assert (join.left.relation, join.right) == (fragment.relation, Scan(1))
    assert found.gateway.filter is None


@pytest.mark.parametrize(
    ("query", "rows", "functions"),
    [
        (unmatched(None), 150_000, {}),
        (unmatched(OWN_CONDITION), 40_000, {}),
        (replace(unmatched(OWN_CONDITION), grouping=None, limit=column(0, 1)), 150_000, {}),
        (unmatched(OWN_CONDITION), 150_000, {"listing": frozenset([COUNT])}),
        (replace(joined(JoinKind.FULL), filter=OWN_CONDITION), 150_000, {}),
    ],
    ids=["no filter", "small", "limit", "array_agg", "full join"],
)
def test_the_gateway_scans_the_outer_table_if_tasks_would_not_help(query, rows, functions):
    facts = Facts((table(rows), MUCH_LARGER), frozenset([EQUALS]), **functions)
    assert all(it.driver != 0 for it in plan(query, facts).fragments)


def test_a_local_table_is_split_only_if_it_is_large_and_scanned():
    by_key = equals(column(0, 1), Expr(Tag.PARAM, INT8, head=(0,)))
    assert planned(count_of(Scan(0)), table(60_000, None)).fragments
    assert not planned(count_of(Scan(0)), table(40_000, None)).fragments
    assert not planned(count_of(Scan(0), by_key), table(60_000, None)).fragments


def test_a_plans_queries_survive_the_codec():
    found = planned(joined(), table(10), table(10))
    for query in (found.gateway, found.fragments[0].query):
        assert codec.decode(codec.encode(query)) == query


CONTAINS = 4046
VALUE = Expr(Tag.PARAM, INT8, head=(1,))


def contains(left, right):
    return Expr(Tag.CALL, BOOL, head=(CONTAINS,), operands=(left, right))


def either(*arms):
    return Expr(Tag.OR, BOOL, operands=arms)


@pytest.mark.parametrize(
    ("condition", "is_searched"),
    [
        (contains(column(0, 2), VALUE), True),
        (contains(equals(column(0, 3), VALUE), VALUE), True),
        (either(contains(column(0, 2), VALUE), contains(column(0, 2), VALUE)), True),
        (contains(VALUE, column(0, 2)), False),
        (contains(column(0, 3), VALUE), False),
        (contains(column(0, 2), column(0, 3)), False),
        (either(contains(column(0, 2), VALUE), contains(column(0, 3), VALUE)), False),
        (Expr(Tag.NOT, BOOL, operands=(contains(column(0, 2), VALUE),)), False),
    ],
)
def test_a_local_table_is_not_split_if_an_inverted_index_finds_its_rows(condition, is_searched):
    searches = frozenset([(CONTAINS, 0, 2), (CONTAINS, 0, 0)])
    facts = Facts((replace(table(10**6, shards=None), searches=searches),))
    assert len(plan(count_of(Scan(0), condition), facts).fragments) == (0 if is_searched else 1)


def test_a_statement_that_is_nested_too_deeply_spans():
    marker = Expr(Tag.CONST, BOOL, head=(b"marker",))
    encoded = codec.encode(replace(count_of(Scan(0)), filter=marker))
    negation = codec.encode_expr(Expr(Tag.NOT, BOOL, operands=(marker,)))
    leaf = codec.encode_expr(marker)
    deep = encoded.replace(leaf, negation.removesuffix(leaf) * 990 + leaf)
    facts = [deep, [["t", 10, SHARDS, 1, "k", INT8, [], [], [], []]], [], [], [], []]
    gateway, reason, _, fragments, *_ = cbor2.loads(messages.distribute(cbor2.dumps(facts)))
    assert (gateway, fragments) == (None, [])
    assert "too deeply" in reason
