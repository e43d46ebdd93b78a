"""Finds dependency cycles among transactions that append to lists and read them by predicates.

A transaction appends its own number, so the final lists give the order of all writes, and the
outcome of every transaction. A predicate bounds a list's length from one side. A list that a read
has not returned was therefore beyond that bound, which orders the reader against one writer.

The simulation's checker covers reads by key, at each level. This one knows no SQL and no levels.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from graphlib import CycleError, TopologicalSorter
from itertools import pairwise

#: Lists by key. A missing list is empty.
Lists = Mapping[int, list[int]]
#: A transaction's number, or the name of a point in time.
Vertex = int | str


@dataclass(frozen=True)
class Read:
    """A search among some keys for the lists with at least `length` elements, or with fewer."""

    keys: Sequence[int]
    found: Lists
    length: int = 1
    wants_shorter: bool = False
    #: The name of the access path.
    path: str = "key"


@dataclass
class Transaction:
    """Its outcome is unknown if it was neither acknowledged nor refused."""

    number: int
    began_at: int
    acknowledged_at: int | None = None
    is_refused: bool = False
    reads: list[Read] = field(default_factory=list)
    #: The keys of its appends, each at most once.
    appends: list[int] = field(default_factory=list)


def find_cycle(
    history: Sequence[Transaction], final: Lists, *, real_time: bool
) -> list[Transaction]:
    """Return the transactions of a cycle, if any. Asserts on anomalies that need no cycle."""
    committed = _committed(history, final)
    edges: list[tuple[Vertex, Vertex]] = []
    for writers in final.values():
        edges += pairwise(writers)
    for transaction in committed.values():
        for read in transaction.reads:
            edges += _read_edges(transaction.number, read, final)
    if real_time:
        edges += _time_edges(list(committed.values()))

    graph: TopologicalSorter[Vertex] = TopologicalSorter()
    for earlier, later in edges:
        if earlier != later:
            graph.add(later, earlier)
    try:
        graph.prepare()
    except CycleError as error:
        return [committed[it] for it in error.args[1][1:] if it in committed]
    return []


def _committed(history: Sequence[Transaction], final: Lists) -> dict[int, Transaction]:
    stored: dict[int, list[int]] = {}
    for key, writers in final.items():
        for number in writers:
            stored.setdefault(number, []).append(key)

    committed = {}
    for it in history:
        keys = stored.pop(it.number, [])
        if keys or it.acknowledged_at is not None:
            assert not it.is_refused, f"a refused transaction has committed: {it}"
            assert sorted(keys) == sorted(it.appends), f"lost or repeated appends: {keys} of {it}"
            committed[it.number] = it
    assert not stored, f"elements without a writer: {stored}"
    return committed


def _read_edges(reader: int, read: Read, final: Lists) -> Iterator[tuple[int, int]]:
    """Place a reader after the last append that it must have seen, and before a missed one."""
    assert set(read.found) <= set(read.keys), f"a row does not match: {read}"
    for key in read.keys:
        writers = final.get(key, [])
        if (found := read.found.get(key)) is not None:
            assert found == writers[: len(found)], f"an uncommitted version: {key} in {read}"
            assert (len(found) < read.length) == read.wants_shorter, f"a row does not match: {read}"
            shortest = longest = len(found)
        elif read.wants_shorter:
            assert read.length <= len(writers), f"a row is missing: {key} in {read}"
            shortest, longest = read.length, len(writers)
        else:
            shortest, longest = 0, read.length - 1

        if shortest > 0:
            yield writers[shortest - 1], reader
        if longest < len(writers):
            yield reader, writers[longest]


def _time_edges(committed: Sequence[Transaction]) -> Iterator[tuple[Vertex, Vertex]]:
    """Link transactions through a chain of times, which needs only a linear number of edges."""
    times = set()
    for it in committed:
        times.add(it.began_at)
        yield f"at {it.began_at}", it.number
        if it.acknowledged_at is not None:
            times.add(it.acknowledged_at)
            yield it.number, f"at {it.acknowledged_at}"
    yield from pairwise(f"at {time}" for time in sorted(times))
