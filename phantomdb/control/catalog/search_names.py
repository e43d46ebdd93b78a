"""Keeps a role from taking the name or an alias of a search index that it does not own. Pure.

An alias is an entry in each of its indexes' options, so the owner of any table could add that table
to the alias, or make it the write index. The search API and SQL both set the option by a schema
change, so the rule is enforced there. Names that no index has yet are free.
"""

import hashlib
import json
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass, field
from string.templatelib import Template

from phantomdb.base.sql_templates import join, render_text
from phantomdb.control.catalog.descriptors import Table

DATABASE, SCHEMA, META_SCHEMA = "postgres", "es", "es_meta"
#: A schema change does not name its role. While the search API runs one for a caller other than the
#: table's owner, this table has the caller's OID under the `digest` of the change.
CALLERS = f"{META_SCHEMA}.alias_callers"
#: The roles with privileges on that table, as GRANT names them. Any of them could forge its rows.
CALLERS_GRANTEES = render_text(t"""
    SELECT DISTINCT CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE a.grantee::regrole::text END
    FROM pg_catalog.pg_class c, pg_catalog.aclexplode(c.relacl) a
    WHERE c.oid = pg_catalog.to_regclass({CALLERS:l}) AND a.grantee <> c.relowner""")


@dataclass(frozen=True, slots=True)
class Claim:
    """An index's use of a name: as its own, or as an alias."""

    index: int
    owner: int = field(compare=False)
    name: str
    is_alias: bool
    is_write_index: bool = False


@dataclass(frozen=True, slots=True)
class Requirement:
    """`claimant` needs the privileges of one or all of `owners` to give its `index` a name."""

    index: int
    claimant: int
    owners: frozenset[int]
    needs_all: bool
    message: str

    def query(self, role: int) -> Template:
        """Return a query that has a row if a role has the privileges."""
        return t"SELECT 1 WHERE {self._condition(t'{role:l}::pg_catalog.oid'):q}"

    def step(self) -> str:
        """Return a statement that fails unless its session's role has the privileges."""
        body = t"""BEGIN
            IF pg_catalog.current_database() OPERATOR(pg_catalog.=) {DATABASE:l}
                AND NOT ({self._condition(t"current_user"):q})
            THEN
                RAISE USING ERRCODE = 'insufficient_privilege', MESSAGE = {self.message:l};
            END IF;
        END"""
        return render_text(t"DO {render_text(body):l}")

    def _condition(self, role: Template) -> Template:
        checks = (
            t"pg_catalog.pg_has_role({role:q}, {owner:l}::pg_catalog.oid, 'USAGE')"
            for owner in sorted(self.owners)
        )
        return join(" AND " if self.needs_all else " OR ", checks)


def digest(index: int, mapping: str) -> str:
    """Return the key in `CALLERS` for giving an index's table exactly this option."""
    return hashlib.sha256(f"{index} {mapping}".encode()).hexdigest()


def claims_of(table: Table) -> list[Claim]:
    """Return the names that a table has in the search API: none, unless it is an index."""
    if table.schema != SCHEMA or table.search_mapping is None or table.sharding is None:
        return []
    index = table.oid, table.granted.owner
    claims = [Claim(*index, table.name, is_alias=False)]
    # The search API reads no aliases from an option of another shape either.
    with suppress(ValueError, LookupError, TypeError, AttributeError):
        aliases = json.loads(table.search_mapping, parse_int=float)["settings"]["aliases"]
        claims += [
            Claim(*index, name, is_alias=True, is_write_index=bool(alias.get("is_write_index")))
            for name, alias in aliases.items()
        ]
    return claims


def requirements(wanted: Iterable[Claim], committed: Iterable[Claim]) -> list[Requirement]:
    """Return the privileges that some claims need, if other indexes have their names.

    A role may add to an alias if it owns one of its indexes, whose documents it could change as
    well. To direct the writes, it must own the index that takes them, or else all. To turn an
    alias into an index or the reverse, it must own all.
    """
    by_name: dict[str, list[Claim]] = {}
    for claim in committed:
        by_name.setdefault(claim.name, []).append(claim)
    return [
        _requirement(claim, held)
        for claim in wanted
        if claim not in (held := by_name.get(claim.name, []))
        and any(other.index != claim.index and (other.is_alias or claim.is_alias) for other in held)
    ]


def _requirement(claim: Claim, held: list[Claim]) -> Requirement:
    needs_all = True
    if any(other.is_alias != claim.is_alias for other in held):
        message = f"must own the indexes that have the name [{claim.name}]"
    elif claim.is_write_index:
        writers = [other for other in held if other.is_write_index]
        held, needed = (writers, "the write index") if writers else (held, "all indexes")
        message = f"must own {needed} of alias [{claim.name}] to direct its writes"
    else:
        needs_all = False
        message = f"must own an index of alias [{claim.name}] to add another"
    owners = frozenset(other.owner for other in held)
    return Requirement(claim.index, claim.owner, owners, needs_all, message)
