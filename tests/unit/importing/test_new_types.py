"""A new column gets a type only if no value changes by it."""

import pytest
from kit.unit.imports import plan_of

from phantomdb.tools.importing.layout import Column
from phantomdb.tools.importing.options import BadFile


def column_of(folder, values, delimiter=",", **given):
    """Return the type and the values of a new column, beside one that has decimal commas."""
    other = "1,5" if delimiter == ";" else "a"
    lines = [f"value{delimiter}other", *(f'"{it}"{delimiter}{other}' for it in values)]
    plan = plan_of(folder, "\n".join(lines), delimiter=delimiter, **given)
    return plan.columns[0].type_name, [row[0] for row in plan.rows()]


@pytest.mark.parametrize("given", [{}, {"decimal": ",", "date_order": "dmy"}, {"decimal": "."}])
@pytest.mark.parametrize(
    "values",
    [
        ["192.168.178.101", "192.168.178.102"],
        ["10.10.10.100", "1.234"],
        ["12", "007"],
        ["-007"],
        ["+4930123456"],
        ["+49 301 234 567"],
        ["+49", "+1"],
        ["1.9", "1.10"],
        ["1.2.10", "1.10.12"],
        ["2024.1.2"],
        ["12e3", "123456"],
        ["1.", "2."],
        ["Nan", "Infinity"],
        ["9" * 2_000],
        ["\u0663"],
        ["2024-01-01 10:00:00.123456789"],
        ["2024-01-01 23:59:60"],
        ["2024-01-01 24:00"],
        ["2024-01-01 10:00Z", "2024-01-01 10:00"],
        ["true", "1"],
        ["NA", "None"],
        [*map(str, range(1_000)), "0123"],
    ],
    ids=lambda it: it[-1][:30],
)
def test_values_that_a_type_would_change_stay_text(tmp_path, values, given):
    assert column_of(tmp_path, values, **given) == ("text", values)


@pytest.mark.parametrize(
    ("values", "type_name"),
    [
        (["0", "-5", "5"], "int8"),
        (["+0.5", "-0.5"], "numeric"),
        (["1", "9" * 19, "-" + "9" * 40], "numeric"),
        (["52.520", "13.4050"], "numeric"),
        (["1.10", "2.50"], "numeric"),
        (["9.5", "10.50"], "numeric"),
        (["1e-05", "1e+05", "-0.0", "inf"], "numeric"),
        ([*map(str, range(1_000)), "0.5"], "numeric"),
        (["2024-01-01 10:00:00.123456", "2024-01-02"], "timestamp"),
    ],
)
def test_plain_values_get_a_type_and_keep_their_digits(tmp_path, values, type_name):
    assert column_of(tmp_path, values) == (type_name, values)


@pytest.mark.parametrize(
    ("values", "delimiter", "option", "decision", "first"),
    [
        (["52.520", "48.137"], ",", "--decimal", {"decimal": "."}, "52.520"),
        (["52.520", "48.137"], ";", "--decimal", {"decimal": "."}, "52.520"),
        (["52.520", "13,4"], ";", "--type", {"decimal": ","}, "52520"),
        (["1.234.567"], ";", "--type", {"types": (("value", "int8"),)}, "1234567"),
        (["612 345 678"], ",", "--type", {"types": (("value", "text"),)}, "612 345 678"),
        (["101,102,103"], ",", "--type", {"decimal": "."}, "101102103"),
        (["1,2", "3,4"], ",", "--type", {"decimal": ","}, "1.2"),
        (["(12)"], ",", "--type", {"types": (("value", "numeric"),)}, "-12"),
        (["13/02/99"], ",", "--type", {"date_order": "dmy"}, "1999-02-13"),
    ],
)
def test_a_doubt_names_the_line_the_value_and_the_option(
    tmp_path, values, delimiter, option, decision, first
):
    with pytest.raises(BadFile) as refusal:
        column_of(tmp_path, values, delimiter)
    assert f"line 2: '{values[0]}'" in refusal.value.message
    assert option in refusal.value.hint
    assert column_of(tmp_path, values, delimiter, **decision)[1][0] == first


def test_other_columns_make_thousands_only_of_integers(tmp_path):
    data = "n;price\n52.520;1,5"
    with pytest.raises(BadFile, match=r"52\.520 or 52520"):
        plan_of(tmp_path, data, [Column("n", "float8"), Column("price", "numeric")])
    table = [Column("n", "int4"), Column("price", "numeric")]
    assert list(plan_of(tmp_path, data, table).rows()) == [["52520", "1.5"]]
    assert list(plan_of(tmp_path, "n,price\n52.520,1.5").rows()) == [["52.520", "1.5"]]


def test_a_type_for_an_unknown_column_is_refused(tmp_path):
    with pytest.raises(BadFile, match='"prise"'):
        plan_of(tmp_path, "price\n1", types=(("prise", "text"),))
