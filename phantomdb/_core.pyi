"""The Rust extension. Reached through `phantomdb.core` only."""

from typing import Self, final

__all__ = [
    "FEATURES",
    "POSTGRES_VERSION",
    "REQUIRED_FEATURES",
    "VERSION",
    "CoreError",
    "NodeCore",
    "Payload",
    "Reactor",
    "Resp",
    "Restorer",
    "SearchAnalyzer",
    "SearchHighlighter",
    "SearchMapping",
    "Security",
    "Serving",
    "Survivor",
    "check_setting",
    "inject_panic",
    "is_password",
    "kv_id",
    "read_point",
    "shard_of_text",
    "syntax_error",
]

#: The version of the wheel.
VERSION: str

#: The feature word that this release announces.
FEATURES: int

#: The feature word of the previous release. Every peer must have all of its bits.
REQUIRED_FEATURES: int

#: The PostgreSQL version that nodes emulate.
POSTGRES_VERSION: str

def read_point(json: bytes) -> tuple[float, float] | None:
    """Return the latitude and longitude of a `geo_point`, or `None` if it is invalid."""

def is_password(verifier: str, password: str) -> bool:
    """Return whether a password matches a SCRAM verifier."""

def syntax_error(text: str) -> tuple[str, str, int] | None:
    """Return the SQLSTATE, message and position of the parser's error in `text`, if any."""

def kv_id(key: bytes) -> bytes:
    """Return eight bytes of a key's hash, followed by the key."""

def shard_of_text(text: str, count: int) -> int:
    """Return which of `count` shards holds a text in the distribution column, from 0."""

def check_setting(name: str, value: str) -> str:
    """Return `value` in the setting's own unit. Raises `CoreError` if it is invalid."""

def inject_panic(fail_point: str, skipped: int) -> None:
    """For tests: make the core panic at a fail point, once it has been passed `skipped` times."""

class CoreError(Exception):
    """An error from the core: `args` are (SQLSTATE, message)."""

@final
class Payload:
    """Bytes of the core, which `Reactor.respond` takes without a copy, leaving none."""

    def __bytes__(self) -> bytes: ...

@final
class Restorer:
    """Writes a new data directory from the pages of a backup."""

    @staticmethod
    def create(directory: str, name: bytes, kept: list[int]) -> Restorer:
        """Begin a database with a random `name`. Of set 0, only `kept` relations are written."""

    def set_part(self, node: int, nodes: int, founders: int) -> None:
        """Restore only groups 1 and 2, and the shards whose set modulo `nodes` is `node - 1`."""

    def write(self, page: bytes, after: int, upto: int) -> None:
        """Write the versions of a compressed page that were committed in `(after, upto]`."""

    def rows(self, relation: int) -> list[bytes]:
        """Return the rows of a relation that have been written so far."""

    def finish(self, groups: int, writes: bytes, at: int, now: int) -> None:
        """Add system rows, as for `write_rows`, and make groups 1 to `groups` durable."""

    def close(self) -> None:
        """Close the directory, finished or not."""

@final
class Survivor:
    """Reads the copy of a stopped node's directory, for `phantomdb recover`."""

    @staticmethod
    def open(directory: str) -> Survivor:
        """Apply all entries of the copy's log, committed or not."""

    def describe(self) -> bytes:
        """Return the cluster, the node, its clock's bound and its replicas, as CBOR."""

    def commit(self, group: int, transaction: bytes, at: int) -> None:
        """Write the rows of a prepared part at a timestamp."""

    def rows(self, relation: int, at: int) -> list[tuple[int | None, bytes, int]]:
        """Return the numeric key, the value and the version of a relation's rows at a timestamp."""

    def page(self, group: int, at: int, start: bytes | None) -> tuple[bytes, bytes | None]:
        """Return a compressed page of a group's rows, and the start of the next."""

    def count_after(self, group: int, after: int) -> dict[int, int]:
        """Return how many rows of each relation were written after a timestamp."""

    def close(self) -> None:
        """Close the copy."""

