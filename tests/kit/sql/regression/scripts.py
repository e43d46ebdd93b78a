"""Reads the psql scripts of PostgreSQL's regression tests as lists of statements.

psql's own commands are left out, except `\\c` and the paths of data files. A COPY from such a file
becomes a COPY from the client. Other variables stay unexpanded, so no server touches a file.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

RECONNECT = "\\c"
_TOKEN = re.compile(
    r"""(?P<comment>--[^\n]*|/\*.*?\*/)
    |(?P<command>\\(?!;)[^\n]*)
    |[eE]'(?:[^'\\]|\\.|'')*'|'[^']*'|"[^"]*"|(?P<tag>\$(?:[^\W\d]\w*)?\$).*?(?P=tag)
    |\w[\w$]*|\s+|\\;|.""",
    re.DOTALL | re.VERBOSE,
)
_DATA_FILE = re.compile(r"\\set filename :abs_srcdir '/(data/[\w.]+)'")
_FROM_FILE = re.compile(r"\bFROM\s+:'filename'", re.IGNORECASE)
_FROM_CLIENT = re.compile(r"\\?COPY\b.*\bFROM\s+STD(IN|OUT)", re.IGNORECASE | re.DOTALL)
#: The rows of a COPY. A COPY that is meant to fail at once has none, and a statement follows it.
_ROWS = re.compile(r"[^\n]*\n((?:(?!--|[^\n]*;\n)[^\n]*\n)*?)\\\.\n")
_ROUTINE = re.compile(r"CREATE\s+(OR\s+REPLACE\s+)?(FUNCTION|PROCEDURE)", re.IGNORECASE)


@dataclass(frozen=True)
class Statement:
    line: int
    sql: str
    #: The input of a COPY.
    data: bytes = b""
    #: Whether psql stores its result in variables, so that the expected output lacks it.
    is_captured: bool = False


def scheduled(folder: Path) -> list[str]:
    """Return the names of all scripts, in the order in which they build on each other."""
    lines = re.findall(r"^test: (.*)", (folder / "parallel_schedule").read_text(), re.MULTILINE)
    return " ".join(lines).split()


def statements(folder: Path, name: str) -> Iterator[Statement]:
    """Read one script."""
    data_file = None
    for it in _split((folder / "sql" / f"{name}.sql").read_text(errors="replace")):
        if it.sql.startswith("\\set filename"):
            named = _DATA_FILE.match(it.sql)
            data_file = named and folder / named[1]
        elif it.sql.split()[0] == RECONNECT:
            yield Statement(it.line, RECONNECT)
        elif data_file and _FROM_FILE.search(it.sql):
            yield Statement(it.line, _FROM_FILE.sub("FROM STDIN", it.sql), data_file.read_bytes())
        elif not it.sql.startswith("\\"):
            yield it


def _split(text: str) -> Iterator[Statement]:
    sql = ""
    start = at = depth = 0
    while token := _TOKEN.match(text, at):
        at = token.end()
        if not sql:
            if token["comment"] or token[0].isspace():
                continue
            start = token.start()

        if token["command"] or (token[0] == ";" and depth <= 0):
            sql = sql or token[0]
            rows = _FROM_CLIENT.match(sql) and _ROWS.match(text, at)
            line = text.count("\n", 0, start) + 1
            data = rows[1].encode() if rows else b""
            yield Statement(line, sql, data, is_captured=token[0].startswith("\\gset"))
            at = rows.end() if rows else at
            sql, depth = "", 0
            continue

        word = token[0].lower()
        depth += (word == "(") - (word == ")")
        if word in {"begin", "case", "end"} and _ROUTINE.match(sql):
            depth += -1 if word == "end" else 1
        sql += ";" if word == "\\;" else token[0]
