"""A link compares the definitions of users' types, and follows the changing texts of keys."""

from contextlib import ExitStack, closing
from types import SimpleNamespace

import pytest
from kit.sql.databases import fresh_database
from kit.streams import resolvers
from kit.streams.regions import linked, wait_for

from phantomdb.client.admin import Admin
from phantomdb.regions import setup
from phantomdb.regions.site import Site
from phantomdb.regions.tables import CannotConverge

pytestmark = pytest.mark.slow

STAGE = "CREATE TYPE stage AS ENUM ('new', 'done'); CREATE TYPE held AS (s stage[])"
RENAME = "ALTER TYPE stage RENAME VALUE '{}' TO '{}';"
SWAP = RENAME.format("new", "x") + RENAME.format("done", "new") + RENAME.format("x", "done")
ADDING = "--database", "fresh", "--resolver", f"{resolvers.__file__}:add"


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


def conflict_keys(db):
    return [key for (key,) in db.execute("SELECT key FROM phantom_region.conflicts ORDER BY id")]


def wait_rows(both, wanted, query="TABLE t"):
    def has_arrived():
        return all(sorted(it.execute(query)) == wanted for it in (both.eu, both.us))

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
def test_duplicates_in_two_spellings_are_repaired(both, key):
    run(both, "CREATE EXTENSION citext; CREATE DOMAIN amount AS numeric")
    run(both, "CREATE TABLE t (k int PRIMARY KEY, c citext, v text, d amount)")
    run(both, f"CREATE UNIQUE INDEX ON t ({key})")
    both.eu.execute("INSERT INTO t VALUES (1, 'Ann', 'Ann', 7.0)")
    both.us.execute("INSERT INTO t VALUES (2, 'ANN', 'ANN', 7.00)")
    both.link.start("--database", "fresh", "--repair")
    wait_rows(both, [(1, "Ann", "Ann", 7)])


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


@pytest.mark.parametrize(
    ("column", "value"),
    [("stage", "%s"), ("held", "({%s})"), ("regclass", "%s"), ("regclass[]", "{%s}")],
)
def test_a_row_is_not_sent_back_after_a_name_in_its_key_has_changed(both, column, value):
    new, done, fresh, closed = (value % it for it in ("new", "done", "fresh", "closed"))
    renames = {"new": "fresh", "done": "closed"}
    for name in renames:
        run(both, f"CREATE TABLE {name} ()")
    run(both, f"{STAGE}; CREATE TABLE t (k {column} PRIMARY KEY, n int)")
    run(both, f"INSERT INTO t VALUES ('{new}', 0), ('{done}', 0)")
    both.link.start(*ADDING)
    wait_logged(both, "is running")
    both.eu.execute(f"UPDATE t SET n = n + 1 WHERE k = '{new}'::{column}")
    both.us.execute(f"UPDATE t SET n = n + 1 WHERE k = '{done}'::{column}")
    wait_rows(both, [(done, 1), (new, 1)], "SELECT k::text, n FROM t")
    both.link.stop()

    for old, name in renames.items():
        run(both, RENAME.format(old, name))
        run(both, f"ALTER TABLE {old} RENAME TO {name}")
    both.eu.execute("UPDATE t SET n = n + 10")
    both.link.start(*ADDING)
    wait_rows(both, [(closed, 11), (fresh, 11)], "SELECT k::text, n FROM t")
    assert conflict_keys(both.eu) == conflict_keys(both.us) == []


def test_a_link_goes_on_once_both_clusters_have_renamed_an_object_that_a_row_names(both):
    run(both, "CREATE TABLE a (); CREATE TABLE t (k regclass PRIMARY KEY)")
    both.link.start("--database", "fresh")
    wait_logged(both, "is running")
    both.eu.execute("ALTER TABLE a RENAME TO b")
    both.us.execute("INSERT INTO t VALUES ('a')")
    wait_logged(both, "is paused")
    both.us.execute("ALTER TABLE a RENAME TO b")
    wait_rows(both, [("b",)])


# Python's own `lower` differs from the server's for the last three letters.
@pytest.mark.parametrize(
    ("one", "other"), [("Ann", "ANN"), ("\u0264i\u03c3", "\ua7cb\u0130\u03a3")]
)
def test_two_spellings_of_a_key_are_one_row_and_the_later_one_stays(both, one, other):
    run(both, "CREATE EXTENSION citext; CREATE TABLE t (k citext PRIMARY KEY)")
    run(both, "SELECT create_distributed_table('t', 'k', shard_count => 2)")
    both.eu.execute(f"INSERT INTO t VALUES ('{one}')")
    both.us.execute(f"INSERT INTO t VALUES ('{other}')")
    both.link.start("--database", "fresh")
    wait_rows(both, [(other,)])
    both.eu.execute(f"UPDATE t SET k = '{one}'")
    wait_rows(both, [(one,)])
    both.us.execute("DELETE FROM t")
    wait_rows(both, [])
    assert conflict_keys(both.eu) == [{"k": other}]


@pytest.mark.parametrize("options", [[], ["--recopy"]])
def test_a_resolver_counts_each_change_once_across_a_change_of_case(both, options):
    run(both, "CREATE EXTENSION citext; CREATE TABLE t (k citext PRIMARY KEY, n int)")
    both.eu.execute("INSERT INTO t VALUES ('Ann', 1)")
    both.link.start(*ADDING)
    wait_rows(both, [("Ann", 1)])
    wait_logged(both, "is running")
    both.link.stop()
    both.eu.execute("UPDATE t SET n = n + 10")
    both.us.execute("UPDATE t SET k = 'ANN', n = n + 100")
    both.link.start(*ADDING, *options)
    wait_rows(both, [("ANN", 111)])


@pytest.mark.parametrize("parent", ["Ann", "Bob"])
def test_children_stay_when_their_parents_key_changes_its_case(both, parent):
    refers = "up citext REFERENCES t ON UPDATE CASCADE ON DELETE CASCADE"
    run(both, f"CREATE EXTENSION citext; CREATE TABLE t (k citext PRIMARY KEY, {refers})")
    both.eu.execute(f"INSERT INTO t VALUES ('Ann', '{parent}'), ('Bob', 'aNN'), ('Cy', 'anN')")
    both.link.start("--database", "fresh", "--repair")
    wait_rows(both, [("Ann", parent), ("Bob", "aNN"), ("Cy", "anN")])
    both.eu.execute("UPDATE t SET k = upper(k); UPDATE t SET up = 'ann' WHERE k = 'cy'")
    wait_rows(both, [("ANN", parent.upper()), ("BOB", "ANN"), ("CY", "ann")])
    assert conflict_keys(both.eu) == conflict_keys(both.us) == []
