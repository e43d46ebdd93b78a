"""Verifies the copies that will replace a replica, before that replica is given up.

Checksums are not enough. A leader with a wrong row would pass it on, and the two copies would then
outvote the right one.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from phantomdb.base.errors import Refused
from phantomdb.control.repair.compare import Comparison, unpaced
from phantomdb.control.repair.files import read_files
from phantomdb.control.repair.peers import Peers


@dataclass(frozen=True, slots=True)
class Source:
    """The leader from which a group would be copied."""

    group: int
    leader: int
    #: All nodes with a replica, and those of them that must be compared to the end.
    members: Sequence[int]
    required: Sequence[int]


async def verify_sources(peers: Peers, sources: Sequence[Source]) -> None:
    """Raise `PhantomError` if a leader's files are damaged, or its rows may be wrong.

    The affected nodes record the finding, so a damaged or outvoted leader then gives way.
    """
    for leader in sorted({source.leader for source in sources}):
        await verify_files(
            peers, leader, [source.group for source in sources if source.leader == leader]
        )
    for source in sources:
        await _verify_rows(peers, source)


async def verify_files(peers: Peers, leader: int, groups: Sequence[int]) -> None:
    """Raise `PhantomError` unless a leader can read all its files of some groups."""
    name, position = peers.name_of(leader), None
    while position != []:
        step = await read_files(peers, leader, position or [], groups)
        if step.damage:
            raise Refused(f"the copy on {name} is damaged too")
        if step.failures:
            raise Refused(f"the copy on {name} cannot be verified: {step.failures[0]}")
        position = step.position


async def _verify_rows(peers: Peers, source: Source) -> None:
    comparison = Comparison(peers, source.group, lambda: source.members)
    finding = await comparison.run(unpaced)
    if comparison.is_suspect(source.leader):
        raise Refused(finding)
    # The replica that is given up may be the one that has contradicted the leader before.
    [dispute] = await peers.call(source.leader, "dispute", source.group)
    if dispute:
        raise Refused(dispute)
    if not all(map(comparison.has_covered, [source.leader, *source.required])):
        why = "; ".join(comparison.failures)
        raise Refused(f"the replicas of group {source.group} cannot be compared: {why}")
