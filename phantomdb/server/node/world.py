"""The real world: this machine's clocks, randomness, sockets and signals."""

import contextlib
import errno
import math
import os
import random
import re
import resource
import signal
import socket
import sys
import time
from collections.abc import Awaitable, Callable, Iterator, Sequence
from pathlib import Path
from typing import NoReturn, Self

import trio

from phantomdb.base.world import Address, LateListener, Listener, Multicast, Request

#: Connections that may wait for `accept`.
_BACKLOG = 1024
#: stdin, stdout and stderr are 0, 1 and 2.
_STANDARD_LAST = 2
#: Signals that a terminal, logrotate or a timer may send, and that would kill the process by
#: default. INT and TERM stop a node gracefully, and QUIT and ABRT at once.
_STRAY_SIGNALS = (
    signal.SIGHUP,
    signal.SIGUSR1,
    signal.SIGUSR2,
    signal.SIGPIPE,
    signal.SIGALRM,
    signal.SIGVTALRM,
    signal.SIGPROF,
    signal.SIGIO,
    signal.SIGPWR,
    signal.SIGSTKFLT,
)
#: The memory size assumed if the system reports none.
_MEMORY_UNKNOWN = 1 << 30
#: Where Linux reports the memory size, this process's cgroups, and their limits.
_MEMINFO = Path("/proc/meminfo")
_OWN_CGROUPS = Path("/proc/self/cgroup")
_CGROUPS = Path("/sys/fs/cgroup")
#: The file descriptor limit assumed if the system sets none.
_DESCRIPTORS_MAX = 1 << 20
#: The multicast group of beacons, and the most that is read of a datagram.
_BEACON_GROUP = ("239.255.74.0", 7400)
_BEACON_BYTES_MAX = 256
#: Linux's option to receive a group's datagrams from all interfaces, which is on by default.
_IP_MULTICAST_ALL = 49


class RealClock:
    """The machine's clocks. Apart from the log, only this class reads the wall clock."""

    def wall_ns(self) -> int:
        """Return nanoseconds since the Unix epoch; may jump."""
        return time.time_ns()

    def monotonic_ns(self) -> int:
        """Return nanoseconds since an arbitrary start."""
        return time.monotonic_ns()

    def sleep(self, seconds: float) -> None:
        """Block for `seconds`. Only for programs outside a node."""
        time.sleep(seconds)


class RealProcessors:
    """The process's share of the machine's processors."""

    @property
    def count(self) -> float:
        """Its affinity, or less under a cgroup's quota. Both may change while it runs."""
        quotas = cpu_quotas(_read(_OWN_CGROUPS), _CGROUPS)
        return processors_of(len(os.sched_getaffinity(0)), quotas)

    def used_s(self) -> float:
        """Return the processor time of all threads so far."""
        return time.process_time()


class RealListener:
    """A listening socket that is served by the reactor."""

    def __init__(
        self, listening: socket.socket, address: Address, path: Path | None = None
    ) -> None:
        self._socket = listening
        self._address = address
        self._path = path
        #: Identifies the socket file, since another process may replace it before `close`.
        self._file = _identity(path) if path is not None else None

    @property
    def address(self) -> Address:
        """The bound address. For a Unix socket, the path and a meaningless port."""
        return self._address

    @property
    def name(self) -> str:
        """The address or path, for messages."""
        return str(self._path or self._address)

    def detach(self) -> int:
        """Return the file descriptor, and give up ownership of it."""
        return self._socket.detach()

    def close(self) -> None:
        """Close the socket unless it was detached, and remove its socket file."""
        self._socket.close()
        if self._path is not None and _identity(self._path) == self._file:
            self._path.unlink(missing_ok=True)


class RealLateListener(RealListener):
    """A bound socket that refuses all connections until `listen`."""

    def detach(self) -> int:
        """Return a copy of the file descriptor."""
        return os.dup(self._socket.fileno())

    def listen(self) -> Address:
        """Accept connections from now on. Returns the address."""
        if self._socket.fileno() >= 0:
            self._socket.listen(_BACKLOG)
            # Only the reactor's copy stays open, so that its close ends the listening.
            self._socket.close()
        return self._address


class RealMulticast:
    """A UDP socket for the beacons' multicast group."""

    def __init__(self, opened: trio.socket.SocketType) -> None:
        self._socket = opened

    async def send(self, datagram: bytes) -> None:
        """Send a datagram to the group."""
        await self._socket.sendto(datagram, _BEACON_GROUP)

    async def receive(self) -> tuple[bytes, str]:
        """Return the next datagram and its source host."""
        datagram, (host, _) = await self._socket.recvfrom(_BEACON_BYTES_MAX)
        return datagram, host


