"""COPY both ways, beside PostgreSQL: the same bytes come out, and the same rows go in."""

from collections.abc import Iterator
from contextlib import contextmanager

import psycopg
import pytest
from kit.cluster.nodes import session

from phantomdb.tools.processes import Cluster, NodeProcess

Connection = psycopg.Connection[tuple[object, ...]]

COLUMNS = "id int, name text, x float8, flag bool, at timestamptz, n numeric(6,2), tags text[]"
ROWS = """INSERT INTO copied VALUES
    (1, 'plain', 1.5, true, '2020-02-29 12:00Z', 12.345, '{a,"b c"}'),
    (2, E'tab\\there, "quoted" \\\\ and\\nline', 'NaN', false, 'infinity', -1, '{}'),
    (3, NULL, NULL, NULL, NULL, NULL, NULL), (4, '', 0, true, '1999-01-01', 0, '{NULL}'),
    (5, '\\N', 1e300, false, '2000-01-01', 9999.99, '{"\\\\.,"}'),
    (6, '\\.', 1, true, 'now', 1, '{}')"""
FORMS = [
    "",
    "(FORMAT csv)",
    "(FORMAT csv, HEADER, DELIMITER ';', QUOTE '''', NULL 'nil')",
    "(DELIMITER '|', NULL 'nil', HEADER)",
    "(FORMAT binary)",
]


def copy_out(db: Connection, statement: str) -> bytes:
    """Return all data of a COPY TO."""
    with db.cursor().copy(statement.encode()) as copy:
        return b"".join(bytes(part) for part in copy)


def copy_in(db: Connection, statement: str, data: bytes, *, piece: int = 1 << 16) -> int:
    """Send data to a COPY FROM in pieces, and return the reported row count."""
    cursor = db.cursor()
    with cursor.copy(statement.encode()) as copy:
        for at in range(0, len(data), piece):
            copy.write(data[at : at + piece])
    return cursor.rowcount


def give_up(db: Connection) -> None:
    """Begin a COPY FROM, and end it with an error of one's own."""
    with db.cursor().copy("COPY filled FROM STDIN") as copy:
        copy.write(b"1\tgood\n")
        raise KeyError("given up")


@contextmanager
def copied(db: Connection) -> Iterator[Connection]:
    """Give a connection with a table that has `ROWS`."""
    db.execute(f"CREATE TABLE copied ({COLUMNS})".encode())
    try:
        db.execute(ROWS.replace("'now'", "'2001-01-01Z'").encode())
        yield db
    finally:
        db.execute("DROP TABLE copied")


@pytest.mark.parametrize("form", FORMS)
def test_data_are_postgresqls_both_ways(oracle: int, node: NodeProcess, form: str) -> None:
    dsn = f"host=127.0.0.1 port={oracle} user=postgres dbname=postgres"
    with (
        psycopg.connect(dsn, autocommit=True) as theirs,
        session(node) as ours,
        copied(theirs),
        copied(ours),
    ):
        theirs.execute("SET timezone = 'UTC'")
        statement = f"COPY (SELECT * FROM copied ORDER BY id) TO STDOUT {form}"
        data = copy_out(theirs, statement)
        assert copy_out(ours, statement) == data
        for piece in (1 << 16, 7):
            ours.execute("TRUNCATE copied")
            assert copy_in(ours, f"COPY copied FROM STDIN {form}", data, piece=piece) == 6
            assert copy_out(ours, statement) == data


def test_many_rows_are_one_transaction_through_every_node(shared_cluster: Cluster) -> None:
    lines = [f"{n}\trow {n}\n" for n in range(5_000)]
    for node in shared_cluster.nodes:
        with session(node) as db:
            db.execute("CREATE TABLE filled (id int PRIMARY KEY, v text, w int DEFAULT 7)")
            broken = "".join([*lines, "4\tagain\n"]).encode()
            with pytest.raises(psycopg.errors.UniqueViolation):
                copy_in(db, "COPY filled (id, v) FROM STDIN", broken)
            assert db.execute("SELECT count(*) FROM filled").fetchone() == (0,)
            data = "".join(lines).encode()
            assert copy_in(db, "COPY filled (id, v) FROM STDIN", data) == len(lines)
            totals = db.execute("SELECT count(*), sum(id), sum(w) FROM filled").fetchone()
            assert totals == (5_000, 4_999 * 2_500, 35_000)
            db.execute("DROP TABLE filled")


@pytest.mark.parametrize(
    ("data", "error"),
    [
        (b"1\n", "missing data for column"),
        (b"1\tx\ty\n", "extra data after last expected column"),
        (b"one\tx\n", "invalid input syntax for type integer"),
        (b"\xff\tx\n", "invalid byte sequence"),
    ],
)
def test_bad_data_end_it_and_the_session_goes_on(
    node: NodeProcess, data: bytes, error: str
) -> None:
    with session(node) as db:
        db.execute("CREATE TABLE filled (id int PRIMARY KEY, v text)")
        with pytest.raises(psycopg.Error, match=error):
            copy_in(db, "COPY filled FROM STDIN", b"1\tgood\n" + data + b"2\tmore\n" * 10_000)
        assert db.execute("SELECT count(*) FROM filled").fetchone() == (0,)
        with pytest.raises(KeyError, match="given up"):
            give_up(db)
        assert db.execute("SELECT count(*) FROM filled").fetchone() == (0,)
        db.execute("DROP TABLE filled")


def test_columns_are_those_that_the_table_has_now(node: NodeProcess) -> None:
    with session(node) as db:
        for kind, value in (("int", 1), ("text", "one")):
            db.execute(f"CREATE TABLE renewed (id int PRIMARY KEY, v {kind})".encode())
            assert copy_in(db, "COPY renewed FROM STDIN", f"1\t{value}\n".encode()) == 1
            assert db.execute("SELECT v FROM renewed").fetchone() == (value,)
            assert copy_out(db, "COPY renewed TO STDOUT") == f"1\t{value}\n".encode()
            db.execute("ALTER TABLE renewed ADD COLUMN w int DEFAULT 7")
            assert copy_out(db, "COPY renewed TO STDOUT") == f"1\t{value}\t7\n".encode()
            db.execute("DROP TABLE renewed")
