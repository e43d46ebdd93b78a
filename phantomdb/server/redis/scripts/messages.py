"""The messages between a node and its Lua processes. Each request has exactly one response.

Both ends run the same installation, so messages are pickled, behind their length.
"""

import hashlib
import pickle
import struct
from collections.abc import Sequence
from typing import NamedTuple, TypeAlias

from phantomdb.server.redis.replies import Reply

LENGTH = struct.Struct("<Q")


class Compile(NamedTuple):
    """Checks a script's syntax. The response is `Done`, with an error or `None`."""

    body: bytes


class Start(NamedTuple):
    """Starts a script as the run `number`. Runs that `running` omits were given up."""

    number: int
    running: list[int]
    body: bytes
    sha1: str
    keys: list[bytes]
    arguments: list[bytes]


class Resume(NamedTuple):
    """Continues a run with the reply to its `Call` or `Log`."""

    number: int
    reply: Reply
    #: The calls that may come next, in order, with their replies. The script gets those at once,
    #: and the server runs as many as the next response has `taken`.
    foreseen: Sequence[tuple[list[bytes], Reply]] = ()


class Call(NamedTuple):
    """The script calls a command."""

    words: list[bytes]
    taken: int = 0


class Log(NamedTuple):
    """The script logs a line at one of Redis's levels."""

    level: int
    text: str
    taken: int = 0


class Done(NamedTuple):
    """The script has returned or failed."""

    reply: Reply
    taken: int = 0


class Exceeded(NamedTuple):
    """The script was ended at a limit."""

    message: str


Request: TypeAlias = Compile | Start | Resume
Response: TypeAlias = Call | Log | Done | Exceeded
#: A message is pickled as a plain tuple after its type's position, which is several times as fast.
_TYPES = (Compile, Start, Resume, Call, Log, Done, Exceeded)


def sha1_of(body: bytes) -> str:
    """Return a script's name."""
    return hashlib.sha1(body, usedforsecurity=False).hexdigest()


def encode(message: Request | Response) -> bytes:
    """Return a message's frame."""
    payload = pickle.dumps((_TYPES.index(type(message)), *message), pickle.HIGHEST_PROTOCOL)
    return LENGTH.pack(len(payload)) + payload


def decode(payload: bytes | memoryview) -> object:
    """Return the message in a frame without its length."""
    tag, *fields = pickle.loads(payload)  # noqa: S301 - only a node and its child share the socket
    return _TYPES[tag](*fields)
