"""Clients of the Redis protocol for tests, and Debian's Redis as their oracle."""

import socket
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from random import Random

import redis
from kit.cluster.nodes import STATEMENT_S, session
from kit.harness.named import TARGET
from kit.sql.postgres import ATTEMPT_S, START_S, Server
from redis.backoff import NoBackoff
from redis.retry import Retry

from phantomdb.tools.processes import NodeProcess, free_ports


def client(node: NodeProcess, **options) -> redis.Redis:
    """Return a redis-py client that never repeats a command."""
    login = TARGET.redis_options() if TARGET else {}
    options = {"socket_timeout": STATEMENT_S, "retry": Retry(NoBackoff(), 0)} | login | options
    return redis.Redis(node.resp.host, node.resp.port, **options)


def frame(*words) -> bytes:
    """Encode a command; words that are not bytes are formatted."""
    encoded = [word if isinstance(word, bytes) else str(word).encode() for word in words]
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%b\r\n" % (len(it), it) for it in encoded)


class Raw:
    """A connection that keeps every distinction of the protocol.

    A string is `bytes` and an array a list. Other containers are (type, list). All other
    replies are their line as `str`, such as `+OK` or `:1`.
    """

    def __init__(self, port: int) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=STATEMENT_S)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._input = self.socket.makefile("rb")

    def __enter__(self):
        return self

    def __exit__(self, *_) -> None:
        self._input.close()
        self.socket.close()

    def send(self, *words) -> None:
        self.socket.sendall(frame(*words))

    def read(self):
        line = self._input.readline()
        if not line:
            raise EOFError("the server has closed the connection")
        kind, text = chr(line[0]), line[1:-2]
        if kind in "$=" and text != b"-1":
            return self._input.read(int(text) + 2)[:-2]
        if kind in "*~>%" and text != b"-1":
            elements = [self.read() for _ in range(int(text) * (2 if kind == "%" else 1))]
            return elements if kind == "*" else (kind, elements)
        return line[:-2].decode("latin-1")

    def __call__(self, *words):
        self.send(*words)
        return self.read()

    def pipeline(self, commands) -> list:
        self.socket.sendall(b"".join(frame(*words) for words in commands))
        return [self.read() for _ in commands]


@contextmanager
def redis_server(directory: Path, *options: str) -> Iterator[Server]:
    """Run a fresh Redis, which stores nothing unless `options` say so."""
    [port] = free_ports(1, Random())
    command = ["redis-server", "--bind", "127.0.0.1", "--port", str(port), "--save", "", *options]
    with subprocess.Popen(command, cwd=directory, stdout=subprocess.DEVNULL) as server:
        try:
            deadline = time.monotonic() + START_S
            while True:
                try:
                    with Raw(port) as raw:
                        assert raw("PING") == "+PONG"
                    break
                except ConnectionRefusedError:
                    assert server.poll() is None, "Redis ended before it was ready"
                    assert time.monotonic() < deadline, "Redis is not ready"
                    time.sleep(ATTEMPT_S)
            yield Server(port, server.pid)
        finally:
            server.kill()


@contextmanager
def login_role(node: NodeProcess, *member_of: str) -> Iterator[dict[str, str]]:
    """Create a role, and give its credentials as options of `client`."""
    name = f"r{time.time_ns():x}"
    with session(node) as db:
        db.execute(f"CREATE ROLE {name} LOGIN PASSWORD 'a long one'")
        for role in member_of:
            db.execute(f"GRANT {role} TO {name}")
        try:
            yield {"username": name, "password": "a long one"}
        finally:
            if TARGET:
                db.execute(f"DROP ROLE {name}")


@contextmanager
def memory_limit(cache: redis.Redis, size: int | str, policy: str) -> Iterator[None]:
    """Set `maxmemory` and its policy for a while."""
    cache.config_set("maxmemory", size, "maxmemory-policy", policy)
    try:
        yield
    finally:
        cache.config_set("maxmemory", 0, "maxmemory-policy", "noeviction")


@contextmanager
def without_connect(db) -> Iterator[None]:
    """Take CONNECT on the first database from PUBLIC for a while."""
    db.execute("REVOKE CONNECT ON DATABASE postgres FROM PUBLIC")
    try:
        yield
    finally:
        db.execute("GRANT CONNECT ON DATABASE postgres TO PUBLIC")
