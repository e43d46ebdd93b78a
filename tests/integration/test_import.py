"""`phantomdb import` against a node."""

import json
from pathlib import Path

from click.testing import CliRunner, Result
from kit.cluster import session

from phantomdb.cli import main
from phantomdb.tools.processes import NodeProcess


def run(node: NodeProcess, *arguments: str | Path, given: bytes | None = None) -> Result:
    command = ["import", *map(str, arguments), "--dsn", f"127.0.0.1:{node.pg.port}"]
    return CliRunner().invoke(main, command, input=given, catch_exceptions=False)


def test_a_table_is_created_only_on_request(node: NodeProcess, tmp_path: Path) -> None:
    file = tmp_path / "sales.csv"
    file.write_text('Sales\n\nOrder No.;"x""; DROP";Sum\n1;a\tb\\;1.234,50\n', encoding="utf-16")
    assert "--create" in run(node, file, '"New Sales"').stderr
    result = json.loads(run(node, file, '"New Sales"', "--create", "--json").stdout)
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
