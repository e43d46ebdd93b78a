"""EVAL and FCALL. Consecutive scripts of a transaction go to a Lua process together."""

import logging
from collections.abc import Container, Sequence
from functools import partial

from phantomdb.base.budget import OverBudget, Spending, charge, check_time
from phantomdb.server.redis.broker import Broker
from phantomdb.server.redis.commands.arguments import integer
from phantomdb.server.redis.commands.execute import command_of, execute, out_of_memory
from phantomdb.server.redis.commands.table import NO_KEY, READ, WRITE, Args, Command, Table
from phantomdb.server.redis.limits import ELEMENT_BYTES, SCRIPT_MEMORY_BYTES_MAX, ScriptOverrun
from phantomdb.server.redis.replies import Reply, ReplyError
from phantomdb.server.redis.reply_sizes import size_of
from phantomdb.server.redis.scripts.flags import flags_of
from phantomdb.server.redis.scripts.lending import conditions_of, lend, take_back
from phantomdb.server.redis.scripts.library import Library
from phantomdb.server.redis.scripts.messages import (
    Answer,
    Borrow,
    Delegate,
    Finished,
    FromChild,
    Function,
    Log,
    Publish,
    Query,
    Run,
    Script,
)
from phantomdb.server.redis.scripts.processes import LuaProcess
from phantomdb.server.redis.store.job import Job
from phantomdb.server.redis.store.keyspace import Caller, Databases, Key, Keyspace, Store
from phantomdb.server.redis.store.tables import KEYS_ROLE
from phantomdb.server.redis.store.transaction import Access

logger = logging.getLogger("phantomdb.caching.scripts.evaluation")

TABLE = Table[Keyspace]("scripting", NO_KEY)
#: No further script joins a message once it has this many, or this many bytes of arguments.
_SCRIPTS_AT_ONCE = 64
_ARGUMENT_BYTES_AT_ONCE = 1 << 20
_WARNING = 3

#: The functions that a batch has looked up, by name, each with the code of its library.
type _Found = dict[bytes, tuple[Function, bytes]]


@TABLE.add("eval", -3, WRITE, counted_at=2)
@TABLE.add("evalsha", -3, WRITE, counted_at=2)
@TABLE.add("eval_ro", -3, READ, counted_at=2)
@TABLE.add("evalsha_ro", -3, READ, counted_at=2)
@TABLE.add("fcall", -3, WRITE, counted_at=2)
@TABLE.add("fcall_ro", -3, READ, counted_at=2)
async def _evaluate(_db: Keyspace, _args: Args) -> Reply:
    raise AssertionError("a script runs as a ScriptJob")


class ScriptJob(Job):
    """A command of `TABLE`."""

    has_scripts = True

    def __init__(
        self,
        evaluator: Evaluator,
        caller: Caller,
        command: Command[Keyspace],
        words: Args,
        number: int,
    ) -> None:
        access = Access.WRITE if command.writes else Access.SNAPSHOT
        super().__init__(command.name, access, [(number, key) for key in command.keys(words)])
        self._evaluator = evaluator
        self.caller = caller
        self._words = words
        self._number = number

    async def run_from(self, databases: Databases, jobs: Sequence[Job], at: int, /) -> int:
        """Run this script, and those that directly follow it."""
        scripts: dict[ScriptJob, Script] = {}
        found: _Found = {}
        size_bytes = 0
        for job in jobs[at : at + _SCRIPTS_AT_ONCE]:
            if not isinstance(job, ScriptJob) or size_bytes > _ARGUMENT_BYTES_AT_ONCE:
                break
            try:
                with Spending(job.budget):
                    check_time()
                    script = scripts[job] = await job.resolve(databases.store, found)
            except ReplyError as error:
                job.reply = error
                break
            except OverBudget as error:
                job.overrun = error
                raise
            size_bytes += sum(map(len, script.arguments)) + ELEMENT_BYTES * len(script.keys)
        return await self._evaluator.run(databases, scripts) if scripts else 1

    async def resolve(self, store: Store, found: _Found) -> Script:
        """Check the arguments, and find or store the script. Raises `ReplyError`."""
        if self.name.startswith("fcall"):
            return await self._resolve_function(store, found)
        given = self._words[1]
        keys, arguments = self._split(integer(self._words[2]))
        library = self._evaluator.library
        if self.name.startswith("evalsha"):
            body, name = await library.find(given), given.lower()
            if body is None:
                raise ReplyError("NOSCRIPT No matching script. Please use EVAL.")
        else:
            body, name = given, (await library.add(given)).encode()
        may_write = self._admit(store, flags_of(body))
        return Script(body, name, self._number, keys, arguments, may_write)

    async def _resolve_function(self, store: Store, found: _Found) -> Script:
        given = self._words[1]
        if given not in found:
            found[given] = await self._evaluator.library.registry.find(given)
        (name, _, flags), code = found[given]
        keys, arguments = self._split(integer(self._words[2], "Bad number of keys provided"))
        may_write = self._admit(store, flags)
        return Script(code, name, self._number, keys, arguments, may_write, is_function=True)

    def _admit(self, store: Store, flags: list[str] | None) -> bool:
        """Return whether a script may write. Raises `ReplyError` if its flags forbid the call."""
        if flags is None:
            return self.access is Access.WRITE
        may_write = "no-writes" not in flags
        if may_write and self.access is not Access.WRITE:
            raise ReplyError("ERR Can not execute a script with write flag using *_ro command.")
        if may_write and store.is_full and "allow-oom" not in flags:
            raise out_of_memory()
        return may_write

    def _split(self, count: int) -> tuple[Args, Args]:
        """Return the keys and the other arguments."""
        rest = self._words[3:]
        if count > len(rest):
            raise ReplyError("ERR Number of keys can't be greater than number of args")
        if count < 0:
            raise ReplyError("ERR Number of keys can't be negative")
        return rest[:count], rest[count:]


