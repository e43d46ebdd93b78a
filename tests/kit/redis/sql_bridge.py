"""The shipped node with a stand-in for the Redis commands, to test the core's half alone.

    with running_bridge(tmp_path) as node, Wire(node) as wire:
        wire.call("SQL", repr([("SELECT $1::int", [1])]))

Each connection has an internal session, which `SQL` and `CONNECT` use. `BINDINGS`, `USES`,
`FLOOD` and `WAIT` expose other parts of the listener. Every other command is answered with
`+python NAME`, which shows that the shortcut has passed it on. Run as a program, this is that node.
"""

import ast
import socket
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import astuple
from pathlib import Path
from random import Random

import trio

from phantomdb.base.errors import PhantomError
from phantomdb.cli import main
from phantomdb.core import Node
from phantomdb.core.resp import (
    Mode,
    RespBindings,
    RespClosed,
    RespCommands,
    RespEnded,
    RespOpened,
    kv_id,
)
from phantomdb.server.node.events import Events
from phantomdb.server.node.serving.supervisor import Listening
from phantomdb.tools.processes import NodeProcess, free_ports

TABLE = """
CREATE SCHEMA kv;
CREATE TABLE kv.keys0 (id bytea PRIMARY KEY, kind int2, value bytea, expires int8,
    version int8, generation int8, count int8, bytes int8, head int8);
SELECT create_distributed_table('kv.keys0', 'id', shard_count => 4)"""


class Bridge:
    """Answers the listener's events."""

    node: Node

    def __init__(self) -> None:
        self.modes, self.sessions, self.ended, self.bindings = {}, {}, {}, ()

    def take(self, event) -> bool:
        match event:
            case RespOpened(connection, _, trust):
                is_trusted = trust in ("anyone", "certified")
                self.modes[connection] = Mode("" if is_trusted else None, shortcut=True)
                self.ended[connection] = trio.Event()
                self.node.resp.reply(connection, b"", self.modes[connection])
            case RespCommands():
                trio.lowlevel.spawn_system_task(self._answer, event)
            case RespEnded(connection):
                self.ended[connection].set()
            case RespClosed(connection):
                if session := self.sessions.pop(connection, None):
                    session.close()
            case RespBindings(_, bindings):
                self.bindings = bindings
            case _:
                return False
        return True

    async def _answer(self, event: RespCommands) -> None:
        replies = []
        for name, *arguments in event.commands:
            try:
                value = await self._run(event.connection, name.upper(), arguments)
            except PhantomError as error:
                replies.append(f"-{error.sqlstate} {error.message}\r\n".encode())
                continue
            text = repr(value).encode()
            bulk = b"$%d\r\n%s\r\n" % (len(text), text)
            replies.append(b"+python %s\r\n" % name if value is None else bulk)
        self.node.resp.reply(event.connection, b"".join(replies), self.modes[event.connection])

    async def _run(self, connection, name, arguments):
        resp = self.node.resp
        match name:
            case b"CONNECT":
                role, database = (it.decode() for it in arguments)
                if session := self.sessions.pop(connection, None):
                    session.close()
                self.sessions[connection] = await self.node.connect(role, database=database)
                self.modes[connection] = Mode(role, shortcut=True)
            case b"SQL":
                if connection not in self.sessions:
                    self.sessions[connection] = await self.node.connect()
                session = self.sessions[connection]
                results = await session.execute_many(ast.literal_eval(arguments[0].decode()))
                return [(it.count, it.rows) for it in results], session.in_transaction
            case b"BINDINGS":
                return [astuple(binding)[1:] for binding in self.bindings]
            case b"CONFIGURE":
                resp.configure(is_full=arguments == [b"full"], tracks_uses=True)
            case b"USES":
                return resp.uses([kv_id(key) for key in arguments]), resp.counters()
            case b"FLOOD":
                for _ in range(int(arguments[0])):
                    resp.push([connection], b"+%s\r\n" % (b"x" * (1 << 20)))
            case b"WAIT":
                await self.ended[connection].wait()
        return None


def frame(*words: str | bytes) -> bytes:
    """Encode a command."""
    encoded = [word.encode() if isinstance(word, str) else word for word in words]
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(it), it) for it in encoded)


class Wire:
    """A raw connection. Replies are `bytes` (bulk), `str` (with `+` or `-`), numbers or lists."""

    def __init__(self, node: NodeProcess, wrap=lambda plain: plain) -> None:
        self.socket = wrap(socket.create_connection(("127.0.0.1", node.resp_port), timeout=45))
        self.input = self.socket.makefile("rb")

    def __enter__(self):
        return self

    def __exit__(self, *_) -> None:
        self.input.close()
        self.socket.close()

    def read(self):
        line = self.input.readline()
        assert line.endswith(b"\r\n"), f"the connection has ended: {line!r}"
        match line[:1]:
            case b":":
                return int(line[1:])
            case b"*":
                return [self.read() for _ in range(int(line[1:]))]
            case b"$":
                return None if line == b"$-1\r\n" else self.input.read(int(line[1:]) + 2)[:-2]
        return line[:-2].decode()

    def call(self, *words):
        self.socket.sendall(frame(*words))
        return self.read()

    def value(self, *words):
        """Return the Python value of one of the bridge's commands, or its error."""
        reply = self.call(*words)
        return ast.literal_eval(reply.decode()) if isinstance(reply, bytes) else reply

    def pipeline(self, *commands: str):
        self.socket.sendall(b"".join(frame(*command.split()) for command in commands))
        return [self.read() for _ in commands]


@contextmanager
def running_bridge(directory: Path, *options: str) -> Iterator[NodeProcess]:
    """Run one such node; its `resp_port` is the listener's."""
    from kit.cluster.nodes import running_cluster  # noqa: PLC0415 - the program cannot import the kit

    [port] = free_ports(1, Random())
    command = (sys.executable, "-P", __file__, "--listen-resp", f"127.0.0.1:{port}", *options)
    with running_cluster(directory, nodes=1, command=command) as cluster:
        cluster.nodes[0].resp_port = port
        yield cluster.nodes[0]


def _run() -> None:
    bridge, take, initialise = Bridge(), Events.take, Node.__init__

    def remember(node, *arguments) -> None:
        initialise(node, *arguments)
        bridge.node = node

    Node.__init__ = remember
    Listening.modules = []  # Without a serving process, the events come to this one.
    Events.take = lambda events, event: bridge.take(event) or take(events, event)
    main(["start", *sys.argv[1:]])


if __name__ == "__main__":
    _run()
