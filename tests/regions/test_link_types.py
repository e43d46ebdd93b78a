"""A link compares the definitions of users' types, and follows the renames of labels."""

from contextlib import ExitStack, closing
from types import SimpleNamespace

import pytest
from kit import resolvers
from kit.databases import fresh_database
from kit.regions import linked, wait_for

from phantomdb.client.admin import Admin
from phantomdb.regions import setup
from phantomdb.regions.site import Site
from phantomdb.regions.tables import CannotConverge

pytestmark = pytest.mark.slow

STAGE = "CREATE TYPE stage AS ENUM ('new', 'done'); CREATE TYPE held AS (s stage[])"
RENAME = "ALTER TYPE stage RENAME VALUE '{}' TO '{}';"
SWAP = RENAME.format("new", "x") + RENAME.format("done", "new") + RENAME.format("x", "done")


@pytest.fixture
def both(pair, tmp_path):
    """Give sessions in two empty databases, and a link of their table `t` that is not started."""
    with ExitStack() as stack:
        databases = [stack.enter_context(fresh_database(it.pg.port)) for it in pair]
        eu, us = (stack.enter_context(it.connect()) for it in databases)
        link = stack.enter_context(linked("types", pair, "t", tmp_path))
        link.log.touch()
        sites = [stack.enter_context(closing(Site(Admin(it.admin), "fresh", None))) for it in pair]
        yield SimpleNamespace(eu=eu, us=us, link=link, sites=sites)


def run(both, statement):
    both.eu.execute(statement)
    both.us.execute(statement)


def wait_logged(both, words):
    wait_for(both.link, f"it logs {words!r}", lambda: words in both.link.log.read_text())


def wait_rows(both, wanted):
    def has_arrived():
        return all(sorted(it.execute("TABLE t")) == wanted for it in (both.eu, both.us))

    wait_for(both.link, f"both have {wanted}", has_arrived)


@pytest.mark.parametrize(
    ("template", "one", "other"),
    [
        ("CREATE TYPE v AS ({})", "lat int, lon int", "lon int, lat int"),
        ("CREATE TYPE v AS (n {})", "numeric(5,2)", "numeric(5,1)"),
        ("CREATE TYPE w AS ({}); CREATE TYPE v AS (w w[])", "a int, b int", "b int, a int"),
        ("CREATE TYPE w AS ENUM ({}); CREATE TYPE v AS (w w)", "'a'", "'b'"),
        ("CREATE TYPE w AS ({}); CREATE DOMAIN v AS w", "a int, b int", "b int, a int"),
        ("CREATE DOMAIN v AS {}", "timestamp", "date"),
        ("CREATE DOMAIN v AS int {}", "NOT NULL", ""),
        ("CREATE DOMAIN v AS int CHECK (VALUE > {})", "0", "1"),
    ],
)
def test_types_of_one_name_and_two_definitions_are_refused(both, template, one, other):
    both.eu.execute(template.format(one))
    both.us.execute(template.format(other))
    run(both, "CREATE TABLE t (k int PRIMARY KEY, v v)")
    with pytest.raises(CannotConverge, match="differs"):
        setup.inspect(both.sites, ["t"])


@pytest.mark.parametrize("key", ["c", "(v::citext)", "d"])
def test_a_unique_index_of_values_with_two_spellings_cannot_be_repaired(both, key):
    run(both, "CREATE EXTENSION citext; CREATE DOMAIN amount AS numeric")
    run(both, "CREATE TABLE t (k int PRIMARY KEY, c citext, v text, d amount)")
    run(both, f"CREATE UNIQUE INDEX ON t ({key})")
    both.sites[0].repairs = True
    with pytest.raises(CannotConverge, match="written differently"):
        both.sites[0].inspect(["t"])


def test_duplicates_of_arrays_and_rows_are_repaired(both):
    run(both, f"{STAGE}; CREATE TABLE t (k int PRIMARY KEY, a int[] UNIQUE, h held UNIQUE)")
    both.eu.execute("INSERT INTO t VALUES (1, '{1}', '({new})')")
    both.us.execute("INSERT INTO t VALUES (2, '{1}', NULL), (3, NULL, '({new})')")
    both.link.start("--database", "fresh", "--repair")
    wait_rows(both, [(1, [1], "({new})")])


@pytest.mark.parametrize(("column", "value"), [("stage", "%s"), ("held", "({%s})")])
@pytest.mark.parametrize(
    ("change", "label"), [(RENAME.format("new", "open"), "open"), (SWAP, "done")]
)
def test_a_link_pauses_until_both_clusters_have_renamed_a_label(both, column, value, change, label):
    run(both, f"{STAGE}; CREATE TABLE t (k int PRIMARY KEY, v {column})")
    both.link.start("--database", "fresh")
    wait_logged(both, "is running")
    both.eu.execute(change)
    both.us.execute(f"INSERT INTO t VALUES (1, '{value % 'new'}')")
    both.eu.execute(f"INSERT INTO t VALUES (2, '{value % label}')")
    wait_logged(both, "is paused")
    both.us.execute(change)
    wait_rows(both, [(1, value % label), (2, value % label)])


def test_a_row_is_not_sent_back_after_the_label_in_its_key_was_renamed(both):
    options = "--database", "fresh", "--resolver", f"{resolvers.__file__}:add"
    run(both, f"{STAGE}; CREATE TABLE t (k stage PRIMARY KEY, n int)")
    run(both, "INSERT INTO t VALUES ('new', 0), ('done', 0)")
    both.link.start(*options)
    wait_logged(both, "is running")
    both.eu.execute("UPDATE t SET n = n + 1 WHERE k = 'new'")
    both.us.execute("UPDATE t SET n = n + 1 WHERE k = 'done'")
    wait_rows(both, [("done", 1), ("new", 1)])
    both.link.stop()
    run(both, RENAME.format("new", "open") + RENAME.format("done", "closed"))
    both.eu.execute("UPDATE t SET n = n + 10")
    both.link.start(*options)
    wait_rows(both, [("closed", 11), ("open", 11)])
    for db in (both.eu, both.us):
        assert db.execute("SELECT key FROM phantom_region.conflicts").fetchall() == []
