"""Finds peer addresses from the entries of `--join`: lists, DNS names, files and beacons.

Discovery decides nothing. An address is only a place to ask, and whoever answers there has to pass
the same checks as any other peer.
"""

import logging
from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

import trio

from phantomdb.base.errors import UsageError
from phantomdb.base.paths import is_file
from phantomdb.base.periodic import every
from phantomdb.base.settings import Source
from phantomdb.base.world import Address, Network
from phantomdb.core import messages
from phantomdb.core.messages import MalformedMessage
from phantomdb.core.messages.membership import Beacon

logger = logging.getLogger("phantomdb.cluster.joining.discovery")

#: The interval between a member's beacons, and how long a joiner remembers one.
BEACON_S = 0.5
BEACON_KEPT_S = 5.0
#: The timeout of a DNS lookup.
RESOLVE_S = 5.0
#: The most addresses that one source yields.
ADDRESSES_MAX = 64
FILE_BYTES_MAX = 64 << 10


@dataclass(slots=True)
class Found:
    """The result of one search."""

    #: Each address, with the cluster name in its beacon, or "" if it has another source.
    addresses: dict[Address, str] = field(default_factory=dict)
    #: What is wrong with a source, by its text in `--join`.
    problems: dict[str, str] = field(default_factory=dict)


def lan_names(sources: Sequence[Source]) -> list[str]:
    """Return the cluster names of the `lan:` entries."""
    return [source.target for source in sources if source.kind == "lan"]


class Discovery:
    """Searches the sources of one node."""

    def __init__(
        self,
        network: Network,
        addresses: Sequence[Address],
        sources: Sequence[Source],
        listener: Address,
    ) -> None:
        """`listener` is the bound peer address, whose interface carries the beacons."""
        self._network = network
        self._addresses = addresses
        self._sources = sources
        self._listener = listener
        #: The cluster name and time of each recent beacon, oldest first.
        self._beacons: dict[Address, tuple[str, float]] = {}

    @property
    def warm_up_s(self) -> float:
        """For how long `listen` must run until it has heard every member."""
        return 3 * BEACON_S if lan_names(self._sources) else 0.0

    async def find(self) -> Found:
        """Return the addresses that the sources yield now."""
        found = Found(dict.fromkeys(self._addresses, ""))
        for source in self._sources:
            addresses, problem = await self._search(source)
            for address in addresses[:ADDRESSES_MAX]:
                found.addresses.setdefault(address, source.target if source.kind == "lan" else "")
            if problem:
                found.problems[str(source)] = problem
        return found

    async def _search(self, source: Source) -> tuple[list[Address], str]:
        if source.kind == "file":
            return _read_file(Path(source.target))
        if source.kind == "lan":
            since = trio.current_time() - BEACON_KEPT_S
            beacons = self._beacons.items()
            heard = [at for at, (lan, when) in beacons if lan == source.target and when > since]
            return heard, "" if heard else "no beacon was heard"
        try:
            with trio.fail_after(RESOLVE_S):
                return await self._network.resolve(Address.parse(source.target)), ""
        except OSError, trio.TooSlowError:
            return [], "the name does not resolve"

    async def listen(self) -> None:
        """Collect beacons until cancelled, if a source needs them. Raises `UsageError`."""
        if not (names := lan_names(self._sources)):
            return
        try:
            with self._network.multicast(self._listener.host, listens=True) as group:
                while True:
                    datagram, host = await group.receive()
                    with suppress(MalformedMessage):
                        self._on_beacon(messages.decode(datagram), host, names)
        except OSError as error:
            raise UsageError(
                f"cannot listen for beacons on {self._listener.host}: {error.strerror or error}",
                hint="lan: needs IPv4 multicast. Otherwise give --join a member's address.",
            ) from error

    def _on_beacon(self, beacon: messages.Message, host: str, names: Sequence[str]) -> None:
        if isinstance(beacon, Beacon) and beacon.lan in names:
            address = Address(host, beacon.port)
            self._beacons.pop(address, None)
            self._beacons[address] = (beacon.lan, trio.current_time())
            if len(self._beacons) > ADDRESSES_MAX:
                # Evict the oldest beacon of the host with the most, so that its flood hides no
                # other host.
                counts = Counter(address.host for address in self._beacons)
                del self._beacons[max(self._beacons, key=lambda heard: counts[heard.host])]

    async def announce(self) -> None:
        """Send beacons until cancelled, if this node was started with a `lan:` entry."""
        port = self._listener.port
        beacons = [messages.encode(Beacon(name, port)) for name in lan_names(self._sources)]

        async def send() -> None:
            with self._network.multicast(self._listener.host, listens=False) as group:
                for beacon in beacons:
                    await group.send(beacon)

        if beacons:
            await every("send beacons", BEACON_S, send, errors=(OSError,), logger=logger)


def _read_file(path: Path) -> tuple[list[Address], str]:
    """Read addresses that are separated by commas or white space. `#` starts a comment."""
    try:
        # Reading a pipe or a device could block the control plane.
        if not is_file(path):
            return [], "there is no such file"
        if path.stat().st_size > FILE_BYTES_MAX:
            return [], f"the file has more than {FILE_BYTES_MAX >> 10} KiB"
        text = path.read_text(errors="replace")
    except OSError as error:
        return [], f"the file cannot be read: {error.strerror}"
    addresses, problem = [], ""
    for number, line in enumerate(text.splitlines(), start=1):
        for word in line.partition("#")[0].replace(",", " ").split():
            try:
                addresses.append(Address.parse(word))
            except ValueError:
                problem = problem or f"line {number} is not HOST:PORT"
    return addresses, problem or ("" if addresses else "the file has no address")
