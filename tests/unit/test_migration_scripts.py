"""Dumps are split and adapted without harm to a user's text, and no error shows a password."""

import signal

import pytest
from click.testing import CliRunner

from phantomdb.base.errors import UsageError
from phantomdb.cli import main
from phantomdb.tools.migration import script


def adapted(text):
    return [it.text for statement in script.split(text) for it in script.adapted(statement)]


@pytest.mark.parametrize(
    "text",
    [
        "COMMENT ON TABLE t IS 'it''s;\r\nSET transaction_timeout = 0;\n\\restrict a\n\\'",
        "COMMENT ON TABLE t IS E'\\';GRANT MAINTAIN ON TABLE'",
        'CREATE TABLE "a;""(" (\n    a$b$ text DEFAULT \',\n    NOT NULL a,\'\n)',
        "CREATE FUNCTION f() RETURNS int AS $_$ $$; '\n$_$",
        "CREATE FUNCTION f(begin int) BEGIN ATOMIC SELECT CASE WHEN a THEN 1 END; SELECT 2; END",
        "CREATE RULE r AS ON INSERT TO t DO (SELECT 1; SELECT 2)",
        "SELECT /* ; /* ' */ ; */ 1 -- ;\n, é",
    ],
)
def test_a_statement_stays_whole(text):
    assert adapted(f"\\restrict k\n-- it's\n{text};\n{text};\n\\unrestrict k\n") == [text, text]


def test_the_additions_of_newer_dumps_are_removed():
    assert adapted(
        "SET transaction_timeout = 0; GRANT MAINTAIN ON TABLE t TO a;"
        "GRANT SELECT,MAINTAIN,UPDATE ON TABLE t TO a;"
        'CREATE TABLE s."t u" (\n    NOT NULL a,\n    b int,\n    CONSTRAINT n NOT NULL "c,"\n);'
    ) == [
        "GRANT SELECT,UPDATE ON TABLE t TO a",
        'CREATE TABLE s."t u" (\n    b int\n)',
        'ALTER TABLE ONLY s."t u" ALTER COLUMN a SET NOT NULL',
        'ALTER TABLE ONLY s."t u" ALTER COLUMN "c," SET NOT NULL',
    ]


@pytest.mark.parametrize("text", ["commit;", "\\connect a", "COPY t FROM stdin;", "SELECT (1;"])
def test_a_script_that_cannot_run_in_one_transaction_is_refused_with_its_line(text):
    with pytest.raises(UsageError, match="line 3"):
        adapted(f"SELECT\n1;\n{text}")


@pytest.mark.parametrize(
    "arguments",
    [
        ["check", "postgresql://u:hunter2%zz@127.0.0.1:1/d"],
        ["check", "postgresql://u:a@hunter2@127.0.0.1:1/d"],
        ["check", "postgresql://localhost:hunter2/a@127.0.0.1:1/d"],
        ["check", "postgresql://u:hunter2@127.0.0.1:1"],
        ["check", "host=127.0.0.1 port=1 dbname=d password=a hunter2"],
        ["check", "host=127.0.0.1 port=1 dbname=d sslpassword=hunter2"],
        ["check", "host=127.0.0.1", "password=hunter2"],
        ["postgresql://u:hunter2@127.0.0.1:1/d"],
    ],
)
def test_a_mistyped_source_is_not_printed(arguments, monkeypatch):
    monkeypatch.setattr(signal, "signal", lambda *_: None)
    result = CliRunner().invoke(main, ["migrate", *arguments])
    assert result.exit_code == 2
    assert "hunter2" not in result.output


def test_a_script_in_another_encoding_is_refused_with_its_line(tmp_path):
    file = tmp_path / "schema.sql"
    file.write_text("SELECT 1;\nCOMMENT ON TABLE t IS 'café';", encoding="cp1252")
    with pytest.raises(UsageError, match=r"line 2 of .* is not UTF-8") as refusal:
        script.read(file)
    assert "--encoding=UTF8" in refusal.value.hint
