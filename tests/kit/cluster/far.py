"""Machines that are far from each other: networks of their own, with delay and loss between them.

    with far_places(Between(delay_s=0.025, spread_s=0.005, loss=0.05), 3) as places:
        places[0].command("phantomdb", "start", ..)

Each place is a network namespace with one device. A switch in this process carries its frames to
the others, each late by a drawn time and some never, in order. To and from this process, which has
the address `.100` in the same network, nothing is delayed or lost, as if the client were next to
each node. It takes root. (The kernel's own `netem` is not in every kernel.)

This process must have no route out (`kit.harness.offline`). Otherwise a client that outlives these
networks would send to their addresses through the default route.
"""

import fcntl
import heapq
import os
import random
import select
import struct
import subprocess
import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass

import pytest
from kit.harness.offline import DEVICE_PREFIX, require_isolation

#: From linux/if_tun.h: a device of Ethernet frames, with nothing before them.
_TUNSETIFF, _IFF_TAP, _IFF_NO_PI = 0x400454CA, 0x0002, 0x1000
#: The largest frame: offloads are off, so it is one of 1,500 bytes and its head.
_FRAME_BYTES_MAX = 1_600
_ANYBODY = b"\xff" * 6
#: The networks are in 240.0.0.0/8, which is reserved.
_RESERVED = 240


@dataclass(frozen=True, slots=True)
class Between:
    """One direction between two places: a delay of `delay_s` ± `spread_s`, and a loss rate."""

    delay_s: float
    spread_s: float = 0.0
    loss: float = 0.0

    @property
    def round_trip_s(self) -> float:
        """How long a question and its answer take at least."""
        return 2 * (self.delay_s - self.spread_s)


@dataclass(frozen=True, slots=True)
class FarPlace:
    """A machine's network: the name of its namespace, and its address."""

    name: str
    host: str

    @contextmanager
    def cut_from(self, others: Sequence[FarPlace]) -> Iterator[None]:
        """Silently drop its packets to these places while the block runs."""
        for other in others:
            _ip("-n", self.name, "route", "add", "blackhole", other.host)
        yield
        for other in others:
            _ip("-n", self.name, "route", "del", "blackhole", other.host)

    def command(self, *words: str) -> list[str]:
        """Return a command that runs there."""
        return ["ip", "netns", "exec", self.name, *words]


class Switch:
    """Carries frames between devices; the first is this process's own."""

    def __init__(
        self, devices: Sequence[int], between: Between, seed: int, regions: Sequence[object]
    ) -> None:
        self._regions = [None, *regions]
        self._devices = list(devices)
        self._between = between
        self._random = random.Random(seed)
        #: Where an Ethernet address was seen.
        self._at: dict[bytes, int] = {}
        #: (when, number, device, frame), and when the last leaves for each pair.
        self._late: list[tuple[float, int, int, bytes]] = []
        self._last: dict[tuple[int, int], float] = {}
        self._sent = 0
        self._ends, self._end = os.pipe()

    def run(self) -> None:
        """Forward frames until `stop`."""
        while True:
            wait_s = max(0.0, self._late[0][0] - time.monotonic()) if self._late else None
            readable, _, _ = select.select([*self._devices, self._ends], [], [], wait_s)
            if self._ends in readable:
                return
            for device in readable:
                self._take(self._devices.index(device), os.read(device, _FRAME_BYTES_MAX))
            while self._late and self._late[0][0] <= time.monotonic():
                _, _, device, frame = heapq.heappop(self._late)
                os.write(self._devices[device], frame)

    def _take(self, source: int, frame: bytes) -> None:
        target, sender = frame[:6], frame[6:12]
        self._at[sender] = source
        known = self._at.get(target) if target != _ANYBODY else None
        for device in [known] if known is not None else range(len(self._devices)):
            if device != source:
                self._send(source, device, frame)

    def _send(self, source: int, target: int, frame: bytes) -> None:
        is_far = source and target and self._regions[source] != self._regions[target]
        between = self._between if is_far else Between(0.0)
        if self._random.random() < between.loss:
            return
        drawn_s = self._random.uniform(-between.spread_s, between.spread_s)
        when = time.monotonic() + between.delay_s + drawn_s
        when = self._last[source, target] = max(when, self._last.get((source, target), 0.0))
        self._sent += 1
        heapq.heappush(self._late, (when, self._sent, target, frame))

    def stop(self) -> None:
        """End `run`."""
        os.write(self._end, b".")


