"""`phantomdb import` against a node."""

import json
from pathlib import Path

from click.testing import CliRunner, Result
from kit.cluster.nodes import session

from phantomdb.cli import main
from phantomdb.tools.processes import NodeProcess


def run(node: NodeProcess, *arguments: str | Path, given: bytes | None = None) -> Result:
    command = ["import", *map(str, arguments), "--dsn", f"127.0.0.1:{node.pg.port}"]
    return CliRunner().invoke(main, command, input=given, catch_exceptions=False)


def test_a_table_is_created_only_on_request(node: NodeProcess, tmp_path: Path) -> None:
    file = tmp_path / "sales.csv"
    file.write_text('Sales\n\nOrder No.;"x""; DROP";Sum\n1;a\tb\\;1.234,50\n', encoding="utf-16")
    assert "--create" in run(node, file, '"New Sales"').stderr
    options = "--create", "--json", "--encoding", "utf-16"
    result = json.loads(run(node, file, '"New Sales"', *options).stdout)
    assert result["columns"] == {"order_no": "int8", "x_drop": "text", "sum": "numeric"}
    assert result["title_lines"] == [1]
    with session(node) as db:
        rows = db.execute('SELECT order_no, x_drop, sum::text FROM "New Sales"').fetchall()
        db.execute('DROP TABLE "New Sales"')
    assert rows == [(1, "a\tb\\", "1234.50")]


def test_a_row_that_the_server_refuses_is_named_and_nothing_is_imported(
    sharding_node: NodeProcess,
) -> None:
    good = "title\n\nN,ID\n" + "".join(f"1,{number}\n" for number in range(1200))
    with session(sharding_node) as db:
        db.execute("CREATE TABLE imported (id int PRIMARY KEY, n smallint, more int DEFAULT 7)")
        db.execute("SELECT create_distributed_table('imported', 'id', shard_count => 2)")
        failed = run(sharding_node, "-", "imported", given=f"{good}\n99999,-1\n".encode())
        assert (failed.exit_code, 'line 1205, column "n"' in failed.stderr) == (1, True)
        assert db.execute("SELECT count(*) FROM imported").fetchone() == (0,)
        assert "1,200 rows" in run(sharding_node, "-", "imported", given=good.encode()).stdout
        assert db.execute("SELECT sum(more) FROM imported").fetchone() == (8400,)
        db.execute("DROP TABLE imported")


def test_what_copy_writes_is_imported_unchanged(node: NodeProcess) -> None:
    texts = ["C:\\temp", "a\tb\nc\r", None, "", "\\N", " NA ", 'say "hi', "\\."]
    with session(node) as db:
        db.execute("CREATE TABLE copied (n int, t text)")
        db.cursor().executemany("INSERT INTO copied VALUES ($1, $2)", list(enumerate(texts)))
        for number, options in enumerate(("", "(HEADER)")):
            with db.cursor().copy(f"COPY copied TO STDOUT {options}") as copy:
                data = b"".join(copy)
            assert run(node, "-", f"back{number}", "--create", given=data).exit_code == 0
            found = db.execute(f"SELECT * FROM back{number} ORDER BY 1").fetchall()
            assert found == list(enumerate(texts))
        db.execute("DROP TABLE copied, back0, back1")


def test_json_lines_fill_new_and_existing_tables(node: NodeProcess) -> None:
    data = b"""{"id": 1, "tags": ["a\\"b", null], "more": {"x": 1.10}, "n": 1E400}
        {"id": 2, "more": "text", "at": "2024-01-02T03:04:05Z", "n": 12345678901234567890123}"""
    with session(node) as db:
        db.execute(
            "CREATE TABLE old_events (id int, tags text[], more json, n numeric, at timestamptz)"
        )
        assert run(node, "-", "old_events", given=data).exit_code == 0
        made = run(node, "-", "new_events", "--create", "--type", "id=text", "--json", given=data)
        assert json.loads(made.stdout)["columns"] == {
            "id": "text", "tags": "jsonb", "more": "jsonb", "n": "numeric", "at": "timestamptz"
        }  # fmt: skip
        for table in ("old_events", "new_events"):
            query = f"SELECT tags, more::text, n, at IS NULL FROM {table} ORDER BY id"
            assert db.execute(query).fetchall() == [
                (['a"b', None], '{"x": 1.10}', 10**400, True),
                (None, '"text"', 12345678901234567890123, False),
            ]
        db.execute("DROP TABLE old_events, new_events")
