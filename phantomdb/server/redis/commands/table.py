"""Descriptions of commands: arity, flags and key positions, as COMMAND reports them."""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Concatenate

from phantomdb.server.redis.replies import Reply, ReplyError, printable

type Args = list[bytes]
#: The first key, the last (negative from the end) and the step. The command's name is at 0.
type Positions = tuple[int, int, int]
NO_KEY: Positions = (0, 0, 0)
ONE_KEY: Positions = (1, 1, 1)
TWO_KEYS: Positions = (1, 2, 1)
ALL_KEYS: Positions = (1, -1, 1)

READ = "readonly"
WRITE = "write"
#: A write that is refused while `maxmemory` is exceeded.
GROW = "write denyoom"


def wrong_arity(name: str) -> ReplyError:
    """Return the error for a wrong number of arguments."""
    return ReplyError(f"ERR wrong number of arguments for '{name}' command")


def bad_subcommand(container: str, name: bytes) -> ReplyError:
    """Return the error for a subcommand with wrong options."""
    return ReplyError(
        f"ERR unknown subcommand or wrong number of arguments for '{printable(name)}'. "
        f"Try {container} HELP."
    )


@dataclass(frozen=True, slots=True)
class Command[C]:
    """A command that runs in a context of the type `C`."""

    name: str
    group: str
    #: The number of words with the name; negative for "at least".
    arity: int
    flags: frozenset[str]
    #: Whether the command may change keys.
    writes: bool
    positions: Positions
    #: The position of an argument that counts further keys, which follow it; 0 for none.
    counted_at: int
    run: Callable[[C, Args], Awaitable[Reply]]
    #: Returns the keys among the words, if options decide where they are.
    find_keys: Callable[[Args], Args] | None = None

    @property
    def has_movable_keys(self) -> bool:
        """Whether `positions` do not name all keys."""
        return bool(self.counted_at or self.find_keys)

    def accepts(self, words: Sequence[bytes]) -> bool:
        """Whether the number of words is right."""
        return len(words) == self.arity or 0 < -self.arity <= len(words)

    def keys(self, words: Args) -> Args:
        """Return the keys among the words. A count that is invalid names none."""
        if self.find_keys:
            return self.find_keys(words)
        if self.positions is ONE_KEY and not self.counted_at:
            return words[1:2]
        first, last, step = self.positions
        keys = words[first : last + 1 or None : step] if first else []
        if self.counted_at:
            count, rest = words[self.counted_at], words[self.counted_at + 1 :]
            if count.isdigit() and len(count) <= len(str(len(rest))) and int(count) <= len(rest):
                keys += rest[: int(count)]
        return keys


class Table[C]:
    """The commands of one group, by lower-case name. A subcommand is named `client|list`."""

    def __init__(self, group: str, positions: Positions = ONE_KEY) -> None:
        self._group = group
        self._positions = positions
        self.commands: dict[bytes, Command[C]] = {}

    def add[**P](
        self,
        name: str,
        arity: int,
        flags: str = "",
        positions: Positions | None = None,
        *,
        counted_at: int = 0,
        find_keys: Callable[[Args], Args] | None = None,
        **options: object,
    ) -> Callable[
        [Callable[Concatenate[C, Args, P], Awaitable[Reply]]],
        Callable[Concatenate[C, Args, P], Awaitable[Reply]],
    ]:
        """Return a decorator that registers a function, which is called with `options`."""

        def register(
            run: Callable[Concatenate[C, Args, P], Awaitable[Reply]],
        ) -> Callable[Concatenate[C, Args, P], Awaitable[Reply]]:
            self.commands[name.encode()] = Command(
                name,
                self._group,
                arity,
                frozenset(flags.split()),
                WRITE in flags.split(),
                positions or self._positions,
                counted_at,
                partial(run, **options) if options else run,  # type: ignore[arg-type]
                find_keys,
            )
            return run

        return register
