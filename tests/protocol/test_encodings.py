"""Clients and COPY data in SQL_ASCII, LATIN1 and WIN1252. Text is stored as UTF-8."""

from collections.abc import Iterator

import psycopg
import pytest
from kit.cluster.nodes import session
from psycopg import errors

from phantomdb.tools.processes import NodeProcess

Connection = psycopg.Connection[tuple[object, ...]]
#: PostgreSQL's name, Python's, and all characters beyond ASCII.
CODE_PAGES = [
    (name, codec, bytes(range(128, 256)).decode(codec, "ignore"))
    for name, codec in (("LATIN1", "latin-1"), ("WIN1252", "cp1252"))
]
each_code_page = pytest.mark.parametrize(
    ("name", "codec", "text"), CODE_PAGES, ids=["LATIN1", "WIN1252"]
)


def connect(node: NodeProcess, encoding: str) -> Connection:
    """Open a session that asks for an encoding in its startup packet."""
    dsn = f"host={node.pg.host} port={node.pg.port} user=postgres options=-csearch_path=coded"
    return psycopg.connect(dsn, client_encoding=encoding, autocommit=True)


@pytest.fixture
def utf8(node: NodeProcess) -> Iterator[Connection]:
    """Give a UTF-8 session, with an empty table."""
    with session(node) as db:
        db.execute("CREATE SCHEMA coded; SET search_path = coded; CREATE TABLE t (v text)")
        yield db
        db.execute("DROP SCHEMA coded CASCADE")


def copy_out(db: Connection, statement: str) -> bytes:
    """Return the data of a COPY TO."""
    with db.cursor().copy(statement) as copy:
        return b"".join(bytes(part) for part in copy)


def copy_in(db: Connection, statement: str, data: bytes) -> None:
    """Send the data of a COPY FROM."""
    with db.cursor().copy(statement) as copy:
        copy.write(data)


@each_code_page
def test_statements_parameters_and_rows_are_converted(
    node: NodeProcess, utf8: Connection, name: str, codec: str, text: str
) -> None:
    with connect(node, name) as db:
        assert db.info.parameter_status("client_encoding") == name
        db.execute(f"INSERT INTO t VALUES ('{text}')")
        db.execute("INSERT INTO t VALUES (%t), (%b)", (text, text))
        assert utf8.execute("SELECT v FROM t").fetchall() == [(text,)] * 3
        for is_binary in (False, True):
            cursor = db.execute("SELECT v AS \"é\", NULL, '' FROM t", binary=is_binary)
            assert cursor.pgresult.get_value(0, 0) == text.encode(codec)
            assert cursor.fetchall() == [(text, None, "")] * 3
            assert cursor.description[0].name == "é"


@pytest.mark.parametrize("is_binary", [False, True])
def test_values_of_each_type_are_postgresqls(
    oracle: int, node: NodeProcess, utf8: Connection, *, is_binary: bool
) -> None:
    del utf8
    query = """SELECT 'é'::varchar, 'é'::char(2), 'é'::name, '["é"]'::json, '["é"]'::jsonb,
        ARRAY[['é', NULL], ['', 'ü']], ARRAY['"é"'::jsonb], '{}'::text[], '\\xc3a9'::bytea,
        -23, ARRAY[50089], 'é'::accent, %b::text[], %b::bytea"""
    dsn = f"host=127.0.0.1 port={oracle} user=postgres client_encoding=LATIN1"
    found = []
    with psycopg.connect(dsn, autocommit=True) as theirs, connect(node, "LATIN1") as ours:
        for db in (theirs, ours):
            with db.transaction(force_rollback=True):
                db.execute("CREATE TYPE accent AS ENUM ('é')")
                result = db.execute(query, (["é", None], b"\xe9"), binary=is_binary).pgresult
                found.append([result.get_value(0, at) for at in range(result.nfields)])
    assert found[1] == found[0]


def test_messages_and_settings_are_converted(node: NodeProcess, utf8: Connection) -> None:
    utf8.execute("INSERT INTO t VALUES ('é数')")
    with connect(node, "LATIN1") as db:
        notices = []
        db.add_notice_handler(lambda notice: notices.append(notice.message_primary))
        db.execute("DROP TABLE IF EXISTS é")
        assert notices == ['table "é" does not exist, skipping']
        with pytest.raises(errors.InvalidTextRepresentation, match=r'"é\?"'):
            db.execute("SELECT v::int FROM t")
        db.execute("SET my.word = 'é'")
        assert db.execute("SHOW my.word").fetchall() == [("é",)]


