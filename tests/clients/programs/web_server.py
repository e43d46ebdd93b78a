"""Runs a program's HTTP server on loopback, for the scripts of this folder."""

import json
import socket
import subprocess
import sys
import time
from contextlib import contextmanager, suppress
from tempfile import TemporaryFile
from urllib.request import ProxyHandler, Request, build_opener

WAIT_S = 400


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as free:
        return free.getsockname()[1]


def send(port, method, path, body=None, token=None):
    """Return the JSON of a reply, which must be a success."""
    headers = {"Content-Type": "application/json"}
    if token:
        headers["Authorization"] = f"Bearer {token}"
    data = None if body is None else json.dumps(body).encode()
    request = Request(f"http://127.0.0.1:{port}{path}", data, headers, method=method)
    with build_opener(ProxyHandler({})).open(request, timeout=WAIT_S) as reply:
        return json.loads(reply.read() or "null")


def wait_for(condition):
    """Return the first true result of `condition`."""
    deadline = time.monotonic() + WAIT_S
    while not (result := condition()):
        assert time.monotonic() < deadline, f"still waiting after {WAIT_S} s"
        time.sleep(0.5)
    return result


@contextmanager
def serving(port, *module):
    """Run a Python module until the block ends. It must log no error, even in the background."""

    def is_listening():
        assert server.poll() is None, "the server has ended"
        with suppress(OSError), socket.create_connection(("127.0.0.1", port)):
            return True
        return False

    with TemporaryFile("a+") as log:
        server = subprocess.Popen([sys.executable, "-m", *module], stdout=log, stderr=log)
        try:
            wait_for(is_listening)
            yield
            log.seek(0)
            assert "ERROR" not in log.read()
        except BaseException:
            log.seek(0)
            sys.stderr.write(log.read())
            raise
        finally:
            server.terminate()
            server.wait()
