"""Reads the rights on tables, sequences and databases, as GRANT and REVOKE spell them."""

import re
from collections.abc import Iterable
from string.templatelib import Template
from typing import NamedTuple

from phantomdb.base.quoting import quote_identifier
from phantomdb.tools.extraction.transfer import Connection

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
    "C": "CREATE",
    "T": "TEMPORARY",
    "c": "CONNECT",
}


class Grant(NamedTuple):
    """One privilege of one role, or that privilege's grant option."""

    #: As SQL: a quoted name, or PUBLIC.
    grantee: str
    privilege: str
    is_option: bool


type Grants = set[Grant]


def parse(items: Iterable[str]) -> Grants:
    """Return the rights in the texts of `aclitem` values."""
    grants = set()
    for item in items:
        found = _ITEM.match(item)
        assert found, f"{item!r} is not an aclitem"
        role = found[1].replace('""', '"') if found[1] else found[2]
        grantee = quote_identifier(role) if role else "PUBLIC"
        for letter, star in re.findall(r"(\w)(\*?)", found[3]):
            grants.add(Grant(grantee, _PRIVILEGES[letter], is_option=False))
            if star:
                grants.add(Grant(grantee, _PRIVILEGES[letter], is_option=True))
    return grants


def parse_without_owner(rows: Iterable[tuple[str, ...]]) -> Grants:
    """Return the rights in rows of an `aclitem` and the object's owner, except for the owner's."""
    return {
        grant
        for item, owner in rows
        for grant in parse([item])
        if grant.grantee != quote_identifier(owner)
    }


def read(db: Connection, relation: str) -> Grants:
    """Return the rights that other roles than the owner have on a table or sequence."""
    query = t"""
        SELECT item::text, pg_get_userbyid(relowner)::text
        FROM pg_class, unnest(relacl) item WHERE oid = to_regclass({relation})"""
    return parse_without_owner(db.execute(query))


def grant_statements(grants: Grants, on: Template) -> list[Template]:
    """Return the statements that grant rights. `on` is an object's kind and name."""
    return [
        t"GRANT {Template(privilege):q} ON {on:q} TO {Template(grantee):q}"
        + (t" WITH GRANT OPTION" if is_option else t"")
        for grantee, privilege, is_option in sorted(grants)
    ]


def revoke_statements(grants: Grants, on: Template) -> list[Template]:
    """Return the statements that revoke rights. `on` is an object's kind and name."""
    return [
        (t"REVOKE GRANT OPTION FOR " if is_option else t"REVOKE ")
        + t"{Template(privilege):q} ON {on:q} FROM {Template(grantee):q}"
        for grantee, privilege, is_option in sorted(grants)
    ]
