"""Lends a transaction's keys to a Lua process, and takes back its changes."""

from collections.abc import Container, Iterable

from phantomdb.core.pacing import Slices
from phantomdb.server.redis.scripts.messages import Changes, Conditions, Loan
from phantomdb.server.redis.store.keyspace import Databases, Key, Keyspace


def conditions_of(databases: Databases) -> Conditions:
    """Return the state that the commands of scripts depend on."""
    store = databases.store
    return Conditions(
        writes=databases.transaction.writes,
        is_full=store.is_full,
        tracks_uses=store.touch is not None,
        published_events=store.published_events,
        prefixes=(*store.bindings.bound, *store.bindings.followed),
    )


async def lend(db: Keyspace, keys: Iterable[bytes], awaited: Container[Key]) -> Loan:
    """Return copies of those keys that are loaded. `awaited` has the keys of blocked clients."""
    loan = Loan(db.number, db.now_ms, [], [])
    async for some in Slices(dict.fromkeys(keys)):
        for key in some:
            if entry := db.entries.get(key):
                loan.entries.append(await db.state_of(entry))
                if (db.number, key) in awaited:
                    loan.awaited.append(key)
    return loan


async def take_back(databases: Databases, changes: Changes) -> None:
    """Make the changes of scripts part of the transaction."""
    async for some in Slices(changes.entries):
        for number, state in some:
            entry = databases[number][state[0]]
            entry.restore(state)
            entry.is_changed = True
    for text, parameters in changes.statements:
        size_bytes = sum(len(parameter) for parameter in parameters if isinstance(parameter, bytes))
        await databases.transaction.write(text, parameters, size_bytes)
    databases.filled |= changes.filled
    databases.events += changes.events

    store = databases.store
    store.counts.hits += changes.hits
    store.counts.misses += changes.misses
    store.counts.bytes_written += changes.bytes_written
    if store.touch is not None:
        store.touch(changes.touched)
