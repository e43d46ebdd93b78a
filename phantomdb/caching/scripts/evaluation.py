"""EVAL and its relatives. `redis.call` runs the same functions as a client's command does.

As in Redis, the writes before a script's error stay. Those of a script that exceeds a limit do not.
"""

import logging
from collections.abc import Callable
from datetime import datetime
from functools import partial

import trio

from phantomdb.caching.broker import Broker
from phantomdb.caching.commands.arguments import check_fields, check_values, database, integer
from phantomdb.caching.commands.execute import COMMANDS, execute, out_of_memory
from phantomdb.caching.commands.table import NO_KEY, READ, WRITE, Args, Table
from phantomdb.caching.replies import OK, RESP2, RESP3, Reply, ReplyError, shown
from phantomdb.caching.scripts.interpreter import Interpreter, Value
from phantomdb.caching.scripts.library import Library, sha1_of
from phantomdb.caching.scripts.values import (
    ScriptError,
    decode_json,
    encode_json,
    to_lua,
    to_reply,
    word,
)
from phantomdb.caching.store.keyspace import Keyspace

logger = logging.getLogger(__name__)

#: A script lets other tasks run at its first command after this time.
_SLICE_S = 0.002
#: The commands without keys that scripts may call, with the least and most words.
_KEYLESS = {
    b"ping": (1, 2),
    b"echo": (2, 2),
    b"time": (1, 1),
    b"select": (2, 2),
    b"publish": (3, 3),
}
_FORBIDDEN = frozenset(
    b"auth client config discard eval eval_ro evalsha evalsha_ro exec hello multi psubscribe "
    b"punsubscribe quit reset role script subscribe unsubscribe unwatch wait watch".split()
)
_WARNING = 3


class Evaluator:
    """The commands that run scripts."""

    def __init__(self, library: Library, broker: Broker, now: Callable[[], datetime]) -> None:
        self._library = library
        self.broker = broker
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
        with self._library.interpreter() as interpreter:
            interpreter.start(body, rest[:count], rest[count:])
            return await _Run(self, db, may_write=not command.endswith("_ro")).run(
                interpreter, sha1
            )


class _Run:
    """One run of a script."""

    def __init__(self, evaluator: Evaluator, db: Keyspace, *, may_write: bool) -> None:
        self._evaluator = evaluator
        self._db = db
        self._may_write = may_write
        self._has_written = False
        self._protocol = RESP2

    async def run(self, interpreter: Interpreter, sha1: str) -> Reply:
        paused_at = trio.current_time()
        state, first, second = interpreter.resume()
        while state == b"suspended":
            assert isinstance(second, dict), "the sandbox yields a table of arguments"
            count = second[b"n"]
            assert isinstance(count, int), "the sandbox counts the arguments"
            is_ok, result = await self._answer(first, [second.get(at + 1) for at in range(count)])
            if trio.current_time() > paused_at + _SLICE_S:
                await trio.lowlevel.checkpoint()
                paused_at = trio.current_time()
            state, first, second = interpreter.resume(result, is_ok=is_ok)
        if state == b"dead":
            return to_reply(first)
        match first:
            case {b"err": bytes() as text}:
                pass
            case bytes() | int() | float() if not isinstance(first, bool):
                text = b"ERR " + word(first)
            case _:
                text = b"ERR unknown error"
        return ReplyError(
            b"%b script: %b, on @user_script:%b." % (text, sha1.encode(), word(second))
        )

    async def _answer(self, request: Value, arguments: list[Value]) -> tuple[bool, Value]:
        """Return whether a request succeeded, and its result or its error."""
        try:
            if request in (b"call", b"pcall"):
                reply = await self._call([word(argument) for argument in arguments])
            else:
                return True, self._compute(request, arguments)
        except ReplyError as error:
            reply = error
        except ScriptError as error:
            return False, str(error).encode(errors="replace")
        is_ok = request == b"pcall" or not isinstance(reply, ReplyError)
        return is_ok, to_lua(reply, self._protocol)

    def _compute(self, request: Value, arguments: list[Value]) -> Value:
        match request, arguments:
            case b"encode", [value]:
                return encode_json(value)
            case b"decode", [bytes() | int() | float() as text]:
                return decode_json(word(text))
            case b"sha1hex", [text]:
                return sha1_of(word(text)).encode()
            case b"setresp", [int() as protocol] if protocol in (RESP2, RESP3):
                self._protocol = protocol
            case b"log", [int() as level, _, *_]:
                message = shown(b" ".join(map(word, arguments[1:9])), 1_024)
                logger.log(
                    logging.INFO if level >= _WARNING else logging.DEBUG, "script: %r", message
                )
            case _:
                raise ScriptError("wrong number or type of arguments")
        return None

    async def _call(self, words: Args) -> Reply:
        if not words:
            raise ReplyError("ERR Please specify at least one argument for this redis lib call")
        name = words[0].lower()
        command = COMMANDS.get(name) or COMMANDS.get(b"|".join(words[:2]).lower())
        if name in _FORBIDDEN or (command and "blocking" in command.flags):
            raise ReplyError("ERR This Redis command is not allowed from script")
        wrong_count = ReplyError("ERR Wrong number of args calling Redis command from script")
        if name in _KEYLESS:
            least, most = _KEYLESS[name]
            if not least <= len(words) <= most:
                raise wrong_count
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
        return await execute(self._db, command, words)

    def _call_keyless(self, name: bytes, args: Args) -> Reply:
        match name:
            case b"time":
                now = self._evaluator.now()
                return [b"%d" % now.timestamp(), b"%d" % now.microsecond]
            case b"select":
                self._db = self._db.databases[database(args[0])]
                return OK
            case b"publish":
                check_fields(args[0], [])
                check_values(args)
                broker = self._evaluator.broker
                self._db.transaction.on_commit.append(
                    partial(broker.publish_without_waiting, *args)
                )
                return broker.own_receivers(args[0])
            case _:
                return args[0] if args else "PONG"
