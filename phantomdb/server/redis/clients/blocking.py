"""Commands that wait: each attempt is a job, and the client holds no lock between two.

A blocked command ends without effect once its client has gone. Locking a key costs a round of
consensus, so a read looks first whether a write would succeed. While the client waits, a writer
on this node may run the command for it (`store/handoff.py`).
"""

from collections.abc import Awaitable, Callable
from dataclasses import replace
from typing import cast

import trio

from phantomdb.server.redis.clients.jobs import CommandJob, run_alone
from phantomdb.server.redis.clients.state import Client
from phantomdb.server.redis.commands.arguments import timeout_s
from phantomdb.server.redis.commands.streams.reading import (
    ReadArguments,
    has_undelivered,
    last_ids,
    would_block,
)
from phantomdb.server.redis.commands.table import READ, Args, Command
from phantomdb.server.redis.replies import NULL_ARRAY, NullArray, Reply, ReplyError
from phantomdb.server.redis.store.job import Job
from phantomdb.server.redis.store.keyspace import Databases, Keyspace
from phantomdb.server.redis.store.tables import KeyKind
from phantomdb.server.redis.store.waiters import Waiter

#: Returns a reply, or a missing one to wait on.
type _Attempt = Callable[[], Awaitable[Reply]]


def may_block(command: Command[Keyspace], words: Args) -> bool:
    """Whether a command must run through `run_blocking`."""
    return "blocking" in command.flags and (command.group != "stream" or would_block(words))


async def run_blocking(client: Client, command: Command[Keyspace], words: Args) -> Reply:
    """Run a command until it has a reply, or until its timeout."""
    if client.has_ended:
        return NULL_ARRAY
    return await (_read_streams if command.group == "stream" else _pop)(client, command, words)


async def _repeat(client: Client, waiter: Waiter, patience_s: float, attempt: _Attempt) -> Reply:
    deadline = trio.current_time() + patience_s
    client.flush()
    client.waiter = waiter
    try:
        with client.server.waiters.waiting(waiter):
            while not client.has_ended and waiter.reply is None:
                reply = _unless_missing(await attempt())
                await waiter.settle()
                if reply is not None and waiter.reply is None:
                    return reply
                await client.server.waiters.wait(waiter, deadline)
                if trio.current_time() >= deadline:
                    break
    finally:
        client.waiter = None
    return NULL_ARRAY if waiter.reply is None else waiter.reply


async def _write(client: Client, waiter: Waiter, job: Job) -> Reply:
    """Run a client's own attempt, unless a writer has served it."""
    await waiter.settle()
    if waiter.reply is not None or client.has_ended:
        return None
    waiter.is_writing = True
    try:
        return await run_alone(client, job)
    finally:
        waiter.is_writing = False


def _unless_missing(reply: Reply) -> Reply:
    return None if isinstance(reply, NullArray) else reply


async def _pop(client: Client, command: Command[Keyspace], words: Args) -> Reply:
    pop = CommandJob(client, command, words, client.database)
    is_move = command.name in ("blmove", "brpoplpush")
    sources = list(pop.keys[:1] if is_move else pop.keys)
    exists = client.server.key_commands[b"exists"]
    look = CommandJob(client, exists, [b"exists", *(key for _, key in sources)], client.database)
    try:
        patience_s = timeout_s(words[1 if command.counted_at else -1])
    except ReplyError:
        return await run_alone(client, pop)  # The command knows which error comes first.

    kind = KeyKind.LIST if command.group == "list" else KeyKind.ZSET

    async def pop_from(databases: Databases, key: bytes) -> Reply:
        """Pass over a key that has got another type while the client was waiting."""
        if databases[client.database][key].kind is not kind:
            return None
        if command.counted_at:
            narrowed = [*words[:2], b"1", key, *words[3 + len(sources) :]]
        else:
            narrowed = words if is_move else [words[0], key, words[-1]]
        return await CommandJob(client, command, narrowed, client.database).run(databases)

    async def pop_from_any(db: Keyspace, _args: Args) -> Reply:
        key = next((key for _, key in sources if db[key].kind is kind), None)
        return None if key is None else await pop_from(db.databases, key)

    again = CommandJob(client, replace(command, run=pop_from_any), words, client.database)
    waiter = Waiter(client.role, sources, kind, pop_from)

    async def attempt() -> Reply:
        # The first attempt validates the options.
        has_options = not waiter.is_blocked and (is_move or bool(command.counted_at))
        if has_options or await run_alone(client, look) != 0:
            return await _write(client, waiter, again if waiter.is_blocked else pop)
        return None

    return await _repeat(client, waiter, patience_s, attempt)


async def _read_streams(client: Client, command: Command[Keyspace], words: Args) -> Reply:
    reading = ReadArguments.parse(command.name, words[1:])

    async def look(function: Callable[[Keyspace, ReadArguments], Awaitable[Reply]]) -> Reply:
        looking = replace(command, flags=frozenset([READ]), run=lambda db, _: function(db, reading))
        return await run_alone(client, CommandJob(client, looking, words, client.database))

    if not command.writes and b"$" in reading.ids:
        if isinstance(ids := await look(last_ids), ReplyError):
            return ids
        words = [*words[: -len(reading.ids)], *cast("Args", ids)]
    read = CommandJob(client, command, words, client.database)

    count = len(reading.keys)

    async def read_from(databases: Databases, key: bytes) -> Reply:
        db = databases[client.database]
        if command.writes:
            try:
                if not await has_undelivered(db, replace(reading, keys=[key])):
                    return None
            except ReplyError as error:
                return error
        elif db[key].kind is not KeyKind.STREAM:
            return None
        narrowed = [*words[: -2 * count], key, words[reading.keys.index(key) - count]]
        return _unless_missing(
            await CommandJob(client, command, narrowed, db.number).run(databases)
        )

    line = reading.group if command.writes else client
    waiter = Waiter(client.role, read.keys, line, read_from)

    async def attempt() -> Reply:
        if waiter.is_blocked and command.writes:
            found = await look(has_undelivered)
            if found is not True:
                return found if isinstance(found, ReplyError) else None
        reply = await (_write(client, waiter, read) if command.writes else run_alone(client, read))
        is_other_type = isinstance(reply, ReplyError) and reply.text.startswith(b"WRONGTYPE")
        return None if waiter.is_blocked and is_other_type else reply

    return await _repeat(client, waiter, reading.timeout_s or 0, attempt)
