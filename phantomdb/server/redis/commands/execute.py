"""Runs one command on keys within a transaction, for a client or a script."""

from phantomdb.server.redis.commands import (
    bitmaps,
    hashes,
    hyperloglog,
    keys,
    lists,
    rows,
    sets,
    sort,
    strings,
)
from phantomdb.server.redis.commands.arguments import check_string
from phantomdb.server.redis.commands.dumps import values
from phantomdb.server.redis.commands.geo import nearby, places
from phantomdb.server.redis.commands.sorted_sets import algebra, members, ranges
from phantomdb.server.redis.commands.streams import entries, groups, pending, reading
from phantomdb.server.redis.commands.table import Args, Command, wrong_arity
from phantomdb.server.redis.replies import OK, Reply, ReplyError
from phantomdb.server.redis.store.keyspace import Keyspace
from phantomdb.server.redis.store.transaction import Access, Restart

_MODULES = (
    *(strings, bitmaps, hyperloglog, keys, sort, hashes, lists, sets),
    *(members, ranges, algebra, entries, groups, pending, reading),
    *(places, nearby, values),
)
COMMANDS = {name: command for module in _MODULES for name, command in module.TABLE.commands.items()}
_ONE_WORD: dict[bytes, Command[Keyspace]] = {
    name: command for name, command in COMMANDS.items() if b"|" not in name
}

#: Commands that treat each of their keys alike, so that bound and other keys can be mixed.
_FOR_EACH_KEY = ("mget", "mset", "exists", "touch", "del", "unlink")
#: The groups of commands that create no collection.
_ON_STRINGS = ("string", "bitmap", "hyperloglog", "keyspace")


def out_of_memory() -> ReplyError:
    """Return the error for a write beyond `maxmemory`."""
    return ReplyError("OOM command not allowed when used memory > 'maxmemory'.")


def command_of(words: Args) -> Command[Keyspace] | None:
    """Return the command on keys that some words start with."""
    if command := _ONE_WORD.get(words[0].lower()):
        return command
    return None if b"|" in words[0] else COMMANDS.get(b"|".join(words[:2]).lower())


async def execute(db: Keyspace, command: Command[Keyspace], words: Args, named: Args) -> Reply:
    """Return the reply, which may be an error, to a command whose keys are `named`.

    A `PhantomError` ends the transaction.
    """
    await db.pacer.pause()
    bindings = db.store.bindings
    try:
        if bindings.bound and any(bindings.is_bound(db.number, key) for key in named):
            return await _with_rows(db, command, words)
        return await _on_keys(db, command, named, words[1:])
    except ReplyError as error:
        return error


async def _on_keys(db: Keyspace, command: Command[Keyspace], named: Args, args: Args) -> Reply:
    store = db.store
    bindings = store.bindings
    followed = _followed(db, named) if bindings.followed else ()
    if followed and command.writes and command.group not in _ON_STRINGS:
        raise ReplyError("ERR a key that follows a table can only hold a string")
    if len(named) != 1 or named[0] not in db.entries:
        await db.load(named)
    if not command.writes or command.name == "getex":
        hits = 0
        for key in named:
            hits += db.entries[key].exists
        store.counts.hits += hits
        store.counts.misses += len(named) - hits
        for key in followed:
            if not db[key].exists:
                await bindings.on_miss(db[key], db.databases.caller.number)
    elif "new" in store.published_events:
        db.absent = {key for key in named if not db[key].exists}
    try:
        reply = await command.run(db, args)
    except ReplyError as error:
        reply = error
    await db.end_command()
    for key in followed:
        if db[key].exists and db[key].follows is None:
            is_kept = await bindings.accept_fill(db[key], db.databases.caller.number)
            store.counts.dropped_fills += not is_kept
    if store.touch is not None:
        store.touch([db[key].id for key in named if db[key].exists])
    return reply


def _followed(db: Keyspace, named: Args) -> Args:
    return [key for key in named if db.store.bindings.is_followed(db.number, key)]


async def _with_rows(db: Keyspace, command: Command[Keyspace], words: Args) -> Reply:
    name, args = command.name, words[1:]
    if name not in _FOR_EACH_KEY:
        [reply] = await rows.run(db, name, [args])
        return reply
    step = command.positions[2]
    if len(args) % step:
        raise wrong_arity(name)
    calls = [args[at : at + step] for at in range(0, len(args), step)]
    is_bound = [db.store.bindings.is_bound(db.number, call[0]) for call in calls]
    others = [call for call, bound in zip(calls, is_bound, strict=True) if not bound]
    if others and db.transaction.access is Access.READ:
        raise Restart(Access.SNAPSHOT)
    # After these two, the other keys cannot fail any more.
    await db.load(call[0] for call in others)
    check_string(max(map(len, args)))
    of_rows = await rows.run(db, name, [call for call, b in zip(calls, is_bound, strict=True) if b])
    of_others = [await _on_keys(db, command, call[:1], call) for call in others]
    if name == "mget":
        rest = (other[0] for other in of_others if isinstance(other, list))
        of_row = iter(of_rows)
        return [next(of_row if bound else rest) for bound in is_bound]
    return OK if name == "mset" else (of_rows + of_others).count(1)
