"""Data for every page of the console, with markup in each name that a user can choose."""

import html
import http.client
import re
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager, suppress

import psycopg
from kit.clients.applications import dsn_of
from kit.cluster.nodes import session
from kit.redis.resp import client
from kit.search.indexes import send
from kit.sharding.spread import distribute
from kit.transactions.waiting import blocked

import phantomdb
from phantomdb.client.admin import Admin

PAGES = ("", "history", "nodes", "storage", "replication", "shards", "tables", "table")
PAGES += ("statements", "statement", "sessions", "balancing", "sagas", "search", "backups")
MARKUP = "<img src=x onerror=alert(1)>"
LONG_NAME = "a_name_without_spaces_that_is_as_long_as_an_identifier_can_be_x"


def fetch(node, path: str, method: str = "GET", **headers: str) -> tuple[int, str, dict[str, str]]:
    """Return the status, text and headers of a response of the admin listener."""
    with closing(http.client.HTTPConnection(node.admin.host, node.admin.port, 60)) as connection:
        connection.request(method, path, headers=headers)
        response = connection.getresponse()
        return response.status, response.read().decode(), dict(response.getheaders())


def linked_from(node, page: str, words: str) -> str:
    """Return the page that another one links to with these words."""
    links = re.findall(r'<a href="/ui/([^"]*)">(.*?)</a>', fetch(node, f"/ui/{page}")[1], re.DOTALL)
    return next(html.unescape(to) for to, text in links if words in html.unescape(text))


def details(node) -> dict[str, str]:
    """Return the paths of the pages about one table and one statement."""
    return {
        "table": linked_from(node, "tables", "<script>"),
        "statement": linked_from(node, "statements?order=read", 'count(*) FROM "<script>" WHERE'),
    }


def furnish(node, *, shards: int) -> None:
    """Create tables, a stuck saga, a search index and keys."""
    with session(node) as db:
        db.execute(f'CREATE DATABASE "{MARKUP}"')
        db.execute(f'CREATE TABLE "<script>" ("{MARKUP}" int PRIMARY KEY)')
        db.execute(f"CREATE TABLE {LONG_NAME} AS SELECT generate_series(1, 100) k")
        distribute(db, '"<script>"', MARKUP, shards=shards)
        db.execute('INSERT INTO "<script>" SELECT generate_series(1, 100)')
        db.execute(f'CREATE INDEX "<b>" ON "<script>" (("{MARKUP}" % 7))')
        for remainder in range(3):
            db.execute(f'SELECT count(*) FROM "<script>" WHERE "{MARKUP}" % 3 = {remainder}')

    def refuse(_):
        raise phantomdb.Refused(MARKUP)

    saga = phantomdb.Saga("order")
    saga.step(name="charge", pivot=True)(lambda _: None)
    saga.step(name="ship")(refuse)
    with phantomdb.connect(dsn_of([node])) as app, app.sagas.worker(saga, concurrency=1):
        assert app.sagas.start(saga, {}, key=MARKUP).wait(60) == "stuck"
    assert send(node.search, "PUT", "/products/_doc/1", {"title": "lamp"})[0] == 201
    with client(node) as cache:
        cache.set("greeting", "hello", ex=1_000)
        assert cache.mget("greeting", "missing") == [b"hello", None]


@contextmanager
def lock_wait(node) -> Iterator[int]:
    """Have one session wait for another's row lock; give the holder's pid."""
    update = f"UPDATE {LONG_NAME} SET k = 1 WHERE k = 1 /* {MARKUP} */"
    with closing(session(node)) as holder, closing(session(node)) as waiter, session(node) as other:
        holder.execute(f"BEGIN; {update}")
        waiter.execute("SET statement_timeout = 0")
        waiter.execute(f"SET application_name = '{MARKUP}'")
        finish = blocked(waiter, update, observer=other)
        try:
            yield holder.info.backend_pid
        finally:
            with suppress(psycopg.OperationalError):  # A test may have ended it.
                holder.execute("ROLLBACK")
            finish()


@contextmanager
def operations(node) -> Iterator[None]:
    """Have a scaling policy, a backup's hold, and the report of a link that is paused."""
    link = {"name": "shop", "database": "postgres"}
    report = {"other": "10.0.0.2:5434", "tables": [MARKUP], "state": "paused", "reason": MARKUP}
    objects = {
        "/v1/scale/policies": ({"name": "busy"}, {"metric": "connections", "target": 50}),
        "/v1/holds": ({"name": "nightly"}, {"kind": "backup", "detail": MARKUP}),
        "/v1/regions/links": (link, report | {"lag_ms": 1_500, "rows": 1_200, "conflicts": 3}),
    }
    with ExitStack() as stack:
        for path, (key, fields) in objects.items():
            Admin(node.admin).ask("PUT", path, key | fields)
            stack.callback(Admin(node.admin).ask, "DELETE", path, key)
        yield
