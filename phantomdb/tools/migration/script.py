"""Splits the output of `pg_dump --schema-only` into statements, in PostgreSQL 15's syntax.

Patterns are matched against a statement's *outline*, in which strings, quoted names and comments
are masked. So they never change a user's text.
"""

import hashlib
import re
import shutil
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field, replace
from pathlib import Path
from string.templatelib import Template
from tempfile import TemporaryDirectory

from phantomdb.base.errors import Refused, UsageError
from phantomdb.base.sql_templates import render_text
from phantomdb.tools.migration.endpoints import FORMATS, Endpoint

_DUMP_OPTIONS = (
    "--schema-only",
    "--no-publications",
    "--no-subscriptions",
    "--no-tablespaces",
    "--no-blobs",
    "--no-sync",
    "--encoding=UTF8",
    "--lock-wait-timeout=60s",
)
_LETTER = r"A-Za-z_\x80-\U0010ffff"
_TOKEN = re.compile(
    rf"""(?P<blank>\s++|--[^\n]*+|\\(?:un)?restrict\ \w++)
    |(?P<comment>/\*)
    |(?P<quoted>[eE]'(?:[^'\\]++|''|\\.)*+'|'[^']*+'|"[^"]*+"
        |(?P<tag>\$(?:[{_LETTER}][{_LETTER}0-9]*+)?\$).*?(?P=tag))
    |[{_LETTER}][{_LETTER}0-9$]*+|.""",
    re.VERBOSE | re.DOTALL | re.ASCII,
)
_COMMENT_MARK = re.compile(r"/\*|\*/")
_HEADER = re.compile(r"-- Name: (.*); Type: ([A-Z ]+); Schema: (.*); Owner:")
_FORBIDDEN = re.compile(r"\\|(BEGIN|START|COMMIT|END|ROLLBACK|ABORT|PREPARE|COPY)\b", re.IGNORECASE)
_MAINTAIN = re.compile(r"\b(?:GRANT|REVOKE) ((?:[A-Z]+,)*MAINTAIN(?:,[A-Z]+)*) ON TABLE")
_CREATE_TABLE = re.compile(r"CREATE (?:UNLOGGED )?TABLE (\S+) \(")
_NOT_NULL = re.compile(r"(,?)\n    (?:CONSTRAINT \S+ )?NOT NULL ([^\s,]+)(,|(?=\n))")
_NOT_SCHEMA = re.compile(r"SET |SELECT |ALTER TABLE ONLY \S+ REPLICA IDENTITY ")


@dataclass(frozen=True, slots=True)
class Statement:
    """A statement, and the object that it defines. Only the object may be shown."""

    object: str
    text: str = field(repr=False)
    outline: str = ""

    def spliced(self, start: int, end: int, new: str) -> Statement:
        """Return the statement with `new` in place of some characters."""
        text = self.text[:start] + new + self.text[end:]
        return Statement(self.object, text, self.outline[:start] + new + self.outline[end:])


def dump(source: Endpoint) -> list[Statement]:
    """Return the source's schema. Raises `Refused`."""
    hint = f"Put the pg_dump of PostgreSQL {source.version} first on the PATH."
    if not shutil.which("pg_dump"):
        raise Refused("a move needs pg_dump", hint=hint)
    options = " ".join(f"-c {name}={value}" for name, value in FORMATS.items())
    with TemporaryDirectory(prefix="phantomdb-migrate-") as folder:
        file = Path(folder, "schema.sql")
        try:
            replace(source.server, options=options).run("pg_dump", *_DUMP_OPTIONS, f"--file={file}")
        except Refused as error:
            raise Refused(error.message, hint=hint if "version" in error.message else "") from None
        return read(file)


def read(file: Path) -> list[Statement]:
    """Return the statements of a file. Raises `UsageError`."""
    try:
        return list(split(file.read_bytes().decode("utf-8-sig")))
    except UnicodeDecodeError as error:
        line = error.object.count(b"\n", 0, error.start) + 1
        hint = "Save it as UTF-8. pg_dump writes that with --encoding=UTF8."
        raise UsageError(f"line {line} of {file} is not UTF-8 text", hint=hint) from None
    except OSError as error:
        raise UsageError(f"cannot read {file}: {error}") from None


