"""MULTI, EXEC and WATCH. EXEC is one SQL transaction, which locks all of its keys first.

As in Redis, a command that fails leaves the others standing. Queued commands that touch no key,
such as PUBLISH, run after the commit.
"""

import hashlib
from collections.abc import Sequence
from contextlib import suppress
from typing import cast

from phantomdb.base.budget import Budget, OverBudget, Spending, current
from phantomdb.base.errors import PhantomError
from phantomdb.core.pacing import Slices
from phantomdb.server.redis.clients.jobs import job_of, run_alone
from phantomdb.server.redis.clients.logins import ADMIN, roles_for
from phantomdb.server.redis.clients.pubsub import NO_MULTI
from phantomdb.server.redis.clients.state import Client, Queue, Version
from phantomdb.server.redis.commands.arguments import database
from phantomdb.server.redis.commands.rows import Row
from phantomdb.server.redis.commands.table import ALL_KEYS, NO_KEY, Args, Command, Table
from phantomdb.server.redis.limits import QUEUED_BYTES_MAX, QUEUED_MAX, WATCHED_MAX
from phantomdb.server.redis.replies import NULL_ARRAY, OK, Reply, ReplyError, from_budget, from_sql
from phantomdb.server.redis.reply_sizes import charged
from phantomdb.server.redis.store.job import FunctionJob, Job
from phantomdb.server.redis.store.keyspace import Databases, Key, Keyspace
from phantomdb.server.redis.store.transaction import Access

TABLE = Table[Client]("transaction", NO_KEY)
#: The commands that run at once inside MULTI.
NOT_QUEUED = frozenset({"multi", "exec", "discard", "watch", "quit", "reset"})
#: The name prefixes of keyless commands that only report, and so may be interrupted.
_REPORTS = (
    "client|info",
    "client|list",
    "command",
    "config|get",
    "function|dump",
    "function|list",
    "info",
    "pubsub|",
    "script|exists",
)


def enqueue(queue: Queue, command: Command[Keyspace] | Command[Client], words: Args) -> Reply:
    """Add a command to a transaction."""
    if NO_MULTI in command.flags:
        raise ReplyError("ERR Command not allowed inside a transaction")
    if queue.changes_functions and command.name.startswith("fcall"):
        raise ReplyError("ERR FCALL cannot follow a change of functions inside a transaction")
    queue.changes_functions |= command.name.startswith("function|") and ADMIN in command.flags
    queue.size_bytes += sum(map(len, words)) + len(words)
    if len(queue.commands) >= QUEUED_MAX or queue.size_bytes > QUEUED_BYTES_MAX:
        raise ReplyError(
            f"ERR a transaction may have {QUEUED_MAX} commands or {QUEUED_BYTES_MAX >> 20} MiB"
        )
    if not queue.has_failed:
        queue.commands.append((command, words))
    return "QUEUED"


async def run_command(
    client: Client, command: Command[Client], words: Args, budget: Budget
) -> Reply:
    """Run a command that touches no key, and return its reply, which may be an error."""
    try:
        if not command.name.startswith(_REPORTS):
            return await command.run(client, words[1:])
        with Spending(budget):
            budget.check_time()
            return await charged(await command.run(client, words[1:]))
    except OverBudget as error:
        return from_budget(error)
    except ReplyError as error:
        return error
    except PhantomError as error:
        return from_sql(error, command.name)


async def _version(databases: Databases, watched: Key) -> Version:
    number, key = watched
    db = databases[number]
    if db.store.bindings.is_bound(number, key):
        return await Row(db, key).as_json()
    await db.load([key])
    # An earlier job of the same transaction may have changed the key without writing it yet.
    if (entry := db[key]).is_changed:
        return None
    # An UPDATE in SQL need not change the version.
    return entry.version, entry.expires, hashlib.sha256(entry.value).digest()


