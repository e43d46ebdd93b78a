"""Reads rows and cached pages through the Redis protocol while SQL changes them on another node."""

import json
import socket
from contextlib import closing

from phantomdb.base.errors import PhantomError
from phantomdb.tools.demo.check import Checks
from phantomdb.tools.demo.sessions import connect
from phantomdb.tools.processes import Cluster, NodeProcess

ROUNDS = 200
_TIMEOUT_S = 45.0
_BIND = (
    "ALTER TABLE airlines SET (phantom.key_prefix = 'airline:', phantom.follow_prefix = 'page:')"
)
_RENAME = "UPDATE airlines SET name = $1 WHERE carrier = $2"


class _Redis:
    """Just enough of a client for commands that return a string."""

    def __init__(self, node: NodeProcess) -> None:
        assert node.resp is not None, "the demo's nodes have Redis listeners"
        self._socket = socket.create_connection((node.resp.host, node.resp.port), _TIMEOUT_S)
        self._input = self._socket.makefile("rb")

    def close(self) -> None:
        self._input.close()
        self._socket.close()

    def call(self, *words: str) -> str | None:
        parts = (b"$%d\r\n%b\r\n" % (len(word), word) for word in map(str.encode, words))
        self._socket.sendall(b"*%d\r\n%b" % (len(words), b"".join(parts)))
        line = self._input.readline().decode().rstrip()
        if line[:1] not in ("+", "$"):
            raise PhantomError(f"{words[0]} failed: {line or 'the connection was closed'}")
        if line.startswith("+"):
            return line[1:]
        return None if line == "$-1" else self._input.read(int(line[1:]) + 2)[:-2].decode()


def show(cluster: Cluster, checks: Checks) -> None:
    """Bind the airlines to keys, and check that no read returns an old value."""
    say, writer, reader = checks.output.say, cluster.nodes[0], cluster.nodes[-1]
    with connect(writer.pg) as db, closing(_Redis(reader)) as redis:

        def shown(*words: str) -> str | None:
            reply = redis.call(*words)
            say(f"{reader.name} redis> {' '.join(words)}  ->  {reply or '(nil)'}")
            return reply

        [(carrier, name)] = db.execute("SELECT carrier, name FROM airlines LIMIT 1").fetchall()
        row, page = f"airline:{carrier}", f"page:{carrier}"
        say(f"{writer.name} sql>   {_BIND}")
        db.execute(_BIND)
        shown("GET", row)
        shown("GET", page)
        shown("SET", page, f"<h1>{name}</h1>")
        was_cached = shown("GET", page) is not None
        say(f"{writer.name} sql>   {_RENAME}  -- 'Renamed', '{carrier}'")
        db.execute(_RENAME, ("Renamed", carrier))
        is_gone = shown("GET", page) is None
        checks.add("a cached page disappears with its row's change", holds=was_cached and is_gone)

        stale = 0
        for number in range(ROUNDS):
            db.execute(_RENAME, (str(number), carrier))
            stale += json.loads(redis.call("GET", row) or "{}").get("name") != str(number)
        detail = f"{ROUNDS} rounds of UPDATE on {writer.name} and GET on {reader.name}"
        checks.add("no GET after an UPDATE was stale", holds=not stale, detail=detail)

        shown("SET", row, json.dumps({"name": name}))
        stored = db.execute("SELECT name FROM airlines WHERE carrier = $1", (carrier,)).fetchall()
        checks.add("SET writes through to the table", holds=stored == [(name,)])
