"""Errors in Elasticsearch's terms, and their translation from SQLSTATEs."""

from http import HTTPStatus
from typing import Any

from phantomdb.base.budget import OverBudget
from phantomdb.base.errors import PhantomError

#: The status and type of each SQLSTATE. Others of class 22 are a 400, and the rest a 500.
_BY_SQLSTATE = {
    "0A000": (400, "illegal_argument_exception"),
    "25006": (503, "unavailable_shards_exception"),
    "28P01": (401, "security_exception"),
    "2BP01": (400, "illegal_argument_exception"),
    "34000": (404, "search_context_missing_exception"),
    "40001": (409, "version_conflict_engine_exception"),
    "40003": (504, "unknown_outcome_exception"),
    "40P01": (409, "version_conflict_engine_exception"),
    "42501": (403, "security_exception"),
    "42P01": (404, "index_not_found_exception"),
    "53000": (429, "rejected_execution_exception"),
    "53100": (429, "cluster_block_exception"),
    "53200": (429, "circuit_breaking_exception"),
    "54000": (400, "illegal_argument_exception"),
    "55000": (503, "unavailable_shards_exception"),
    "57014": (503, "timeout_exception"),
    "57P01": (503, "node_closed_exception"),
    "57P03": (503, "unavailable_shards_exception"),
}


class SearchError(Exception):
    """An error reply. `details` are further members of its JSON object."""

    def __init__(self, status: int, kind: str, reason: str, /, **details: Any) -> None:
        super().__init__(reason)
        self.status = status
        self.kind = kind
        self.reason = reason
        self.details = details

    @property
    def is_callers_fault(self) -> bool:
        """Whether every replica would refuse the request in the same way."""
        return self.status in (HTTPStatus.BAD_REQUEST, HTTPStatus.NOT_FOUND)

    def cause(self) -> dict[str, Any]:
        """Return the error as an item of `_bulk` or a failed shard shows it."""
        return {"type": self.kind, "reason": self.reason, **self.details}

    def body(self) -> dict[str, Any]:
        """Return the body of the reply."""
        causes = [failure["reason"] for failure in self.details.get("failed_shards", ())] or [
            self.cause()
        ]
        return {"error": {"root_cause": causes, **self.cause()}, "status": self.status}


class MappingMismatch(SearchError):
    """A request does not fit one index's mapping, though it may fit the other indexes."""


def misfit(
    reason: str, kind: str = "illegal_argument_exception", **details: Any
) -> MappingMismatch:
    """Return the error for a request that does not fit a mapping."""
    return MappingMismatch(400, kind, reason, **details)


def translated(error: SearchError | PhantomError | OverBudget) -> SearchError:
    """Return the reply for an error of SQL or of the core, or for a spent budget."""
    if isinstance(error, OverBudget):
        return SearchError(*_BY_SQLSTATE["53200" if error.is_memory else "57014"], error.message)
    if isinstance(error, SearchError):
        return error
    is_bad_data = error.sqlstate.startswith(("22", "23"))
    other = (400, "illegal_argument_exception") if is_bad_data else (500, "exception")
    return SearchError(*_BY_SQLSTATE.get(error.sqlstate, other), error.message)


def illegal(reason: str) -> SearchError:
    """Return the error for a value that is well formed but not allowed."""
    return SearchError(400, "illegal_argument_exception", reason)


def unsupported(feature: str, hint: str = "") -> SearchError:
    """Return the error for a feature of Elasticsearch that is absent here."""
    return illegal(f"{feature} is not supported; {hint}" if hint else f"{feature} is not supported")


def malformed(reason: str) -> SearchError:
    """Return the error for a body of the wrong shape."""
    return SearchError(400, "parsing_exception", reason)


def invalid(reason: str) -> SearchError:
    """Return the error for a request whose parts do not fit together."""
    return SearchError(
        400, "action_request_validation_exception", f"Validation Failed: 1: {reason};"
    )


def bad_mapping(reason: str) -> SearchError:
    """Return the error for a mapping, or for a document that breaks one."""
    return SearchError(400, "mapper_parsing_exception", reason)


def no_routing(index: str, document_id: str) -> SearchError:
    """Return the error for a request without the `routing` that its index requires."""
    reason = f"routing is required for [{index}]/[{document_id}]"
    return SearchError(400, "routing_missing_exception", reason, index=index)


def no_index(name: str) -> SearchError:
    """Return the error for an index that does not exist."""
    return SearchError(404, "index_not_found_exception", f"no such index [{name}]", index=name)