def split(script: str) -> Iterator[Statement]:
    """Yield a script's statements, each named after pg_dump's last heading or else its line."""
    heading = previous = ""
    texts: list[str] = []
    outlines: list[str] = []
    line = first_line = 1
    parentheses = blocks = 0
    for text, outline in _tokens(script + "\n;"):
        word = outline.strip().upper()
        if not texts:
            first_line = line
            heading = _object_of(text) or heading
            if _FORBIDDEN.match(word):
                hint = "Write it with pg_dump --schema-only, and without --create."
                raise UsageError(f"line {line} of the schema must not begin with {word}", hint=hint)
        line += text.count("\n")

        # Rules have semicolons in parentheses, and routines between BEGIN ATOMIC and END.
        parentheses += (word == "(") - (word == ")")
        if (previous, word) == ("BEGIN", "ATOMIC") or (blocks and word == "CASE"):
            blocks += 1
        elif blocks and word == "END":
            blocks -= 1
        previous = word or previous

        if word == ";" and parentheses <= 0 and not blocks:
            if texts:
                yield Statement(heading or f"line {first_line}", "".join(texts), "".join(outlines))
            texts, outlines = [], []
        elif texts or word:
            texts.append(text)
            outlines.append(outline)
    if texts:
        raise UsageError(f"the statement on line {first_line} of the schema does not end")


def _tokens(script: str) -> Iterator[tuple[str, str]]:
    """Yield each token with its outline."""
    at = 0
    while token := _TOKEN.match(script, at):
        end = _comment_end(script, at) if token["comment"] else token.end()
        text = script[at:end]
        if token["quoted"]:
            yield text, "?" * len(text)
        elif token["comment"] or (token["blank"] and not text.isspace()):
            yield text, " " * len(text)
        else:
            yield text, text
        at = end


def _comment_end(script: str, start: int) -> int:
    depth = 0
    for mark in _COMMENT_MARK.finditer(script, start):
        depth += 1 if mark[0] == "/*" else -1
        if not depth:
            return mark.end()
    raise UsageError("a comment in the schema does not end")


def _object_of(comment: str) -> str:
    header = _HEADER.match(comment)
    if not header:
        return ""
    name, kind, schema = header.groups()
    prefix = "" if schema == "-" else f"{schema}."
    if kind in ("ACL", "COMMENT") and (on := re.match(r"([A-Z ]+) (.*)", name)):
        return f"{'grants' if kind == 'ACL' else 'comment'} on {on[1].lower()} {prefix}{on[2]}"
    return f"{kind.lower()} {prefix}{name}"


def has_maintain(statement: Statement) -> bool:
    """Whether a statement names the privilege that PostgreSQL 17 added."""
    return bool(_MAINTAIN.search(statement.outline))


def adapted(statement: Statement) -> list[Statement]:
    """Return a statement without the additions of pg_dump 17 and 18."""
    if statement.outline.startswith("SET transaction_timeout "):
        return []
    if found := _MAINTAIN.search(statement.outline):
        others = [privilege for privilege in found[1].split(",") if privilege != "MAINTAIN"]
        return [statement.spliced(*found.span(1), ",".join(others))] if others else []

    # NOT NULL on an inherited column is written as a constraint of the table.
    later = []
    if table := _CREATE_TABLE.match(statement.outline):
        name = Template(statement.text[slice(*table.span(1))])
        while found := _NOT_NULL.search(statement.outline):
            column = Template(statement.text[slice(*found.span(2))])
            text = render_text(t"ALTER TABLE ONLY {name:q} ALTER COLUMN {column:q} SET NOT NULL")
            later.append(Statement(statement.object, text))
            statement = statement.spliced(*found.span(), found[1] and found[3])
    return [statement, *later]


def fingerprints(statements: Iterable[Statement]) -> dict[str, str]:
    """Return a hash of each object's definition. A move itself changes replica identities."""
    found: dict[str, str] = {}
    for statement in statements:
        if not _NOT_SCHEMA.match(statement.outline):
            chained = found.get(statement.object, "") + statement.text
            found[statement.object] = hashlib.sha256(chained.encode()).hexdigest()[:16]
    return found


def changes(old: dict[str, str], statements: Iterable[Statement]) -> Iterator[tuple[str, str]]:
    """Yield each object that differs from its fingerprint, and a sentence on how."""
    new = fingerprints(statements)
    for name in sorted(old.keys() | new.keys()):
        if old.get(name) != new.get(name):
            verb = "created" if name not in old else "changed" if name in new else "dropped"
            yield name, f"it was {verb} at the source after the schema was copied"
