"""Queries of the metadata fields `_index` and `_ignored`, whose values are names. Pure.

A query on an unknown field matches nothing, so its negation matches everything. A metadata field
must therefore never pass for an unknown one: each query of it is answered or refused.
"""

from collections.abc import Callable, Sequence

from phantomdb.server.search.errors import illegal, unsupported
from phantomdb.server.search.indexes.expressions import IndicesOptions, Namespace
from phantomdb.server.search.indexes.mapping import Definition
from phantomdb.server.search.values import Json

INDEX, IGNORED = "_index", "_ignored"
#: The fields that every document has.
ALWAYS_PRESENT = ("_id", INDEX, "_seq_no", "_version")
#: All but `_routing`, which is stored as a keyword.
FIELDS = (*ALWAYS_PRESENT, IGNORED, "_source", "_field_names", "_doc_count", "_nested_path")

_WITH_HIDDEN = IndicesOptions(skips_missing=True, states=("open", "hidden"))


def refuse(name: str, query: str) -> None:
    """Raise a 400 if a name that the mapping lacks is a metadata field."""
    if name in FIELDS:
        raise illegal(f"[{query}] queries on [{name}] are not supported")


def names_index(index: str, definition: Definition, patterns: Sequence[str]) -> bool:
    """Whether a name or a pattern selects an index, directly or by an alias. No filter applies."""
    namespace = Namespace({index: definition})
    return any(namespace.resolve([pattern]) for pattern in patterns)


def refuse_hidden(index: str, definition: Definition, patterns: Sequence[str]) -> None:
    """Raise a 400 if patterns that do not select an index match a hidden name of it.

    A delete that excludes such a pattern would empty the index, as it does in OpenSearch.
    """
    namespace = Namespace({index: definition})
    if any(namespace.resolve([pattern], _WITH_HIDDEN) for pattern in patterns):
        raise unsupported(
            f"a delete by a pattern on [{INDEX}] that matches only a hidden name of [{index}]",
            "give the whole name instead",
        )


def malformed(definition: Definition, is_wanted: Callable[[str], bool]) -> list[Json]:
    """Return a query for the malformed values of each field whose name is wanted."""
    return [
        {"type": "malformed", "field": field.position}
        for name, field in definition.fields.items()
        if name == field.name and field.reports_malformed and is_wanted(name)
    ]
