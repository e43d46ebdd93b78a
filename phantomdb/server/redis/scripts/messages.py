"""The messages between a node and its Lua processes. Each request has exactly one response.

Both ends run the same installation, so messages are pickled, behind their length.
"""

import hashlib
import pickle
import struct
from dataclasses import dataclass
from typing import TypeAlias

from phantomdb.server.redis.replies import Reply

LENGTH = struct.Struct("<Q")


@dataclass(frozen=True)
class Compile:
    """Checks a script's syntax. The response is `Done`, with an error or `None`."""

    body: bytes


@dataclass(frozen=True)
class Start:
    """Starts a script as the run `number`. Runs that `running` omits were given up."""

    number: int
    running: list[int]
    body: bytes
    sha1: str
    keys: list[bytes]
    arguments: list[bytes]


@dataclass(frozen=True)
class Resume:
    """Continues a run with the reply to its `Call` or `Log`."""

    number: int
    reply: Reply


@dataclass(frozen=True)
class Call:
    """The script calls a command."""

    words: list[bytes]


@dataclass(frozen=True)
class Log:
    """The script logs a line at one of Redis's levels."""

    level: int
    text: str


@dataclass(frozen=True)
class Done:
    """The script has returned or failed."""

    reply: Reply


@dataclass(frozen=True)
class Exceeded:
    """The script was ended at a limit."""

    message: str


Request: TypeAlias = Compile | Start | Resume
Response: TypeAlias = Call | Log | Done | Exceeded


def sha1_of(body: bytes) -> str:
    """Return a script's name."""
    return hashlib.sha1(body, usedforsecurity=False).hexdigest()


def encode(message: Request | Response) -> bytes:
    """Return a message's frame."""
    payload = pickle.dumps(message, pickle.HIGHEST_PROTOCOL)
    return LENGTH.pack(len(payload)) + payload


def decode(payload: bytes | memoryview) -> object:
    """Return the message in a frame without its length."""
    return pickle.loads(payload)  # noqa: S301 - only a node and its own child share the socket
