"""Matches the core's replies to the waiting tasks, by token.

Cancelling a wait does not cancel its command. The reply goes to a cleanup callback instead, even if
it arrived at the moment of cancellation.
"""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field

import trio

from phantomdb.core.events import Reply


@dataclass(slots=True, eq=False)
class _Wait:
    arrived: trio.Event = field(default_factory=trio.Event)
    reply: Reply | None = None


class Replies:
    """The pending waits, by token."""

    def __init__(self, unwanted: Callable[[Reply], None], first_token: int = 0) -> None:
        """`unwanted` is called with each reply that no task waits for any more."""
        self._unwanted = unwanted
        self._waiting: dict[int, _Wait] = {}
        self._token = first_token

    def new_token(self) -> int:
        """Return a number that no command or session of the node has had."""
        self._token += 1
        return self._token

    async def ask(self, submit: Callable[[int], None]) -> Reply:
        """Call `submit` with a new token, and wait for the reply."""
        token = self.new_token()
        wait = self._waiting[token] = _Wait()
        try:
            submit(token)
            await wait.arrived.wait()
        except BaseException:
            if wait.reply is not None:
                self._unwanted(wait.reply)
            raise
        finally:
            self._waiting.pop(token, None)
        assert wait.reply is not None, "put() stores the reply before it sets the event"
        return wait.reply

    def request(self, submit: Callable[[int], None]) -> Callable[[], Awaitable[Reply]]:
        """Like `ask` without its cleanup: return a wait that can be cancelled and begun again."""
        token, wait = self.new_token(), _Wait()
        submit(token)
        self._waiting[token] = wait

        async def result() -> Reply:
            await wait.arrived.wait()
            assert wait.reply is not None, "put() stores the reply before it sets the event"
            return wait.reply

        return result

    def put(self, reply: Reply) -> None:
        """Deliver a reply to its waiting task, or else to `unwanted`."""
        wait = self._waiting.pop(reply.token, None)
        if wait is None:
            self._unwanted(reply)
        else:
            wait.reply = reply
            wait.arrived.set()
