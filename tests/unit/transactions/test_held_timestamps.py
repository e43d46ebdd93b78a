"""A model of what others see of held parts (`test_held_parts.py`), in every interleaving.

A client's prepared transaction runs on two shards with independent clocks, beside a reader or
another transaction. A history is right if all transactions appear to run at their commit
timestamps. The reader stands for snapshots, feeds and backups, which are all admitted by a fence.

A new leader, after a restart or a move, knows only the records. Its clock is not behind its
predecessor's.
"""

from enum import IntEnum
from typing import NamedTuple

import pytest
from kit.unit.model_checking import reachable_ends, replaced

Stage = IntEnum("Stage", "NEW LOCKED HELD VOTED COMMITTED ABORTED")
GROUPS = (0, 1)
KEYS = ({"a", "b", "c"}, {"x", "y", "z"})


class Program(NamedTuple):
    """A transaction. Its serializable reads, and the rows that it overwrites, are of time 0."""

    reads: str
    writes: str
    is_held: bool = False


class Part(NamedTuple):
    stage: Stage = Stage.NEW
    #: The time at which it was held, and later its vote.
    stamp: int = 0
    is_restored: bool = False


class World(NamedTuple):
    clocks: tuple
    #: For each transaction, its part in each group.
    parts: tuple
    #: (key, commit timestamp, transaction)
    versions: frozenset = frozenset()
    #: For each group, the versions that the reader has found there.
    seen: tuple = (None, None)


PREPARED = Program(reads="b", writes="ax", is_held=True)
#: The transactions that may run beside it.
RIVALS = {
    "the same row": Program("", "ay"),
    "a row that it has read": Program("", "by"),
    "a reader of its row": Program("x", "cz"),
    "write skew": Program("x", "b"),
}
UNRELATED = Program("y", "cz")


def with_part(world, txn, group, **changes):
    parts = replaced(world.parts[txn], group, world.parts[txn][group]._replace(**changes))
    return world._replace(parts=replaced(world.parts, txn, parts))


def with_clock(world, group, at):
    return world._replace(clocks=replaced(world.clocks, group, max(at, world.clocks[group])))


def visible(world, group, at):
    return frozenset(it for it in world.versions if it[0] in KEYS[group] and it[1] <= at)


