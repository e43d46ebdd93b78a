"""Detects callbacks of the application that return before they have done their work.

Transactions, steps, compensations and resolvers are called synchronously. A coroutine or a
generator runs none of its body until it is consumed, so such a call must not count as done.
"""

import inspect

_LAZY_FUNCTIONS = (
    inspect.iscoroutinefunction,
    inspect.isasyncgenfunction,
    inspect.isgeneratorfunction,
)


class NotRun(TypeError):
    """A callback has returned work that nothing will run."""


def is_lazy(function: object) -> bool:
    """Whether a function, or a callable object, is declared async or as a generator."""
    call = inspect.getattr_static(type(function), "__call__", None)
    return any(is_kind(candidate) for is_kind in _LAZY_FUNCTIONS for candidate in (function, call))


def check_ran(result: object, what: str) -> None:
    """Raise `NotRun` if a result, or an item of it, is deferred work. `what` names the callback."""
    values = list(result.values()) if isinstance(result, dict) else result
    items = values if isinstance(values, list | tuple | set) else [result]
    deferred = [item for item in items if _is_deferred(item)]
    for item in deferred:
        if inspect.iscoroutine(item):
            item.close()  # The error replaces Python's warning that it was never awaited.
    if deferred:
        raise NotRun(
            f"{what} returned an object of type {type(deferred[0]).__name__}, which nothing runs; "
            "finish the work before returning, as with trio.run, asyncio.run or a loop"
        )


def _is_deferred(value: object) -> bool:
    # Other iterators, such as a cursor, are the results of work that is done.
    is_generator = inspect.isgenerator(value) or inspect.isasyncgen(value)
    return is_generator or inspect.isawaitable(value) or isinstance(value, map | filter)
