"""COPY's FORCE options, HEADER MATCH and WHERE, in both protocols, beside PostgreSQL."""

import struct

import pytest
from kit.clients.frontend import Frontend
from kit.cluster.nodes import wait_until
from kit.sql.databases import fresh_database

from phantomdb.tools.processes import NodeProcess

IN, OUT = "COPY copied FROM STDIN", "COPY copied TO STDOUT"
#: Statements, each with its input.
CASES = [
    (f"{IN} (FORMAT csv, FORCE_NULL (a), FORCE_NOT_NULL (b))", '1,"",\n2,,""\n'),
    (f"{IN} (FORMAT csv, NULL 'x', FORCE_NULL (a), FORCE_NOT_NULL (a))", '3,"x",x\n4,x,"x"\n'),
    (
        f"{IN} (FORMAT csv, HEADER MATCH) WHERE k % 2 = 1 AND copied.a <> ''",
        "k,a,b\n5,a,b\n6,a,b\n",
    ),
    (f"{IN} WHERE k > 1000", "".join(f"{k}\ta\t\\N\n" for k in range(1003))),
    (f"{IN} (HEADER MATCH)", "k\tb\ta\n"),
    (f"{IN} (FORMAT csv, HEADER MATCH)", "k,,b\n"),
    (f"{IN} (FORMAT csv, HEADER MATCH)", "k,a\n"),
    (f"{IN} (FORMAT csv)", "7,a,b\nseven,a,b\n"),
    (f"{IN} WHERE k IN (SELECT 1)", ""),
    (f"{IN} WHERE count(*) > 0", ""),
    (f"{IN} (FORCE_NULL (a))", ""),
    (f"{IN} (FORMAT csv, FORCE_QUOTE (a))", ""),
    ("COPY copied (k) FROM STDIN (FORMAT csv, FORCE_NULL (a))", ""),
    (f"{OUT} (FORMAT csv, FORCE_QUOTE (nothing))", ""),
    (f"{OUT} (FORMAT csv, FORCE_NOT_NULL (a))", ""),
    (f"{OUT} (HEADER MATCH)", ""),
    (f"{OUT} (FORMAT csv, HEADER, FORCE_QUOTE *)", ""),
    (f"{OUT} CSV FORCE QUOTE k, b", ""),
    ("COPY (SELECT 1 AS a, 'x' AS b) TO STDOUT (FORMAT csv, FORCE_QUOTE (b))", ""),
    ("COPY (SELECT 1 AS a) TO STDOUT (FORMAT csv, FORCE_QUOTE (b))", ""),
    ("COPY (INSERT INTO copied (k) VALUES (901), (902) RETURNING k) TO STDOUT", ""),
    ("COPY (UPDATE copied SET a = 'new' WHERE k = 901 RETURNING *) TO STDOUT CSV", ""),
    ("COPY (DELETE FROM copied WHERE k > 900) TO STDOUT", ""),
    ("COPY (DELETE FROM copied WHERE k > 900 RETURNING a) TO STDOUT", ""),
    (OUT, ""),
]


def message(kind: bytes, body: bytes = b"") -> bytes:
    return kind + struct.pack("!I", len(body) + 4) + body


def copy(frontend: Frontend, statement: str, data: str, *, is_extended: bool) -> list[object]:
    """Run a COPY as libpq does. Returns the answers, with errors as code and text."""
    text, sync = statement.encode() + b"\0", [message(b"S")] if is_extended else []
    if is_extended:
        parse, bind = message(b"P", b"\0" + text + bytes(2)), message(b"B", bytes(8))
        frontend.send(parse, bind, message(b"D", b"P\0"), message(b"E", bytes(5)), *sync)
    else:
        frontend.send(message(b"Q", text))
    answers, rows = [], []
    while (answer := frontend.receive())[0] != "Z":
        kind, body = answer
        if kind == "G":
            frontend.send(message(b"d", data.encode()), message(b"c"), *sync)
        if kind == "E":  # PostgreSQL checks the options at Execute, and PhantomDB at Parse.
            answers = [it for it in answers if it[0] not in "12n"]
        if kind == "d":
            rows.append(body)
        else:
            fields = [it for it in body.split(b"\0") if it[:1] in (b"C", b"M")]
            answers.append(fields if kind == "E" else answer)
    return [*answers, answer, sorted(rows)]


@pytest.mark.parametrize(
    ("is_extended", "is_distributed"), [(False, False), (True, False), (True, True)]
)
def test_copy_has_postgresqls_answers(
    oracle: int, sharding_node: NodeProcess, *, is_extended: bool, is_distributed: bool
) -> None:
    with Frontend.connect(oracle) as wanted, Frontend.connect(sharding_node.pg.port) as found:
        for frontend in (wanted, found):
            frontend.query("DROP TABLE IF EXISTS copied")
            frontend.query("CREATE TABLE copied (k int PRIMARY KEY, a text, b text)")
        if is_distributed:
            distribute = "SELECT create_distributed_table('copied', 'k', shard_count => 2)"
            assert not found.query(distribute).errors
        for statement, data in CASES:
            theirs, ours = (
                copy(it, statement, data, is_extended=is_extended) for it in (wanted, found)
            )
            assert ours == theirs, statement
        for frontend in (wanted, found):
            frontend.query("DROP TABLE copied")


def test_data_after_the_end_is_ignored(oracle, node):
    waits = "SELECT 1 FROM pg_locks WHERE NOT granted"
    for port in (oracle, node.pg.port):
        with (
            fresh_database(port) as database,
            database.connect() as db,
            Frontend.connect(port, database=database.name) as frontend,
        ):
            db.execute("CREATE TABLE copied (k int PRIMARY KEY)")
            # A COPY reads ahead while its rows wait.
            with db.transaction(force_rollback=True):
                db.execute("INSERT INTO copied VALUES (1)")
                frontend.send(message(b"Q", f"{IN}\0".encode()), message(b"d", b"1\n"))
                frontend.send(message(b"c"), message(b"d", b"2\n"))
                wait_until(node, "the COPY waits", lambda: db.execute(waits).fetchone())
            while frontend.receive()[0] != "Z":
                pass
            assert db.execute("TABLE copied").fetchall() == [(1,)]
