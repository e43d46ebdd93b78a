"""The cost and the memory of tracking, with scripted changes."""

import trio

from phantomdb.server.redis.store.bindings import Bindings
from phantomdb.server.redis.tracking import invalidator
from phantomdb.server.redis.tracking.invalidator import Invalidator
from phantomdb.server.redis.tracking.tracker import TrackingOptions


class NoChanges:
    reads = 0

    def forget_position(self):
        pass

    async def read(self):
        self.reads += 1
        await trio.sleep(0.01)
        return {}

    async def readable_by(self, _role, sources):
        return set(sources)


class Client:
    number = 1
    role = ""
    has_unsent_replies = True


def invalidator_of(changes):
    return Invalidator(changes, Bindings(None, None), lambda _: Client(), None)


async def test_clients_share_rounds_and_a_node_without_them_reads_nothing(autojump_clock):
    del autojump_clock
    own = invalidator_of(changes := NoChanges())
    clients = [Client() for _ in range(100)]
    async with trio.open_nursery() as nursery:
        for client in clients:
            nursery.start_soon(own.start, client, TrackingOptions())
    for client in clients:
        own.stop(client)
    with trio.move_on_after(60):
        while True:
            await own.poll()
    assert changes.reads <= 2


async def test_the_largest_tracker_gives_way_at_the_limit(monkeypatch):
    monkeypatch.setattr(invalidator, "TRACKED_BYTES_MAX", 10_000)
    own = invalidator_of(NoChanges())
    large, small = Client(), Client()
    for client, size_bytes in ((large, 8_000), (small, 3_000)):
        await own.start(client, TrackingOptions())
        own.remember(client.tracker, [(0, bytes(size_bytes))] * 2)
    assert (large.tracker.take_unsent(), small.tracker.take_unsent()) == ([None], [])


async def test_a_plain_write_invalidates_its_keys_without_a_round():
    own = invalidator_of(NoChanges())
    await own.start(client := Client(), TrackingOptions())
    own.remember(client.tracker, [(0, b"a"), (0, b"b")])
    own.on_own_write(client.tracker, [(0, b"a"), (0, b"c")])
    assert (client.tracker.take_unsent(), client.tracker.needs_round) == ([[b"a"]], False)
