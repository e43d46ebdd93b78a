"""The events of the Redis listener (`rust_core/server/reactor/src/traffic/resp.rs`)."""

from dataclasses import dataclass, field


@dataclass(frozen=True, slots=True)
class RespOpened:
    """A client has connected. It waits for `Resp.reply` with its first mode.

    `whence`, `trust` and `said` are as in `HttpRequest`. Connection numbers are not reused.
    """

    connection: int
    whence: str
    trust: str
    said: str


@dataclass(slots=True)  # Frozen, it would take three times as long to build.
class RespCommands:
    """Commands to run in order. The connection's next ones come only after `Resp.reply`."""

    connection: int
    commands: list[list[bytes]] = field(repr=False)


@dataclass(frozen=True, slots=True)
class RespEnded:
    """The client has hung up, or the node is stopping, so blocking commands must return at once."""

    connection: int


@dataclass(frozen=True, slots=True)
class RespClosed:
    """A connection is gone. This is its last event."""

    connection: int


@dataclass(frozen=True, slots=True)
class Binding:
    """A table with `phantom.key_prefix` or `phantom.follow_prefix`. Names are not quoted."""

    table: int
    schema: str
    name: str
    key_prefix: str | None
    follow_prefix: str | None
    key_column: str
    #: The name and SQL type of each column.
    columns: tuple[tuple[str, str], ...]


@dataclass(frozen=True, slots=True)
class RespBindings:
    """All bindings, after a change. It precedes the commands that must see that change."""

    number: int
    bindings: tuple[Binding, ...]


RespEvent = RespOpened | RespCommands | RespEnded | RespClosed | RespBindings
