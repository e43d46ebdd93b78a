r"""psql with files: `\copy` both ways, and scripts that meet an error."""

from pathlib import Path

import pytest
from kit.sql.databases import Database

FILES = {
    "FORMAT csv, HEADER": 'k,v\n1,"a,""b"""\n2,\n3,""\n4,"ä\nline"\n',
    "FORMAT text": "1\ta\\tb\n2\t\\N\n3\t\n4\tä\\nline\n",
}
SCRIPT = r"""INSERT INTO notes VALUES (1, 'one') RETURNING k + 1 AS next \gset
CREATE INDEX ON notes (v);
COPY notes (k) FROM STDIN;
2
\.
INSERT INTO notes VALUES (:next, 'twice');
INSERT INTO notes VALUES (3, 'after');
"""
CREATE = "CREATE TABLE notes (k int PRIMARY KEY, v text)"


@pytest.mark.parametrize("options", FILES)
def test_a_file_comes_out_as_it_went_in(database: Database, tmp_path: Path, options: str) -> None:
    given, taken = tmp_path / "given", tmp_path / "taken"
    given.write_bytes(FILES[options].encode())
    load = rf"\copy notes FROM '{given}' ({options})"
    store = rf"\copy (SELECT * FROM notes ORDER BY k) TO '{taken}' ({options})"
    told = database.psql("-c", CREATE, "-c", load, "-c", store)
    assert told == (0, "CREATE TABLE\nCOPY 4\nCOPY 4\n", "")
    assert taken.read_bytes() == given.read_bytes()


def test_the_bad_line_of_a_file_is_named(both: tuple[Database, Database], tmp_path: Path) -> None:
    given = tmp_path / "given"
    given.write_text("1,a\ntwo,b\n")
    load = rf"\copy notes FROM '{given}' csv"
    wanted, found = (one.psql("-c", CREATE, "-c", load, "-c", "TABLE notes") for one in both)
    assert "line 2" in wanted[2]
    assert found == wanted


@pytest.mark.parametrize(
    ("options", "left"),
    [
        ("", [1, 2, 3]),
        ("-v ON_ERROR_STOP=1", [1, 2]),
        ("-1", []),
        ("-1 -v ON_ERROR_STOP=1", []),
        ("-1 -v ON_ERROR_ROLLBACK=on", [1, 2, 3]),
    ],
)
def test_a_script_with_an_error_leaves_what_its_options_say(
    both: tuple[Database, Database], tmp_path: Path, options: str, left: list[int]
) -> None:
    script = tmp_path / "script.sql"
    script.write_text(SCRIPT)

    def run(database: Database) -> object:
        with database.connect() as db:
            db.execute(CREATE)
            told = database.psql(*options.split(), "-f", str(script))
            assert [k for (k,) in db.execute("SELECT k FROM notes ORDER BY k")] == left
            return told, db.execute("SELECT to_regclass('notes_v_idx')::text").fetchone()

    wanted, found = (run(database) for database in both)
    assert found == wanted
