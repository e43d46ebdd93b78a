"""Enumerated types: positions keep the order of labels, and dependents are dropped with a type."""

from dataclasses import replace
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from phantomdb.base.errors import NotSupported
from phantomdb.control.catalog.decisions import DependentObjectsExist
from phantomdb.control.catalog.descriptors import (
    Check,
    Column,
    Index,
    Label,
    Table,
    UserType,
    decode_any,
)
from phantomdb.control.catalog.enumerations import (
    AddLabel,
    AlterType,
    CreateType,
    DropTypes,
    DuplicateLabel,
    TooManyLabels,
    first_positions,
)
from phantomdb.control.catalog.formulas import Formula
from phantomdb.control.catalog.roles.access import Access
from phantomdb.control.catalog.stored_queries import View, ViewTable, ViewType

MOOD = UserType(
    20_002,
    3,
    "public",
    "mood",
    (Label(20_004, 1 << 19, "sad"), Label(20_005, 1 << 20, "happy")),
    "how",
    Access(20_001),
)


def test_the_bytes_are_those_of_the_rust_half() -> None:
    written = (Path(__file__).parent / "mood.hex").read_text().strip()
    assert MOOD.encode().hex() == written
    assert decode_any(bytes.fromhex(written)) == MOOD


def added(of: UserType, label: AddLabel) -> UserType:
    [changed] = AlterType("mood", label, of).decide([30_000]).objects.values()
    assert isinstance(changed, UserType)
    return changed


@given(
    st.integers(0, 50),
    st.lists(st.tuples(st.integers(0, 1_000), st.booleans()), max_size=100),
)
def test_positions_keep_the_order_of_labels_under_any_insertions(
    count: int, places: list[tuple[int, bool]]
) -> None:
    texts = [str(at) for at in range(count)]
    [made] = CreateType("public", "mood", tuple(texts), ()).decide(range(20_001, 21_000)).objects
    decision = CreateType("public", "mood", tuple(texts), ()).decide(range(20_001, 21_000))
    of = decision.objects[made]
    assert isinstance(of, UserType)
    for number, (at, is_after) in enumerate(places):
        beside = texts[at % len(texts)] if texts and at else None
        try:
            of = added(of, AddLabel(f"new {number}", beside, is_after, if_not_exists=False))
        except TooManyLabels:
            continue
        place = len(texts) if beside is None else texts.index(beside) + is_after
        texts.insert(place, f"new {number}")
        assert [label.text for label in of.labels] == texts
        positions = [label.position for label in of.labels]
        assert positions == sorted(set(positions))
        assert positions[0] > 0
        assert positions[-1] < 1 << 32


def test_twenty_labels_fit_into_one_gap_and_then_it_is_full() -> None:
    of = MOOD
    for number in range(19):
        of = added(of, AddLabel(str(number), "happy", is_after=False, if_not_exists=False))
    with pytest.raises(TooManyLabels, match='next to "18" and "happy" of enum mood'):
        added(of, AddLabel("more", "happy", is_after=False, if_not_exists=False))
    assert added(of, AddLabel("last", None, is_after=True, if_not_exists=False))


def test_a_type_can_have_the_maximum_number_of_labels() -> None:
    most = first_positions(65_535)
    assert most == sorted(set(most))
    assert most[-1] < 1 << 32
    with pytest.raises(TooManyLabels):
        first_positions(65_536)


def test_a_type_has_an_even_number_and_its_arrays_the_next() -> None:
    for first in (20_000, 20_001):
        change = CreateType("public", "mood", ("a", "b"), (None, None))
        numbers = range(first, first + change.oids_needed)
        [oid] = change.decide(numbers).objects
        assert (oid % 2, oid + 1 in numbers) == (0, True)
    with pytest.raises(DuplicateLabel):
        CreateType("public", "mood", ("a", "a"), (None, None)).decide(range(20_000, 20_005))


SAD = Formula(f"($4 = ('524288'::{MOOD.stored_name})::text)", "")
PEOPLE = Table(
    20_010,
    1,
    20_011,
    1,
    "public",
    "people",
    (
        Column("id", 23, -1, not_null=True),
        Column("now", MOOD.oid, -1, not_null=False, default=f"'524288'::{MOOD.stored_name}"),
        Column("ever", MOOD.oid + 1, -1, not_null=False),
        Column("said", 25, -1, not_null=False, default=f"('524288'::{MOOD.stored_name})::text"),
    ),
    (1,),
    "people_pkey",
    indexes=(
        Index(
            20_013,
            20_014,
            "talkers",
            ((4, 0),),
            is_unique=False,
            is_constraint=False,
            condition=SAD,
        ),
    ),
    checks=(Check(20_012, "well", f"($4 <> ('524288'::{MOOD.stored_name})::text)", ""),),
)
SEEN = ViewTable("public", "people", PEOPLE.oid, ((1, "id"), (2, "now")), (2,))
HAPPY = replace(
    PEOPLE,
    oid=20_020,
    name="happy",
    columns=(Column("id", 23, -1, not_null=False),),
    primary_key=(),
    indexes=(),
    checks=(),
    view=View("SELECT ..", (SEEN,), (ViewType("public", "mood", MOOD.oid, ()),)),
)


def test_dependents_of_a_type_are_reported_or_dropped_with_it() -> None:
    drop = DropTypes(
        ("mood",), if_exists=False, cascades=False, existing=(MOOD,), related=(HAPPY, PEOPLE)
    )
    with pytest.raises(DependentObjectsExist) as refused:
        drop.decide(())
    assert refused.value.detail.splitlines() == [
        "column ever of table people depends on type mood[]",
        "column now of table people depends on type mood",
        "default value for column said of table people depends on type mood",
        "constraint well on table people depends on type mood",
        "index talkers depends on type mood",
        "view happy depends on type mood",
    ]
    assert HAPPY.view is not None
    reads = replace(HAPPY, view=replace(HAPPY.view, types=()))
    with pytest.raises(DependentObjectsExist, match="cannot drop type mood") as refused:
        replace(drop, related=(reads, PEOPLE)).decide(())
    assert "view happy depends on column now of table people" in refused.value.detail
    decision = replace(drop, cascades=True).decide(())
    people = decision.objects[PEOPLE.oid]
    assert isinstance(people, Table)
    assert [column.is_dropped for column in people.columns] == [False, True, True, False]
    assert (people.columns[3].default, people.checks, people.indexes) == (None, (), ())
    assert (decision.objects[HAPPY.oid], decision.objects[MOOD.oid]) == (None, None)


def test_a_type_used_in_a_primary_key_cannot_be_dropped() -> None:
    keyed = replace(PEOPLE, primary_key=(2,))
    drop = DropTypes(("mood",), if_exists=False, cascades=False, existing=(MOOD,), related=(keyed,))
    with pytest.raises(DependentObjectsExist):
        drop.decide(())
    with pytest.raises(NotSupported):
        replace(drop, cascades=True).decide(())
