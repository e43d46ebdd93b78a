"""Files as people save them: the rows that an import reads, or the reason that it reads none."""

from pathlib import Path

import pytest
from kit.unit.imports import plan_of, rows_of

from phantomdb.tools.importing.layout import Column
from phantomdb.tools.importing.options import BadFile

TABLE = [
    Column("id", "int4"),
    Column("full_name", "text"),
    Column("price", "numeric"),
    Column("sold", "date"),
]
PLAIN = "id,full_name,price,sold\n1,Zoë,1234.5,2024-02-01\n2,,0.25,2024-02-13\n"
ROWS = [
    {"id": "1", "full_name": "Zoë", "price": "1234.5", "sold": "2024-02-01"},
    {"id": "2", "full_name": None, "price": "0.25", "sold": "2024-02-13"},
]
SAME = {
    "plain": PLAIN.encode(),
    "byte-order mark": PLAIN.encode("utf-8-sig"),
    "crlf": PLAIN.replace("\n", "\r\n").encode(),
    "cr": PLAIN.replace("\n", "\r").encode(),
    "tabs": PLAIN.replace(",", "\t").encode(),
    "padded": PLAIN.replace(",", " , ").encode(),
    "excel's separator": ("sep=|\n" + PLAIN.replace(",", "|")).encode(),
    "titles": ("Sales, by day\n,,,\n" + PLAIN.replace("\n", "\n\n") + ",,,\n").encode(),
    "blank column": PLAIN.replace("\n", ",\n").encode(),
    "joined": PLAIN.replace("\n2", "\n\ufeffid,full_name,price,sold\n2").encode(),
    "german": "Sold;Price;Full Name;ID\n01.02.2024;1.234,5;Zoë;1\n13.02.2024;0,25;;2\n".encode(),
    "american": 'ID,Full-Name,Price,Sold\n1,Zoë,"1,234.5",2/1/2024\n2,,.25,2/13/2024'.encode(),
    "months": PLAIN.replace("2024-02-01", "1-Feb-2024")
    .replace("2024-02-13", '"Feb 13, 2024"')
    .encode(),
}


@pytest.mark.parametrize("table", [TABLE, None], ids=["existing", "new"])
@pytest.mark.parametrize("form", SAME)
def test_every_form_of_a_file_gives_the_same_rows(tmp_path: Path, form: str, table) -> None:
    assert rows_of(plan_of(tmp_path, SAME[form], table)) == ROWS


@pytest.mark.parametrize(
    ("data", "message", "option", "decision", "first"),
    [
        (
            "id,sold\n\n1,01/02/2024",
            "line 3: '01/02/2024'",
            "--date-order",
            {"date_order": "dmy"},
            ["1", "2024-02-01"],
        ),
        ("id;price\n1;1.234", "line 2: '1.234'", "--decimal", {"decimal": ","}, ["1", "1234"]),
        ("id,price\n1,2\nTotal,2", "line 3 begins", "--skip-last", {"skip_last": 1}, ["1", "2"]),
        (
            "id,price\n1\n2,3",
            "line 2 has only 1 of 2",
            "--fill-short-rows",
            {"fills_short_rows": True},
            ["1", None],
        ),
        (
            "id,prise\n1,2",
            'line 1 names a column "prise"',
            "--ignore-column",
            {"ignored_columns": ("prise",)},
            ["1"],
        ),
        (
            "a,b\n1,2",
            "line 1 names no column",
            "--header-line",
            {"header_line": 1, "columns": ("price", "id")},
            ["1", "2"],
        ),
        ("id,price\n1,?", "line 2: '?'", "--null", {"nulls": ("?",)}, ["1", None]),
        (
            b"full_name\n\xc3\xa9\n\xe9",
            "line 3 is not utf-8",
            "--encoding",
            {"encoding": "cp1252"},
            ["Ã©"],
        ),
        (
            "1,5;2\n3,5;4",
            "line 1 can be split",
            "--delimiter",
            {"delimiter": ";", "columns": ("price", "id")},
            ["1.5", "2"],
        ),
    ],
)
def test_a_doubt_names_its_line_and_the_option_that_decides(
    tmp_path: Path, data, message: str, option: str, decision, first
) -> None:
    with pytest.raises(BadFile) as refusal:
        plan_of(tmp_path, data, TABLE)
    assert message in refusal.value.message
    assert option in refusal.value.hint
    assert next(plan_of(tmp_path, data, TABLE, **decision).rows()) == first


