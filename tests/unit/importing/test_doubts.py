"""Files that look like a program's, and values that look like a type's, but need not be."""

import pytest
from kit.unit.imports import plan_of, rows_of

from phantomdb.tools.importing.options import BadFile


def values_of(folder, data, **given):
    return list(plan_of(folder, data, **given).rows())


@pytest.mark.parametrize(
    "data",
    [
        "\tUmsatz\tQuote\nNord\t1.200\t3,5\nOst\t950\t1,5",
        "\tUmsatz\n1\t1.200\n2\t950",
        "name;n;part\nA;1.200;2.1\nB;950;3.4",
        "name\tn\tpart\nA\t1.200\t2.1\nB\t950\t3.4",
    ],
)
def test_neither_an_empty_corner_nor_a_column_of_points_decides_the_decimal_mark(tmp_path, data):
    with pytest.raises(BadFile, match="line 2: "):
        plan_of(tmp_path, data)
    assert values_of(tmp_path, data, decimal=",")[0][1] == "1200"


@pytest.mark.parametrize("data", [",lat\nBonn,50.735", "\tlat\n0\t50.735"])
def test_commas_or_labels_from_zero_mark_a_file_of_pandas(tmp_path, data):
    assert values_of(tmp_path, data)[0][1] == "50.735"


def test_a_null_does_not_prove_that_a_backslash_begins_an_escape(tmp_path):
    data = "id\tpath\n1\tC:\\temp\\new\n2\t\\N"
    with pytest.raises(BadFile, match=r"line 2: .* reads differently"):
        plan_of(tmp_path, data)
    rows = values_of(tmp_path, data, format="csv", nulls=("\\N",))
    assert rows == [["1", "C:\\temp\\new"], ["2", None]]
    assert values_of(tmp_path, "id\tpath\n1\tC:\\\\temp\n2\t\\N")[0][1] == "C:\\temp"


def test_na_is_a_text_in_a_file_with_other_bare_texts(tmp_path):
    data = '"id","cc"\n1,NA\n' + '2,"a\nb"\n' * 300
    assert values_of(tmp_path, data)[0] == ["1", None]
    assert values_of(tmp_path, data + "3,DE")[0] == ["1", "NA"]


def test_a_backslash_before_a_closing_quote_does_not_join_rows(tmp_path):
    data = '"","path","n"\n"1","C:\\temp\\",5\n"2","b",6\n'
    assert values_of(tmp_path, data) == [["1", "C:\\temp\\", "5"], ["2", "b", "6"]]
    data = '"","path"\n"1","C:\\temp\\"\n"2","b"\n'
    assert values_of(tmp_path, data) == [["1", "C:\\temp\\"], ["2", "b"]]


def test_a_carriage_return_in_a_file_of_mysql_is_part_of_its_value(tmp_path):
    rows = values_of(tmp_path, "1\ta\r\\\nb\t\\N\n2\tx\ry\t5\n")
    assert rows == [["1", "a\r\nb", None], ["2", "x\ry", "5"]]
    assert values_of(tmp_path, "1\t\\N\n2\tx\r\n") == [["1", None], ["2", "x\r"]]
    assert values_of(tmp_path, "1\t\\N\r2\tx\r") == [["1", None], ["2", "x"]]
    with pytest.raises(BadFile, match="line 2 ends"):
        plan_of(tmp_path, "1\tx\r\n2\t\\N\n")
    with pytest.raises(BadFile, match="line 2 ends") as refusal:
        plan_of(tmp_path, "n\tv\n1\tx\ry\n2\tz\n", fills_short_rows=True)
    assert "--format text" in refusal.value.hint


def test_the_empty_texts_and_nulls_of_psql_stay_apart(tmp_path):
    assert values_of(tmp_path, 's\na\n\n""\nb\n') == [["a"], [None], [""], ["b"]]
    rows = values_of(tmp_path, 'n,s\n1,""\n,\n2,\n,""\n')
    assert rows == [["1", ""], [None, None], ["2", None], [None, ""]]


def test_other_empty_rows_are_counted_or_kept(tmp_path):
    data = "n,s\n1,a\n,\n\n2,b\n"
    plan = plan_of(tmp_path, data)
    assert (plan.row_count, plan.empty_row_count) == (2, 1)
    assert values_of(tmp_path, data, keeps_empty_rows=True)[1:] == [[None, None], ["2", "b"]]


@pytest.mark.parametrize(
    ("rows", "value"),
    [
        ("13-Feb-65,a", "13-Feb-65"),
        ("13/02/65 10:00,a", "13/02/65 10:00"),
        ("01-02-03,13/01/2020", "01-02-03"),
        ("01.02.2024,02/13/2024", "01.02.2024"),
        ("01.02.2024,a\n02/13/2024,b", "01.02.2024"),
        ("2024.10.12,a\n2023.11.17,b", "2024.10.12"),
    ],
)
def test_no_date_is_guessed(tmp_path, rows, value):
    with pytest.raises(BadFile, match=f"line 2: '{value}'") as refusal:
        plan_of(tmp_path, f"v,w\n{rows}")
    assert "--type v=text" in refusal.value.hint
    assert values_of(tmp_path, f"v,w\n{rows}", types=(("v", "text"),))[0][0] == value


def test_a_column_of_dates_decides_the_order_of_one_in_the_same_form(tmp_path):
    assert values_of(tmp_path, "v,w\n01/02/2024,13/01/2020")[0][0] == "2024-02-01"


@pytest.mark.parametrize("data", ['{"_id": "a"}\n{"_id": "b", "id": 7}', "_id,id\na,\nb,7"])
def test_one_of_two_similar_names_can_be_ignored(tmp_path, data):
    with pytest.raises(BadFile) as refusal:
        plan_of(tmp_path, data)
    assert "--ignore-column" in refusal.value.hint
    assert rows_of(plan_of(tmp_path, data, ignored_columns=("_id",)))[1] == {"id": "7"}
    assert rows_of(plan_of(tmp_path, data, ignored_columns=("id",)))[1] == {"id": "b"}


def test_new_names_keep_their_marks_and_avoid_system_columns(tmp_path):
    plan = plan_of(tmp_path, "xmin,XMax,नाम,İl\n1,2,a,b")
    assert [it.name for it in plan.columns] == ["xmin_", "xmax_", "नाम", "il"]
    assert plan_of(tmp_path, "xmin,XMax,नाम,İl\n1,2,a,b", plan.columns).columns == plan.columns


def test_telephone_numbers_do_not_become_integers(tmp_path):
    assert values_of(tmp_path, "v\n+4930123\n-1") == [["+4930123"], ["-1"]]
    assert plan_of(tmp_path, "v\n+4930123\n-1").columns[0].type_name == "text"
    for space in "\u00a0\u202f":
        with pytest.raises(BadFile, match="or a text"):
            plan_of(tmp_path, f"v\n612{space}345{space}678")
