"""Searches of this node's shard replicas, and the checking of documents against a mapping.

Requests and replies are JSON; `rust_core/index/src/search` defines them.
"""

import json
from dataclasses import dataclass
from typing import Any, cast

from phantomdb import _core  # noqa: TID251 - only this package may import it
from phantomdb.core.node import Node


@dataclass(frozen=True, slots=True)
class Finding:
    """What a document has that its mapping does not allow, or does not name."""

    error: str | None
    #: The paths without a field, each with its first value that is not null.
    unmapped: list[tuple[str, object]]


class Mapping:
    """The fields of an index, as the core reads documents by them."""

    def __init__(self, text: str) -> None:
        """Parse the JSON of `phantom.search_mapping`, or raise `ValueError`."""
        self._core = _core.SearchMapping(text)

    def check(self, documents: list[bytes]) -> list[Finding | None]:
        """Return a finding for each document, or `None` if it is valid and has no new field."""
        return [
            found and Finding(found[0], [(path, json.loads(it)) for path, it in found[1]])
            for found in self._core.check(documents)
        ]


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


async def search_shard(
    node: Node, group: int, table_oid: int, table_version: int, request: bytes
) -> bytes:
    """Search this node's replica of a shard. The caller checks the rights.

    Raises a `PhantomError`: 42P01 if the table has another version, 57P03 without a usable replica
    or a leader, 57014 after the request's `timeout_ms`, 22023 for a bad request, 54000 or 53200
    for too large a result, 34000 for an expired point in time, and 53000 for too many of them.
    """
    reactor = node.reactor
    reply = await reactor.ask(
        lambda token: reactor.core.search(token, group, (table_oid, table_version), request)
    )
    return cast("bytes", reply)


async def search_indexes(node: Node) -> list[IndexStatus]:
    """Return the state of all indexes of this node's replicas."""
    found = await node.reactor.ask(node.reactor.core.search_indexes)
    return [IndexStatus(*fields) for fields in cast("list[list[Any]]", found)]