class RealNetwork:
    """TCP, UDP and Unix sockets."""

    def bind(self, address: Address) -> Listener:
        """Listen on an address. Raises `OSError` if it is in use or not local."""
        listening = _listening(address)
        host, port = listening.getsockname()[:2]
        return RealListener(listening, Address(host, port))

    def bind_for_children(self) -> LateListener:
        """Bind a new abstract Unix socket, whose address is libpq's host and port.

        On such a socket, the reactor admits only the children of this process.
        """
        name = f"phantomdb-{os.urandom(8).hex()}"
        listening = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        listening.bind(f"\0{name}/.s.PGSQL.1")
        return RealLateListener(listening, Address(f"@{name}", 1))

    def bind_path(self, path: Path) -> Listener:
        """Listen on a private Unix socket, creating its directory if needed.

        Raises `OSError`, with EADDRINUSE if a running process listens there.
        """
        if _is_answered(path):
            raise OSError(errno.EADDRINUSE, os.strerror(errno.EADDRINUSE), str(path))
        if path.is_socket():
            path.unlink()
        listening = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        mask = os.umask(0o077)
        try:
            path.parent.mkdir(mode=0o700, exist_ok=True)
            listening.bind(str(path))
            listening.listen(_BACKLOG)
        except BaseException:
            listening.close()
            raise
        finally:
            os.umask(mask)
        return RealListener(listening, Address(str(path), 1), path)

    def is_own(self, host: str) -> bool:
        """Whether a host is this machine: a socket can be bound to one of its addresses."""
        return any(_is_bindable(*found) for found in _look_up(Address(host, 0)))

    def host_name(self) -> str:
        """Return the name of this machine."""
        return socket.gethostname()

    async def resolve(self, address: Address) -> list[Address]:
        """Return the numeric addresses of a host; raises `OSError` if it has none."""
        found = await trio.socket.getaddrinfo(
            address.host, address.port, type=socket.SOCK_STREAM, proto=socket.IPPROTO_TCP
        )
        return [Address(str(place[0]), int(place[1])) for *_, place in found]

    @contextlib.contextmanager
    def multicast(self, host: str, *, listens: bool) -> Iterator[Multicast]:
        """Open the beacons' group on the interface that has `host`. Raises `OSError`.

        A wildcard means the default interface. Datagrams never pass a router.
        """
        host = "0.0.0.0" if host == "::" else host  # noqa: S104 - the operator's own wildcard
        if ":" in host:
            raise OSError(errno.EAFNOSUPPORT, os.strerror(errno.EAFNOSUPPORT))
        interface = socket.inet_aton(host)
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as opened:
            if listens:
                opened.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                opened.setsockopt(socket.IPPROTO_IP, _IP_MULTICAST_ALL, 0)
                opened.bind(_BEACON_GROUP)
                membership = socket.inet_aton(_BEACON_GROUP[0]) + interface
                opened.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, membership)
            else:
                opened.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_IF, interface)
                opened.bind((host, 0))
            with trio.socket.from_stdlib_socket(opened) as wrapped:
                yield RealMulticast(wrapped)


#: An address family, and a socket address in that family's format.
type _Place = tuple[socket.AddressFamily, tuple[str | int | bytes, ...]]


def _look_up(address: Address) -> list[_Place]:
    """Resolve an address for binding. An unknown name gives an empty list."""
    try:
        found = socket.getaddrinfo(
            address.host, address.port, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE
        )
    except OSError, UnicodeError:
        return []
    return [(family, place) for family, _, _, _, place in found]


def _is_bindable(family: socket.AddressFamily, place: tuple[str | int | bytes, ...]) -> bool:
    with socket.socket(family, socket.SOCK_STREAM) as tried:
        try:
            tried.bind(place)
        except OSError:
            return False
        return True


