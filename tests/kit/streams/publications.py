"""Consumers of a database's publication `p`, through its slot `s`."""

import select
import threading
import time
from collections import Counter
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

import psutil
import psycopg
from kit.cluster.nodes import wait_until
from kit.sql.databases import Connection, Database, fresh_database
from kit.streams.subscriptions import CONFIRMED, children, lines
from psycopg.rows import namedtuple_row

from phantomdb.logical import pgoutput
from phantomdb.tools.processes import NodeProcess

CREATE_SLOT = "SELECT pg_create_logical_replication_slot('s', 'pgoutput')"
#: The settings of a PostgreSQL that publishes or subscribes without long pauses.
PROMPT = {
    "wal_level": "logical",
    "log_min_messages": "error",
    "wal_retrieve_retry_interval": "200ms",
    "wal_receiver_status_interval": "1s",
    "wal_receiver_timeout": "20s",
    "max_logical_replication_workers": "6",
}


def replication(database: Database, **options) -> Connection:
    return psycopg.connect(
        database.url, autocommit=True, prepare_threshold=None, replication="database", **options
    )


def slot(db, name="s"):
    query = f"SELECT * FROM pg_replication_slots WHERE slot_name = '{name}'"
    return db.cursor(row_factory=namedtuple_row).execute(query).fetchone()


def end_lsn(db) -> int:
    return pgoutput.parse_lsn(db.execute("SELECT pg_current_wal_lsn()").fetchone()[0])


def decoded(payload: bytes):
    return pgoutput.decode(b"w" + bytes(24) + payload)


class Received(NamedTuple):
    lsn: int
    payload: bytes


class Stream:
    """A consumer through libpq, which confirms only on request."""

    def __init__(self, database: Database, name="s", start=0, **options):
        self._database = database
        self._connection = replication(database)
        self._pq = self._connection.pgconn
        self._names = {}
        self.pid = self._pq.backend_pid
        #: The greatest position of a message or a keepalive.
        self._reached = 0
        options = {"proto_version": "1", "publication_names": "p"} | options
        listed = ", ".join(f"{option} '{it}'" for option, it in options.items())
        command = f"START_REPLICATION SLOT {name} LOGICAL {pgoutput.format_lsn(start)} ({listed})"
        result = self._pq.exec_(command.encode())
        if result.status != psycopg.pq.ExecStatus.COPY_BOTH:
            self._connection.close()
            raise psycopg.errors.error_from_result(result)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        # Closing a socket with unread input could discard the last confirmation.
        with closing(self._connection), suppress(psycopg.Error):
            self._pq.put_copy_end()
            while self._pq.get_copy_data(0)[0] > 0:
                pass
            while self._pq.get_result():
                pass

    def confirm(self, lsn: int) -> None:
        """Send a status update, and request a keepalive."""
        self._pq.put_copy_data(pgoutput.encode_feedback(lsn, 0, needs_reply=True))
        self._pq.flush()

    def messages(self, end=None):
        """Yield the messages up to a position, by default those of all commits so far."""
        if end is None:
            with self._database.connect() as db:
                end = end_lsn(db)
        deadline = time.monotonic() + 120
        while self._reached < end:
            assert time.monotonic() < deadline, "the stream has not reached the end"
            size, data = self._pq.get_copy_data(1)
            if size < 0:
                raise psycopg.errors.error_from_result(self._pq.get_result())
            if size:
                lsn = int.from_bytes(data[1:9])
                self._reached = max(self._reached, lsn)
                if data[:1] == b"w":
                    yield Received(lsn, bytes(data[25:]))
            elif select.select([self._pq.socket], [], [], 0.5)[0]:
                self._pq.consume_input()
            else:
                self.confirm(0)

    def read(self) -> list[tuple]:
        """Return those messages without OIDs, positions and times, which differ between servers."""
        return [self._shown(decoded(it.payload)) for it in self.messages()]

    def changes(self) -> list[tuple]:
        return [it for it in self.read() if it[0] not in ("Begin", "Commit", "Relation", "Type")]

    def _shown(self, message) -> tuple:
        match message:
            case pgoutput.Relation(oid, schema, name, identity, columns):
                self._names[oid] = name
                shown = [
                    (it.name, it.is_key, min(it.type_oid, 10_000), it.typmod) for it in columns
                ]
                return "Relation", schema, name, identity, shown
            case pgoutput.Change(verb, oid, old, new):
                rows = (
                    it and b",".join(it).replace(pgoutput.NULL, b"~").decode() for it in (old, new)
                )
                return verb, self._names[oid], *rows
            case pgoutput.Truncate(oids, cascades, restarts):
                return "TRUNCATE", sorted(map(self._names.get, oids)), cascades, restarts
            case pgoutput.Annotation("Y", body):
                return "Type", body[4:]
            case pgoutput.Annotation("M", body):
                prefix, _, rest = body[9:].partition(b"\0")
                return "Message", bool(body[0]), prefix.decode(), rest[4:]
        return (type(message).__name__,)