@final
class NodeCore:
    """Prepares data directories, and holds an open node until it is attached to a reactor."""

    @staticmethod
    def claim(directory: str, fresh: bytes) -> bytes:
        """Return the name of an unformed directory, durably storing `fresh` if it has none."""

    @staticmethod
    def form(
        directory: str, formation: bytes, bootstrap_record: bytes, peers: bytes | None = None
    ) -> None:
        """Initialise a directory as a node of a cluster, once only; durable on return.

        `formation` is CBOR [cluster, node, [[node, name, address]..]]. `bootstrap_record` is stored
        with it. `peers` is as for `Reactor.set_peers`; it is needed if the cluster has other nodes
        than its founders.
        """

    @staticmethod
    def open(directory: str, settings: bytes, seed: bytes) -> NodeCore:
        """Open a formed directory: check its identity, replay the log, start the workers.

        `settings` is CBOR [memory bytes, cores, sessions, SQL memory bytes, slow statement
        threshold in milliseconds, network]. `seed` is 32 random bytes, the source of all secrets.
        """

    def identity(self) -> bytes:
        """Return CBOR [cluster, node, incarnation, [[node, name, address]..], bootstrap record]."""

    def placement(self) -> bytes:
        """Return the placement of rows as CBOR [[colocation set, [[group, [node..]]..]]..]."""

@final
class Security:
    """The security policy for connections, and the TLS certificates."""

    def __new__(
        cls,
        *,
        files: tuple[bytes, bytes, bytes] | None,
        is_insecure: bool,
        distrusts_loopback: bool,
    ) -> Security:
        """`files` are node.crt, node.key and ca.crt. Raises `CoreError` if they are unusable."""

    def own(self) -> tuple[str, str, int] | None:
        """Return the certificate's node name, cluster and expiry (Unix time)."""

    def left_s(self) -> int | None:
        """Return the seconds until the certificate expires."""

