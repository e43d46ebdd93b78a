"""COPY's line ends, row limit, foreign keys and binary messages."""

from collections.abc import Iterator

import psycopg
import pytest
from kit.cluster.nodes import session
from psycopg import errors

from phantomdb.tools.processes import NodeProcess

Connection = psycopg.Connection[tuple[object, ...]]
CSV = "COPY t FROM STDIN (FORMAT csv)"


@pytest.fixture
def db(node: NodeProcess) -> Iterator[Connection]:
    """Give a session with a schema of its own."""
    with session(node) as db:
        db.execute("CREATE SCHEMA copying; SET search_path = copying")
        yield db
    with session(node) as db:
        db.execute("DROP SCHEMA copying CASCADE")


def copy_in(db: Connection, statement: str, data: bytes, piece: int = 1 << 16) -> int:
    """Send data in pieces; return the number of rows copied."""
    cursor = db.cursor()
    with cursor.copy(statement.encode()) as copy:
        for at in range(0, len(data), piece):
            copy.write(data[at : at + piece])
    return cursor.rowcount


def rows(db: Connection) -> list[tuple[object, ...]]:
    """Return the rows of the table."""
    return db.execute("SELECT * FROM t ORDER BY 1").fetchall()


@pytest.mark.parametrize("end", ["\n", "\r\n", "\r"])
@pytest.mark.parametrize(
    ("options", "lines"),
    [
        ("FORMAT csv, HEADER", ["id,v", '1,"a\r\nb\rc\n"', "2,d"]),
        ("FORMAT csv", ['1,"a\r\nb\rc\n"', "2,d", "\\.", "ignored"]),
        ("HEADER", ["id\tv", "1\ta\\r\\nb\\\rc\\n", "2\td"]),
    ],
)
def test_lines_end_in_lf_crlf_or_cr(
    db: Connection, options: str, lines: list[str], end: str
) -> None:
    db.execute("CREATE TABLE t (id int, v text)")
    for last, piece in ((end, 1), (end, 999), ("", 1), ("", 999)):
        data = (end.join(lines) + last).encode()
        assert copy_in(db, f"COPY t FROM STDIN ({options})", data, piece) == 2
        assert rows(db) == [(1, "a\r\nb\rc\n"), (2, "d")]
        db.execute("DELETE FROM t")


@pytest.mark.parametrize(
    ("form", "data", "message"),
    [
        ("csv", b"a\nb\rc\n", "unquoted carriage return found in data"),
        ("csv", b"a\r\nb\rc\r\n", "unquoted carriage return found in data"),
        ("csv", b"a\rb\nc\r", "unquoted newline found in data"),
        ("text", b"a\nb\rc\n", "literal carriage return found in data"),
        ("text", b"a\rb\nc\r", "literal newline found in data"),
    ],
)
def test_a_line_end_of_the_other_kind_is_refused(
    db: Connection, form: str, data: bytes, message: str
) -> None:
    db.execute("CREATE TABLE t (v text)")
    with pytest.raises(errors.BadCopyFileFormat, match=message) as refused:
        copy_in(db, f"COPY t FROM STDIN (FORMAT {form})", data)
    assert refused.value.diag.context == "COPY t, line 2"
    assert rows(db) == []


BINARY_HEAD = b"PGCOPY\n\xff\r\n\0" + bytes(4)


@pytest.mark.parametrize(
    ("form", "start", "filler", "line"),
    [
        ("csv", b'good\n"stray\n', b"1234567\n", 2),
        ("text", b"good\n", b"12345678", 2),
        ("binary", BINARY_HEAD + bytes(4) + b"\0\1\x7f\0\0\0", b"", 1),
        ("binary", BINARY_HEAD + b"\x7f\0\0\0", b"12345678", 1),
    ],
    ids=["stray quote", "no line end", "binary field", "binary header"],
)
@pytest.mark.slow
def test_a_row_without_an_end_is_refused_at_the_limit(
    db: Connection, form: str, start: bytes, filler: bytes, line: int
) -> None:
    db.execute("CREATE TABLE t (v text)")
    with pytest.raises(errors.ProgramLimitExceeded, match="row of COPY data is longer") as refused:
        copy_in(db, f"COPY t FROM STDIN (FORMAT {form})", start + filler * (133 << 17))
    assert refused.value.diag.context == f"COPY t, line {line}"
    assert rows(db) == []


