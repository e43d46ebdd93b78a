"""Runs one script in a Lua process. `redis.call` runs the functions that a client's command does.

As in Redis, the writes before a script's error stay. Those of a script that exceeds a limit do not.
"""

from collections.abc import Callable
from typing import cast

from phantomdb.core.pacing import run_blocking
from phantomdb.server.redis.commands.arguments import check_names, check_values, database
from phantomdb.server.redis.commands.execute import command_of, execute, out_of_memory
from phantomdb.server.redis.commands.streams.reading import would_block
from phantomdb.server.redis.commands.table import NO_KEY, Args, Command
from phantomdb.server.redis.replies import OK, RESP2, RESP3, Reply, ReplyError, printable
from phantomdb.server.redis.scripts.borrowed import BorrowedDatabases
from phantomdb.server.redis.scripts.functions import compute
from phantomdb.server.redis.scripts.interpreter import Interpreter, ScriptError, Value
from phantomdb.server.redis.scripts.messages import Delegate, Log, Publish, Script
from phantomdb.server.redis.scripts.read_ahead import ID_SOURCES, ReadAhead
from phantomdb.server.redis.scripts.values import error_text, to_lua, to_reply, word
from phantomdb.server.redis.store.keyspace import Keyspace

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
    b"wait watch fcall fcall_ro function".split()
)
#: The commands that reach keys which are not among their words, or are in another database.
_INDIRECT = ("sort", "sort_ro", "copy", "move")
_NOT_ALLOWED = "ERR This Redis command is not allowed from script"
_READ_ONLY = "ERR Write commands are not allowed from read-only scripts."
_WRONG_COUNT = "ERR Wrong number of args calling Redis command from script"


class ScriptRun:
    """One run of a script: the host of its interpreter."""

    def __init__(
        self,
        script: Script,
        following: list[Script],
        databases: BorrowedDatabases,
        on_command: Callable[[], None],
        wall_ns: Callable[[], int],
    ) -> None:
        """`on_command` raises an error if the script must end."""
        self._script = script
        self._databases = databases
        self._db = databases[script.database]
        self._on_command = on_command
        self._wall_ns = wall_ns
        self._protocol = RESP2
        self._has_written = False
        self._ahead = ReadAhead(databases, script, following)
        #: Whether the parent has run a command, which may have filled a key.
        self.has_delegated = False

    def run(self, interpreter: Interpreter) -> Reply:
        """Return the script's reply. Raises `OverBudget`."""
        script = self._script
        function = script.name if script.is_function else None
        try:
            value, line = interpreter.run(
                script.body, script.keys, script.arguments, self, function
            )
            return to_reply(value) if line is None else self._failure(value, line)
        except ReplyError as error:
            return error

    def call(self, arguments: tuple[Value, ...]) -> Value:
        """Run a command. Raises `ReplyError`."""
        self._on_command()
        reply = self._reply_to(
            [argument if type(argument) is bytes else word(argument) for argument in arguments]
        )
        if type(reply) is bytes or type(reply) is int:
            return reply
        if isinstance(reply, ReplyError):
            raise reply
        if reply:
            self._ahead.note(reply)
        return to_lua(reply, self._protocol)

    def compute(self, library: bytes, name: bytes, arguments: list[Value]) -> list[Value]:
        """Run a function of a library. Raises `ScriptError`."""
        match name, arguments:
            case b"setresp", [int() as protocol] if protocol in (RESP2, RESP3):
                self._protocol = protocol
            case b"log", [int() as level, _, *_]:
                self._on_command()
                try:
                    text = b" ".join(map(word, arguments[1:9]))
                except ReplyError as error:
                    raise ScriptError("wrong number or type of arguments") from error
                self._databases.ask(Log(level, printable(text, 1_024)))
            case _:
                return compute(library, name, arguments)
        return []

    def _reply_to(self, words: Args) -> Reply:
        if not words:
            raise ReplyError("ERR Please specify at least one argument for this redis lib call")
        command = command_of(words)
        if command is None:
            return self._call_keyless(words[0].lower(), words[1:])
        self._admit(command, words)

        keys = command.keys(words)
        if self._needs_parent(command, keys):
            self.has_delegated = True
            changes = run_blocking(self._databases.give_back())
            return cast("Reply", self._databases.ask(Delegate(self._db.number, words, changes)))
        if len(keys) == 1:
            entry = self._db.entries.get(keys[0])
            if entry is None:
                self._ahead.load(self._db, keys[0])
            elif entry.generation is not None:
                self._ahead.load_members(self._db, keys[0], command.name, words)
        reply = run_blocking(execute(self._db, command, words, keys))
        if command.name in ID_SOURCES:
            self._ahead.note_id(command.name, words, reply)
        return reply

    def _admit(self, command: Command[Keyspace], words: Args) -> None:
        is_blocking = "blocking" in command.flags and command.name not in ("blmpop", "bzmpop")
        if is_blocking and command.group != "stream":
            raise ReplyError(_NOT_ALLOWED)
        if not command.accepts(words):
            raise ReplyError(_WRONG_COUNT)
        if not self._script.may_write and (command.writes or command.name == "pfcount"):
            raise ReplyError(_READ_ONLY)
        if is_blocking and would_block(words):
            raise ReplyError(
                f"ERR {words[0].decode()} command is not allowed with BLOCK option from scripts"
            )
        if command.writes and not self._has_written:
            # A script that has begun to write may finish, as in Redis. One with flags, which a
            # library always has, was admitted as a whole.
            is_limited = self._db.store.is_full and not self._script.body.startswith(b"#!")
            if is_limited and "denyoom" in command.flags:
                raise out_of_memory()
            self._has_written = True

    def _needs_parent(self, command: Command[Keyspace], keys: Args) -> bool:
        """Whether a command is on a whole database, or may meet a key that belongs to a table."""
        if not keys:
            return command.positions == NO_KEY
        databases = self._databases
        return bool(databases.prefixes) and (
            command.name in _INDIRECT
            or any(databases.belongs_to_table(self._db.number, key) for key in keys)
        )

    def _call_keyless(self, name: bytes, args: Args) -> Reply:
        if name in _FORBIDDEN:
            raise ReplyError(_NOT_ALLOWED)
        if name not in _KEYLESS:
            raise ReplyError("ERR Unknown Redis command called from script")
        least, most = _KEYLESS[name]
        if not least <= 1 + len(args) <= most:
            raise ReplyError(_WRONG_COUNT)
        match name:
            case b"time":
                return [b"%d" % part for part in divmod(self._wall_ns() // 1_000, 1_000_000)]
            case b"select":
                self._db = self._databases[database(args[0])]
                return OK
            case b"publish" | b"spublish":
                if not self._script.may_write:
                    raise ReplyError(_READ_ONLY)
                check_names(args[:1])
                check_values(args)
                request = Publish(name, args[0], args[1], self._databases.take_events())
                return cast("Reply", self._databases.ask(request))
            case _:
                return args[0] if args else "PONG"

    def _failure(self, error: Value, line: int) -> ReplyError:
        source = b"user_function" if self._script.is_function else b"user_script"
        place = b"script: %b, on @%b:%d." % (self._script.name, source, line)
        return ReplyError(b"%b %b" % (error_text(error), place))
