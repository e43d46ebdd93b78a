"""EVAL and its relatives. `redis.call` runs the same functions as a client's command does.

As in Redis, the writes before a script's error stay. Those of a script that exceeds a limit do not.
"""

import logging
from collections.abc import Callable
from datetime import datetime
from functools import partial

import trio

from phantomdb.base.budget import charge, check_time
from phantomdb.server.redis.broker import Broker
from phantomdb.server.redis.commands.arguments import check_names, check_values, database, integer
from phantomdb.server.redis.commands.execute import COMMANDS, execute, out_of_memory
from phantomdb.server.redis.commands.streams.reading import would_block
from phantomdb.server.redis.commands.table import NO_KEY, READ, WRITE, Args, Table
from phantomdb.server.redis.limits import (
    ELEMENT_BYTES,
    SCRIPT_MEMORY_BYTES_MAX,
    SCRIPT_S_MAX,
    ScriptOverrun,
)
from phantomdb.server.redis.replies import OK, Reply, ReplyError
from phantomdb.server.redis.reply_sizes import size_of
from phantomdb.server.redis.scripts.library import Library
from phantomdb.server.redis.scripts.messages import Call, Done, Log, Resume, Start
from phantomdb.server.redis.scripts.processes import LuaProcess
from phantomdb.server.redis.scripts.read_ahead import ReadAhead
from phantomdb.server.redis.store.keyspace import Keyspace
from phantomdb.server.redis.store.tables import KEYS_ROLE

logger = logging.getLogger("phantomdb.caching.scripts.evaluation")

#: A script lets other tasks run at its first command after this time.
_SLICE_S = 0.002
#: The commands without keys that scripts may call, with the least and most words.
_KEYLESS = {
    b"ping": (1, 2),
    b"echo": (2, 2),
    b"time": (1, 1),
    b"select": (2, 2),
    b"publish": (3, 3),
    b"spublish": (3, 3),
}
_FORBIDDEN = frozenset(
    b"auth client config discard eval eval_ro evalsha evalsha_ro exec hello multi psubscribe "
    b"punsubscribe quit reset role script ssubscribe subscribe sunsubscribe unsubscribe unwatch "
    b"wait watch".split()
)
_WARNING = 3


class Evaluator:
    """The commands that run scripts."""

    def __init__(
        self, library: Library, brokers: dict[bytes, Broker], now: Callable[[], datetime]
    ) -> None:
        """`brokers` are by the command that publishes through them."""
        self._library = library
        self.brokers = brokers
        self.now = now
        table = Table[Keyspace]("scripting", NO_KEY)
        for name in ("eval", "evalsha", "eval_ro", "evalsha_ro"):
            flags = READ if name.endswith("_ro") else WRITE
            table.add(name, -3, flags, counted_at=2, command=name)(self._evaluate)
        self.commands = table.commands

    async def _evaluate(self, db: Keyspace, args: Args, *, command: str) -> Reply:
        count, rest = integer(args[1]), args[2:]
        if count > len(rest):
            raise ReplyError("ERR Number of keys can't be greater than number of args")
        if count < 0:
            raise ReplyError("ERR Number of keys can't be negative")
        if command.startswith("evalsha"):
            body = await self._library.find(args[0])
            if body is None:
                raise ReplyError("NOSCRIPT No matching script. Please use EVAL.")
            sha1 = args[0].decode().lower()
        else:
            body, sha1 = args[0], await self._library.add(args[0])
        db.store.counts.scripts += 1
        with self._library.processes.lend() as (process, number):
            start = Start(number, process.running, body, sha1, rest[:count], rest[count:])
            return await _Run(self, db, may_write=not command.endswith("_ro")).run(process, start)


