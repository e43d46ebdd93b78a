"""A node that serves Redis and search itself, to measure the hop to the serving process.

Run as a program, it takes the arguments of `phantomdb start`. It suits one node only, and nothing
interrupts its requests.
"""

# ruff: noqa: SLF001 - it rewires the node's private parts

import gc
import sys
from types import SimpleNamespace
from typing import Any

import cbor2
import trio

from phantomdb.cli import main
from phantomdb.core.events import SearchRequest
from phantomdb.core.resp import RespEvent
from phantomdb.server.node.events import Events
from phantomdb.server.node.serving import child
from phantomdb.server.node.serving.supervisor import Supervisor

#: The listeners' events that came before the services, and the services once they exist.
_held: list[Any] = []
_services: list[child.Child] = []
_take_in_node = Events.take


def _take(events: Events, event: Any) -> None:
    if not isinstance(event, RespEvent | SearchRequest):
        _take_in_node(events, event)
    elif _services:
        _services[0]._take(event)
    else:
        _held.append(event)


async def _serve_here(supervisor: Any) -> None:
    """Replace `Supervisor.run`: run the child's services on the node itself."""

    def ask(topic: str, argument: Any) -> Any:
        if topic == "layout":
            return cbor2.loads(cbor2.dumps(supervisor._layouts.current(argument)))
        return supervisor._has_feature(argument)

    def note(topic: str, *_: object) -> None:
        if topic == "ready":
            supervisor._has_started.set()

    async def call(topic: str, *arguments: object) -> Any:
        return await supervisor.on_call[topic](*arguments)

    await supervisor._is_open.wait()
    connection = SimpleNamespace(subscribe=lambda _tags: None)
    child.RemoteReactor = lambda *_: SimpleNamespace(connection=connection, run=trio.sleep_forever)
    child.RemoteNode = lambda *_: supervisor._node
    calls = SimpleNamespace(on_note={}, on_call={}, note=note, call=call)
    timer = SimpleNamespace(interrupts=0)
    async with trio.open_nursery() as nursery:
        services = child.Child(
            supervisor._setup(1, 0)._replace(process_count=1),
            connection,
            calls,
            ask,
            timer,
            nursery,
        )
        _services.append(services)
        for event in _held:
            services._take(event)
        gc.freeze()
        await services.run()


if __name__ == "__main__":
    Supervisor.run, Events.take = _serve_here, _take
    main(["start", *sys.argv[1:]])