@final
class Reactor:
    """The sockets of a node and the thread that serves them.

    The thread runs commands in order, and the caller does not wait for them. A command whose target
    no longer exists is ignored. A command with a token completes with an `ended` event (a dial,
    with `answer` or `dial_failed`).
    """

    @staticmethod
    def start(
        listeners: list[list[int]],
        slots: tuple[int, int, int],
        startup_s: float,
        handshake_s: float,
        security: Security,
        seed: int,
    ) -> Reactor:
        """Start the thread, which takes ownership of the listening sockets.

        `listeners` holds their file descriptors for peers, clients, readers, operators, Redis
        clients and search clients. `slots` holds the connection limits for peers, for all clients
        together, and for operators. Clients are served only after `open_clients`.
        """

    def attach(self, core: NodeCore) -> None:
        """Hand an open node over to the thread."""

    def secure(self, security: Security) -> None:
        """Apply a security policy to new connections."""

    def wakefd(self) -> int:
        """Return a file descriptor that is readable while events wait, or once the thread ends."""

    def take_events(self, limit: int = 256) -> list[dict[str, object]]:
        """Return the oldest events, as `phantomdb.core.events.decode_event` takes them.

        Listeners are numbered in the order given to `start`.
        """

    def check(self) -> None:
        """Raise the `CoreError` that ended the thread, if any."""

    def status(self, since: int) -> bytes:
        """Return CBOR: [version, [status..], [dropped group..]] of the changes after a version."""

    def stats(self) -> bytes:
        """Return CBOR: counters and sizes of engine, log, sessions, by name."""

    def distributions(self) -> bytes:
        """Return CBOR: [durations of statements, of syncs of the log, errors by SQLSTATE]."""

    def counters(self) -> dict[str, int]:
        """Return the reactor's own counters, by name."""

    def hlc(self) -> int:
        """Return the hybrid clock."""

    def resume(self, session: int, event: int, outcome: bytes) -> None:
        """Answer a session's request.

        `outcome` is CBOR [0, plan bytes] | [1, changed objects, notices] | [2, error fields].
        """

    def read_rows(self, token: int, group: int, spans: bytes) -> None:
        """Read rows at a group's leader. `spans` is CBOR [[relation, key columns | null]..]."""

    def write_rows(self, token: int, group: int, writes: bytes) -> None:
        """Write rows in one entry.

        `writes` is CBOR [[relation, key columns, value | null, version seen | null]..]; version 0
        is "no row", null is "any version".
        """

    def barrier(self, token: int, group: int) -> None:
        """Ask for a read barrier."""

    def run(self, token: int, text: str) -> None:
        """Run a statement as the bootstrap superuser, in a session of its own."""

    def sql(self, token: int, command: bytes) -> None:
        """Open, use or close an internal session; `command` is CBOR."""

    def commit(self, numbers: list[int], commands: bytes) -> None:
        """Carry out commands for each of some commits: CBOR [[action, [group..]]..]."""

    def search(self, token: int, group: int, table: tuple[int, int], request: bytes) -> None:
        """Search a local shard replica of a table, by OID and version. Ends with JSON."""

    def changes(self, token: int, command: bytes) -> None:
        """Run a command for backups and change feeds (`core/carry/changes.rs`), in CBOR."""

    def search_indexes(self, token: int) -> None:
        """Ends with the state of each local search index."""

    def lock_waits(self, token: int) -> None:
        """Collect lock waits from all leaders.

        Ends with [[group, request, transaction, pid, wants a table, [blocking pid..]]..].
        """

    def commit_held(self, token: int, txn: bytes, participants: list[int]) -> None:
        """Commit the held parts of a transaction."""

    def discard_held(self, token: int, txn: bytes, group: int) -> None:
        """Discard a transaction's part in one group, unless it has voted."""

    def break_deadlock(self, token: int, group: int, txn: bytes, request: int) -> None:
        """Fail a request with 40P01 if it still waits."""

    def temporary_schemas(self, token: int) -> None:
        """Ask for the schemas of temporary tables.

        Ends with CBOR [[name, node, life, whether its session is live here]..].
        """

    def role(self, token: int, name: str, whence: str) -> None:
        """Look up a role.

        Ends with [OID or 0, verifier, is a superuser, [roles whose privileges it has..]].
        """

    def look(self, token: int) -> None:
        """End at once; the snapshot of the node's state is then at least as new as this call."""

    def statement_statistics(self, token: int, resets: bool) -> None:
        """List this node's counters of `pg_stat_statements`; `resets` empties them first."""

    def churn(self, token: int, of_all: bool) -> None:
        """List the writes since the last ANALYZE, of the written tables or of all."""

    def leader_loads(self, token: int) -> None:
        """Answer with the fields of a `LeaderLoad` for each leader, as CBOR."""

    def shard_sizes(self, token: int) -> None:
        """List the estimated size of each shard of each distributed table."""

    def clear_indexes(self, oids: list[int] | None) -> None:
        """Name the indexes of earlier releases that queries may read; `None` is all of them."""

    def distributed_tables(self, token: int) -> None:
        """List the distributed and reference tables of all databases."""

    def add_group(self, group: int) -> None:
        """Found this node's replica of a shard group whose voters are the cluster's founders."""

    def replica(self, token: int, command: bytes) -> None:
        """Change members, make or drop a replica, or move a snapshot; `command` is CBOR."""

    def bulk(self, peer: int, message: bytes) -> None:
        """Send a peer's control plane a large message, on the bulk stream."""

    def campaign(self, groups: list[int]) -> None:
        """Begin elections."""

    def leave(self, token: int, group: int, target: int) -> None:
        """Transfer leadership once `target` has caught up; 0 is any member.

        Ends with false if this node does not lead the group, or if no member can take over.
        """

    def leave_when_idle(self, token: int, group: int, target: int, pause_ns: int) -> None:
        """Like `leave`, but ends with false unless the open transactions end within `pause_ns`."""

    def control(self, peer: int, message: bytes) -> None:
        """Send a message to a peer's control plane."""

    def dial(self, token: int, to: str, message: bytes) -> None:
        """Connect to a numeric address and send a message; the reply is an event."""

    def dial_through(self, token: int, conn: int, message: bytes) -> None:
        """Like `dial`, over a connection that its peer has spliced."""

    def splice(self, conn: int, to: str, message: bytes) -> None:
        """Send a last message on a connection, then relay its bytes to and from an address."""

    def say_last(self, conn: int, message: bytes) -> None:
        """Send a last message on a connection that is not part of a link, then close it."""

    def adopt(
        self,
        conn: int,
        peer: tuple[int, int, int],
        link: bytes,
        stream: int,
        message: bytes | None = None,
    ) -> None:
        """Make a connection a stream of a link, sending `message` first if it is given.

        `peer` is (node id, incarnation, feature bits).
        """

    def close(self, conn: int) -> None:
        """Close a connection other than a client's."""

    def set_peers(self, peers: bytes) -> None:
        """Adopt a newer list of nodes: CBOR [version, [[node, name, features]..], record]."""

    def finish_links(self) -> None:
        """Flush and half-close all links."""

    def respond(
        self, conn: int, status: int, headers: list[tuple[str, str]], body: bytes | Payload
    ) -> None:
        """Answer an `http` event."""

    def describe(self, profile: bytes) -> None:
        """Replace the node's profile: CBOR of `phantomdb.core.profile.Profile`."""

    def open_clients(self) -> None:
        """Serve clients from now on."""

    def drain(self, grace_s: float) -> None:
        """Close the client listeners. End sessions once idle, and the rest after `grace_s`."""

    def stop(self, patience_s: float) -> None:
        """Close all sockets, step down, sync, stop the workers. Nothing may be called afterwards.

        Raises `CoreError` 58030 if the disk has not responded after `patience_s` seconds.
        """

