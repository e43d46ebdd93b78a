"""A node's settings and limits.

A flag overrides its environment variable (`PHANTOMDB_LISTEN_PG`), which overrides the file of
`--config`, which overrides the default.
"""

import enum
import re
from dataclasses import dataclass, field
from typing import ClassVar, Self

from phantomdb.base.world import Address

#: Enough for a memtable, its frozen predecessors and a useful cache.
MEMORY_BYTES_MIN = 16 << 20
#: The default of `--log-retention`, and its minimum: two segments of the log.
LOG_BYTES_DEFAULT = 1 << 30
LOG_BYTES_MIN = 8 << 20
#: The default of `--scrub-interval-s`: a week.
SCRUB_INTERVAL_S_DEFAULT = 7 * 86_400
#: The default of `--snapshot-rate`, and its minimum, at which no transfer times out.
SNAPSHOT_BYTES_PER_S_DEFAULT = 128 << 20
SNAPSHOT_BYTES_PER_S_MIN = 1 << 20
#: By default the engine gets this fraction (one in N) of the machine's memory. Its use can briefly
#: reach twice that.
_MEMORY_PART = 8
#: Enough for more than one statement to make progress.
SQL_MEMORY_BYTES_MIN = 16 << 20
#: By default statements get this fraction (one in N) of the machine's memory, which leaves enough
#: for the engine and the page cache.
_SQL_MEMORY_PART = 4
#: The most nodes of a cluster. Each keeps a link to every other, and a copy of groups 1 and 2.
NODES_MAX = 32
#: The most labels of a node.
LABELS_MAX = 16


#: The default threshold of the slow statement log: a delay that users notice.
SLOW_STATEMENT_MS_DEFAULT = 500
#: The default size of a node's share of `pg_stat_statements`: at most about 9 MiB.
TRACKED_STATEMENTS_DEFAULT = 2_000
#: The most session threads. Beyond a few dozen, the leaders' one thread limits a node anyway.
SESSION_THREADS_MAX = 64
#: With no more cores than this, a node needs all of them for its reactor and its workers.
_SMALL_MACHINE_CORES = 4
#: The most session threads that a node starts by default.
_SESSION_THREADS_DEFAULT_MAX = 16
#: The most serving processes, and the most by default. One thread passes on all their requests.
SERVING_PROCESSES_MAX = 16
_SERVING_PROCESSES_DEFAULT_MAX = 8
#: How often, by default, tables are checked for stale statistics.
AUTO_ANALYZE_S_DEFAULT = 10.0
#: How long, by default, a node must be hot before shards move away from it.
BALANCE_AFTER_S_DEFAULT = 300.0


