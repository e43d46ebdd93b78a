"""The names that indexes, aliases and templates may have."""

from phantomdb.server.search import values
from phantomdb.server.search.errors import SearchError

#: SQL's names have 63 bytes, and the primary key's name is the table's with one more.
INDEX_BYTES_MAX = 62
NAME_BYTES_MAX = 255
_FORBIDDEN = frozenset('\\/*?"<>| ,#:')


def check_name(kind: str, name: str) -> None:
    """Raise a 400 unless a new `index`, `alias` or `template` may have this name."""
    most = INDEX_BYTES_MAX if kind == "index" else NAME_BYTES_MAX
    if name != name.lower() and kind != "alias":
        why = "must be lowercase"
    elif _FORBIDDEN.intersection(name) or not name.isprintable():
        why = f"must not contain the following characters [{''.join(sorted(_FORBIDDEN))}]"
    elif name in ("", ".", "..") or name.startswith(("_", "-", "+")):
        why = "must not be empty, '.' or '..', or start with '_', '-' or '+'"
    elif len(name.encode()) > most:
        why = f"must not be longer than {most} bytes"
    else:
        return
    raise bad_name(kind, name, why)


def bad_name(kind: str, name: str, why: str) -> SearchError:
    """Return the error for a name that cannot be used."""
    reason = f"Invalid {kind} name [{values.shown(name)}], {why}"
    return SearchError(400, f"invalid_{kind}_name_exception", reason)
