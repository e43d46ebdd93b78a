"""`Source`: a cluster whose changes are read."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Self

import msgspec

from phantomdb.client.admin import Absent, Admin
from phantomdb.feed.connection import ClusterConnection, Gap
from phantomdb.feed.windows import ChangesReply, Window

#: A timestamp is milliseconds, shifted by this many bits, plus a counter.
COUNTER_BITS = 16


def timestamp_ms(ts: int) -> int:
    """Return a timestamp's milliseconds since 1970, by the cluster's clock."""
    return ts >> COUNTER_BITS


@dataclass(frozen=True, slots=True)
class Hold:
    """A retention hold: the cluster keeps all row versions from the timestamp `at` on."""

    name: str
    kind: str
    detail: str
    at: int
    age_s: float
    expires_in_s: float


class _TimestampReply(msgspec.Struct):
    #: Timestamps travel as text, because many readers of JSON round large integers.
    ts: str


class _HoldReply(_TimestampReply):
    name: str
    kind: str
    detail: str
    age_s: float
    expires_in_s: float


class Source:
    """A cluster whose changes are read. Needs `phantom_admin`, and may be shared among threads.

    All methods raise `PhantomError`. They survive lost nodes and elections for `patience_s`, by
    using the other members' admin addresses, unless `discover` is false.
    """

    def __init__(
        self, admin: Admin, database: str = "", patience_s: float = 60.0, *, discover: bool = True
    ) -> None:
        """`database` holds the tables; the default is the first one."""
        self.connection = ClusterConnection(admin, patience_s, discover=discover)
        self._database = database

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Close the connections. Holds stay."""
        self.connection.close()

    @property
    def admin(self) -> Admin:
        """The member that answered last."""
        return self.connection.admin

    def now(self) -> int:
        """Return a timestamp at or above every acknowledged commit."""
        return int(self.connection.ask(_TimestampReply, "GET", "/v1/now").ts)

    def cluster_id(self) -> str:
        """Return the cluster's id. A restored cluster has a new one."""
        if not self.connection.cluster:
            self.now()
        return self.connection.cluster

    def hold(
        self,
        name: str,
        at: int | None = None,
        *,
        kind: str = "feed",
        detail: str = "",
        ttl_s: float = 86_400,
    ) -> int:
        """Take or move a hold, by default at the present, and return its timestamp.

        It expires `ttl_s` after the last call. It cannot bring back versions that are gone.
        """
        body = {
            "name": name,
            "ts": _text(at),
            "kind": kind,
            "detail": detail,
            "ttl_s": round(ttl_s),
        }
        return int(self.connection.ask(_TimestampReply, "PUT", "/v1/holds", body).ts)

    def release(self, name: str) -> bool:
        """Release a hold, and return whether it existed."""
        try:
            self.connection.request("DELETE", "/v1/holds", {"name": name})
        except Absent:
            return False
        return True

    def holds(self) -> list[Hold]:
        """Return all holds, oldest first."""
        return [
            Hold(hold.name, hold.kind, hold.detail, int(hold.ts), hold.age_s, hold.expires_in_s)
            for hold in self.connection.ask(list[_HoldReply], "GET", "/v1/holds")
        ]

    def window(
        self,
        tables: Sequence[str],
        after: int | None,
        upto: int | None = None,
        *,
        cluster: str = "",
        by_number: bool = False,
    ) -> Window:
        """Return the commits in `(after, upto]`, or all rows at `upto` if `after` is `None`.

        `tables` are names as in SQL, and `upto` is the present by default. Raises `Gap` if the
        cluster no longer has all of the changes, or is not the `cluster` that `after` comes from.
        A caller that tracks columns and labels `by_number` gets no reset when a name passes to
        another column, or when a label is renamed.
        """
        if cluster and cluster != self.cluster_id():
            raise Gap(f"timestamp {after} is of cluster {cluster}, but this is {self.cluster_id()}")
        path = "/v1/changes?columns=numbered" if by_number else "/v1/changes"
        body = {"database": self._database, "tables": list(tables), "from": _text(after)}
        first = self.connection.ask(ChangesReply, "POST", path, body | {"to": _text(upto)})

        def read(cursor: str) -> ChangesReply:
            position = {"to": first.to, "cursor": cursor}
            return self.connection.ask(ChangesReply, "POST", path, body | position)

        return Window(after, first, read, self.connection.cluster)


def _text(ts: int | None) -> str | None:
    return None if ts is None else str(ts)
