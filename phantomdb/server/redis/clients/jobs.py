"""Turns a client's commands on keys into jobs."""

from collections.abc import Sequence
from functools import partial

from phantomdb.server.redis.clients.state import Client
from phantomdb.server.redis.commands.execute import execute
from phantomdb.server.redis.commands.prefetch import expected_fields
from phantomdb.server.redis.commands.table import Args, Command
from phantomdb.server.redis.replies import Reply
from phantomdb.server.redis.reply_sizes import charged
from phantomdb.server.redis.store.keyspace import Databases, Keyspace
from phantomdb.server.redis.store.runner import Job
from phantomdb.server.redis.store.transaction import Access


def job_of(client: Client, command: Command[Keyspace], words: Args, number: int) -> Job:
    """Return the job of one command on the database `number`."""

    async def run(databases: Databases) -> Reply:
        databases.caller = client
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
    budget = client.new_budget(writes=Access.WRITE in [job.access for job in jobs])
    return await client.server.runner.run(client.role, jobs, budget)
