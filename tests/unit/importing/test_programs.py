"""The files that COPY, pandas and R write by default, and JSON Lines."""

import pytest
from kit.unit.imports import plan_of, rows_of

from phantomdb.tools.importing.layout import Column
from phantomdb.tools.importing.options import BadFile

TABLE = [Column("name", "text"), Column("lat", "numeric"), Column("ok", "bool")]
ROWS = [
    {"name": 'a "b", c', "lat": "48.137", "ok": "t"},
    {"name": None, "lat": None, "ok": "f"},
    {"name": "NA", "lat": "52.521", "ok": None},
]
CSV = '"","name","lat","ok"\n"1","a ""b"", c",48.137,TRUE\n"2",NA,NA,FALSE\n"3","NA",52.521,NA\n'
CSV2 = '"";"name";"lat";"ok"\n"1";"a ""b"", c";48,137;TRUE\n"2";NA;NA;FALSE\n"3";"NA";52,521;NA\n'
SPACED = '"name" "lat" "ok"\n"1" "a \\"b\\", c" 48.137 TRUE\n"2" NA NA FALSE\n"3" "NA" 52.521 NA\n'
FILES = {
    "pandas": ',name,lat,ok\n0,"a ""b"", c",48.137,True\n1,,,False\n2,NA,52.521,\n',
    "write.csv": CSV,
    "write.csv2": CSV2,
    "write.table": SPACED,
    "write.table with tabs": SPACED.replace(" ", "\t").replace("a\t", "a ").replace(",\t", ", "),
    "copy": 'name\tlat\tok\na "b", c\t48.137\ttrue\n\\N\t\\N\tfalse\nNA\t52.521\t\\N\n\\.\n',
    "json lines": '{"name": "a \\"b\\", c", "lat": 48.137, "ok": true}\n\n{"ok": false}\n'
    '{"lat": 52.521, "name": "NA", "ok": null}\n',
}
SAVED = {
    "as it is": lambda text: text,
    "crlf": lambda text: text.replace("\n", "\r\n"),
    "byte-order mark": lambda text: "\ufeff" + text.rstrip("\n"),
}


@pytest.mark.parametrize("table", [TABLE, None], ids=["existing", "new"])
@pytest.mark.parametrize("saved", SAVED)
@pytest.mark.parametrize("program", FILES)
def test_each_program_gives_the_same_rows(tmp_path, program, saved, table):
    plan = plan_of(tmp_path, SAVED[saved](FILES[program]), table)
    assert plan.columns[-3:] == TABLE
    assert [{it.name: row[it.name] for it in TABLE} for row in rows_of(plan)] == ROWS


def test_titles_and_blank_lines_around_a_file_of_copy_are_left_out(tmp_path):
    data = "Cities\t\t\n\n" + FILES["copy"].replace("\nNA", "\n  \nNA")
    assert rows_of(plan_of(tmp_path, data)) == ROWS


def test_dates_in_json_are_read_as_in_csv(tmp_path):
    assert rows_of(plan_of(tmp_path, '{"day": "13.02.2024"}')) == [{"day": "2024-02-13"}]
    with pytest.raises(BadFile, match="line 1: '1/2/2024'"):
        plan_of(tmp_path, '{"day": "1/2/2024"}')


def test_a_title_above_a_header_without_a_first_name_is_left_out(tmp_path):
    plan = plan_of(tmp_path, "Cities\n\n" + CSV)
    assert rows_of(plan) == [{"row_name": str(at), **row} for at, row in enumerate(ROWS, 1)]


def test_labels_of_rows_are_dropped_only_if_they_count_the_rows(tmp_path):
    data = ",name\nfiat,a\naudi,b\n"
    assert rows_of(plan_of(tmp_path, data))[0] == {"row_name": "fiat", "name": "a"}
    with pytest.raises(BadFile, match="line 2 has 'fiat'") as refusal:
        plan_of(tmp_path, data, TABLE)
    assert "--ignore-column row_name" in refusal.value.hint
    assert plan_of(tmp_path, data, TABLE, ignored_columns=("row_name",)).row_count == 2