def _listening(address: Address) -> socket.socket:
    found = _look_up(address)
    if not found:
        raise OSError(errno.EADDRNOTAVAIL, os.strerror(errno.EADDRNOTAVAIL), str(address))
    family, place = found[0]
    try:
        listening = socket.socket(family, socket.SOCK_STREAM)
    except OSError as error:
        if error.errno != errno.EAFNOSUPPORT or place[0] != "::":
            raise
        # `[::]` means all addresses, and a kernel without IPv6 has only those of IPv4.
        return _listening(Address("0.0.0.0", address.port))  # noqa: S104 - the operator's wildcard
    try:
        listening.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        if family == socket.AF_INET6:
            # Make `[::]` cover IPv4 too, whatever the system's default is.
            listening.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
        listening.bind(place)
        listening.listen(_BACKLOG)
    except BaseException:
        listening.close()
        raise
    return listening


def _identity(path: Path) -> tuple[int, int, int] | None:
    """Return a file's identity, or `None` if absent. The time guards against inode reuse."""
    try:
        found = path.lstat()
    except FileNotFoundError:
        return None
    return found.st_dev, found.st_ino, found.st_mtime_ns


def _is_answered(path: Path) -> bool:
    """Whether a process listens on a Unix socket, which may be a dead process's file."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as asking:
        asking.settimeout(0)
        try:
            asking.connect(str(path))
        except BlockingIOError:
            return True  # The listener's backlog is full.
        except FileNotFoundError, ConnectionRefusedError:
            return False
        return True


class RealWorld:
    """The world that a node has in production."""

    def __init__(self) -> None:
        #: For programs outside a node. A node uses trio's clock.
        self.clock = RealClock()
        self.random = random.SystemRandom()
        self.network = RealNetwork()
        self.processors = RealProcessors()

    @classmethod
    def make(cls) -> Self:
        """Return the real world. Refuses `python -O`, which would disable the asserts."""
        if not __debug__:
            raise SystemExit("phantomdb: run without -O: its asserts are part of its safety")
        return cls()

    async def wait_readable(self, fd: int) -> None:
        """Wait until a file descriptor has something to read."""
        await trio.lowlevel.wait_readable(fd)

    @contextlib.contextmanager
    def on_terminate(self) -> Iterator[Callable[[], Awaitable[None]]]:
        """Provide a function that waits for the next SIGTERM or SIGINT."""
        with trio.open_signal_receiver(signal.SIGTERM, signal.SIGINT) as signals:

            async def wait() -> None:
                async for _ in signals:
                    return

            yield wait

    @contextlib.contextmanager
    def on_request(self) -> Iterator[Callable[[], Awaitable[Request]]]:
        """Provide a function that waits for the next SIGHUP or SIGUSR1."""
        with trio.open_signal_receiver(signal.SIGHUP, signal.SIGUSR1) as signals:

            async def wait() -> Request:
                async for number in signals:
                    return Request(signal.Signals(number).name)
                raise AssertionError("the signal stream never ends")

            yield wait

    @staticmethod
    def ignore_stray_signals() -> None:
        """Ignore signals that are not meant to end the process.

        SIGHUP and SIGUSR1 are handled while the node runs, and ignored before and after.
        """
        for number in _STRAY_SIGNALS:
            signal.signal(number, signal.SIG_IGN)

    @staticmethod
    def hold_standard_files() -> None:
        """Open `/dev/null` in place of any closed standard stream.

        Otherwise a socket or data file would get that descriptor, and output to stderr would
        corrupt it.
        """
        while (descriptor := os.open(os.devnull, os.O_RDWR)) <= _STANDARD_LAST:
            os.set_inheritable(descriptor, True)  # noqa: FBT003 - its only form
        os.close(descriptor)

    @staticmethod
    def say(line: str, descriptor: int = 1) -> None:
        """Write the ready line unbuffered, and notify systemd if it is waiting.

        Raises `OSError`.
        """
        _notify("READY=1")
        data = line.encode() + b"\n"
        while data:
            data = data[os.write(descriptor, data) :]
        with contextlib.suppress(OSError):
            _notify("STATUS=serving")

    def extend_start(self, seconds: float, status: str) -> None:
        """Ask systemd, if it is waiting, to wait that much longer, and give it a line of status."""
        line = " ".join(status.split())
        with contextlib.suppress(OSError):
            _notify(f"EXTEND_TIMEOUT_USEC={round(seconds * 1e6)}\nSTATUS={line}")

    @staticmethod
    def unix_s() -> int:
        """Return the wall clock, for a node whose core is not open."""
        return int(time.time())

    @staticmethod
    def start_anew() -> NoReturn:
        """Execute the original command line again, with whichever release is now installed."""
        os.execv(sys.executable, [sys.executable, *sys.orig_argv[1:]])  # noqa: S606 - our own

    @staticmethod
    def descriptors() -> int:
        """Raise the file descriptor limit to its maximum, and return it."""
        _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
        return most if most != resource.RLIM_INFINITY else _DESCRIPTORS_MAX

    @staticmethod
    def cores() -> int:
        """How many processors this process may use: its affinity, or less under a cgroup quota."""
        return cores_of(len(os.sched_getaffinity(0)), cpu_quotas(_read(_OWN_CGROUPS), _CGROUPS))

    @staticmethod
    def memory_bytes() -> int:
        """Return the machine's memory size, or the cgroup's limit if that is lower."""
        own = _read(_OWN_CGROUPS)
        bounds = [_read(_CGROUPS / file) for file in memory_bound_files(own)]
        return memory_of(_read(_MEMINFO), bounds)


def _notify(message: str) -> None:
    """Send a message of sd_notify, if systemd has asked for them. Raises `OSError`."""
    if address := os.environ.get("NOTIFY_SOCKET"):
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
            data = message.encode(errors="replace")
            sender.sendto(data, socket.MSG_DONTWAIT, re.sub("^@", "\0", address))


def _read(path: Path) -> str:
    try:
        return path.read_text(encoding="utf-8", errors="replace")
    except OSError:
        return ""  # Not this kind of system, or not this kind of cgroup.


def _cgroup_files(own_cgroups: str, controller: str, *, v2: str, v1: str) -> list[str]:
    """Return a controller's files below `/sys/fs/cgroup`, those of parent cgroups included.

    `own_cgroups` is `/proc/self/cgroup`: lines of `number:controllers:path`; version 2 has no
    controllers. A container often sees its own cgroup as the root whatever the path says.
    """
    files = [v2, f"{controller}/{v1}"]
    for line in own_cgroups.splitlines():
        _, _, rest = line.partition(":")
        controllers, _, path = rest.partition(":")
        if controllers and controller not in controllers.split(","):
            continue
        above, file = (f"{controller}/", v1) if controllers else ("", v2)
        parts = [part for part in path.split("/") if part]
        if ".." not in parts:
            files += [f"{above}{'/'.join(parts[:n])}/{file}" for n in range(1, len(parts) + 1)]
    return files


def cpu_quotas(own_cgroups: str, root: Path) -> list[str]:
    """Return the quota of each cgroup of this process as `cpu.max` has it: `QUOTA PERIOD`."""
    quotas = []
    for file in _cgroup_files(own_cgroups, "cpu", v2="cpu.max", v1="cpu.cfs_quota_us"):
        path = root / file
        period = "" if path.name == "cpu.max" else _read(path.with_name("cpu.cfs_period_us"))
        quotas.append(f"{_read(path)} {period}")
    return quotas


def cores_of(affinity: int, quotas: Sequence[str]) -> int:
    """Return `processors_of`, rounded up."""
    return math.ceil(processors_of(affinity, quotas))


def processors_of(affinity: int, quotas: Sequence[str]) -> float:
    """Return the least of `affinity` and the quotas; `max` and -1 are no limit."""
    found = (re.fullmatch(r"([1-9]\d{0,19})\s+([1-9]\d{0,19})", quota.strip()) for quota in quotas)
    return min([affinity, *(int(match[1]) / int(match[2]) for match in found if match)])


def memory_bound_files(own_cgroups: str) -> list[str]:
    """Return the files with memory limits below `/sys/fs/cgroup`, those of parents included."""
    hard = _cgroup_files(own_cgroups, "memory", v2="memory.max", v1="memory.limit_in_bytes")
    # Above `memory.high`, the kernel throttles a process until it has all but stopped.
    return hard + [path.removesuffix("max") + "high" for path in hard if path.endswith(".max")]


def memory_of(meminfo: str, bounds: Sequence[str]) -> int:
    """Return the lowest of the machine's memory and the cgroup limits, in bytes.

    `meminfo` is the text of `/proc/meminfo`. Each of `bounds` is a number or `max`; anything else
    sets no limit. If `meminfo` has no total, 1 GiB is assumed.
    """
    found = re.search(r"^MemTotal:\s*(\d+) kB$", meminfo, re.MULTILINE)
    machine = int(found[1]) << 10 if found else _MEMORY_UNKNOWN
    limits = [int(bound) for bound in map(str.strip, bounds) if re.fullmatch(r"\d{1,20}", bound)]
    return min([machine, *(bound for bound in limits if bound > 0)])
