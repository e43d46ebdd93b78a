"""Helpers for tests of the client library and of sagas."""

import socket
import subprocess
import sys
import threading
import time
from contextlib import suppress


def dsn_of(nodes):
    """Return the short DSN of some nodes."""
    return ",".join(str(node.pg) for node in nodes)


def eventually(holds, seconds=45):
    """Wait until a condition holds, and return its value."""
    end = time.monotonic() + seconds
    while not (value := holds()):
        assert time.monotonic() < end, f"not within {seconds} s"
        time.sleep(0.02)
    return value


class CommitCutter:
    """A proxy for one node that breaks connections at COMMIT.

    Each entry of `cuts` applies to one COMMIT. "request" drops it, so the transaction rolls back.
    "answer" lets it commit and drops the answer.
    """

    def __init__(self, node):
        self.cuts = []
        self._target = (node.pg.host, node.pg.port)
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.dsn = f"127.0.0.1:{self._listener.getsockname()[1]}"
        threading.Thread(target=self._accept, daemon=True).start()

    def close(self):
        self._listener.shutdown(socket.SHUT_RDWR)
        self._listener.close()

    def _accept(self):
        with suppress(OSError):
            while True:
                client, _ = self._listener.accept()
                threading.Thread(target=self._serve, args=(client,), daemon=True).start()

    def _serve(self, client):
        drops_answer = threading.Event()

        def answer():
            with suppress(OSError):
                while (data := server.recv(65_536)) and not drops_answer.is_set():
                    client.sendall(data)
            with suppress(OSError):
                client.shutdown(socket.SHUT_RDWR)

        with client, socket.create_connection(self._target) as server:
            answering = threading.Thread(target=answer, daemon=True)
            answering.start()
            with suppress(OSError):
                while data := client.recv(65_536):
                    if self.cuts and b"COMMIT\0" in data:
                        if self.cuts.pop(0) == "request":
                            break
                        drops_answer.set()
                    server.sendall(data)
                server.shutdown(socket.SHUT_RDWR)
            answering.join()


class SagaWorker:
    """A process of `phantomdb saga work`; leaving the `with` block kills it."""

    def __init__(self, module, dsn, log, *options):
        self.log = log
        self._command = [sys.executable, "-P", "-m", "phantomdb", "saga", "work", str(module)]
        self._command += ["--dsn", dsn, *options]
        self.start()

    def __enter__(self):
        return self

    def __exit__(self, _kind, error, _trace):
        self.kill()
        if error is not None:
            error.add_note(f"--- end of {self.log}\n{self.log.read_text()[-2_000:]}")

    def start(self):
        with self.log.open("a") as log:
            self._log_offset = log.tell()
            self.process = subprocess.Popen(
                self._command, stdout=log, stderr=log, cwd=self.log.parent
            )

    def wait_ready(self):
        eventually(lambda: b" is running " in self.log.read_bytes()[self._log_offset :])

    def kill(self):
        self.process.kill()
        self.process.wait()

    def stop(self):
        """Send SIGTERM and return the exit code."""
        self.process.terminate()
        return self.process.wait(45)
