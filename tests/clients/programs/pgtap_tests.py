"""pgTAP loads from its SQL script, and tests a schema with assertions that pass and that fail.

Takes the URL of an empty database, and prints the report with its diagnostics.
"""

import sys
from pathlib import Path

import psycopg

SCRIPT = Path("/usr/share/postgresql/15/extension/pgtap.sql")
TRUE = """
is(authors_initial(a), 'A') FROM authors a WHERE id = 1
cmp_ok(2, '>', 1)
matches('Emma'::text, '^E')
isa_ok(1.5, 'numeric')
has_schema('public')
tables_are('public', ARRAY['authors', 'books'])
has_view('cheap_books')
has_sequence('tickets')
columns_are('authors', ARRAY['id', 'name', 'born', 'home'])
col_type_is('books', 'price', 'numeric(6,2)')
col_not_null('books', 'title')
col_default_is('books', 'genre', 'novel'::genre)
col_is_pk('books', 'id')
col_is_unique('authors', 'name')
col_has_check('books', 'price')
fk_ok('books', 'author_id', 'authors', 'id')
indexes_are('books', ARRAY['books_pkey', 'books_by_author', 'books_by_title'])
has_index('books', 'books_by_author', ARRAY['author_id', 'price'])
index_is_type('books_by_title', 'btree')
enum_has_labels('genre', ARRAY['novel', 'poetry'])
has_composite('address')
domain_type_is('isbn', 'text')
has_function('discount', ARRAY['integer', 'integer'])
function_returns('search_books', 'setof books')
function_lang_is('trim_title', 'plpgsql')
volatility_is('search_books', 'stable')
trigger_is('books', 'trimmed', 'trim_title')
policies_are('books', ARRAY['priced'])
policy_cmd_is('books', 'priced', 'select')
has_cast('integer', 'bigint')
has_operator('integer', '+', 'integer')
has_extension('plpgsql')
is_superuser('postgres')
table_owner_is('books', 'postgres')
table_privs_are('books', 'pg_monitor', ARRAY['SELECT'])
function_privs_are('search_books', ARRAY['text'], 'pg_monitor', ARRAY['EXECUTE'])
lives_ok('SELECT discount(3)')
throws_ok('UPDATE books SET price = 0', '23514')
throws_like('UPDATE books SET author_id = 9', '%foreign key%')
results_eq('SELECT id, title FROM cheap_books', $$VALUES (2, 'Persuasion')$$)
results_eq('book_ids', ARRAY[1, 2, 3])
results_ne('book_ids', 'SELECT id FROM authors')
set_eq('SELECT author_id FROM books', ARRAY[2, 1])
set_has('book_ids', 'VALUES (2)')
bag_eq('SELECT author_id FROM books', 'VALUES (1), (2), (1)')
row_eq('SELECT (home).* FROM authors WHERE id = 1', ROW('High Street', 'Chawton')::address)
is_empty('SELECT * FROM books WHERE price > 100')
""".strip().splitlines()
FALSE = """
is(1, 2)
has_table('readers')
columns_are('authors', ARRAY['id', 'name', 'died'])
col_type_is('books', 'title', 'integer')
throws_ok('SELECT 1 / 0', '23514')
results_eq('book_ids', ARRAY[1, 3, 2])
set_eq('book_ids', ARRAY[1, 2, 4])
is_empty('TABLE cheap_books')
""".strip().splitlines()
TEST_FUNCTION = """
CREATE FUNCTION test_cascade() RETURNS SETOF text LANGUAGE plpgsql AS $$
BEGIN
    DELETE FROM authors WHERE id = 1;
    RETURN NEXT is(count(*), 1::bigint, 'books go with their author') FROM books;
END $$
"""


def report(call):
    """Print the lines that a call returns, and return them as one text."""
    text = "".join(f"{line}\n" for (line,) in db.execute(f"SELECT {call}"))
    sys.stdout.write(text)
    return text


with psycopg.connect(sys.argv[1], autocommit=True) as db:
    db.execute(Path("library.sql").read_text())
    db.execute(SCRIPT.read_text())
    db.execute("PREPARE book_ids AS SELECT id FROM books ORDER BY id")

    with db.transaction(force_rollback=True):
        report(f"plan({len(TRUE + FALSE)})")
        for assertion in TRUE + FALSE:
            outcome = report(assertion)
            assert outcome.startswith("ok" if assertion in TRUE else "not ok"), outcome
        assert f"failed {len(FALSE)} tests" in report("* FROM finish()")

    # The runner rolls each test function back.
    db.execute(TEST_FUNCTION)
    assert "\nok 1 - public.test_cascade" in report("* FROM runtests('public'::name)")
    assert db.execute("SELECT count(*) FROM books").fetchone() == (3,)
