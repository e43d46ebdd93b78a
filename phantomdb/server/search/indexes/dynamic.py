"""Chooses the mapping of a field that a document introduces. Pure.

The first of the mapping's `dynamic_templates` that matches decides. Without one, the type follows
from the value.
"""

from contextlib import suppress
from typing import Any

from phantomdb.server.search import values
from phantomdb.server.search.dates import DEFAULT_FORMAT, date_format
from phantomdb.server.search.errors import SearchError
from phantomdb.server.search.values import Json, Scalar

TEMPLATES_MAX = 100
_PATTERNS_MAX = 32
_KINDS = ("*", "object", "string", "long", "double", "boolean", "date", "binary")
_CONDITIONS = ("match_mapping_type", "match", "unmatch", "path_match", "path_unmatch")
_SLASHED = "yyyy/MM/dd HH:mm:ss||yyyy/MM/dd||epoch_millis"
_TEXT = {"type": "text", "fields": {"keyword": {"type": "keyword", "ignore_above": 256}}}


def read_templates(given: object) -> list[Json]:
    """Validate `dynamic_templates`, except for the fields that they would add."""
    listed = values.array(given, "dynamic_templates", TEMPLATES_MAX)
    for named in listed:
        name, body = values.only_member(named, "dynamic_templates")
        values.members(body, name, (*_CONDITIONS, "match_pattern", "mapping"))
        values.members(values.required(body, "mapping", name), "mapping")
        values.choice(body.get("match_pattern", "simple"), "match_pattern", ["simple"])
        for key in _CONDITIONS:
            for pattern in values.one_or_many(body.get(key, []), key, _PATTERNS_MAX):
                if key == "match_mapping_type":
                    values.choice(pattern, key, _KINDS)
                values.text(pattern, key)
    return listed


def mapping_of_value(mappings: Json, path: str, value: Scalar) -> Json:
    """Return the mapping of a new field with a value."""
    kind, guessed = _guess(mappings, value)
    found = _from_templates(mappings, path, kind, guessed["type"])
    if found is None:
        return guessed
    return (
        {"format": guessed["format"]} | found
        if "format" in guessed and found["type"] == kind
        else found
    )


def mapping_of_object(mappings: Json, path: str) -> Json | None:
    """Return the mapping of a new object, if a template has one."""
    return _from_templates(mappings, path, "object", "object")


def _guess(mappings: Json, value: Scalar) -> tuple[str, Json]:
    """Return a value's `match_mapping_type`, and its mapping if no template matches."""
    if isinstance(value, str) and mappings.get("numeric_detection"):
        with suppress(SearchError):
            value = values.number(value, "")
    if isinstance(value, float):
        return "double", {"type": "float"}
    if not isinstance(value, str):
        kind = "boolean" if isinstance(value, bool) else "long"
        return kind, {"type": kind}
    if mappings.get("date_detection", True) and value[:4].isdigit() and value[4:5] in ("-", "/"):
        with suppress(SearchError):
            if value[4] == "-":
                DEFAULT_FORMAT.parse(value, is_exact=True)
                return "date", {"type": "date"}
            date_format(_SLASHED).parse(value, is_exact=True)
            return "date", {"type": "date", "format": _SLASHED}
    return "string", _TEXT


def _from_templates(mappings: Json, path: str, kind: str, default_type: str) -> Json | None:
    name = path.rpartition(".")[2]
    subjects = dict(zip(_CONDITIONS, (kind, name, name, path, path), strict=True))
    for named in mappings.get("dynamic_templates", ()):
        [body] = named.values()
        if all(
            _has_match(body[key], subject) != key.endswith("unmatch")
            for key, subject in subjects.items()
            if key in body
        ):
            text = values.dumps(body["mapping"]).replace(b"{dynamic_type}", default_type.encode())
            filled = values.loads(text.replace(b"{name}", values.dumps(name)[1:-1]))
            return {"type": default_type, **filled}
    return None


def _has_match(patterns: Any, subject: str) -> bool:
    listed = patterns if isinstance(patterns, list) else [patterns]
    return any(values.is_match(values.text(pattern, "match"), subject) for pattern in listed)
