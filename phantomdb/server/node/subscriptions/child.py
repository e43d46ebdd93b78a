"""One child process of logical replication. libpq and decoding block, so the node runs neither."""

from collections.abc import Callable, Mapping
from dataclasses import asdict
from typing import Any, Self

import cbor2

from phantomdb.base.decoding import convert
from phantomdb.base.errors import PhantomError, by_sqlstate
from phantomdb.control.publications.rounds import Serve
from phantomdb.logical.jobs import Progress, Subscription
from phantomdb.server.children.process import Process, Stuck


class Child:
    """Starts with its first request, and is killed at the end of its block."""

    def __init__(self, node_name: str, title: str = "the subscription's process") -> None:
        self._title = title
        self._node_name = node_name
        self._process: Process | None = None
        self.on_progress: Callable[[Progress], None] = lambda _: None

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        if self._process is not None:
            await self._process.end(0)

    async def ask(
        self, name: str, subscription: Subscription, login: Mapping[str, str] | None = None
    ) -> Any:
        """Return the result of a request about a subscription."""
        return await self.request(
            {"name": name, "subscription": asdict(subscription), "login": login}
        )

    async def request(self, request: Mapping[str, object], serve: Serve | None = None) -> Any:
        """Return the result of a request. Raises its error, or one for the process's end.

        `serve` answers the calls that the child makes meanwhile.
        """
        try:
            if self._process is None:
                self._process = Process(__package__)
                self._process.start([self._node_name])
            await self._process.control.send_async(cbor2.dumps(request))
            return await self._result(self._process, serve)
        except EOFError:
            raise PhantomError(f"{self._title} has ended") from None
        except Stuck as stuck:
            raise PhantomError(f"{self._title} {stuck}") from None
        except OSError as error:
            raise PhantomError(f"{self._title} cannot be started: {error}") from None

    async def _result(self, process: Process, serve: Serve | None) -> Any:
        while True:
            for message in map(cbor2.loads, await process.receive()):
                process.watchdog.heard(message["cpu_s"])
                self.on_progress(convert(message["progress"], Progress))
                if "error" in message:
                    sqlstate, text, hint = message["error"]
                    raise by_sqlstate(sqlstate, text, hint=hint)
                if "call" in message and serve:
                    await process.control.send_async(cbor2.dumps(await serve(*message["call"])))
                if "result" in message:
                    return message["result"]
