"""Runs a connection's commands in order, after the checks that Redis makes before each."""

from phantomdb.server.redis.clients import (
    connection,
    failover,
    functions,
    multi,
    pubsub,
    server,
    tracking,
)
from phantomdb.server.redis.clients.blocking import may_block, run_blocking
from phantomdb.server.redis.clients.connection import NO_AUTH
from phantomdb.server.redis.clients.jobs import job_of, run_some
from phantomdb.server.redis.clients.logins import roles_for
from phantomdb.server.redis.clients.state import Client, Server
from phantomdb.server.redis.commands.execute import out_of_memory
from phantomdb.server.redis.commands.table import Args, Command, wrong_arity
from phantomdb.server.redis.limits import ARGUMENTS_MAX
from phantomdb.server.redis.replies import RESP2, Reply, ReplyError, printable
from phantomdb.server.redis.store.job import Job
from phantomdb.server.redis.store.keyspace import Keyspace
from phantomdb.server.redis.store.lanes import BATCH_MAX
from phantomdb.server.redis.store.transaction import Access

_TABLES = (
    *(connection.TABLE, failover.TABLE, multi.TABLE, pubsub.TABLE),
    *(server.TABLE, server.SCRIPT_TABLE, functions.TABLE, tracking.TABLE),
)
COMMANDS = {name: command for table in _TABLES for name, command in table.commands.items()}

#: The commands that have subcommands.
_CONTAINERS = frozenset(
    b"client cluster command config function memory object pubsub "
    b"script sentinel xgroup xinfo".split()
)
_WHILE_SUBSCRIBED = frozenset(
    {"ping", "quit", "reset"}
    | {f"{kind}{verb}" for kind in ("", "p", "s") for verb in ("subscribe", "unsubscribe")}
)
_ECHOED_MAX = 128
#: The words of a command that `lone_job` takes, since its caller cannot pause.
_LONE_WORDS_MAX = 64


def lone_job(client: Client, batch: list[Args]) -> Job | None:
    """Return the job of a batch that is one command on keys, if it plainly passes all checks."""
    words, services = batch[0], client.server
    if len(batch) > 1 or len(words) > _LONE_WORDS_MAX or client.is_closing or not client.is_plain:
        return None
    command = services.key_commands.get(words[0].lower())
    if command is None or "|" in command.name or "blocking" in command.flags:
        return None
    if client.login is None or services.store.is_full or not command.accepts(words):
        return None
    if (roles := roles_for(command.group, command.flags)) and not client.login.is_member(*roles):
        return None
    services.store.counts.commands += 1
    client.last_command = command.name
    return job_of(client, command, words, client.database)


async def run_batch(client: Client, batch: list[Args]) -> None:
    """Run commands and buffer their replies. Consecutive ones on keys share a transaction."""
    jobs: list[Job] = []
    for words in batch:
        await client.server.budget.wait()
        if client.is_closing:
            break
        client.server.store.counts.commands += 1
        await _dispatch(client, words, jobs)
        if client.tracker and client.queue is None and words[0].lower() != b"client":
            client.tracker.has_exception = False
        if len(jobs) >= BATCH_MAX:
            await _finish(client, jobs)
    await _finish(client, jobs)

    # A client must not find in its cache a value that it has just replaced.
    if client.tracker and client.tracker.needs_round:
        client.tracker.needs_round = False
        await client.server.invalidator.catch_up()