class Evaluator:
    """Sends scripts to a Lua process, and answers its requests."""

    def __init__(
        self, library: Library, brokers: dict[bytes, Broker], awaited: Container[Key]
    ) -> None:
        """`brokers` are by the command that publishes. `awaited` has blocked clients' keys."""
        self.library = library
        self._brokers = brokers
        self._awaited = awaited

    async def run(self, databases: Databases, scripts: dict[ScriptJob, Script]) -> int:
        """Run at least the first of some scripts, as `Job.run_from` does."""
        declared: dict[int, Args] = {}
        for script in scripts.values():
            declared.setdefault(script.database, []).extend(script.keys)
        loans = [
            await lend(databases[number], declared[number], self._awaited) for number in declared
        ]
        run = Run(list(scripts.values()), conditions_of(databases), loans)

        jobs = list(scripts)
        job = jobs[0]
        try:
            with await self.library.processes.acquire() as process:
                databases.store.counts.scripts += 1
                try:
                    finished = await self._converse(process, databases, jobs, run)
                finally:
                    job = jobs[process.position]
                    databases.store.counts.scripts += process.position
            await take_back(databases, finished.changes)
            for job, (reply, charged_bytes) in zip(jobs, finished.results, strict=False):
                job.reply = reply
                job.budget.charge(charged_bytes)
                job.budget.charge_reply(await size_of(reply))
        except OverBudget as error:
            job.overrun = error
            raise
        return len(finished.results)

    async def _converse(
        self, process: LuaProcess, databases: Databases, jobs: list[ScriptJob], run: Run
    ) -> Finished:
        message: Run | Answer = run
        while True:
            databases.store.counts.script_exchanges += 1
            await databases[0].pacer.pause()
            request = await process.ask(message)
            if isinstance(request, Finished):
                return request
            job = jobs[process.position]
            databases.caller = job.caller
            with Spending(job.budget):
                check_time()
                message = Answer(await self._answer(databases, request))

    async def _answer(self, databases: Databases, request: FromChild) -> object:
        match request:
            case Borrow(number, keys):
                await databases[number].load(keys)
                return tuple(await lend(databases[number], keys, self._awaited))
            case Query(statements):
                return [result.rows for result in await databases.transaction.run(statements)]
            case Delegate(number, words, changes):
                await take_back(databases, changes)
                return await _run_delegated(databases[number], words)
            case Publish():
                return await self._publish(databases, request)
            case Log(level, text):
                logger.log(logging.INFO if level >= _WARNING else logging.DEBUG, "script: %r", text)
        return None

    async def _publish(self, databases: Databases, request: Publish) -> Reply:
        command, channel, message, earlier_events = request
        databases.events += earlier_events
        try:
            await databases.caller.require(command.decode(), KEYS_ROLE)
        except ReplyError as error:
            return error
        charge(len(channel) + len(message) + ELEMENT_BYTES)
        broker = self._brokers[command]
        publish = partial(broker.publish_without_waiting, channel, message)
        databases.publish_after_events(publish)
        return broker.own_receivers(channel)


async def _run_delegated(db: Keyspace, words: Args) -> Reply:
    command = command_of(words)
    assert command is not None, "a Lua process delegates only commands on keys"
    reply = await execute(db, command, words, command.keys(words))
    if await size_of(reply) > SCRIPT_MEMORY_BYTES_MAX:
        raise ScriptOverrun(f"script exceeded {SCRIPT_MEMORY_BYTES_MAX >> 20} MiB of memory")
    return reply
