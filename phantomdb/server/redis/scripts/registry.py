"""The libraries of FUNCTION LOAD: rows of `kv.libraries` and `kv.functions`.

No node keeps a copy, so a replaced function is never called again, whatever messages are lost.
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass

from phantomdb.base.sql_templates import Statement
from phantomdb.core.sql import SqlSession
from phantomdb.core.sql.pool import Pool
from phantomdb.server.redis.limits import SCRIPT_BYTES_MAX
from phantomdb.server.redis.replies import ReplyError, printable
from phantomdb.server.redis.scripts.messages import Compile, Compiled, Function
from phantomdb.server.redis.scripts.processes import LuaProcesses
from phantomdb.server.redis.store.tables import Tables

_IS_NAME = re.compile(rb"[0-9A-Za-z_]{1,1024}").fullmatch
_LOCK: list[Statement] = [
    ("BEGIN ISOLATION LEVEL READ COMMITTED", ()),
    ("LOCK TABLE kv.libraries IN EXCLUSIVE MODE", ()),
]
_DELETE_ALL: list[Statement] = [("DELETE FROM kv.functions", ()), ("DELETE FROM kv.libraries", ())]


@dataclass(frozen=True, slots=True)
class FunctionLibrary:
    """A library's code, and the functions that it registers."""

    name: bytes
    code: bytes
    functions: list[Function]


class Registry:
    """Stores and finds libraries."""

    def __init__(self, pool: Pool, tables: Tables, processes: LuaProcesses) -> None:
        self._pool = pool
        self._tables = tables
        self._processes = processes

    async def compile(self, code: bytes) -> FunctionLibrary:
        """Run a library's code, which can call no command. Raises `ReplyError` or `OverBudget`."""
        if len(code) > SCRIPT_BYTES_MAX:
            raise ReplyError(f"ERR script is longer than {SCRIPT_BYTES_MAX} bytes")
        name = _name_in(code)
        with await self._processes.acquire() as process:
            compiled = await process.ask(Compile(code, is_library=True))
        assert isinstance(compiled, Compiled), "a library makes no request while it loads"
        if compiled.error:
            raise compiled.error
        return FunctionLibrary(name, code, compiled.functions)

    async def store(
        self, libraries: Sequence[FunctionLibrary], *, replaces: bool = False, flushes: bool = False
    ) -> None:
        """Add all libraries or none, after deleting their namesakes or all others."""
        await self._tables.ensure_functions()
        async with self._pool.session() as session:
            await session.execute_many(_LOCK + _DELETE_ALL * flushes)
            for library in libraries if replaces else ():
                await session.execute_many(_deleting(library.name))
            for library in libraries:
                await _insert(session, library)
            await session.execute("COMMIT")

    async def delete(self, name: bytes) -> bool:
        """Delete a library, and return whether it existed."""
        if not _IS_NAME(name):
            return False
        await self._tables.ensure_functions()
        *_, deleted, _ = await self._pool.run([*_LOCK, *_deleting(name), ("COMMIT", ())])
        return bool(deleted.count)

    async def find(self, name: bytes) -> tuple[Function, bytes]:
        """Return a function and its library's code. Raises `ReplyError`."""
        if _IS_NAME(name):
            await self._tables.ensure_functions()
            text = (
                "SELECT f.name, flags, code FROM kv.functions f "
                "JOIN kv.libraries l ON l.name = f.library WHERE folded_name = $1"
            )
            for own_name, flags, code in (await self._pool.query(text, name.lower())).rows:
                return Function(own_name, None, flags.split()), code
        raise ReplyError("ERR Function not found")

    async def all(self) -> list[FunctionLibrary]:
        """Return the libraries, by name."""
        await self._tables.ensure_functions()
        texts = (
            "BEGIN ISOLATION LEVEL REPEATABLE READ",
            "SELECT name, code FROM kv.libraries ORDER BY name",
            "SELECT library, name, description, flags FROM kv.functions ORDER BY folded_name",
            "COMMIT",
        )
        _, libraries, functions, _ = await self._pool.run([(text, ()) for text in texts])
        found = {name: FunctionLibrary(name, code, []) for name, code in libraries.rows}
        for library, name, description, flags in functions.rows:
            found[library].functions.append(Function(name, description, flags.split()))
        return list(found.values())


def _deleting(name: bytes) -> list[Statement]:
    return [
        ("DELETE FROM kv.functions WHERE library = $1", [name]),
        ("DELETE FROM kv.libraries WHERE name = $1", [name]),
    ]


async def _insert(session: SqlSession, library: FunctionLibrary) -> None:
    text = "INSERT INTO kv.libraries VALUES ($1, $2) ON CONFLICT DO NOTHING"
    if not (await session.execute(text, library.name, library.code)).count:
        raise ReplyError(f"ERR Library '{printable(library.name)}' already exists")
    text = "INSERT INTO kv.functions VALUES ($1, $2, $3, $4, $5) ON CONFLICT DO NOTHING"
    for name, description, flags in library.functions:
        row = name.lower(), name, library.name, description, " ".join(flags)
        if not (await session.execute(text, *row)).count:
            raise ReplyError(f"ERR Function {printable(name)} already exists")


def _name_in(code: bytes) -> bytes:
    """Parse a library's first line: `#!lua name=NAME`."""
    if not code.startswith(b"#!"):
        raise ReplyError("ERR Missing library metadata")
    line, newline, _ = code.partition(b"\n")
    if not newline:
        raise ReplyError("ERR Invalid library metadata")
    engine, *options = line.split()
    for at, option in enumerate(options):
        if not option.lower().startswith(b"name="):
            raise ReplyError(f"ERR Invalid metadata value given: {printable(option)}")
        if at:
            raise ReplyError("ERR Invalid metadata value, name argument was given multiple times")
    if not options:
        raise ReplyError("ERR Library name was not given")
    if not _IS_NAME(name := options[0].partition(b"=")[2].strip(b"\"'")):
        raise ReplyError(
            "ERR Library names can only contain letters, numbers, or underscores(_) and must be at "
            "least one character long"
        )
    if engine.lower() != b"#!lua":
        raise ReplyError(f"ERR Engine '{printable(engine[2:])}' not found")
    return name
