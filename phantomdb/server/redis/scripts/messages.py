"""The messages between the serving process and a Lua process, which take turns.

    Compile -> Compiled
    Run     -> any number of requests, each with its `Answer`; then Finished or Exceeded

`Abort` in place of an answer ends a run, and has no response. Both ends run the same installation,
so messages are pickled.
"""

import hashlib
import pickle
import struct
from collections.abc import Sequence
from typing import NamedTuple

from phantomdb.base.sql_templates import Statement
from phantomdb.server.redis.replies import Reply, ReplyError
from phantomdb.server.redis.store.entry import EntryState
from phantomdb.server.redis.store.keyspace import Event, Key

#: The content of the file in which a process notes the running script's position in its `Run`.
POSITION = struct.Struct("<I")


class Script(NamedTuple):
    """One call of a script."""

    body: bytes
    name: bytes
    database: int
    keys: list[bytes]
    arguments: list[bytes]
    may_write: bool
    #: Whether `body` is a library, and `name` one of its functions.
    is_function: bool = False


class Function(NamedTuple):
    """A function that a library registers."""

    name: bytes
    description: bytes | None
    flags: list[str]


class Loan(NamedTuple):
    """Copies of keys that the transaction has loaded."""

    database: int
    now_ms: int
    entries: list[EntryState]
    #: The lent keys for which blocked clients wait.
    awaited: list[bytes]


class Changes(NamedTuple):
    """All that scripts have done to the keys on loan. The loans end with this."""

    entries: list[tuple[int, EntryState]]
    #: The writes of items that were not yet sent.
    statements: list[Statement]
    filled: dict[Key, bool]
    events: list[Event]
    #: The IDs of the keys that were used, if eviction needs them.
    touched: list[bytes]
    hits: int
    misses: int
    bytes_written: int


class Conditions(NamedTuple):
    """The state of the node and of the transaction that commands depend on."""

    writes: bool
    is_full: bool
    tracks_uses: bool
    published_events: frozenset[str]
    #: The prefixes of the keys of database 0 that belong to tables.
    prefixes: tuple[bytes, ...]


class Compile(NamedTuple):
    """Checks a script's syntax, or loads a library."""

    body: bytes
    is_library: bool = False


class Compiled(NamedTuple):
    """The result of that check."""

    error: ReplyError | None
    functions: list[Function]


class Run(NamedTuple):
    """Runs scripts in order. The process may stop after any of them."""

    scripts: list[Script]
    conditions: Conditions
    loans: list[Loan]


class Borrow(NamedTuple):
    """Requests a `Loan` of more keys."""

    database: int
    keys: list[bytes]


class Query(NamedTuple):
    """Requests the rows of statements on items, in the transaction and so as its role."""

    statements: Sequence[Statement]


class Delegate(NamedTuple):
    """Requests the reply to a command that needs more than keys on loan."""

    database: int
    words: list[bytes]
    changes: Changes


class Publish(NamedTuple):
    """Requests the reply to PUBLISH or SPUBLISH."""

    command: bytes
    channel: bytes
    message: bytes
    #: The keyspace notifications that precede the message.
    earlier_events: list[Event]


class Log(NamedTuple):
    """Logs a line at one of Redis's levels."""

    level: int
    text: str


class Progress(NamedTuple):
    """Lets the serving process end a long run that makes no other request."""


class Answer(NamedTuple):
    """The result of a request."""

    value: object


class Abort(NamedTuple):
    """The transaction has failed."""


class Finished(NamedTuple):
    """The first scripts of a `Run` have returned or failed."""

    #: Each one's reply, and the memory that its commands were charged.
    results: list[tuple[Reply, int]]
    changes: Changes


class Exceeded(NamedTuple):
    """The running script was ended at a limit of scripts, or else of its request."""

    message: str
    is_script_limit: bool


type Request = Borrow | Query | Delegate | Publish | Log | Progress
type ToChild = Compile | Run | Answer | Abort
type FromChild = Request | Compiled | Finished | Exceeded
#: A message is pickled as a plain tuple after its type's position, which is several times as fast.
_TYPES = (
    *(Answer, Borrow, Query, Run, Finished, Delegate, Publish),
    *(Log, Progress, Compile, Compiled, Abort, Exceeded),
)


def sha1_of(body: bytes) -> str:
    """Return a script's name."""
    return hashlib.sha1(body, usedforsecurity=False).hexdigest()


def encode(message: ToChild | FromChild) -> bytes:
    """Return the body of a message's frame."""
    return pickle.dumps((_TYPES.index(type(message)), *message), pickle.HIGHEST_PROTOCOL)


def decode(payload: bytes) -> object:
    """Return the message in the body of a frame."""
    tag, *fields = pickle.loads(payload)  # noqa: S301 - only a node and its child share the socket
    return _TYPES[tag](*fields)