def test_a_large_row_below_the_limit_loads(db: Connection) -> None:
    db.execute("CREATE TABLE t (id int PRIMARY KEY, v bytea)")
    assert copy_in(db, CSV, b"1,\\x" + b"ab" * (3 << 20)) == 1
    assert db.execute("SELECT length(v) FROM t").fetchall() == [(3 << 20,)]


def staff(count: int, boss: int, pad: int = 0) -> bytes:
    """Return rows that all refer to one."""
    return "".join(f"{n},{boss},{'x' * pad}\n" for n in range(1, count + 1)).encode()


@pytest.mark.parametrize(
    ("count", "pad", "key"),
    [
        (3, 0, ""),
        (501, 0, ""),
        (1000, 0, "DEFERRABLE"),
        (1000, 0, "INITIALLY DEFERRED"),
        (1000, 3000, "ON DELETE RESTRICT"),  # More than one log entry holds.
    ],
)
def test_a_row_may_refer_to_a_later_one(db: Connection, count: int, pad: int, key: str) -> None:
    db.execute(f"CREATE TABLE t (id int PRIMARY KEY, boss int REFERENCES t {key}, v text)".encode())
    with pytest.raises(errors.ForeignKeyViolation, match="t_boss_fkey"):
        copy_in(db, CSV, staff(count, count + 1, pad))
    assert rows(db) == []
    assert copy_in(db, CSV, staff(count, count, pad)) == count
    assert len(rows(db)) == count


def test_in_a_transaction_keys_are_checked_when_the_copy_ends(db: Connection) -> None:
    db.execute("CREATE TABLE t (id int PRIMARY KEY, boss int REFERENCES t, v text)")
    db.execute("BEGIN; SAVEPOINT s")
    with pytest.raises(errors.ForeignKeyViolation):
        copy_in(db, CSV, staff(1000, 1001))
    db.execute("ROLLBACK TO s")
    assert copy_in(db, CSV, staff(1000, 1000)) == 1000
    with pytest.raises(errors.ForeignKeyViolation):
        db.execute("INSERT INTO t VALUES (-1, -2)")
    db.execute("ROLLBACK")


def test_a_deferred_key_still_waits_for_the_commit(db: Connection) -> None:
    db.execute("CREATE TABLE t (id int PRIMARY KEY, boss int REFERENCES t DEFERRABLE, v text)")
    with db.transaction():
        db.execute("SET CONSTRAINTS ALL DEFERRED")
        copy_in(db, CSV, staff(1000, 1001))
        db.execute("INSERT INTO t VALUES (1001)")
    assert len(rows(db)) == 1001


def test_a_key_to_another_table_is_checked(db: Connection) -> None:
    db.execute("CREATE TABLE p (id int PRIMARY KEY); INSERT INTO p SELECT generate_series(2, 1000)")
    db.execute("CREATE TABLE t (id int PRIMARY KEY REFERENCES p, boss int REFERENCES t, v text)")
    with pytest.raises(errors.ForeignKeyViolation, match="t_id_fkey"):
        copy_in(db, CSV, staff(1000, 1000))


@pytest.mark.parametrize("count", [0, 1, 3])
def test_the_binary_header_comes_with_the_first_row(db: Connection, count: int) -> None:
    statement = f"COPY (SELECT generate_series(1, {count})) TO STDOUT (FORMAT binary)".encode()
    with db.cursor().copy(statement) as copy:
        messages = [bytes(message) for message in copy]
    assert len(messages) == count + 1
    assert messages[0].startswith(BINARY_HEAD)
    with db.cursor().copy(statement) as copy:
        copy.set_types(["int4"])
        assert list(copy.rows()) == [(n,) for n in range(1, count + 1)]
