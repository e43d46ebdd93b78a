"""Matches the core's replies to the waiting tasks, by token.

Cancelling a wait does not cancel its command. The reply goes to a cleanup callback instead, even if
it arrived at the moment of cancellation.
"""

from collections.abc import Awaitable, Callable

import trio

from phantomdb.core.events import Reply


class _Wait:
    """A reply for one task. Unlike an event, it does not yield if the reply has come."""

    reply: Reply | None = None
    _task: trio.lowlevel.Task | None = None

    async def result(self) -> Reply:
        if self.reply is None:
            assert self._task is None, "two tasks wait for one reply"
            self._task = trio.lowlevel.current_task()
            await trio.lowlevel.wait_task_rescheduled(self._abort)
        assert self.reply is not None, "a task was woken without its reply"
        return self.reply

    def put(self, reply: Reply) -> None:
        self.reply = reply
        if self._task is not None:
            trio.lowlevel.reschedule(self._task)

    def _abort(self, _raise_cancel: object) -> trio.lowlevel.Abort:
        self._task = None
        return trio.lowlevel.Abort.SUCCEEDED


class Replies:
    """The pending waits, by token."""

    def __init__(self, unwanted: Callable[[Reply], None], first_token: int = 0) -> None:
        """`unwanted` is called with each reply that no task waits for any more."""
        self._unwanted = unwanted
        self._waiting: dict[int, _Wait] = {}
        self._token = first_token

    @property
    def pending(self) -> int:
        """The number of replies that are awaited."""
        return len(self._waiting)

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
            return await wait.result()
        except BaseException:
            if wait.reply is not None:
                self._unwanted(wait.reply)
            raise
        finally:
            self._waiting.pop(token, None)

    def request(self, submit: Callable[[int], None]) -> Callable[[], Awaitable[Reply]]:
        """Like `ask` without its cleanup: return a wait that can be cancelled and begun again."""
        token, wait = self.new_token(), _Wait()
        submit(token)
        self._waiting[token] = wait
        return wait.result

    def put(self, reply: Reply) -> None:
        """Deliver a reply to its waiting task, or else to `unwanted`."""
        wait = self._waiting.pop(reply.token, None)
        if wait is None:
            self._unwanted(reply)
        else:
            wait.put(reply)