def test_a_frame_without_names_or_with_one_column_has_a_header(tmp_path):
    assert rows_of(plan_of(tmp_path, ",0,1\n0,5,6\n")) == [{"row_name": "0", "0": "5", "1": "6"}]
    assert rows_of(plan_of(tmp_path, '"x"\n"1" 5\n')) == [{"row_name": "1", "x": "5"}]


def test_the_escapes_of_copy_are_read(tmp_path):
    data = "1\t\\N\n2\tC:\\\\temp\\n\n3\ta\\\nb\\\tc\n4\t\n5\t\\\\N\n"
    texts = [None, "C:\\temp\n", "a\nb\tc", "", "\\N"]
    assert [row[1] for row in plan_of(tmp_path, data).rows()] == texts
    numeric = plan_of(tmp_path, "1\t\\303\\xa9\\q", format="text")
    assert list(numeric.rows()) == [["1", "éq"]]


@pytest.mark.parametrize(
    ("data", "as_csv", "as_text"),
    [
        ("n\tv\n1\tC:\\temp\n", "C:\\temp", "C:\temp"),
        ("n\tv\n1\tC:\\Users\n2\t\\N\n", "C:\\Users", "C:Users"),
        ('n\tv\n1\t"a"\n2\t\\N\n', "a", '"a"'),
        ("n,v\n1,a\\\\b\n2,\\N\n", "a\\\\b", "a\\b"),
    ],
)
def test_a_file_that_is_both_csv_and_text_needs_its_format(tmp_path, data, as_csv, as_text):
    with pytest.raises(BadFile, match="line 2: ") as refusal:
        plan_of(tmp_path, data)
    assert "--format" in refusal.value.hint
    for name, value in (("csv", as_csv), ("text", as_text)):
        assert rows_of(plan_of(tmp_path, data, format=name, delimiter=data[1]))[0]["v"] == value


def test_other_backslashes_stay_and_a_bare_null_is_one(tmp_path):
    assert rows_of(plan_of(tmp_path, "n\tv\n1\tC:\\Users\\ted\n"))[0]["v"] == "C:\\Users\\ted"
    assert [it["v"] for it in rows_of(plan_of(tmp_path, "n,v\n1,\\N\n2,a\n"))] == [None, "a"]


def test_the_kinds_of_json_decide_the_types(tmp_path):
    data = (
        '{"n": 1, "big": 1, "code": "7", "day": "2024-01-02", "odd": "1.2.10", "mixed": 7}\n'
        f'{{"big": {10**20}, "code": "", "mixed": "7", "late": [1.10], "none": null}}\n'
    )
    plan = plan_of(tmp_path, data)
    types = ["int8", "numeric", "text", "date", "text", "jsonb", "jsonb", "text"]
    assert [it.type_name for it in plan.columns] == types
    assert list(plan.rows())[1] == [None, str(10**20), "", None, None, '"7"', "[1.10]", None]


@pytest.mark.parametrize(
    ("data", "message"),
    [
        ('{"name": "a"}\n{"name": }', "line 2 is not JSON at character 10"),
        ('{"name": "a"}\n[1]', "line 2 is not a JSON object"),
        ('[{"name": "a"}]', "line 1 is not a JSON object"),
        ('{\n  "name": "a"\n}', "line 1 is not JSON"),
        ('{"name": "a", "name": "b"}', "line 1: the key 'name' occurs twice"),
        ('{"name": "a"}\n{"Name": "b"}', 'line 2 has 2 fields for column "name"'),
        ('{"name": "\\u0000"}', "no text can hold"),
        ('{"name": ["\\ud800"]}', "no text can hold"),
        ('{"lat": "52.520"}', r"can be 52\.520 or 52520"),
        ('{"lat": true}', "is not a number"),
        ('{"name": "a"}\n{"other": 1}', 'line 2 names a column "other"'),
    ],
)
def test_a_bad_line_of_json_is_named(tmp_path, data, message):
    with pytest.raises(BadFile, match=message):
        plan_of(tmp_path, data, TABLE)