def require_own_networks() -> None:
    """Refuse to go on beside a route out, and skip the test for any user but root."""
    require_isolation()
    if os.geteuid() != 0:
        pytest.skip("needs root, to create networks")


def _ip(*words: str) -> None:
    subprocess.run(["ip", *words], check=True, capture_output=True)


def _device(name: str) -> int:
    """Make a device and return what its frames are read from and written to."""
    device = os.open("/dev/net/tun", os.O_RDWR)
    asked = struct.pack("16sH22x", name.encode(), _IFF_TAP | _IFF_NO_PI)
    fcntl.ioctl(device, _TUNSETIFF, asked)
    return device


@contextmanager
def far_places(
    between: Between, count: int, *, seed: int = 1, regions: Sequence[str] = ()
) -> Iterator[list[FarPlace]]:
    """Make so many places, with this between any two that are not in the same region."""
    require_own_networks()
    mark = os.getpid() % 10_000
    network = f"{_RESERVED}.{64 + mark % 64}.{mark // 64}"
    with ExitStack() as stack:
        devices, places = [], []
        for number in range(count + 1):
            name = f"{DEVICE_PREFIX}far{mark}n{number}"
            devices.append(_device(name))
            stack.callback(os.close, devices[-1])
            if number == 0:
                _ip("addr", "add", f"{network}.100/24", "dev", name)
                _ip("link", "set", name, "up")
                continue
            place = FarPlace(name, f"{network}.{number}")
            _ip("netns", "add", name)
            stack.callback(_ip, "netns", "del", name)
            _ip("link", "set", name, "netns", name)
            _ip("-n", name, "addr", "add", f"{place.host}/24", "dev", name)
            _ip("-n", name, "link", "set", "lo", "up")
            _ip("-n", name, "link", "set", name, "up")
            places.append(place)
        switch = Switch(devices, between, seed, regions or range(count))
        carrying = threading.Thread(target=switch.run)
        carrying.start()
        stack.callback(carrying.join)
        stack.callback(switch.stop)
        yield places


@contextmanager
def near_places(count: int) -> Iterator[list[FarPlace]]:
    """Make places that the kernel connects: no delay or loss, and no work for this process."""
    require_own_networks()
    mark = os.getpid() % 10_000
    network, hub = f"{_RESERVED}.{128 + mark % 64}.{mark // 64}", f"{DEVICE_PREFIX}near{mark}"
    with ExitStack() as stack:
        _ip("netns", "add", hub)
        stack.callback(_ip, "netns", "del", hub)
        _ip("-n", hub, "link", "add", "bridge0", "up", "type", "bridge")
        places = [FarPlace(f"{hub}n{n}", f"{network}.{n}") for n in range(1, count + 1)]
        for place in (FarPlace(hub, f"{network}.100"), *places):
            # The first device stays in this process's network.
            there = ("-n", place.name) if place in places else ()
            if there:
                _ip("netns", "add", place.name)
                stack.callback(_ip, "netns", "del", place.name)
                _ip(*there, "link", "set", "lo", "up")
            pair = ("type", "veth", "peer", "name", place.name, "netns", hub)
            _ip(*there, "link", "add", place.name, *pair)
            _ip(*there, "addr", "add", f"{place.host}/24", "dev", place.name)
            _ip(*there, "link", "set", place.name, "up")
            _ip("-n", hub, "link", "set", place.name, "master", "bridge0", "up")
        # The kernel removes a namespace's devices only later, and the next test needs this name.
        stack.callback(_ip, "link", "del", hub)
        yield places
