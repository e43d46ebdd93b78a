"""The entry point of a subscription's process, and of the decoder. Only a node runs it.

The arguments are the node's process id, a socket and the node's name. Connection strings arrive on
the socket, because other users can read a command line. Frames are CBOR.
"""

import logging
import os
import sys
import threading
import time
from contextlib import suppress
from dataclasses import asdict
from typing import Any

import cbor2

from phantomdb.base.decoding import convert
from phantomdb.base.errors import NotSupported, PhantomError
from phantomdb.control.publications.decoding.window import Decoder
from phantomdb.logical.jobs import Progress, Subscription
from phantomdb.server.children.confinement import confine, cpu_s
from phantomdb.server.children.frames import Frames
from phantomdb.server.node.logs import to_stderr

_REPORT_S = 0.2
#: The child of a frozen node exits after this long, so that another node can take its slot.
_UNREAD_S = 10


def _answer(request: dict[str, Any], progress: Progress) -> object:
    try:
        from phantomdb.logical.subscriber import requests, worker  # noqa: PLC0415 - an optional extra
    except ImportError:
        raise NotSupported(
            "subscriptions need psycopg, which this node lacks",
            hint="On every node, in a clone of PhantomDB, run: pip install '.[client]'",
        ) from None
    subscription = convert(request["subscription"], Subscription)
    if request["name"] == "work":
        return asdict(worker.Worker(subscription, request["login"], progress).run())
    return requests.REQUESTS[request["name"]](subscription)


def _serve(node: Frames) -> None:
    progress = Progress()
    sending = threading.Lock()

    def send(**message: object) -> None:
        with sending:
            message |= {"cpu_s": cpu_s(), "progress": asdict(progress)}
            node.send(cbor2.dumps(message))

    def report() -> None:
        with suppress(EOFError, BlockingIOError):
            while True:
                time.sleep(_REPORT_S)
                send()
        os._exit(1)

    def call(name: str, arguments: list[Any]) -> Any:
        send(call=[name, arguments])
        return cbor2.loads(node.read())

    decoder = Decoder(call)
    threading.Thread(target=report, daemon=True).start()
    while True:
        request = cbor2.loads(node.read())
        try:
            if request["name"] == "decode":
                send(result=decoder.decode(request))
            else:
                node.limit_sends(_UNREAD_S)
                send(result=_answer(request, progress))
        except PhantomError as error:
            send(error=[error.sqlstate, error.message, error.hint])


def main() -> None:
    """Answer requests until the node closes the socket."""
    [node], [name] = confine()
    to_stderr(name)
    # A connection string must mean the same on every node.
    for variable in [key for key in os.environ if key.startswith("PG")]:
        del os.environ[variable]
    try:
        _serve(node)
    except EOFError:
        pass
    except Exception:
        logging.getLogger("phantomdb.subscriptions").exception("a replication process failed")
        sys.exit(1)


if __name__ == "__main__":
    main()
