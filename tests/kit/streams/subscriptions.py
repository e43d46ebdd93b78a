"""A PostgreSQL database that publishes, and a database of a cluster that subscribes to it."""

import io
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

import psutil
import psycopg
from kit.cluster.nodes import wait_until
from kit.sql.databases import Connection, Database, fresh_database
from psycopg.rows import namedtuple_row

from phantomdb.tools.processes import NodeProcess

LOGICAL = {"wal_level": "logical"}
CONFIRMED = "SELECT confirmed_flush_lsn >= %s FROM pg_replication_slots WHERE slot_name = 's'"


def children(node: NodeProcess) -> list[psutil.Process]:
    """Return a node's processes for subscriptions."""
    found = []
    for child in psutil.Process(node.pid).children():
        with suppress(psutil.Error):
            found += [child] if "phantomdb.server.node.subscriptions" in child.cmdline() else []
    return found


def peak_mib(process) -> int:
    return int(Path(f"/proc/{process.pid}/status").read_text().split("VmHWM:")[1].split()[0]) >> 10


def lines(db: Connection, table: str) -> list[bytes]:
    """Return a table's rows as sorted lines of COPY."""
    text = io.BytesIO()
    with db.cursor().copy(f"COPY (TABLE {table}) TO STDOUT") as copy:
        text.writelines(copy)
    return sorted(text.getvalue().splitlines())


@dataclass
class Pair:
    """Sessions with both databases. The subscription is `s`, and the publication `p`."""

    publisher: Database
    subscriber: Database
    node: NodeProcess
    source: Connection
    target: Connection

    def both(self, statements: str) -> None:
        self.source.execute(statements)
        self.target.execute(statements)

    def create(self, options: str = "", *, url: str = "", publications: str = "p") -> None:
        self.target.execute(
            f"CREATE SUBSCRIPTION s CONNECTION {psycopg.sql.quote(url or self.publisher.url)}"
            f" PUBLICATION {publications} {options and f'WITH ({options})'}"
        )

    def subscribe(self, published: str = "ALL TABLES", options: str = "") -> None:
        """Publish and subscribe, and wait for the copy."""
        self.source.execute(f"CREATE PUBLICATION p FOR {published}")
        self.create(options)
        self.wait_for("streaming")

    def alter(self, action: str) -> None:
        self.target.execute(f"ALTER SUBSCRIPTION s {action}")

    def status(self):
        cursor = self.target.cursor(row_factory=namedtuple_row)
        return cursor.execute("TABLE phantom_subscription_status").fetchone()

    def wait(self, what: str, holds, seconds: float = 60) -> None:
        """Wait for a condition. A pause fails at once."""

        def has_happened() -> bool:
            status = self.status()
            if holds():
                return True
            assert status.state != "paused", status.error
            time.sleep(0.1)  # A read of the view costs several statements.
            return False

        wait_until(self.node, what, has_happened, seconds=seconds)

    def wait_for(self, state: str, seconds: float = 60):
        self.wait(f"the subscription is {state}", lambda: self.status().state == state, seconds)
        return self.status()

    def catch_up(self, seconds: float = 60) -> None:
        """Wait until the source has the confirmation of all its commits."""
        self.source.execute("SELECT pg_logical_emit_message(true, 'test', '')")
        end = self.source.execute("SELECT pg_current_wal_flush_lsn()").fetchone()
        self.wait("caught up", lambda: self.source.execute(CONFIRMED, end).fetchone()[0], seconds)

    def assert_equal(self, *tables: str) -> None:
        self.catch_up()
        differences = []
        for table in tables:
            found, wanted = (Counter(lines(db, table)) for db in (self.target, self.source))
            differences += [f"{table} lacks {it[:200]}" for it in list(wanted - found)[:3]]
            differences += [f"{table} adds {it[:200]}" for it in list(found - wanted)[:3]]
        assert not differences, "\n".join(differences)

    def slots(self) -> list[str]:
        query = "SELECT slot_name FROM pg_replication_slots WHERE database = current_database()"
        return [name for (name,) in self.source.execute(query)]

    def wait_released(self) -> None:
        """Wait until no process holds a slot."""
        query = "SELECT FROM pg_replication_slots WHERE active"
        wait_until(self.node, "idle slots", lambda: not self.source.execute(query).rowcount)


@contextmanager
def paired(source_port: int, node: NodeProcess) -> Iterator[Pair]:
    """Give two empty databases, and afterwards drop them with the subscription."""
    with (
        fresh_database(source_port, "publisher") as publisher,
        fresh_database(node.pg.port, "subscriber") as subscriber,
        publisher.connect() as source,
        subscriber.connect() as target,
    ):
        pair = Pair(publisher, subscriber, node, source, target)
        try:
            yield pair
        finally:
            if pair.status():
                pair.alter("DISABLE")
                pair.alter("SET (slot_name = NONE)")
                target.execute("DROP SUBSCRIPTION s")
            pair.wait_released()
