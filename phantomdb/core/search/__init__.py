"""Searches of this node's shard replicas, the checking of documents, and the analysis of text.

Requests and replies are JSON; `rust_core/search/index/src/search` defines them.
"""

import json
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Any, NamedTuple, cast

from phantomdb import _core  # noqa: TID251 - only this package may import it
from phantomdb.core.node import Node


@dataclass(frozen=True, slots=True)
class Finding:
    """The parts of a document that its mapping rejects or does not name."""

    error: str | None
    #: The paths without a field, each with its first value that is not null.
    unmapped: list[tuple[str, object]]


class Mapping:
    """The fields of an index, as the core reads documents by them."""

    def __init__(self, text: str) -> None:
        """Parse the JSON of `phantom.search_mapping`, or raise `ValueError`."""
        self.core = _core.SearchMapping(text)

    def check(self, documents: list[bytes]) -> list[Finding | None]:
        """Return a finding for each document, or `None` if it is valid and has no new field."""
        return [
            found and Finding(found[0], [(path, json.loads(it)) for path, it in found[1]])
            for found in self.core.check(documents)
        ]


class Token(NamedTuple):
    """A term of a text. Its offsets count the bytes of UTF-8."""

    term: str
    start: int
    end: int
    position: int


class Analyzer:
    """Splits text into terms. Raises `ValueError` for a bad definition, or for too many terms."""

    def __init__(self, text: str) -> None:
        self._core = _core.SearchAnalyzer(text)

    def tokens(self, text: str, most: int) -> list[Token]:
        """Return the first tokens of a text."""
        return [Token(*it) for it in self._core.tokens(text, most)]


class Mark(NamedTuple):
    """A term that a query matches. Its offsets count characters."""

    start: int
    end: int
    term: str


class Highlighter:
    """Finds the terms of one query in texts. Raises `ValueError` as `Analyzer` does."""

    def __init__(self, mapping: Mapping, query: bytes) -> None:
        self._core = _core.SearchHighlighter(mapping.core, query)

    def marks(self, field: int, text: str, *, takes_any_field: bool) -> list[Mark]:
        """Return the matches in a value of a field, by ascending offset."""
        found = self._core.marks(field, text, takes_any_field)
        if text.isascii() or not found:
            return [Mark(*it) for it in found]
        encoded, offsets, before = text.encode(), {0: 0}, 0
        for at in sorted({end for it in found for end in it[:2]}):
            offsets[at], before = offsets[before] + len(encoded[before:at].decode()), at
        return [Mark(offsets[start], offsets[end], term) for start, end, term in found]


def read_point(text: bytes) -> tuple[float, float] | None:
    """Return the latitude and longitude in the JSON of a `geo_point`; `None` if it is invalid."""
    return _core.read_point(text)


@dataclass(frozen=True, slots=True)
class IndexStatus:
    """The index of one local shard replica."""

    group: int
    #: The OID of its table.
    table: int
    #: Whether it has been compared with the rows since it was opened.
    is_ready: bool
    documents: int
    deleted: int
    segments: int
    size_bytes: int
    #: Rows written by SQL that break the mapping, and are indexed without their bad values.
    bad_documents: int


def start_search(
    node: Node, group: int, table_oid: int, table_version: int, request: bytes
) -> Callable[[], Awaitable[bytes]]:
    """Search this node's replica of a shard, as in `Reactor.request`. The caller checks the rights.

    The wait raises 42P01 if the table has another version, 57P03 without a usable replica
    or a leader, 57014 after the request's `timeout_ms`, 22023 for a bad request, 54000 or 53200
    for too large a result, 34000 for an expired point in time, and 53000 for too many of them.
    """
    reactor = node.reactor
    reply = reactor.request(
        lambda token: reactor.core.search(token, group, (table_oid, table_version), request)
    )
    return cast("Callable[[], Awaitable[bytes]]", reply)


async def search_indexes(node: Node) -> list[IndexStatus]:
    """Return the state of all indexes of this node's replicas."""
    found = await node.reactor.ask(node.reactor.core.search_indexes)
    return [IndexStatus(*fields) for fields in cast("list[list[Any]]", found)]
