"""Turns a client's commands on keys into jobs."""

from collections.abc import Sequence

from phantomdb.server.redis.clients.state import Client
from phantomdb.server.redis.commands.execute import execute
from phantomdb.server.redis.commands.prefetch import expected_fields
from phantomdb.server.redis.commands.table import Args, Command
from phantomdb.server.redis.replies import Reply
from phantomdb.server.redis.reply_sizes import charged
from phantomdb.server.redis.scripts.evaluation import ScriptJob
from phantomdb.server.redis.store.entry import Entry
from phantomdb.server.redis.store.job import Job, SingleJob
from phantomdb.server.redis.store.keyspace import Databases, Keyspace
from phantomdb.server.redis.store.transaction import Access


class CommandJob(SingleJob):
    """One command on the database `number`, other than a script."""

    def __init__(
        self, client: Client, command: Command[Keyspace], words: Args, number: int
    ) -> None:
        self._client = client
        self._command = command
        self._words = words
        self._number = number
        self._named = command.keys(words)
        access = Access.WRITE if command.writes else Access.READ
        super().__init__(command.name, access, [(number, key) for key in self._named])

    def expected_fields(self, entry: Entry, earlier: int, /) -> list[bytes]:
        """Predict the fields from the command's words."""
        return expected_fields(self.name, self._words, entry, earlier)

    async def run(self, databases: Databases) -> Reply:
        """Return the command's reply."""
        databases.caller = self._client
        db = databases[self._number]
        return await charged(await execute(db, self._command, self._words, self._named))


def job_of(client: Client, command: Command[Keyspace], words: Args, number: int) -> Job:
    """Return the job of any command on the database `number`, and track its keys."""
    job: Job
    if command.group == "scripting":
        job = ScriptJob(client.server.evaluator, client, command, words, number)
    else:
        job = CommandJob(client, command, words, number)
    tracker = client.tracker
    if tracker and command.writes:
        client.server.invalidator.on_own_write(tracker, () if job.has_scripts else job.keys)
    if tracker and tracker.is_tracking_reads and (job.has_scripts or not command.writes):
        client.server.invalidator.remember(tracker, job.keys)
    return job


async def run_alone(client: Client, job: Job) -> Reply:
    """Run a job, and return its reply."""
    await run_some(client, [job])
    return job.reply


async def run_some(client: Client, jobs: Sequence[Job]) -> int:
    """Run as many jobs as one budget allows, and return their number."""
    budget = client.new_budget(writes=Access.WRITE in [job.access for job in jobs])
    return await client.server.runner.run(client.role, jobs, budget)