class History:
    """The transitions, of which a mutant breaks one."""

    def __init__(self, programs, *, read_at=None, mutant=None):
        self.programs = programs
        self.read_at = read_at
        self.mutant = mutant

    def explore(self):
        """Return, for each final state, which transactions have committed."""
        parts = ((Part(), Part()),) * len(self.programs)
        starts = [World(clocks, parts) for clocks in [(0, 0), (0, 4), (4, 0)]]
        ends = reachable_ends(starts, self.progress, self.new_leaders, self.is_end)
        return {tuple(it[0].stage is Stage.COMMITTED for it in end.parts) for end in ends}

    def is_end(self, world):
        return all(part.stage >= Stage.COMMITTED for parts in world.parts for part in parts)

    def check(self, world):
        for group, seen in enumerate(world.seen):
            assert seen is None or seen == visible(world, group, self.read_at), "a missed commit"
        for key, commit, txn in world.versions:
            for other_key, other_commit, other in world.versions:
                if other == txn:
                    assert other_commit == commit, "a torn snapshot"
                    continue
                assert other_key != key, "a lost update"
                if other_key in self.programs[txn].reads:
                    assert other_commit > commit, "a stale read"

    def progress(self, world):
        self.check(world)
        for group in GROUPS:
            if self.read_at and world.seen[group] is None:
                yield from self.read(world, group)
            for txn in range(len(self.programs)):
                yield from self.advance(world, txn, group)

    def new_leaders(self, world):
        # The loss of an open transaction only aborts it, so that is left out.
        for group in GROUPS:
            after = world
            for txn, parts in enumerate(world.parts):
                if parts[group].stage in (Stage.HELD, Stage.VOTED):
                    after = with_part(after, txn, group, is_restored=True)
            yield after

    def read(self, world, group):
        awaited = {"reader_waits_for_a_held_part": Stage.HELD, "reader_passes_a_vote": None}
        for parts in world.parts:
            part = parts[group]
            if part.stage is awaited.get(self.mutant, Stage.VOTED) and part.stamp <= self.read_at:
                assert any(it.stage >= Stage.VOTED for it in parts), "a read waits for a client"
                return
        if self.mutant != "read_leaves_the_clock":
            world = with_clock(world, group, self.read_at)
        yield world._replace(seen=replaced(world.seen, group, visible(world, group, self.read_at)))

    def advance(self, world, txn, group):
        """Yield the world after a part's next step, unless it must wait."""
        part = world.parts[txn][group]
        stages = [it.stage for it in world.parts[txn]]
        if part.stage >= Stage.COMMITTED or min(stages) < part.stage:
            return
        if part.stage is Stage.NEW:
            if not self.is_locked(world, txn, group):
                yield with_part(world, txn, group, stage=Stage.LOCKED)
        elif part.stage is Stage.VOTED:
            yield self.commit(world, txn, group)
        elif part.stage is Stage.HELD:
            if self.mutant == "vote_at_the_time_of_the_hold":
                yield with_part(world, txn, group, stage=Stage.VOTED)
            else:
                yield self.log(world, txn, group, Stage.VOTED)
        elif self.has_conflict(world, txn, group):
            yield world._replace(parts=replaced(world.parts, txn, (Part(Stage.ABORTED),) * 2))
        else:
            stage = Stage.HELD if self.programs[txn].is_held else Stage.VOTED
            yield self.log(world, txn, group, stage)

    def log(self, world, txn, group, stage):
        now = world.clocks[group] + 1
        return with_part(with_clock(world, group, now), txn, group, stage=stage, stamp=now)

    def commit(self, world, txn, group):
        votes = [part.stamp for part in world.parts[txn]]
        at = votes[group] if self.mutant == "commit_at_the_own_vote" else max(votes)
        rows = {(key, at, txn) for key in KEYS[group].intersection(self.programs[txn].writes)}
        if self.mutant != "commit_leaves_the_clock":
            world = with_clock(world, group, at)
        world = with_part(world, txn, group, stage=Stage.COMMITTED, is_restored=False)
        return world._replace(versions=world.versions | rows)

    def others(self, world, txn, group, first_stage):
        """Yield the unresolved parts of other transactions from a stage on, with their programs."""
        for other, parts in enumerate(world.parts):
            if other != txn and first_stage <= parts[group].stage <= Stage.VOTED:
                yield parts[group], self.programs[other]

    def is_locked(self, world, txn, group):
        writes = KEYS[group].intersection(self.programs[txn].writes)
        for part, program in self.others(world, txn, group, Stage.LOCKED):
            is_lost = {
                "locks_end_with_the_session": part.stage is Stage.HELD,
                "locks_not_restored": part.stage is Stage.HELD and part.is_restored,
            }
            if writes.intersection(program.writes) and not is_lost.get(self.mutant):
                return True
        return False

    def has_conflict(self, world, txn, group):
        """Validate a part. This happens once, so that the vote of a held part cannot fail."""
        own = self.programs[txn]
        reads, writes = KEYS[group].intersection(own.reads), KEYS[group].intersection(own.writes)
        is_unchecked = own.is_held and self.mutant == "reads_not_validated"
        compared = writes if is_unchecked else reads | writes
        if any(key in compared for key, _, _ in world.versions):
            return True

        for part, other in self.others(world, txn, group, Stage.HELD):
            is_passed = self.mutant == "validation_passes_held_rows" and part.stage is Stage.HELD
            if reads.intersection(other.writes) and not is_passed:
                return True
            if writes.intersection(self.guarded(part, other, own)):
                return True
        return False

    def guarded(self, part, program, writer):
        """Return the keys that a writer may not change because of a part's reads."""
        if self.mutant == "restored_part_guards_all_keys" and part.is_restored:
            return set().union(*KEYS)
        is_lost = {
            "reads_not_guarded": part.stage is Stage.HELD,
            "reads_not_restored": part.is_restored,
            "guard_ends_at_the_vote": part.stage is Stage.VOTED,
            "guard_only_against_serializable_writers": not writer.reads,
        }
        return "" if program.is_held and is_lost.get(self.mutant) else program.reads


def explore_all(mutant=None):
    for read_at in range(1, 8):
        assert History([PREPARED], read_at=read_at, mutant=mutant).explore() == {(True,)}
    for is_held in False, True:
        for name, rival in RIVALS.items():
            ends = History([PREPARED, rival._replace(is_held=is_held)], mutant=mutant).explore()
            assert all(map(any, zip(*ends, strict=True))), f"one never commits beside {name}"
        ends = History([PREPARED, UNRELATED._replace(is_held=is_held)], mutant=mutant).explore()
        assert ends == {(True, True)}, "a needless failure"


@pytest.mark.slow
def test_readers_pass_held_parts_and_all_histories_are_serializable():
    explore_all()


MUTANTS = {
    "reader_waits_for_a_held_part": "waits for a client|missed commit",
    "reader_passes_a_vote": "missed commit",
    "read_leaves_the_clock": "missed commit",
    "vote_at_the_time_of_the_hold": "missed commit",
    "commit_at_the_own_vote": "torn snapshot",
    "commit_leaves_the_clock": "stale read",
    "locks_end_with_the_session": "lost update",
    "locks_not_restored": "lost update",
    "reads_not_validated": "stale read",
    "validation_passes_held_rows": "stale read",
    "reads_not_guarded": "stale read",
    "reads_not_restored": "stale read",
    "guard_ends_at_the_vote": "stale read",
    "guard_only_against_serializable_writers": "stale read",
    "restored_part_guards_all_keys": "needless failure",
}


@pytest.mark.slow
@pytest.mark.parametrize("mutant", MUTANTS)
def test_each_rule_of_visibility_is_needed(mutant):
    with pytest.raises(AssertionError, match=MUTANTS[mutant]):
        explore_all(mutant)