async def _dispatch(client: Client, words: Args, jobs: list[Job]) -> None:
    reply: Reply
    try:
        command = _look_up(client.server, words)
        client.last_command = command.name
        await _admit(client, command)
        if client.queue is not None and command.name not in multi.NOT_QUEUED:
            await write_reply(client, multi.enqueue(client.queue, command, words))
            return
    except ReplyError as error:
        await _finish(client, jobs)
        await write_reply(client, _refuse(client, words, error))
        return
    name = command.name.encode()
    on_keys = client.server.key_commands.get(name)
    if on_keys is not None and not may_block(on_keys, words):
        job = job_of(client, on_keys, words, client.database)
        is_alone = not _can_share(client, job)
        if is_alone:
            await _finish(client, jobs)
        jobs.append(job)
        if is_alone:
            await _finish(client, jobs)
        return
    await _finish(client, jobs)
    if on_keys is not None:
        reply = await run_blocking(client, on_keys, words)
        if client.tracker and on_keys.writes:
            keys = [(client.database, key) for key in on_keys.keys(words)]
            client.server.invalidator.on_own_write(client.tracker, keys)
    else:
        reply = await multi.run_command(
            client, COMMANDS[name], words, client.new_budget(writes=False)
        )
    await write_reply(client, reply)


def _can_share(client: Client, job: Job) -> bool:
    """Whether a job's keys are all loaded at the start, so that it keeps its place in the order."""
    bindings = client.server.store.bindings
    has_rows = bool(bindings.bound) and any(bindings.is_bound(*key) for key in job.keys)
    return bool(job.keys) and job.access is not Access.SNAPSHOT and not has_rows


async def _finish(client: Client, jobs: list[Job]) -> None:
    at_once = len(jobs)
    while jobs:
        # After a budget was spent, smaller groups keep the repeated work linear.
        at_once = await run_some(client, jobs[:at_once])
        for job in jobs[:at_once]:
            await write_reply(client, job.reply)
        del jobs[:at_once]


async def write_reply(client: Client, reply: Reply) -> None:
    """Buffer a command's reply."""
    client.server.store.counts.errors += isinstance(reply, ReplyError)
    await client.write(reply)


def _look_up(services: Server, words: Args) -> Command[Keyspace] | Command[Client]:
    first = words[0].lower()
    name = first + b"|" + words[1].lower() if first in _CONTAINERS and words[1:] else first
    command = None if b"|" in first else services.key_commands.get(name) or COMMANDS.get(name)
    if command is None and first in _CONTAINERS:
        if not words[1:]:
            raise wrong_arity(first.decode())
        hint = f"Try {first.decode().upper()} HELP."
        raise ReplyError(f"ERR unknown subcommand '{printable(words[1])}'. {hint}")
    if command is None:
        echoed = ""
        for word in words[1:_ECHOED_MAX]:
            if len(echoed) < _ECHOED_MAX:
                echoed += f"'{printable(word, _ECHOED_MAX - len(echoed))}' "
        raise ReplyError(
            f"ERR unknown command '{printable(words[0])}', with args beginning with: {echoed}"
        )
    if not command.accepts(words):
        raise wrong_arity(command.name)
    if len(words) > ARGUMENTS_MAX:
        raise ReplyError(f"ERR a command may have at most {ARGUMENTS_MAX} arguments")
    return command


async def _admit(client: Client, command: Command[Keyspace] | Command[Client]) -> None:
    if client.login is None:
        if NO_AUTH not in command.flags:
            raise ReplyError("NOAUTH Authentication required.")
    elif roles := roles_for(command.group, command.flags):
        await client.require(command.name, *roles)
    if client.server.store.is_full and "denyoom" in command.flags:
        raise out_of_memory()
    if client.subscriptions and client.protocol == RESP2 and command.name not in _WHILE_SUBSCRIBED:
        raise ReplyError(
            f"ERR Can't execute '{command.name}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / "
            "QUIT / RESET are allowed in this context"
        )


def _refuse(client: Client, words: Args, error: ReplyError) -> ReplyError:
    """Return the reply to a refused command, which also fails an open transaction."""
    if words[0].lower() == b"exec":
        client.queue, client.watched = None, {}
        why = error.text.removeprefix(b"ERR ")
        return ReplyError(b"EXECABORT Transaction discarded because of: " + why)
    if client.queue is not None:
        client.queue.has_failed = True
        client.queue.commands.clear()
    return error
