"""Stands in for the extension's `Reactor` and `Resp`, by sending their commands over sockets.

Commands are collected until `flush`, so that one turn of the event loop sends one frame. Reads of
the core's state block, on a second socket; a thread of the core answers them at once.
"""

import struct
from collections.abc import Sequence
from functools import lru_cache
from typing import Any, Protocol

import cbor2

#: Commands are sent before the turn's end once they have this many bytes.
_QUEUED_BYTES_MAX = 256 << 10
#: The head of a CBOR array or string whose length has four bytes.
_HEAD = struct.Struct(">BI")
_ARRAY_OF_32_BITS = 0x9A
#: The commands that nearly every request has are packed without an encoder:
#: a map from the name to an array, then a number of eight bytes, and the head of a byte string.
_SQL, _REPLY = b"\xa1\x63sql\x82", b"\xa1\x65reply\x83"
_NUMBER_AND_LENGTH = struct.Struct(">BQBI")
_SEARCH, _RESPOND = b"\xa1\x66search\x84", b"\xa1\x67respond\x84"
_CONTROL = b"\xa1\x67control\x82"
_PEER_AND_LENGTH = struct.Struct(">BIBI")
#: A token, a group, a pair of a table's OID and version, and the head of a request.
_SHARD = struct.Struct(">BQBQBBIBIBI")
_NUMBER_AND_STATUS = struct.Struct(">BQBH")
_U16, _U32, _U64, _BYTES, _PAIR = 0x19, 0x1A, 0x1B, 0x5A, 0x82
#: For modes and headers, of which few occur.
_encode_repeated = lru_cache(256)(cbor2.dumps)


def _call(name: str, arguments: Sequence[object]) -> object:
    """Return a variant of `Call` in `rust_core/py/src/serving/codec.rs`, as serde reads it."""
    if not arguments:
        return name
    return {name: arguments if len(arguments) > 1 else arguments[0]}


class FrameSocket(Protocol):
    """A socket that carries frames. Its methods raise `EOFError` once the other end has closed."""

    def send(self, *parts: bytes) -> None:
        """Send one frame, and block while the socket is full."""
        ...

    def call(self, *parts: bytes) -> bytes:
        """Send one frame, and block until the answer has come."""
        ...

    def peek(self, timeout_ms: int) -> bytes:
        """Block for input, and return it if it is one whole frame. It stays unread."""
        ...

    def skip(self, frame: bytes) -> None:
        """Read the frame that `peek` has returned."""
        ...

    async def receive(self) -> Sequence[bytes]:
        """Wait for input, and return the frames that it completes."""
        ...


