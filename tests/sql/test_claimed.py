"""PostgreSQL has the names that we claim, and the nightly lane reports any that it has gained."""

import pytest
from kit.clients.frontend import Frontend
from kit.sql.claimed import CLAIMED

#: Lists the names of each kind, in the first column.
LISTS = {
    "operators": "SELECT DISTINCT oprname FROM pg_operator",
    "types": "SELECT format_type(oid, NULL) FROM pg_type"
    " WHERE typnamespace = 'pg_catalog'::regnamespace AND typtype = 'b'",
    "roles": "SELECT rolname FROM pg_roles WHERE rolname LIKE 'pg_%'",
    "keywords": "SELECT * FROM pg_get_keywords()",
}


def listed(port, kind):
    """Return the rows of a list by their names."""
    with Frontend.connect(port) as db:
        answer = db.query(LISTS[kind])
    assert not answer.errors
    return {row[0]: row for row in answer.values()}


@pytest.mark.parametrize("kind", CLAIMED)
def test_postgresql_has_each_claimed_name(oracle, kind):
    assert not set(CLAIMED[kind]) - listed(oracle, kind).keys()


@pytest.mark.parametrize("kind", ["roles", "keywords"])
def test_a_node_lists_the_claimed_names_as_postgresql_does(oracle, node, kind):
    theirs = listed(oracle, kind)
    assert listed(node.pg.port, kind) == {name: theirs[name] for name in CLAIMED[kind]}


@pytest.mark.slow
@pytest.mark.parametrize("kind", CLAIMED)
def test_the_installed_postgresql_has_gained_no_names(oracle, kind):
    gained = sorted(listed(oracle, kind).keys() - set(CLAIMED[kind]))
    assert not gained, f"support or refuse these {kind}, and add them to claimed.toml: {gained}"
