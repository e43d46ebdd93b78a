"""The main program of a Lua process. Its standard input is a socket to its parent.

The kernel ends the process with SIGPROF once a script has computed for too long, even inside a C
function. Otherwise it ends at the socket's EOF, so it outlives its parent by one request at most.
It must start quickly, and so imports neither trio nor the core.
"""

import resource
import signal
import socket
from contextlib import suppress
from typing import cast

from phantomdb.server.redis.limits import (
    SCRIPT_PROCESS_BYTES_MAX,
    SCRIPT_STRETCH_S_MAX,
    ScriptOverrun,
)
from phantomdb.server.redis.replies import RESP2, RESP3, Reply, ReplyError, shown
from phantomdb.server.redis.scripts import messages
from phantomdb.server.redis.scripts.functions import compute
from phantomdb.server.redis.scripts.interpreter import Interpreter, ScriptError, Value
from phantomdb.server.redis.scripts.messages import (
    Call,
    Compile,
    Done,
    Exceeded,
    Log,
    Request,
    Response,
    Resume,
    Start,
)
from phantomdb.server.redis.scripts.values import to_lua, to_reply, word

#: The interpreters that are kept between runs.
_IDLE_MAX = 2


class _Run:
    """One run of a script. It serves the script's requests that need no server."""

    def __init__(self, interpreter: Interpreter, sha1: str) -> None:
        self.interpreter = interpreter
        self._sha1 = sha1
        self._protocol = RESP2
        #: The script's last request.
        self._request: Value = None

    def resume(self, message: Resume) -> Response:
        """Pass the server's reply to the script, and run it until it needs the server again."""
        response, taken = self._step(message.reply), 0
        for words, reply in message.foreseen:
            if not isinstance(response, Call) or response.words != words:
                break
            response, taken = self._step(reply), taken + 1
        return response._replace(taken=taken) if taken else response

    def _step(self, reply: Reply) -> Call | Log | Done:
        is_call = self._request in (b"call", b"pcall")
        is_ok, result = self._converted(reply) if is_call else (True, None)
        while True:
            state, first, second = self.interpreter.resume(result, is_ok=is_ok)
            if state != b"suspended":
                return Done(to_reply(first) if state == b"dead" else self._failure(first, second))
            assert isinstance(second, dict), "the sandbox yields a table of arguments"
            count = second[b"n"]
            assert isinstance(count, int), "the sandbox counts the arguments"
            self._request = first
            try:
                outcome = self._compute([second.get(at + 1) for at in range(count)])
            except ReplyError as error:
                is_ok, result = self._converted(error)
            except ScriptError as error:
                is_ok, result = False, str(error).encode(errors="replace")
            else:
                if isinstance(outcome, Call | Log):
                    return outcome
                is_ok, result = True, outcome

    def _converted(self, reply: Reply) -> tuple[bool, Value]:
        """Return whether a request has succeeded, and its result or its error."""
        is_ok = self._request == b"pcall" or not isinstance(reply, ReplyError)
        return is_ok, to_lua(reply, self._protocol)

    def _compute(self, arguments: list[Value]) -> "Value | Call | Log":
        match self._request, arguments:
            case b"call" | b"pcall", _:
                return Call([word(argument) for argument in arguments])
            case b"setresp", [int() as protocol] if protocol in (RESP2, RESP3):
                self._protocol = protocol
                return None
            case b"log", [int() as level, _, *_]:
                return Log(level, shown(b" ".join(map(word, arguments[1:9])), 1_024))
            case _:
                raise ScriptError("wrong number or type of arguments")

    def _failure(self, error: Value, line: Value) -> ReplyError:
        match error:
            case {b"err": bytes() as text}:
                pass
            case bytes() | int() | float() if not isinstance(error, bool):
                text = b"ERR " + word(error)
            case _:
                text = b"ERR unknown error"
        place = b"script: %b, on @user_script:%b." % (self._sha1.encode(), word(line))
        return ReplyError(b"%b %b" % (text, place))


class _Runs:
    """The suspended runs of this process, each in an interpreter of its own."""

    def __init__(self) -> None:
        self._suspended: dict[int, _Run] = {}
        self._idle: list[Interpreter] = []

    def serve(self, request: Request) -> Response:
        """Return the response. An interpreter that has met a limit is discarded."""
        try:
            if isinstance(request, Resume):
                run = self._suspended.pop(request.number)
                return self._resume(run, request)
            return self._begin(request)
        except ScriptOverrun as error:
            return Exceeded(error.message)
        except MemoryError:
            return Exceeded("script found its process out of memory")

    def _begin(self, request: Compile | Start) -> Response:
        if isinstance(request, Start):
            for number in sorted(self._suspended.keys() - request.running):
                self._keep(self._suspended.pop(number).interpreter)
        interpreter = self._idle.pop() if self._idle else Interpreter(compute)
        failure = None
        try:
            interpreter.compile(request.body)
        except ReplyError as error:
            failure = error
        if failure or isinstance(request, Compile):
            self._keep(interpreter)
            return Done(failure)
        interpreter.start(request.body, request.keys, request.arguments)
        return self._resume(_Run(interpreter, request.sha1), Resume(request.number, None))

    def _resume(self, run: _Run, message: Resume) -> Response:
        response = run.resume(message)
        if isinstance(response, Done):
            self._keep(run.interpreter)
        else:
            self._suspended[message.number] = run
        return response

    def _keep(self, interpreter: Interpreter) -> None:
        if len(self._idle) < _IDLE_MAX:
            self._idle.append(interpreter)


def _limit_stretch() -> None:
    """Restart the timer, which counts only this process's processor time."""
    signal.setitimer(signal.ITIMER_PROF, SCRIPT_STRETCH_S_MAX)


def _limit_process() -> None:
    signal.signal(signal.SIGPROF, signal.SIG_DFL)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGPROF])
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    # The inherited limit may be lower already, and macOS refuses to set one.
    with suppress(ValueError, OSError):
        resource.setrlimit(resource.RLIMIT_AS, (SCRIPT_PROCESS_BYTES_MAX,) * 2)


def main() -> None:
    """Serve requests until the parent has gone."""
    _limit_process()
    runs, length = _Runs(), messages.LENGTH
    with (
        socket.socket(fileno=0) as link,
        link.makefile("rb") as incoming,
        suppress(ConnectionError),
    ):
        while len(head := incoming.read(length.size)) == length.size:
            [size_bytes] = length.unpack(head)
            if len(payload := incoming.read(size_bytes)) < size_bytes:
                break
            _limit_stretch()
            response = messages.encode(runs.serve(cast("Request", messages.decode(payload))))
            link.sendall(response)


if __name__ == "__main__":
    main()