class _Run:
    """One run of a script."""

    def __init__(self, evaluator: Evaluator, db: Keyspace, *, may_write: bool) -> None:
        self._evaluator = evaluator
        self._db = db
        self._may_write = may_write
        self._has_written = False
        self._ahead = ReadAhead()
        self._foreseen: list[tuple[Args, Reply]] = []

    async def run(self, process: LuaProcess, start: Start) -> Reply:
        paused_at = trio.current_time()
        response = await process.ask(start)
        # The clock starts after the first step, which may have waited for the process to start.
        deadline = trio.current_time() + SCRIPT_S_MAX
        while not isinstance(response, Done):
            reply = await self._answer(response)
            if (now := trio.current_time()) > deadline:
                raise ScriptOverrun(f"script exceeded {SCRIPT_S_MAX:g} seconds")
            if now > paused_at + _SLICE_S:
                await trio.lowlevel.checkpoint()
                check_time()
                paused_at = trio.current_time()
            foreseen, self._foreseen = self._foreseen, []
            response = await process.ask(Resume(start.number, reply, foreseen))
            for words, expected in foreseen[: response.taken]:
                reply = await self._call(words)
                assert reply == expected, "DEL must find the predicted keys, which are locked"
        return response.reply

    async def _answer(self, request: Call | Log) -> Reply:
        if isinstance(request, Log):
            level = logging.INFO if request.level >= _WARNING else logging.DEBUG
            logger.log(level, "script: %r", request.text)
            return None
        try:
            reply = await self._call(request.words)
        except ReplyError as error:
            return error
        if await size_of(reply) > SCRIPT_MEMORY_BYTES_MAX:
            raise ScriptOverrun(f"script exceeded {SCRIPT_MEMORY_BYTES_MAX >> 20} MiB of memory")
        return reply

    async def _call(self, words: Args) -> Reply:
        if not words:
            raise ReplyError("ERR Please specify at least one argument for this redis lib call")
        name = words[0].lower()
        command = COMMANDS.get(name) or COMMANDS.get(b"|".join(words[:2]).lower())

        # Refuse the commands that scripts may not call.
        is_stream = name in (b"xread", b"xreadgroup")
        if is_stream and would_block(words):
            given = words[0].decode()
            raise ReplyError(f"ERR {given} command is not allowed with BLOCK option from scripts")
        if name in _FORBIDDEN or (command and "blocking" in command.flags and not is_stream):
            raise ReplyError("ERR This Redis command is not allowed from script")
        wrong_count = ReplyError("ERR Wrong number of args calling Redis command from script")
        if name in _KEYLESS:
            least, most = _KEYLESS[name]
            if not least <= len(words) <= most:
                raise wrong_count
            if name in self._evaluator.brokers:
                await self._db.databases.caller.require(name.decode(), KEYS_ROLE)
            return self._call_keyless(name, words[1:])
        if command is None or b"|" in name:
            raise ReplyError("ERR Unknown Redis command called from script")
        if not command.accepts(words):
            raise wrong_count
        if command.writes and not self._may_write:
            raise ReplyError("ERR Write commands are not allowed from read-only scripts.")
        # A script that has begun to write may finish, as in Redis.
        if self._db.store.is_full and "denyoom" in command.flags and not self._has_written:
            raise out_of_memory()
        self._has_written |= command.writes

        # Run the command, loading the keys that the script is likely to use next.
        ahead = await self._ahead.load(self._db, command.keys(words))
        reply = await execute(self._db, command, words)
        if ahead and command.name in ("del", "unlink"):
            self._foreseen = [([words[0], key], int(self._db[key].exists)) for key in ahead]
        self._ahead.note(reply)
        return reply

    def _call_keyless(self, name: bytes, args: Args) -> Reply:
        match name:
            case b"time":
                now = self._evaluator.now()
                return [b"%d" % now.timestamp(), b"%d" % now.microsecond]
            case b"select":
                self._db = self._db.databases[database(args[0])]
                return OK
            case b"publish" | b"spublish":
                check_names(args[:1])
                check_values(args)
                charge(sum(map(len, args)) + ELEMENT_BYTES)
                broker = self._evaluator.brokers[name]
                self._db.transaction.on_commit.append(
                    partial(broker.publish_without_waiting, *args)
                )
                return broker.own_receivers(args[0])
            case _:
                return args[0] if args else "PONG"
