"""The sockets between a process and its child."""

import os
import select
import socket
import struct
from collections.abc import Sequence
from functools import cached_property
from math import inf
from typing import BinaryIO

import trio

_LENGTH = struct.Struct(">I")
#: Below the size from which the C library maps memory for each allocation.
_READ_BYTES = 96 << 10
#: The most that one `receive` reads, so that other tasks run during a large frame.
_READS_MAX = 32


class Frames:
    """A socket whose frames are a length of four bytes, and a body."""

    def __init__(self, opened: socket.socket) -> None:
        self._socket = opened
        self._input = bytearray()

    @classmethod
    def inherited(cls, descriptor: int) -> Frames:
        """Take over a socket from the parent, and keep it from this process's own children."""
        os.set_inheritable(descriptor, False)  # noqa: FBT003 - its only form
        return cls(socket.socket(fileno=descriptor))

    def close(self) -> None:
        """Close the socket."""
        self._socket.close()

    def limit_sends(self, timeout_s: int) -> None:
        """Make `send` raise `BlockingIOError` once a few frames stay unread for this long."""
        self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 4096)
        timeout = struct.pack("ll", timeout_s, 0)
        self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_SNDTIMEO, timeout)

    def send(self, *parts: bytes) -> None:
        """Send one frame, and block while the socket is full. Raises `EOFError`."""
        try:
            self._socket.sendall(_frame(parts), socket.MSG_NOSIGNAL)
        except ConnectionError:
            raise EOFError from None

    async def send_async(self, body: bytes, patience_s: float = inf) -> None:
        """Send one frame without blocking other tasks.

        Raises `EOFError`, or `trio.TooSlowError` if the socket stays full for `patience_s`.
        """
        unsent = memoryview(_frame([body]))
        while unsent:
            try:
                sent = self._socket.send(unsent, socket.MSG_DONTWAIT | socket.MSG_NOSIGNAL)
                unsent = unsent[sent:]
            except BlockingIOError:
                with trio.fail_after(patience_s):
                    await trio.lowlevel.wait_writable(self._socket)
            except ConnectionError:
                raise EOFError from None

    def call(self, *parts: bytes) -> bytes:
        """Send one frame, and block until the answer has come. Raises `EOFError`."""
        self.send(*parts)
        return self.read()

    def read(self) -> bytes:
        """Block for the next frame. Raises `EOFError`. Use no other way to receive beside it."""
        [size] = _LENGTH.unpack(self._read_exactly(_LENGTH.size))
        return self._read_exactly(size)

    @cached_property
    def _buffered(self) -> BinaryIO:
        return os.fdopen(self._socket.fileno(), "rb", closefd=False)

    def _read_exactly(self, size_bytes: int) -> bytes:
        try:
            data = self._buffered.read(size_bytes)
        except ConnectionError:
            raise EOFError from None
        if len(data) < size_bytes:
            raise EOFError
        return data

    async def receive(self) -> list[bytes]:
        """Wait for input, and return the frames that it completes. Raises `EOFError`."""
        await trio.lowlevel.wait_readable(self._socket)
        return self.poll()

    def poll(self) -> list[bytes]:
        """Return the frames that have arrived. Raises `EOFError` after the last."""
        for _ in range(_READS_MAX):
            try:
                data = self._read(socket.MSG_DONTWAIT)
            except BlockingIOError:
                break
            if (frames := self._complete(data)) or len(data) < _READ_BYTES:
                return frames
        return []

    def has_input(self, timeout_ms: int) -> bool:
        """Block for input, and return whether there is some."""
        readable = select.poll()
        readable.register(self._socket, select.POLLIN)
        return bool(readable.poll(timeout_ms))

    def peek(self, timeout_ms: int) -> bytes:
        """Block for input, and return it if it is one whole frame. It stays unread."""
        if self._input or not self.has_input(timeout_ms):
            return b""
        data = self._read(socket.MSG_PEEK)
        return data[_LENGTH.size :] if _is_one_frame(data) else b""

    def skip(self, frame: bytes) -> None:
        """Read the frame that `peek` has returned."""
        self._socket.recv(_LENGTH.size + len(frame), socket.MSG_WAITALL)

    def _read(self, flags: int) -> bytes:
        try:
            data = self._socket.recv(_READ_BYTES, flags)
        except ConnectionError:
            raise EOFError from None
        if not data:
            raise EOFError
        return data

    def _complete(self, read: bytes) -> list[bytes]:
        """Return the frames that new input completes, and keep the rest."""
        # Most reads are exactly one frame, which need not pass through the buffer.
        if not self._input and _is_one_frame(read):
            return [read[_LENGTH.size :]]
        self._input += read
        data, frames, at = self._input, [], 0
        while (start := at + _LENGTH.size) <= len(data):
            end = start + _LENGTH.unpack_from(data, at)[0]
            if end > len(data):
                break
            frames.append(memoryview(data)[start:end].tobytes())
            at = end
        del data[:at]
        return frames


def _is_one_frame(data: bytes) -> bool:
    size = len(data) - _LENGTH.size
    return size >= 0 and _LENGTH.unpack_from(data)[0] == size


def _frame(parts: Sequence[bytes]) -> bytes:
    return b"".join([_LENGTH.pack(sum(map(len, parts))), *parts])