@pytest.mark.parametrize(
    ("data", "message"),
    [
        ("", "no rows"),
        ("id,full_name\n1,é\n2,\0", "line 3 has a zero byte"),
        (b"PK\x03\x04", "workbook"),
        ('id,full_name\n1,"open\n2,b', "line 2 has a quote"),
        ("id,full_name\n1,a,b", "line 2 has 'b' in field 3"),
        ("id,sold\n1,13/01/2024\n2,01/13/2024", "line 3: .* contradicts the lines before"),
        ("id,sold\n1,2024-01-01 10:30", "is not a date"),
        ("id,ID\n1,2", 'fields for column "id"'),
    ],
)
def test_a_bad_file_is_refused(tmp_path: Path, data, message: str) -> None:
    with pytest.raises(BadFile, match=message):
        plan_of(tmp_path, data, TABLE)


def test_a_new_table_gets_types_that_lose_nothing(tmp_path: Path) -> None:
    data = (
        "Zip,N,Big,When,Zoned,Ok,Empty\n01067,1,1,2024-01-01,2024-01-01T10:00Z,TRUE,\n"
        f"10115,NA,{10**20},2024-01-01 9:30 PM,2024-01-01 9:00+01,false,\n"
    )
    types = [column.type_name for column in plan_of(tmp_path, data, None).columns]
    assert types == ["text", "int8", "numeric", "timestamp", "timestamptz", "bool", "text"]


WORDS = [Column("word", "text")]


@pytest.mark.parametrize(
    ("data", "table", "message", "decision", "count"),
    [
        ("apple\nbook\nword\nzebra", WORDS, "line 1 above", {"header_line": 0}, 4),
        ("Words\n\nword\nzebra", WORDS, "line 1 above", {"header_line": 3}, 1),
        ("apple\n\nbook\ncloud", None, "line 1 may", {"header_line": 0}, 3),
        ("# Exported today\nword\napple", None, "line 1 may", {"header_line": 2}, 1),
        ("word\napple\nword\nzebra", WORDS, "line 3 equals", {"header_line": 1}, 3),
        ("1,Ann\nid,full_name\n2,Bo", TABLE, "line 1 above", {"header_line": 2}, 1),
        ("7,,\nid,full_name,price\n2,Bo,1", TABLE, "line 1 above", {"header_line": 2}, 1),
        ("a,,1\nb,c,d\ne,f,2", None, "line 1 above", {"header_line": 0}, 3),
        ("name\nLind, Mara\nSato, Ken", None, "short header", {"delimiter": ";"}, 2),
        ("name,\nLind,Mara\nSato,Ken", None, "short header", {"header_line": 2}, 1),
        ("name\n\nLind,Mara\n\nSato,Ken", None, "short header", {"header_line": 3}, 1),
        ("a,b\nc,d,e,f\ng,h,i,j", None, "short header", {"header_line": 2}, 1),
        ("name\nLind,NA\nSato,7", None, "short header", {"header_line": 2}, 1),
        ("7\n1,a,2,\n2,b,3,", TABLE, "line 1 has only", {"fills_short_rows": True}, 3),
    ],
)
def test_no_row_that_may_be_data_is_left_out_as_a_title_or_header(
    tmp_path: Path, data, table, message: str, decision, count: int
) -> None:
    with pytest.raises(BadFile, match=message):
        plan_of(tmp_path, data, table)
    assert plan_of(tmp_path, data, table, **decision).row_count == count


@pytest.mark.parametrize("data", ["Staff\n\nname,room\nAnn,east", "Staff\nname,room\nAnn,7\nBo,NA"])
def test_an_empty_row_or_a_column_of_numbers_marks_the_header(tmp_path: Path, data: str) -> None:
    assert [it.name for it in plan_of(tmp_path, data, None).columns] == ["name", "room"]


def test_a_value_that_equals_a_name_does_not_make_its_row_the_header(tmp_path: Path) -> None:
    plan = plan_of(tmp_path, "1,price\n2,Bo", TABLE, columns=("id", "full_name"))
    assert list(plan.rows()) == [["1", "price"], ["2", "Bo"]]


@pytest.mark.parametrize("end", ["\n", "\r\n", "\r"])
@pytest.mark.parametrize(
    ("encoding", "word", "line"),
    [
        ("cp1252", "Müller", 5002),
        ("cp1251", "Ирина", 5002),
        ("utf-16", "東京", 1),
        ("utf-16-le", "a", 1),
    ],
)
def test_another_encoding_than_utf_8_must_be_named(
    tmp_path: Path, encoding, word, line, end
) -> None:
    data = end.join(["word", *["plain"] * 5_000, word, ""]).encode(encoding)
    with pytest.raises(BadFile, match=f"line {line} ") as refusal:
        plan_of(tmp_path, data, WORDS)
    assert "--encoding" in refusal.value.hint
    assert list(plan_of(tmp_path, data, WORDS, encoding=encoding).rows())[-1] == [word]
