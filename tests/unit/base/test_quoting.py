"""Quoted identifiers are those that psycopg makes."""

from hypothesis import given
from hypothesis import strategies as st
from psycopg import sql

from phantomdb.base.quoting import quote_identifier


@given(st.lists(st.text("aZ é\"'.;\\%", min_size=1), min_size=1, max_size=3))
def test_a_name_is_quoted_as_psycopg_quotes_it(parts):
    assert quote_identifier(*parts) == sql.Identifier(*parts).as_string()