@final
class Resp:
    """The Redis listener of a reactor. `phantomdb.core.resp.Resp` describes the methods."""

    def __new__(cls, reactor: Reactor) -> Self: ...
    def reply(self, conn: int, data: bytes, mode: tuple[str | None, int, int, bool]) -> None: ...
    def send(self, conn: int, data: bytes) -> None: ...
    def push(self, conns: list[int], data: bytes) -> None: ...
    def close(self, conn: int) -> None: ...
    def configure(self, is_full: bool, tracks_uses: bool) -> None: ...
    def set_bound_gets(self, number: int, texts: list[tuple[str, str]]) -> None: ...
    def touch(self, ids: list[bytes]) -> None: ...
    def uses(self, ids: list[bytes]) -> list[tuple[int, int]]: ...
    def counters(self) -> list[tuple[str, int]]: ...

@final
class Serving:
    """The node's end of the sockets of one serving process (`phantomdb.core.remote`)."""

    def __new__(
        cls, reactor: Reactor, events: int, queries: int, first_token: int, is_main: bool
    ) -> Self:
        """Take over two sockets, and route the events of Redis and search clients to the first.

        A main process ends the clients of the former processes, which must be closed.
        `first_token` is a multiple of 2**40 that no earlier process had.
        """

    def send(self, message: bytes) -> None:
        """Queue a message of the control plane, which arrives as the event `node`."""

    def close(self) -> None:
        """Close the sockets and the process's sessions. Its later commands are ignored."""

@final
class SearchAnalyzer:
    """An analyzer of text."""

    def __new__(cls, text: str) -> SearchAnalyzer: ...
    def tokens(self, text: str, most: int) -> list[tuple[str, int, int, int]]:
        """Return the first terms, each with its start and end in bytes, and its position."""

@final
class SearchHighlighter:
    """The terms of a query."""

    def __new__(cls, mapping: SearchMapping, query: bytes) -> SearchHighlighter: ...
    def marks(self, field: int, text: str, takes_any_field: bool) -> list[tuple[int, int, str]]:
        """Return the start and end in bytes, and the term, of each match in a field's value."""

@final
class SearchMapping:
    """The fields of a search index."""

    def __new__(cls, text: str) -> SearchMapping: ...
    def check(
        self, documents: list[bytes]
    ) -> list[tuple[str | None, list[tuple[str, str]]] | None]:
        """Return for each document its error and its unmapped paths, or `None` for neither."""
