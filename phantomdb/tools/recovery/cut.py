"""Chooses the timestamp of a recovery, its replicas, and the outcomes of prepared parts. Pure.

A replica holds every commit up to its *frontier*. The *cut* is the least frontier of the groups
that tables use, so no transaction is torn there. A part that is still prepared has voted above its
group's frontier, and a commit takes the greatest vote, so it lies above the cut.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass

from phantomdb.base.groups import ROWS_GROUP, SYSTEM_GROUP
from phantomdb.core.changes.survivor import Part, Replica

type Replicas = Mapping[int, Sequence[Replica]]


def longest(replicas: Sequence[Replica]) -> Replica:
    """Return the replica whose log would win an election."""
    return max(replicas, key=lambda replica: replica.last)


def find_cut(replicas: Replicas, groups_at: Callable[[int], Collection[int]]) -> int:
    """Return the cut. `groups_at` gives the groups that tables use at a timestamp."""

    def least(groups: Collection[int]) -> int:
        return min(
            max(replica.frontier for replica in replicas[participant])
            for participant in groups
            if participant in replicas
        )

    cut = least([SYSTEM_GROUP, ROWS_GROUP])
    # An earlier cut may have tables that were dropped later.
    while (lower := least([ROWS_GROUP, *groups_at(cut)])) < cut:
        cut = lower
    return cut


def source_at(replicas: Sequence[Replica], cut: int) -> Replica | None:
    """Return a replica that has all commits up to the cut, and still has its versions there."""
    fit = [
        replica for replica in replicas if replica.frontier >= cut and replica.has_versions_at(cut)
    ]
    return longest(fit) if fit else None


@dataclass(frozen=True, slots=True)
class CommitDecision:
    """The outcome of a commit across groups of which some part is unfinished or unknown."""

    transaction: bytes
    participants: tuple[int, ...]
    #: Its commit timestamp; `None` if it is aborted.
    commit: int | None
    #: The groups whose prepared parts get that outcome.
    prepared: tuple[int, ...]
    #: The groups without a record. Each has never prepared, lags, or has finished and forgotten it.
    silent: tuple[int, ...]


def decide(sources: Mapping[int, Replica]) -> list[CommitDecision]:
    """Decide the transactions that are not known to have finished in all of their groups.

    One commits if a participant has committed it, or if all have voted for it.
    """
    found: defaultdict[bytes, dict[int, Part]] = defaultdict(dict)
    for group, replica in sources.items():
        for part in replica.parts:
            found[part.transaction][group] = part
    decisions = []
    for transaction, parts in found.items():
        participants = next(iter(parts.values())).participants
        prepared = tuple(sorted(group for group, part in parts.items() if part.is_prepared))
        silent = tuple(participant for participant in participants if participant not in parts)
        has_all_votes = not silent and not any(part.is_held for part in parts.values())
        commits = [part.ts for part in parts.values() if not part.is_prepared or has_all_votes]
        if prepared or silent:
            commit = max(commits, default=None)
            decisions.append(CommitDecision(transaction, participants, commit, prepared, silent))
    return decisions
