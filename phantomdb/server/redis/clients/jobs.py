"""Turns a client's commands on keys into jobs, and repeats a blocking one until it succeeds."""

from collections.abc import Sequence
from functools import partial

import trio

from phantomdb.server.redis.clients.state import Client
from phantomdb.server.redis.commands.arguments import timeout_s
from phantomdb.server.redis.commands.execute import execute
from phantomdb.server.redis.commands.prefetch import expected_fields
from phantomdb.server.redis.commands.table import Args, Command
from phantomdb.server.redis.replies import NULL_ARRAY, NullArray, Reply, ReplyError
from phantomdb.server.redis.reply_sizes import charged
from phantomdb.server.redis.store.keyspace import Databases, Keyspace
from phantomdb.server.redis.store.runner import Job
from phantomdb.server.redis.store.tables import KEYS_ROLE
from phantomdb.server.redis.store.transaction import Access


def job_of(client: Client, command: Command[Keyspace], words: Args, number: int) -> Job:
    """Return the job of one command on the database `number`."""

    async def run(databases: Databases) -> Reply:
        if command.group == "scripting":
            databases.authorize_publish = partial(client.require, "publish", KEYS_ROLE)
        return await charged(await execute(databases[number], command, words))

    reading = Access.SNAPSHOT if command.group == "scripting" else Access.READ
    keys = [(number, key) for key in command.keys(words)]
    expects = partial(expected_fields, command.name, words)
    return Job(command.name, Access.WRITE if command.writes else reading, keys, run, expects)


async def run_alone(client: Client, job: Job) -> Reply:
    """Run a job, and return its reply."""
    await run_some(client, [job])
    return job.reply


async def run_some(client: Client, jobs: Sequence[Job]) -> int:
    """Run as many jobs as one budget allows, and return their number."""
    budget = client.new_budget(writes=any(job.access is Access.WRITE for job in jobs))
    return await client.server.runner.run(client.role, jobs, budget)


async def run_blocking(client: Client, command: Command[Keyspace], words: Args) -> Reply:
    """Run a blocking pop. It ends without popping once the client has gone."""
    if client.has_ended:
        return NULL_ARRAY
    pop = job_of(client, command, words, client.database)
    is_move = command.name in ("blmove", "brpoplpush")
    sources = pop.keys[:1] if is_move else pop.keys
    # Locking missing keys costs a round of consensus, so a read comes first.
    exists = client.server.key_commands[b"exists"]
    look = job_of(client, exists, [b"exists", *(key for _, key in sources)], client.database)
    try:
        deadline = trio.current_time() + timeout_s(words[1 if command.counted_at else -1])
    except ReplyError:
        return await run_alone(client, pop)  # The command knows which error comes first.
    has_options = is_move or bool(command.counted_at)
    client.flush()
    try:
        with client.server.waiters.waiting(sources) as client.waiter:
            while not client.has_ended:
                if has_options or (await run_alone(client, look) != 0 and not client.has_ended):
                    has_options = False  # The first attempt validates them.
                    reply = await run_alone(client, pop)
                    if reply is not None and not isinstance(reply, NullArray):
                        return reply
                await client.server.waiters.wait(client.waiter, deadline)
                if trio.current_time() >= deadline:
                    break
    finally:
        client.waiter = None
    return NULL_ARRAY
