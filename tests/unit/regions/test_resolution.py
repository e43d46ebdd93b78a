"""A model of one row in two clusters, with local writes between all steps of the link's rounds."""

import random
from dataclasses import dataclass, field

import pytest

from phantomdb.regions.resolution import Change, RowAction, Turn, decide, is_remote_later


@dataclass
class Side:
    clock: int
    row: int | None = 0
    unsent: list[Change] = field(default_factory=list)

    def write(self, row):
        self.clock += 1
        self.unsent.append(Change("k", self.row, row, self.clock))
        self.row = row


def run_round(sides, draw, write, merge):
    """Run a round whose windows end at drawn times. `write` is called between its steps."""
    uptos = [side.clock - draw.choice([0, 0, 1, 3]) for side in sides]
    for own, other in ((0, 1), (1, 0)):
        write()
        side, sent = sides[own], [it for it in sides[other].unsent if it.ts <= uptos[other]]
        if not sent:
            continue
        remote = sent[-1]._replace(before=sent[0].before)
        pending = side.unsent[-1] if side.unsent else None
        turn = Turn(uptos[own], own == 0, merge is not None)
        action = decide(remote, side.row, pending, turn)
        if action in (RowAction.APPLY, RowAction.KEEP_REMOTE):
            side.row = remote.after
        elif action is RowAction.MERGE:
            versions = [side.row, remote.after][
                :: 1 if is_remote_later(remote, pending, turn) else -1
            ]
            side.write(merge(remote.before, *versions))
    for side, upto in zip(sides, uptos, strict=True):
        side.unsent = [it for it in side.unsent if it.ts > upto]


def run(draw, change, resolvers):
    """Write for some rounds, and let the link catch up. Returns the rows and the writes' count."""
    sides, count = [Side(0), Side(draw.choice([0, 0, 2, 1_000]))], 0

    def write():
        nonlocal count
        for side in draw.choices(sides, k=draw.randrange(3)):
            side.write(change(side.row))
            count += 1

    for _ in range(draw.randrange(1, 6)):
        run_round(sides, draw, write, draw.choice(resolvers))
    while any(side.unsent for side in sides):
        run_round(sides, draw, lambda: None, draw.choice(resolvers))
    return [side.row for side in sides], count


@pytest.mark.parametrize("resolves", [[False], [True], [False, True]], ids=str)
def test_the_rows_converge_whatever_the_clocks_and_the_resolver_do(resolves):
    for seed in range(2_000):
        draw = random.Random(seed)

        def any_row(*_, draw=draw):
            return draw.choice([None, 0, 1, 2])

        (first, second), _ = run(draw, any_row, [any_row if it else None for it in resolves])
        assert first == second, f"seed {seed}"


def test_a_resolver_sees_each_increment_exactly_once():
    for seed in range(2_000):
        rows, count = run(random.Random(seed), lambda n: n + 1, [lambda base, a, b: a + b - base])
        assert rows == [count, count], f"seed {seed}"
