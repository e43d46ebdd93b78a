"""Revokes the rights that default privileges have added to restored tables and sequences.

A dump only grants, so it would leave a private table open to the readers of all new tables.
"""

import re
from collections.abc import Mapping

from phantomdb.base.errors import PhantomError
from phantomdb.base.quoting import quote_identifier
from phantomdb.tools.extraction.transfer import Connection, Server

#: Each is a grantee and a privilege, as REVOKE spells them.
Grants = set[tuple[str, str]]

_ITEMS = """
    SELECT item::text, pg_get_userbyid(relowner)::text
    FROM pg_class, unnest(relacl) item WHERE oid = to_regclass($1)"""
_ITEM = re.compile(r'(?:"((?:[^"]|"")*)"|([^=]*))=([^/]*)/')
_PRIVILEGES = {
    "r": "SELECT",
    "a": "INSERT",
    "w": "UPDATE",
    "d": "DELETE",
    "D": "TRUNCATE",
    "x": "REFERENCES",
    "t": "TRIGGER",
    "U": "USAGE",
}


def read(db: Connection, relation: str) -> Grants:
    """Return the rights on a table or sequence, except for those of its owner."""
    grants = set()
    for item, owner in db.execute(_ITEMS, [relation]):
        found = _ITEM.match(item)
        assert found, f"{item!r} is not an aclitem"
        role = found[1].replace('""', '"') if found[1] else found[2]
        if role == owner:
            continue
        grantee = quote_identifier(role) if role else "PUBLIC"
        for letter, star in re.findall(r"(\w)(\*?)", found[3]):
            grants.add((grantee, _PRIVILEGES[letter]))
            if star:
                grants.add((grantee, f"GRANT OPTION FOR {_PRIVILEGES[letter]}"))
    return grants


def revoke_others(target: Server, kept: Mapping[tuple[str, str], Grants]) -> None:
    """Leave only the `kept` rights, which are by kind and name. Raises `PhantomError`."""
    try:
        with target.session() as db:
            revokes = [
                f"REVOKE {privilege} ON {kind} {name} FROM {grantee}"
                for (kind, name), grants in kept.items()
                for grantee, privilege in sorted(read(db, name) - grants)
            ]
            if revokes:
                db.execute("; ".join(revokes))
    except PhantomError as error:
        message = f"the table is restored, but may have more grants than before: {error.message}"
        raise PhantomError(message, hint="Drop it, and restore it again.") from error