class CoreConnection:
    """The methods are those of `phantomdb/_core.pyi`."""

    def __init__(self, events: FrameSocket, queries: FrameSocket) -> None:
        self.events = events
        self._queries = queries
        self._queued: list[bytes] = []
        self._queued_bytes = 0

    def flush(self) -> None:
        """Send the queued commands."""
        if queued := self._queued:
            self._queued, self._queued_bytes = [], 0
            self.events.send(_HEAD.pack(_ARRAY_OF_32_BITS, len(queued)), *queued)

    def _post(self, name: str, *arguments: object) -> None:
        # Encoded now, so that an invalid argument fails its caller and not the whole batch.
        self._queue(cbor2.dumps(_call(name, arguments)))

    def _queue(self, encoded: bytes) -> None:
        self._queued.append(encoded)
        self._queued_bytes += len(encoded)
        if self._queued_bytes > _QUEUED_BYTES_MAX:
            self.flush()

    def _query(self, name: str, *arguments: object) -> Any:
        return cbor2.loads(self._queries.call(cbor2.dumps([_call(name, arguments)])))

    def subscribe(self, tags: Sequence[int], start: bytes = b"") -> None:
        """Receive the peers' messages with these tags whose encoded fields begin with `start`."""
        self._post("subscribe", [cbor2.dumps(tag) + start for tag in tags])

    def share(
        self, commands: Sequence[bytes], segments: Sequence[str], reserved_texts: Sequence[str]
    ) -> None:
        """Set the requests of secondary processes.

        See `rust_core/server/reactor/src/traffic/sharing.rs`.
        """
        self._post("share", commands, segments, reserved_texts)

    # `Reactor`.

    def stats(self) -> Any:
        """Return the core's counters, as CBOR."""
        return self._query("stats")

    def status(self, since: int) -> Any:
        """Return the status of the groups that have changed after a version, as CBOR."""
        return self._query("status", since)

    def sql(self, token: int, command: bytes) -> None:
        """Open, use or close an internal session."""
        self._queue(_SQL + _NUMBER_AND_LENGTH.pack(_U64, token, _BYTES, len(command)) + command)

    def search(self, token: int, group: int, table: tuple[int, int], request: bytes) -> None:
        """Search a local shard replica."""
        # These numbers may come from a peer. Packing refuses one that is out of range.
        oid, version = table
        head = _SHARD.pack(
            _U64, token, _U64, group, _PAIR, _U32, oid, _U32, version, _BYTES, len(request)
        )
        self._queue(_SEARCH + head + request)

    def search_indexes(self, token: int) -> None:
        """Request the state of the local search indexes."""
        self._post("search_indexes", token)

    def barrier(self, token: int, group: int) -> None:
        """Request a read barrier."""
        self._post("barrier", token, group)

    def role(self, token: int, name: str, whence: str) -> None:
        """Look up a role."""
        self._post("role", token, name, whence)

    def read_rows(self, token: int, group: int, spans: bytes) -> None:
        """Read system rows at a group's leader."""
        self._post("read_rows", token, group, spans)

    def distributed_tables(self, token: int) -> None:
        """List the distributed and reference tables."""
        self._post("distributed_tables", token)

    def control(self, peer: int, message: bytes) -> None:
        """Send a peer a control message."""
        self._queue(_CONTROL + _PEER_AND_LENGTH.pack(_U32, peer, _BYTES, len(message)) + message)

    def bulk(self, peer: int, message: bytes) -> None:
        """Send a peer a large message."""
        self._post("bulk", peer, message)

    def respond(self, conn: int, status: int, headers: list[tuple[str, str]], body: bytes) -> None:
        """Answer an HTTP request."""
        head = _NUMBER_AND_STATUS.pack(_U64, conn, _U16, status) + _encode_repeated(tuple(headers))
        self._queue(b"".join((_RESPOND, head, _HEAD.pack(_BYTES, len(body)), body)))

    # `Resp`.

    def reply(self, conn: int, data: bytes, mode: tuple[str | None, int, int, bool]) -> None:
        """Answer a batch of Redis commands, and set the connection's mode."""
        head = _NUMBER_AND_LENGTH.pack(_U64, conn, _BYTES, len(data))
        self._queue(b"".join((_REPLY, head, data, _encode_repeated(mode))))

    def send(self, conn: int, data: bytes) -> None:
        """Send some replies of a batch before its end."""
        self._post("send", conn, data)

    def push(self, conns: list[int], data: bytes) -> None:
        """Send subscribers a published message."""
        self._post("push", conns, data)

    def close(self, conn: int) -> None:
        """Close a Redis connection."""
        self._post("close", conn)

    def configure(self, is_full: bool, tracks_uses: bool) -> None:  # noqa: FBT001 - as in the stub
        """Set whether the cache is full, and whether uses are recorded."""
        self._post("configure", is_full, tracks_uses)

    def set_bound_gets(self, number: int, texts: list[tuple[str, str]]) -> None:
        """Answer `RespBindings`."""
        self._post("set_bound_gets", number, texts)

    def touch(self, ids: list[bytes]) -> None:
        """Record a use of each key."""
        self._post("touch", ids)

    def uses(self, ids: list[bytes]) -> Any:
        """Return each key's idle time and frequency."""
        return self._query("uses", ids)

    def counters(self) -> Any:
        """Return the Redis listener's totals."""
        return self._query("counters")
