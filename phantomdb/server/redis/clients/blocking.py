"""Commands that wait: each attempt is a job, and the client holds no lock between two.

A blocked command ends without effect once its client has gone. Locking a key costs a round of
consensus, so a read looks first whether a write would succeed.
"""

from collections.abc import Awaitable, Callable
from dataclasses import replace
from typing import cast

import trio

from phantomdb.server.redis.clients.jobs import job_of, run_alone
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
from phantomdb.server.redis.store.keyspace import Keyspace
from phantomdb.server.redis.store.runner import Key
from phantomdb.server.redis.store.tables import Kind

#: Takes whether the client has waited already. Returns a reply, or a missing one to wait on.
_Attempt = Callable[[bool], Awaitable[Reply]]


def may_block(command: Command[Keyspace], words: Args) -> bool:
    """Whether a command must run through `run_blocking`."""
    return "blocking" in command.flags and (command.group != "stream" or would_block(words))


async def run_blocking(client: Client, command: Command[Keyspace], words: Args) -> Reply:
    """Run a command until it has a reply, or until its timeout."""
    if client.has_ended:
        return NULL_ARRAY
    return await (_read_streams if command.group == "stream" else _pop)(client, command, words)


async def _repeat(
    client: Client, keys: list[Key], patience_s: float, attempt: _Attempt, *, is_reader: bool
) -> Reply:
    deadline, has_waited = trio.current_time() + patience_s, False
    client.flush()
    try:
        with client.server.waiters.waiting(keys, is_reader=is_reader) as client.waiter:
            while not client.has_ended:
                reply = await attempt(has_waited)
                if reply is not None and not isinstance(reply, NullArray):
                    return reply
                await client.server.waiters.wait(client.waiter, deadline)
                has_waited = True
                if trio.current_time() >= deadline:
                    break
    finally:
        client.waiter = None
    return NULL_ARRAY


async def _pop(client: Client, command: Command[Keyspace], words: Args) -> Reply:
    pop = job_of(client, command, words, client.database)
    is_move = command.name in ("blmove", "brpoplpush")
    sources = list(pop.keys[:1] if is_move else pop.keys)
    exists = client.server.key_commands[b"exists"]
    look = job_of(client, exists, [b"exists", *(key for _, key in sources)], client.database)
    try:
        patience_s = timeout_s(words[1 if command.counted_at else -1])
    except ReplyError:
        return await run_alone(client, pop)  # The command knows which error comes first.

    async def pop_own_type(db: Keyspace, args: Args) -> Reply:
        """Pass over the keys that have got another type while the client was waiting."""
        kind = Kind.LIST if command.group == "list" else Kind.ZSET
        key = next((key for _, key in sources if db[key].kind is kind), None)
        if key is None:
            return None
        if command.counted_at:
            return await command.run(db, [args[0], b"1", key, *args[2 + len(sources) :]])
        return await command.run(db, args if is_move else [key, args[-1]])

    again = job_of(client, replace(command, run=pop_own_type), words, client.database)

    async def attempt(has_waited: bool) -> Reply:  # noqa: FBT001 - as `_Attempt` has it
        # The first attempt validates the options.
        has_options = not has_waited and (is_move or bool(command.counted_at))
        if has_options or (await run_alone(client, look) != 0 and not client.has_ended):
            return await run_alone(client, again if has_waited else pop)
        return None

    return await _repeat(client, sources, patience_s, attempt, is_reader=False)


async def _read_streams(client: Client, command: Command[Keyspace], words: Args) -> Reply:
    reading = ReadArguments.parse(command.name, words[1:])

    async def look(function: Callable[[Keyspace, ReadArguments], Awaitable[Reply]]) -> Reply:
        looking = replace(command, flags=frozenset([READ]), run=lambda db, _: function(db, reading))
        return await run_alone(client, job_of(client, looking, words, client.database))

    if not command.writes and b"$" in reading.ids:
        if isinstance(ids := await look(last_ids), ReplyError):
            return ids
        words = [*words[: -len(reading.ids)], *cast("Args", ids)]
    read = job_of(client, command, words, client.database)

    async def attempt(has_waited: bool) -> Reply:  # noqa: FBT001 - as `_Attempt` has it
        if has_waited and command.writes:
            found = await look(has_undelivered)
            if found is not True or client.has_ended:
                return found if isinstance(found, ReplyError) else None
        reply = await run_alone(client, read)
        is_other_type = isinstance(reply, ReplyError) and reply.text.startswith(b"WRONGTYPE")
        return None if has_waited and is_other_type else reply

    return await _repeat(client, list(read.keys), reading.timeout_s or 0, attempt, is_reader=True)
