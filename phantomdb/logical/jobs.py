"""The values that a node and its subscription workers exchange. The node also stores them.

They are JSON objects, so a field may be added with a default, but never renamed.
"""

from dataclasses import dataclass, field


@dataclass(frozen=True, slots=True)
class Failure:
    """The reason of a pause. `message` and `key` may quote rows."""

    message: str
    sqlstate: str = "55000"
    table: str | None = None
    key: str | None = None
    #: The commit LSN of the source's transaction, or 0.
    lsn: int = 0


@dataclass(frozen=True, slots=True)
class Subscription:
    """A subscription's definition. `database` and `owner` are OIDs."""

    oid: int
    name: str
    database: int
    owner: int
    conninfo: str = field(repr=False)
    #: The connection string without its secrets.
    shown_conninfo: str
    publications: list[str]
    slot: str | None
    #: The cluster that it was last enabled in. A restored cluster is another one.
    cluster: int
    is_enabled: bool = False
    #: Grows with each change, which replaces the worker.
    generation: int = 0
    origin: str = "any"
    synchronous_commit: str = "off"
    skip_lsn: int = 0
    failure: Failure | None = None
    #: The numbers of pauses while applying and while copying.
    apply_errors: int = 0
    copy_errors: int = 0


@dataclass(slots=True)
class Progress:
    """A worker's report. Times are Unix times, and an unknown value is 0."""

    #: `starting`, `copying`, `streaming` or `retrying`.
    state: str = "starting"
    #: The error after which it is retrying.
    error: str | None = None
    #: The process id of its local session.
    pid: int = 0
    #: The OID of the table that is being copied, and its rows so far.
    copying_table: int = 0
    copying_rows: int = 0
    received_lsn: int = 0
    applied_lsn: int = 0
    #: The end of the source's log.
    source_lsn: int = 0
    sent_at: float = 0.0
    received_at: float = 0.0
    confirmed_at: float = 0.0
    #: Why the end of the source's log is unknown.
    lag_error: str | None = None