@TABLE.add("multi", 1)
async def _multi(client: Client, _args: Args) -> Reply:
    if client.queue is not None:
        raise ReplyError("ERR MULTI calls can not be nested")
    client.queue = Queue()
    return OK


@TABLE.add("discard", 1)
async def _discard(client: Client, _args: Args) -> Reply:
    if client.queue is None:
        raise ReplyError("ERR DISCARD without MULTI")
    client.queue, client.watched = None, {}
    return OK


@TABLE.add("watch", -2, "", ALL_KEYS)
async def _watch(client: Client, args: Args) -> Reply:
    if client.queue is not None:
        raise ReplyError("ERR WATCH inside MULTI is not allowed")
    keys = [(client.database, key) for key in args]
    if len(client.watched.keys() | keys) > WATCHED_MAX:
        raise ReplyError(f"ERR a connection may watch at most {WATCHED_MAX} keys")
    versions: dict[Key, Version] = {}

    async def read(databases: Databases) -> Reply:
        async for some in Slices(keys):
            versions.update({key: await _version(databases, key) for key in some})
        return OK

    reply = await run_alone(client, FunctionJob("watch", Access.READ, keys, read))
    if reply == OK:
        client.watched = versions | client.watched
    return reply


@TABLE.add("unwatch", 1)
async def _unwatch(client: Client, _args: Args) -> Reply:
    client.watched = {}
    return OK


@TABLE.add("exec", 1)
async def _exec(client: Client, _args: Args) -> Reply:
    queue, watched = client.queue, client.watched
    if queue is None:
        raise ReplyError("ERR EXEC without MULTI")
    client.queue, client.watched = None, {}
    if queue.has_failed:
        raise ReplyError("EXECABORT Transaction discarded because of previous errors.")
    # A right may have been revoked since its command was queued.
    for command in {command.name: command for command, _ in queue.commands}.values():
        if roles := roles_for(command.group, command.flags):
            await client.require(command.name, *roles)
    jobs = await _jobs(client, queue)
    transaction = _transaction(list(jobs.values()), watched)
    outcome = await run_alone(client, transaction)
    if outcome != OK:
        return outcome
    replies: list[Reply] = []
    async for some in Slices(enumerate(queue.commands)):
        for at, (command, words) in some:
            if at in jobs:
                replies.append(jobs[at].reply)
            else:
                await client.server.budget.wait()
                other = cast("Command[Client]", command)
                replies.append(await run_command(client, other, words, transaction.budget))
    return replies


async def _jobs(client: Client, queue: Queue) -> dict[int, Job]:
    """Return the jobs of the commands on keys, by their positions."""
    number, jobs = client.database, {}
    async for some in Slices(enumerate(queue.commands)):
        for at, (command, words) in some:
            if on_keys := client.server.key_commands.get(command.name.encode()):
                jobs[at] = job_of(client, on_keys, words, number)
            elif command.name == "select":
                with suppress(ReplyError):
                    number = database(words[1])
            elif command.name == "script|load":
                # An EVALSHA may follow. The command runs again after the commit, for its reply.
                await client.server.budget.wait()
                with suppress(ReplyError):
                    await client.server.scripts.add(words[2])
    return jobs


def _transaction(jobs: Sequence[Job], watched: dict[Key, Version]) -> Job:
    async def run(databases: Databases) -> Reply:
        async for keys in Slices(watched):
            for key in keys:
                if await _version(databases, key) != watched[key]:
                    return NULL_ARRAY
        budget = current()
        assert budget is not None, "a job runs under its budget"
        for job in jobs:
            job.budget = budget
        at = 0
        while at < len(jobs):
            await databases[0].pacer.pause()
            at += await jobs[at].run_from(databases, jobs, at)
        return OK

    writes = any(job.access is Access.WRITE for job in jobs)
    keys = [*watched, *(key for job in jobs for key in job.keys)]
    whole = FunctionJob("exec", Access.WRITE if writes else Access.SNAPSHOT, keys, run)
    whole.has_scripts = any(job.has_scripts for job in jobs)
    return whole