def memory_bytes(machine_bytes: int) -> int:
    """Return the default of `--memory` for a machine with this much memory."""
    return max(MEMORY_BYTES_MIN, machine_bytes // _MEMORY_PART)


def sql_memory_bytes(machine_bytes: int) -> int:
    """Return the default of `--sql-memory` for a machine with this much memory."""
    return max(SQL_MEMORY_BYTES_MIN, machine_bytes // _SQL_MEMORY_PART)


class Network(enum.StrEnum):
    """A timing profile for heartbeats, leases and elections.

    All members use the slowest profile that any of them was started with. The core has the same
    numbers (`rust_core/replication/raft/src/network.rs`).
    """

    #: One site, dedicated machines: round trips of up to 20 ms.
    LAN = "lan"
    #: One site, machines with other load.
    SHARED = "shared"
    #: Several sites: round trips of up to 500 ms.
    WAN = "wan"

    @property
    def heartbeat_s(self) -> float:
        """The heartbeat interval; at least six heartbeats fit in one lease promise."""
        return {Network.LAN: 0.15, Network.SHARED: 0.25, Network.WAN: 1.0}[self]

    @property
    def support_s(self) -> float:
        """The duration of a lease promise, which is also the minimum election timeout."""
        return {Network.LAN: 1.0, Network.SHARED: 2.0, Network.WAN: 6.0}[self]


@dataclass(frozen=True, slots=True)
class Limits:
    """Limits on the resources that clients and peers can occupy."""

    #: Sessions of one node; beyond it 53300. Each idle one takes up to 32 KiB.
    sessions_max: int = 20_000
    #: How long remaining sessions may run at shutdown.
    grace_s: float = 5.0
    #: How long a connection may take for its first message.
    startup_s: float = 60.0
    #: How long a peer may take for its handshake, and an HTTP client for its first request.
    handshake_s: float = 5.0
    #: How long a stopping node accepts clients after failing its health checks: enough for two
    #: checks by a load balancer.
    notice_s: float = 2.0


@dataclass(frozen=True, slots=True)
class Slots:
    """How many connections each kind of listener accepts at once. Further ones wait."""

    pg: int
    peer: int
    admin: int
    #: How many table files the engine keeps open beside them.
    table_files: int

    #: The fewest file descriptors that a node without session threads can run with.
    DESCRIPTORS_MIN: ClassVar[int] = 64
    #: Each session thread holds an epoll instance and two eventfds.
    _PER_SESSION_THREAD: ClassVar[int] = 3
    #: Each secondary serving process has three sockets, and their far ends until it has started.
    _PER_SERVING_PROCESS: ClassVar[int] = 6
    #: Descriptors that every node holds: standard streams, listeners, event loops and lock files.
    _FIXED: ClassVar[int] = 24
    _TABLE_FILES_MAX: ClassVar[int] = 2_048
    #: Descriptors reserved for files: open tables, segments of the log, and files being written.
    _FILES_MAX: ClassVar[int] = 4_096
    #: The most connections that the peer and admin listeners each need.
    _SMALL_LISTENER_MAX: ClassVar[int] = 1_024
    #: Connections reserved for sending "too many clients" errors.
    _REJECTED_MAX: ClassVar[int] = 256

    @classmethod
    def descriptors_needed(cls, session_threads: int, serving_processes: int = 1) -> int:
        """Return the fewest file descriptors that a node with so many of each can run with."""
        return cls.DESCRIPTORS_MIN + cls._held_by(session_threads, serving_processes)

    @classmethod
    def _held_by(cls, threads: int, processes: int) -> int:
        return threads * cls._PER_SESSION_THREAD + (processes - 1) * cls._PER_SERVING_PROCESS

    @classmethod
    def of(cls, descriptors: int, session_threads: int = 0, serving_processes: int = 1) -> Self:
        """Divide a process's file descriptors, reserving some for the engine.

        Without the reserve, a flood of connections would stop the node from creating its next file.
        """
        descriptors -= cls._FIXED + cls._held_by(session_threads, serving_processes)
        connections = descriptors - min(descriptors // 2, cls._FILES_MAX)
        small = min(connections // 4, cls._SMALL_LISTENER_MAX)
        table_files = min(descriptors // 8, cls._TABLE_FILES_MAX)
        return cls(pg=connections - 2 * small, peer=small, admin=small, table_files=table_files)

    def sessions(self, limits: Limits) -> int:
        """Return the session limit, which leaves some connections for rejecting clients."""
        return min(limits.sessions_max, self.pg - min(self.pg // 8, self._REJECTED_MAX))


@dataclass(frozen=True, slots=True)
class Source:
    """An entry of `--join` that is searched for addresses, such as `dns:db.example:5433`."""

    #: `dns`, `file` or `lan`.
    kind: str
    #: NAME:PORT, a path, or a cluster name.
    target: str

    def __str__(self) -> str:
        return f"{self.kind}:{self.target}"


@dataclass(frozen=True, slots=True)
class NodeSettings:
    """The options of `phantomdb start`."""

    directory: str
    name: str
    memory_bytes: int
    sql_memory_bytes: int
    #: The plain addresses of `--join`.
    join: tuple[Address, ...]
    #: At least one address each; the first is advertised.
    listen_pg: tuple[Address, ...]
    listen_peer: tuple[Address, ...]
    listen_admin: Address
    #: The address for read-only sessions that read this node's replicas, if any.
    listen_pg_read: Address | None = None
    #: The address for clients of the Redis protocol, if any.
    listen_resp: Address | None = None
    #: The address for clients of the search API, if any.
    listen_search: Address | None = None
    #: Whether the core answers the most frequent Redis commands without Python.
    resp_shortcut: bool = True
    #: Names and values. The cluster acts on `nofailover` and `noloadbalance`.
    tags: tuple[tuple[str, str], ...] = ()
    #: The directory of the Unix socket, if any.
    listen_unix: str | None = None
    #: Addresses to advertise instead of each listener's first one, if any.
    advertise_pg: Address | None = None
    advertise_peer: Address | None = None
    advertise_admin: Address | None = None
    #: The directory of node.crt, node.key and ca.crt, or none.
    certs: str | None = None
    #: Trust every client, without authentication.
    is_insecure: bool = False
    #: Trust no local client, not even on the Unix socket.
    distrusts_loopback: bool = False
    #: Statements that take at least this long are logged; 0 turns this off.
    slow_statement_ms: int = SLOW_STATEMENT_MS_DEFAULT
    #: The seconds between checks for stale statistics; 0 turns automatic ANALYZE off.
    auto_analyze_s: float = AUTO_ANALYZE_S_DEFAULT
    #: The seconds for which a node must be hot; 0 turns balancing by load off.
    balance_after_s: float = field(default=BALANCE_AFTER_S_DEFAULT, kw_only=True)
    #: The size above which a shard is split; 0 turns that off.
    split_above_bytes: int = field(default=0, kw_only=True)
    #: Whether a shard is split if it is too busy for any one node.
    splits_hot: bool = field(default=False, kw_only=True)
    #: How much of the log is kept for absent members.
    log_bytes: int = LOG_BYTES_DEFAULT
    #: The highest rate of all snapshots in each direction.
    snapshot_bytes_per_s: int = SNAPSHOT_BYTES_PER_S_DEFAULT
    network: Network = Network.LAN
    limits: Limits = field(default_factory=Limits)
    #: The other entries of `--join`.
    discovery: tuple[Source, ...] = ()
    #: Names and values for the list of nodes; `None` keeps those that it has.
    labels: tuple[tuple[str, str], ...] | None = None
    #: Whether a new node takes the place of the unreachable node with its name.
    replaces: bool = False
    #: The time from the end of a scrub to the next; 0 turns them off.
    scrub_interval_s: int = SCRUB_INTERVAL_S_DEFAULT
    #: How many different statements are counted for `pg_stat_statements`; 0 counts none.
    tracked_statements: int = TRACKED_STATEMENTS_DEFAULT
    #: The threads that serve SQL and Redis clients; `None` chooses by the number of cores.
    session_threads: int | None = None
    #: The processes that run Redis commands and searches; `None` chooses by the number of cores.
    serving_processes: int | None = None

    #: The maximum length of a DNS label.
    NAME_MAX: ClassVar[int] = 63

    def session_threads_on(self, cores: int) -> int:
        """Return the number of session threads on a machine with this many usable cores."""
        if self.session_threads is not None:
            return self.session_threads
        if cores <= _SMALL_MACHINE_CORES:
            return 0
        return min(cores // 2, _SESSION_THREADS_DEFAULT_MAX)

    def serving_processes_on(self, cores: int) -> int:
        """Return the number of serving processes on a machine with this many usable cores."""
        if not (self.listen_resp or self.listen_search):
            return 1
        return self.serving_processes or min(max(cores // 3, 1), _SERVING_PROCESSES_DEFAULT_MAX)

    @classmethod
    def is_name(cls, text: str) -> bool:
        """Whether `text` is a valid node name, which is safe to show in logs and tables."""
        return re.fullmatch(rf"[A-Za-z0-9._-]{{1,{cls.NAME_MAX}}}", text) is not None

    @classmethod
    def name_of(cls, directory: str) -> str:
        """Return the default node name: the directory's, with invalid characters replaced."""
        last = directory.rstrip("/").rsplit("/", 1)[-1]
        return re.sub(r"[^A-Za-z0-9._-]", "-", last)[: cls.NAME_MAX] or "node"
