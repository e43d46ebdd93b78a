"""The declaration of a saga and its steps, and the argument that these receive.

This module needs no driver, so sagas can be declared where psycopg is not installed.
"""

import json
import math
from collections.abc import Callable, Mapping
from dataclasses import KW_ONLY, dataclass
from functools import cached_property
from typing import Any, overload

from phantomdb.base.callbacks import is_lazy
from phantomdb.sagas.machine import StepShape
lazy from phantomdb.client.pool import Connection

Function = Callable[["Step"], object]

NAME_CHARACTERS_MAX = 100
STEPS_MAX = 256
#: The longest deadline or pause: ten years, well inside the range of timestamps.
SECONDS_MAX = 10 * 365 * 86_400
_VERSION_MAX = 2**31 - 1


class Refused(Exception):
    """Raised by a step that has definitely not happened and should not be retried."""


@dataclass(frozen=True, slots=True)
class Retry:
    """How often a step or its compensation is tried. Pauses double from `first_s` to `max_s`."""

    attempts: int = 5
    _: KW_ONLY
    first_s: float = 0.1
    max_s: float = 30.0

    def __post_init__(self) -> None:
        if type(self.attempts) is not int or self.attempts < 1:
            raise ValueError(f"attempts must be a positive integer, not {self.attempts!r}")
        for name, seconds in (("first_s", self.first_s), ("max_s", self.max_s)):
            if not 0 <= seconds <= SECONDS_MAX:
                raise ValueError(f"{name} must be from 0 to {SECONDS_MAX}, not {seconds!r}")

    def pause_s(self, failures: int) -> float:
        """Return the pause after so many failed attempts, before jitter."""
        return min(self.max_s, math.ldexp(self.first_s, min(failures - 1, 64)))


class Step:
    """One attempt of a step or of its compensation.

    Each attempt decodes its own copy of the input and the results, so it sees the same values
    whether or not another worker ran the earlier steps.
    """

    def __init__(
        self,
        *,
        saga_id: str,
        name: str,
        attempt: int,
        input_json: str,
        results_json: Mapping[str, str],
        connect: Callable[[], Connection],
    ) -> None:
        self.saga_id = saga_id
        self.name = name
        #: Starts at 1 and counts failures. A worker's death counts only if the step was isolated.
        self.attempt = attempt
        #: The same for all attempts of this step in this saga, and for its compensation.
        self.key = f"{saga_id}/{name}"
        self._input_json = input_json
        self._results_json = results_json
        self._connect = connect

    @cached_property
    def db(self) -> Connection:
        """A psycopg connection: in the step's transaction, or in autocommit if it is external."""
        return self._connect()

    @cached_property
    def input(self) -> Any:
        """The input that the saga was started with."""
        return json.loads(self._input_json)

    @cached_property
    def results(self) -> dict[str, Any]:
        """The results of the finished steps, by name."""
        return {name: json.loads(text) for name, text in self._results_json.items()}


@dataclass(frozen=True, slots=True)
class Definition:
    """One declared step."""

    shape: StepShape
    function: Function
    compensate: Function | None
    retry: Retry


class Saga:
    """A named, versioned sequence of steps.

    Change `version` whenever the list of steps changes. If `deadline_s` passes before the pivot
    has begun, a running statement is cancelled and the saga is compensated. Workers delete a saga
    `keep_s` after it has finished, which frees its key; by default it stays.
    """

    def __init__(
        self,
        name: str,
        *,
        version: int = 1,
        deadline_s: float | None = None,
        keep_s: float | None = None,
    ) -> None:
        _check_name(name, "saga")
        if type(version) is not int or not 1 <= version <= _VERSION_MAX:
            raise ValueError(f"version must be an integer from 1 to 2**31 - 1, not {version!r}")
        if deadline_s is not None and not 0 < deadline_s <= SECONDS_MAX:
            raise ValueError(f"deadline_s must be positive, up to ten years, not {deadline_s!r}")
        if keep_s is not None and not 0 < keep_s <= SECONDS_MAX:
            raise ValueError(f"keep_s must be positive, up to ten years, not {keep_s!r}")
        self.name = name
        self.version = version
        self.keep_s = keep_s
        self.deadline_s = deadline_s
        self.steps: list[Definition] = []

    def __repr__(self) -> str:
        return f"Saga({self.name!r}, version={self.version})"

    @property
    def shapes(self) -> tuple[StepShape, ...]:
        """The steps without their code, as they are stored with each started saga."""
        return tuple(step.shape for step in self.steps)

    @overload
    def step[F: Function](self, function: F, /) -> F: ...

    @overload
    def step[F: Function](
        self,
        /,
        *,
        name: str | None = None,
        compensate: Function | None = None,
        retry: Retry | None = None,
        external: bool = False,
        pivot: bool = False,
    ) -> Callable[[F], F]: ...

    def step[F: Function](
        self,
        function: F | None = None,
        /,
        *,
        name: str | None = None,
        compensate: Function | None = None,
        retry: Retry | None = None,
        external: bool = False,
        pivot: bool = False,
    ) -> F | Callable[[F], F]:
        """Append the decorated function as a step, named `name` or after the function.

        A database step commits together with the saga's progress, exactly once. An `external` step
        runs outside a transaction, at least once. `compensate` undoes the step, and runs in the
        same way. Once the `pivot` has begun, only its own `Refused` leads back.
        """
        if retry is not None and not isinstance(retry, Retry):
            raise TypeError(f"retry must be a phantomdb.Retry, not {retry!r}")

        def append(function: F) -> F:
            named = getattr(function, "__name__", "") if name is None else name
            shape = StepShape(named, bool(external), bool(pivot), compensate is not None)
            self._append(Definition(shape, function, compensate, retry or Retry()))
            return function

        return append if function is None else append(function)

    def _append(self, step: Definition) -> None:
        name = step.shape.name
        _check_function(step.function, f"step {name!r}")
        _check_name(name, "step")
        if step.compensate is not None:
            _check_function(step.compensate, f"the compensation of step {name!r}")
        if any(shape.name == name for shape in self.shapes):
            raise ValueError(
                f"saga {self.name!r} already has a step named {name!r}; "
                "rename the function, or pass name="
            )
        if step.shape.pivot and any(shape.pivot for shape in self.shapes):
            raise ValueError(f"step {name!r} cannot be a pivot: saga {self.name!r} already has one")
        if len(self.steps) == STEPS_MAX:
            raise ValueError(f"saga {self.name!r} has more than {STEPS_MAX} steps")
        self.steps.append(step)


def _check_name(name: object, what: str) -> None:
    if not (isinstance(name, str) and name.isprintable() and 0 < len(name) <= NAME_CHARACTERS_MAX):
        raise ValueError(
            f"the name of a {what} must be 1 to {NAME_CHARACTERS_MAX} printable characters, "
            f"not {name!r}"
        )


def _check_function(function: object, what: str) -> None:
    if not callable(function):
        raise TypeError(f"{what} must be a function, not {function!r}")
    if is_lazy(function):
        raise TypeError(f"{what} must be a plain function, not async or a generator")
