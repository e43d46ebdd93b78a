"""Schedules this node's campaigns in groups that have lost their leader.

The core reports expired election timers. The pure function `plan` staggers the campaigns so that
one node goes first, and `ElectionController` carries the plan out. The core checks every campaign
again, so a needless one costs time but never safety.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

import trio

from phantomdb.base.groups import ROWS_GROUP
from phantomdb.base.settings import Network
from phantomdb.base.world import World

#: The delay between two nodes' campaigns, in heartbeats: enough for one successful election.
RANK_STEP_BEATS = 1.0
#: A random delay that breaks repeated ties, in heartbeats.
JITTER_BEATS = 1 / 3
#: How many groups campaign at once, and the delay between such waves.
WAVE_GROUPS = 200
WAVE_STEP_S = 0.1
#: The extra delay of a node that is stopping or has a full or stalled disk, in lease promises. It
#: exceeds an election timeout plus all ranks, so such a node leads only if no other can.
UNFIT_DELAY_SUPPORTS = 3.0


@dataclass(frozen=True, slots=True)
class Wave:
    """Groups to campaign in after a delay."""

    delay_s: float
    groups: tuple[int, ...]


def succession(group: int, voters: Sequence[int]) -> list[int]:
    """Return the voters in the order in which they campaign in a group.

    The first rotates by group number, which spreads the leaders. The others rotate too, so that the
    groups of a failed node are shared out evenly. Groups 1 and 2 have the same order, so that the
    primary leads both.
    """
    order = sorted(voters)
    turn, at = divmod(1 if group <= ROWS_GROUP else group, len(order))
    others = order[at + 1 :] + order[:at]
    skip = turn % max(len(others), 1)
    return [order[at], *others[skip:], *others[:skip]]


def plan(
    due: Sequence[int],
    node: int,
    voters: Sequence[int] | Mapping[int, Sequence[int]],
    jitter: Callable[[], float],
    *,
    is_fit: bool = True,
    network: Network = Network.LAN,
) -> list[Wave]:
    """Return the campaign waves for the groups that are due, the system group first.

    Nodes go in the order of `succession`, but an unfit node goes last. `voters` are those of all
    groups, or of each. Groups in which this node has no vote are left out.
    `jitter` returns a number in [0, 1).
    """
    first_s = 0.0 if is_fit else UNFIT_DELAY_SUPPORTS * network.support_s
    beat_s = network.heartbeat_s
    ranked: dict[int, list[int]] = {}
    for group in sorted(set(due)):
        group_voters = voters.get(group, ()) if isinstance(voters, Mapping) else voters
        if node in group_voters:
            ranked.setdefault(succession(group, group_voters).index(node), []).append(group)
    waves = []
    for rank, groups in sorted(ranked.items()):
        for at in range(0, len(groups), WAVE_GROUPS):
            step_s = rank * RANK_STEP_BEATS * beat_s + at // WAVE_GROUPS * WAVE_STEP_S
            delay_s = first_s + step_s + jitter() * JITTER_BEATS * beat_s
            waves.append(Wave(delay_s, tuple(groups[at : at + WAVE_GROUPS])))
    return sorted(waves, key=lambda wave: wave.delay_s)


class ElectionController:
    """Starts campaigns according to `plan`."""

    def __init__(
        self,
        world: World,
        node: int,
        voters: Callable[[], Mapping[int, Sequence[int]]],
        campaign: Callable[[list[int]], object],
        is_fit: Callable[[], bool] = lambda: True,
        *,
        network: Network = Network.LAN,
    ) -> None:
        """`voters` returns the voters of each local group."""
        #: The timing profile in effect: the slowest of any member.
        self.network = network
        self._world = world
        self._node = node
        self._voters = voters
        self._campaign = campaign
        self._is_fit = is_fit
        self._send, self._receive = trio.open_memory_channel[tuple[int, ...]](1024)

    def due(self, groups: Sequence[int]) -> None:
        """Queue groups whose timer expired. If the queue is full, the core reports them again."""
        try:
            self._send.send_nowait(tuple(groups))
        except trio.WouldBlock:
            return

    async def run(self) -> None:
        """Campaign in queued groups until cancelled."""
        async with trio.open_nursery() as nursery:
            async for groups in self._receive:
                jitter, is_fit = self._world.random.random, self._is_fit()
                waves = plan(
                    groups, self._node, self._voters(), jitter, is_fit=is_fit, network=self.network
                )
                for wave in waves:
                    nursery.start_soon(self._run_wave, wave)

    async def _run_wave(self, wave: Wave) -> None:
        await trio.sleep(wave.delay_s)
        self._campaign(list(wave.groups))
