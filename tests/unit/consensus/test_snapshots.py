"""Snapshots reach their receivers within the limits on transfers, rate and memory."""

from contextlib import asynccontextmanager
from dataclasses import replace

import pytest
import trio
from kit.unit.status import a_group

from phantomdb.base.errors import Refused
from phantomdb.control.consensus.snapshots import (
    TRANSFERS_MAX,
    WINDOW,
    Snapshots,
    choose_sender,
)
from phantomdb.core import Members, messages

CHUNK = bytes(512 << 10)
CHUNKS = 16
BYTES_PER_S = 32 << 20


class Core:
    """Node 1 has every group, and node 2 needs a snapshot of each."""

    incarnation = 1

    def __init__(self, number, groups):
        self.id = number
        self.groups = {
            group: replace(a_group(group, leader=1), too_far_behind=number == 2) for group in groups
        }
        self.peer = None
        self.snapshots = Snapshots(self, lambda: {3 - number}, BYTES_PER_S)
        self.pause_ms = 0
        #: The chunks read or written so far, by group.
        self.counts = {}
        self.most_open = self.most_ahead = self.failures = 0

    def stats(self):
        return {"bulk_pause_ms": self.pause_ms}

    def status(self):
        return list(self.groups.values())

    def find_group(self, group):
        return self.groups.get(group)

    def send_control(self, peer, message):
        assert peer == self.peer.id
        self.peer.snapshots.on_message(self.id, messages.decode(message))

    send_bulk = send_control

    async def prepare_install(self, group):
        self.counts[group] = 0
        return self.id, 1, 0, 0

    async def open_snapshot(self, group, _):
        self.counts[group] = 0
        self.most_open = max(self.most_open, len(self.counts))
        return group

    async def read_snapshot(self, name):
        count = self.counts[name] = self.counts[name] + 1
        self.most_ahead = max(self.most_ahead, count - self.peer.counts[name])
        if count == CHUNKS:
            self.close_snapshot(name)
        return CHUNK, count == CHUNKS

    def close_snapshot(self, name):
        self.counts.pop(name, None)

    async def install_chunk(self, group, _):
        if self.failures and self.counts[group] == CHUNKS // 2:
            self.failures -= 1
            raise Refused("the chunk is damaged")
        self.counts[group] += 1
        if self.counts[group] == CHUNKS:
            self.groups[group] = replace(self.groups[group], too_far_behind=False)
        return self.counts[group] == CHUNKS


@asynccontextmanager
async def pair(groups):
    sender, receiver = Core(1, groups), Core(2, groups)
    sender.peer, receiver.peer = receiver, sender
    async with trio.open_nursery() as nursery:
        nursery.start_soon(sender.snapshots.run)
        nursery.start_soon(receiver.snapshots.run)
        yield sender, receiver
        nursery.cancel_scope.cancel()


async def healed(receiver):
    with trio.fail_after(60):
        while any(group.too_far_behind for group in receiver.status()):
            await trio.sleep(0.01)


async def test_snapshots_go_two_at_once_at_one_rate_and_only_a_window_ahead(autojump_clock):
    del autojump_clock
    async with pair(range(1, 7)) as (sender, receiver):
        await healed(receiver)
    needed_s = 6 * CHUNKS * len(CHUNK) / BYTES_PER_S
    assert 0.95 * needed_s < trio.current_time() < 1.3 * needed_s
    assert sender.most_open == TRANSFERS_MAX
    assert sender.most_ahead <= WINDOW


@pytest.mark.parametrize("slow", [0, 1], ids=["sender", "receiver"])
async def test_a_transfer_pauses_only_while_a_log_syncs_slowly(autojump_clock, slow):
    del autojump_clock
    async with pair([3]) as nodes:
        _, receiver = nodes
        nodes[slow].pause_ms = 200
        await trio.sleep(1)
        assert receiver.counts[3] == 5
        nodes[slow].pause_ms = 0
        await trio.sleep(0.5)
        assert receiver.counts[3] == CHUNKS


async def test_a_transfer_that_fails_begins_again_and_leaves_no_snapshot_open(autojump_clock):
    del autojump_clock
    async with pair([3]) as (sender, receiver):
        receiver.failures = 3
        await healed(receiver)
    assert (receiver.failures, receiver.counts, sender.counts) == (0, {3: CHUNKS}, {})


async def test_an_outvoted_replica_sends_no_snapshot(autojump_clock):
    del autojump_clock
    async with pair([3, 4]) as (sender, receiver):
        sender.snapshots.is_outvoted = lambda group: group == 3
        await trio.sleep(60)
    assert receiver.counts == {3: 0, 4: CHUNKS}


@pytest.mark.parametrize("side", [0, 1], ids=["sender", "receiver"])
async def test_a_disputed_replica_is_neither_copied_nor_replaced(autojump_clock, side):
    del autojump_clock
    async with pair([3, 4]) as sides:
        sides[side].snapshots.is_disputed = lambda group: group == 3
        await trio.sleep(60)
    assert (sides[1].counts.get(3, 0), sides[1].counts[4]) == (0, CHUNKS)


def test_the_leader_is_asked_and_without_one_every_reachable_node_in_turn():
    group = replace(a_group(3, leader=4), membership=Members.founding([1, 3, 4], [2]))
    assert choose_sender(group, 1, {2, 3, 4, 5}, 1) == 4
    assert [choose_sender(group, 1, {2, 3, 5}, n) for n in range(4)] == [3, 2, 5, 3]
    assert choose_sender(group, 1, set(), 0) == 0


@pytest.mark.parametrize(
    "wire",
    [None, [0, 0, [1]], [0, 0, [], []], [0, 0, [1], [65_537]], [-1, 0, [1], []], [0, 0, ["1"], []]],
)
def test_an_invalid_member_list_of_a_peer_is_rejected(wire):
    with pytest.raises((TypeError, ValueError)):
        Members.from_wire(wire)