@pytest.mark.parametrize(
    ("name", "lacking"), [("LATIN1", "€"), ("WIN1252", "\x81"), ("WIN1252", "数")]
)
def test_a_value_that_the_client_cannot_hold_fails_its_statement(
    node: NodeProcess, utf8: Connection, name: str, lacking: str
) -> None:
    utf8.execute("INSERT INTO t VALUES ('fine'), ($1)", (lacking,))
    shown = " ".join(f"0x{byte:02x}" for byte in lacking.encode())
    message = f'{shown} in encoding "UTF8" has no equivalent in encoding "{name}"'
    with connect(node, name) as db:
        for statement in (
            "SELECT v FROM t, generate_series(1, 20000)",
            "DELETE FROM t RETURNING v",
            "DECLARE c CURSOR FOR SELECT v FROM t; FETCH ALL c",
        ):
            for is_extended in (False, True)[: 1 if ";" in statement else 2]:
                with pytest.raises(errors.UntranslatableCharacter, match=message):
                    db.execute(statement, binary=is_extended)
                assert db.execute("SELECT count(*) FROM t").fetchall() == [(2,)]
        for form in ("text", "binary"):
            with pytest.raises(errors.UntranslatableCharacter, match=message):
                copy_out(db, f"COPY t TO STDOUT (FORMAT {form})")


def test_an_undefined_byte_is_refused(node: NodeProcess, utf8: Connection) -> None:
    with connect(node, "WIN1252") as db:
        with pytest.raises(errors.UntranslatableCharacter, match='0x81 in encoding "WIN1252"'):
            db.execute(b"SELECT '\x81'")
        with pytest.raises(errors.UntranslatableCharacter) as refused:
            copy_in(db, "COPY t FROM STDIN", b"a\n\x9d\n")
        assert refused.value.diag.context == "COPY t, line 2"
    assert utf8.execute("SELECT * FROM t").fetchall() == []


def test_sql_ascii_converts_nothing_and_stores_only_utf8(node: NodeProcess) -> None:
    with connect(node, "SQL_ASCII") as db:
        result = db.execute("SELECT chr(233), length('数')".encode()).pgresult
        assert [result.get_value(0, at) for at in (0, 1)] == ["é".encode(), b"1"]
        with pytest.raises(errors.CharacterNotInRepertoire):
            db.execute(b"SELECT '\xe9'")


def test_the_setting_takes_aliases_and_follows_transactions(utf8: Connection) -> None:
    with utf8.transaction(force_rollback=True):
        for alias, name in (("iso-8859-1", "LATIN1"), ("Windows-1252", "WIN1252")):
            utf8.execute(f"SET client_encoding = '{alias}'")
            assert utf8.info.parameter_status("client_encoding") == name
            assert utf8.execute("SELECT chr(233)").pgresult.get_value(0, 0) == b"\xe9"
    assert utf8.execute("SELECT chr(233)").pgresult.get_value(0, 0) == b"\xc3\xa9"


@each_code_page
def test_copy_uses_its_option_or_the_clients_encoding(
    node: NodeProcess, utf8: Connection, name: str, codec: str, text: str
) -> None:
    with connect(node, name) as client:
        for db, option, encoded_as in (
            (client, "", codec),
            (utf8, f", ENCODING '{name}'", codec),
            (client, ", ENCODING 'utf-8'", "utf-8"),
        ):
            for form in ("text", "csv"):
                options = f"(FORMAT {form}, HEADER, NULL 'ø'{option})"
                data = f"é\n{text}\nø\n".encode(encoded_as)
                copy_in(db, f"COPY t FROM STDIN {options}", data)
                query = 'SELECT v AS "é" FROM t ORDER BY 1'
                assert copy_out(db, f"COPY ({query}) TO STDOUT {options}") == data
                assert set(utf8.execute("DELETE FROM t RETURNING v")) == {(text,), (None,)}
        utf8.execute("INSERT INTO t VALUES ($1)", (text,))
        data = copy_out(client, "COPY t TO STDOUT (FORMAT binary)")
        assert text.encode(codec) in data
        copy_in(client, "COPY t FROM STDIN (FORMAT binary)", data)
        assert utf8.execute("SELECT v FROM t").fetchall() == [(text,)] * 2