@contextmanager
def decoder_held(node: NodeProcess):
    """Keep a node from decoding, by killing each process that it starts for that."""
    has_ended = threading.Event()

    def kill():
        for child in children(node):
            with suppress(psutil.Error):
                child.kill()

    def keep_killing():
        while not has_ended.wait(0.03):
            kill()

    kill()
    thread = threading.Thread(target=keep_killing)
    thread.start()
    try:
        yield
    finally:
        has_ended.set()
        thread.join()


@contextmanager
def publishing(port: int, node: NodeProcess):
    """Give an empty database. Dropping it drops its slots, once they are idle."""
    with fresh_database(port, "published") as database:
        try:
            yield database
        finally:
            active = "SELECT FROM pg_replication_slots WHERE active AND database = 'published'"
            with database.connect() as db:
                wait_until(node, "idle slots", lambda: not db.execute(active).rowcount)


@dataclass
class Subscribed:
    """Sessions with a database of a cluster, and with one of PostgreSQL that follows it."""

    node: NodeProcess
    url: str
    source: Connection
    target: Connection

    def both(self, statements: str) -> None:
        self.target.execute(statements)
        self.source.execute(statements)

    def subscribe(self, published="ALL TABLES", options="copy_data") -> None:
        self.source.execute(f"CREATE PUBLICATION p FOR {published}")
        self.target.execute(
            f"CREATE SUBSCRIPTION s CONNECTION '{self.url}' PUBLICATION p WITH ({options})"
        )
        self.wait_copied()

    def wait_copied(self) -> None:
        copying = "SELECT FROM pg_subscription_rel WHERE srsubstate <> 'r'"
        self._wait("the copy", lambda: not self.target.execute(copying).rowcount, 120)

    def catch_up(self, seconds=120) -> None:
        end = [pgoutput.format_lsn(end_lsn(self.source))]
        self._wait("caught up", lambda: self.source.execute(CONFIRMED, end).fetchone()[0], seconds)

    def assert_equal(self, *tables: str) -> None:
        self.catch_up()
        for table in tables:
            assert Counter(lines(self.target, table)) == Counter(lines(self.source, table)), table

    def _wait(self, what, holds, seconds) -> None:
        """Wait for a condition. Repeated errors of the subscriber fail, with its log."""
        errors = "SELECT apply_error_count + sync_error_count FROM pg_stat_subscription_stats"
        [before] = self.target.execute(errors).fetchone()

        def has_happened():
            time.sleep(0.1)
            assert self.target.execute(errors).fetchone()[0] < before + 5, self._log()
            return holds()

        wait_until(self.node, what, has_happened, seconds=seconds)

    def _log(self) -> str:
        [data] = self.target.execute("SHOW data_directory").fetchone()
        return Path(data).with_name("log").read_text(errors="replace")[-1500:]


@contextmanager
def subscribed(database: Database, node: NodeProcess, postgres_port: int):
    with (
        fresh_database(postgres_port, "subscriber") as subscriber,
        database.connect() as source,
        subscriber.connect() as target,
    ):
        try:
            yield Subscribed(node, database.url, source, target)
        finally:
            with suppress(psycopg.errors.UndefinedObject):
                target.execute("ALTER SUBSCRIPTION s DISABLE")
                target.execute("ALTER SUBSCRIPTION s SET (slot_name = NONE)")
                target.execute("DROP SUBSCRIPTION s")
