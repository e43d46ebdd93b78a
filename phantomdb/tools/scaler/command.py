"""A provider that runs an operator's program for each call, with JSON on stdin and stdout.

`docs/operate/scaling.md` describes the requests and replies.
"""

import json
import os
import shlex
import shutil
import signal
import subprocess
from collections.abc import Sequence
from tempfile import TemporaryFile
from typing import IO

import msgspec

from phantomdb.base.errors import UsageError
from phantomdb.tools.scaler.provider import Members, ProviderFailed

_REPLY_BYTES_MAX = 1 << 20
#: How much of the end of stderr explains a failure.
_ERROR_BYTES = 300


class _NodesReply(msgspec.Struct):
    nodes: list[str]


class _VictimReply(msgspec.Struct):
    name: str | None


class CommandProvider:
    """Calls one program."""

    def __init__(self, command: str, *, timeout_s: float) -> None:
        """`command` is split into words as a shell would, but no shell runs it."""
        try:
            self._words = shlex.split(command)
        except ValueError as error:
            raise UsageError(f"--command cannot be split into words: {error}") from error
        if not self._words or shutil.which(self._words[0]) is None:
            raise UsageError(f"--command {command!r} does not name an executable program")
        self._timeout_s = timeout_s

    def restore(self, members: Members) -> None:
        """Do nothing: the machines restart their own nodes."""

    def nodes(self, members: Members) -> Sequence[str]:
        """Return the names that the program lists."""
        printed = self._run("nodes", members)
        return self._decode("nodes", printed, _NodesReply, '{"nodes": [NAME, ..]}').nodes

    def grow(self, count: int, members: Members) -> None:
        """Ask the program to have `count` machines."""
        self._run("grow", members, count=count)

    def victim(self, candidates: Sequence[str], members: Members) -> str | None:
        """Return the program's choice."""
        printed = self._run("victim", members, candidates=list(candidates))
        return self._decode("victim", printed, _VictimReply, '{"name": NAME or null}').name

    def release(self, name: str, members: Members) -> None:
        """Ask the program to release a machine."""
        self._run("release", members, name=name)

    def _call(self, action: str) -> str:
        return f"`{self._words[0]} {action}`"

    def _decode[T](self, action: str, printed: bytes, into: type[T], form: str) -> T:
        try:
            return msgspec.json.decode(printed, type=into)
        except (ValueError, RecursionError) as error:
            text = printed[:100].decode(errors="replace")
            message = f"{self._call(action)} printed {text!r} instead of a JSON object like {form}"
            raise ProviderFailed(message) from error

    def _run(self, action: str, members: Members, **fields: object) -> bytes:
        """Run the program, and return its output."""
        request = {"action": action, "cluster": members.cluster, "members": list(members.peers)}
        request |= {"join": ",".join(members.peers.values())}
        # Files instead of pipes, which a node that the program leaves running would keep open.
        try:
            with TemporaryFile() as stdin, TemporaryFile() as stdout, TemporaryFile() as stderr:
                stdin.write(json.dumps(request | fields).encode() + b"\n")
                stdin.seek(0)
                code = self._wait(action, stdin, stdout, stderr)
                if code:
                    stderr.seek(max(0, stderr.seek(0, os.SEEK_END) - _ERROR_BYTES))
                    output = " ".join(stderr.read(_ERROR_BYTES).decode(errors="replace").split())
                    ended = f"{self._call(action)} has exited with code {code}"
                    raise ProviderFailed(f"{ended}: {output}" if output else ended)
                stdout.seek(0)
                return stdout.read(_REPLY_BYTES_MAX)
        except OSError as error:
            raise ProviderFailed(f"{self._call(action)} cannot be run: {error}") from error

    def _wait(self, action: str, stdin: IO[bytes], stdout: IO[bytes], stderr: IO[bytes]) -> int:
        process = subprocess.Popen(  # noqa: S603 - the operator's own program, without a shell
            [*self._words, action],
            stdin=stdin,
            stdout=stdout,
            stderr=stderr,
            start_new_session=True,
        )
        try:
            return process.wait(self._timeout_s)
        except subprocess.TimeoutExpired as error:
            late = f"{self._call(action)} has not finished within {self._timeout_s:g} s"
            raise ProviderFailed(late) from error
        finally:
            if process.returncode is None:
                os.killpg(process.pid, signal.SIGKILL)
                process.wait()
