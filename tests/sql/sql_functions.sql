# Functions in the language SQL, and the rules that choose a function and its arguments.

CREATE SCHEMA sql_functions

SET search_path = sql_functions

CREATE TABLE books (id int PRIMARY KEY, title text NOT NULL, price numeric)

INSERT INTO books VALUES (1, 'Emma', 8), (2, 'Ulysses', 20), (3, 'Walden', NULL)

CREATE FUNCTION gross(net numeric, rate numeric DEFAULT 0.2) RETURNS numeric LANGUAGE sql IMMUTABLE AS 'SELECT net * (1 + $2)'

SELECT gross(10), gross(10, 0.1), gross(rate => 0.5, net => 2), sql_functions.gross('1', rate := 1), gross(NULL)

SELECT id, gross(price) FROM books WHERE gross(price) > 10 OR price IS NULL ORDER BY gross(price)

SELECT gross(sum(price)), sum(gross(price)) FROM books

SELECT * FROM gross(5)

SELECT gross()

SELECT gross(1, tax => 2)

SELECT gross(true)

CREATE FUNCTION or_zero(int) RETURNS int LANGUAGE sql STRICT RETURN coalesce($1, 0)

SELECT or_zero(NULL), or_zero(1)

CREATE FUNCTION twice(n bigint) RETURNS bigint LANGUAGE sql RETURN n + n

CREATE SEQUENCE numbers

SELECT twice(nextval('numbers')), nextval('numbers')

CREATE FUNCTION rounded(n numeric) RETURNS int LANGUAGE sql AS 'SELECT n'

SELECT rounded(2.6)

# Overloads, VARIADIC and polymorphism.

CREATE FUNCTION kind(int) RETURNS text LANGUAGE sql RETURN 'int'

CREATE FUNCTION kind(numeric) RETURNS text LANGUAGE sql RETURN 'numeric'

SELECT kind('1')

CREATE FUNCTION kind(text) RETURNS text LANGUAGE sql RETURN 'text'

SELECT kind(1), kind(1::int8), kind(1.5), kind('1'), kind(NULL), kind('a'::varchar)

CREATE FUNCTION lower(int) RETURNS int LANGUAGE sql RETURN $1 - 1

SELECT lower(5), lower('A')

CREATE FUNCTION total(VARIADIC parts int[]) RETURNS bigint LANGUAGE sql AS 'SELECT sum(p) FROM unnest(parts) p'

SELECT total(1, 2, 3), total(VARIADIC ARRAY[4, 5])

CREATE FUNCTION head(anyarray) RETURNS anyelement LANGUAGE sql IMMUTABLE AS 'SELECT $1[1]'

SELECT head(ARRAY[1, 2]), head(ARRAY['a'])

# Functions that read tables. A column hides a parameter of its name.

CREATE FUNCTION title_of(id int) RETURNS text LANGUAGE sql STABLE AS 'SELECT title FROM books WHERE id = title_of.id'

SELECT title_of(2)

SELECT title_of(9)

CREATE FUNCTION dearest() RETURNS books LANGUAGE sql STABLE AS 'SELECT * FROM books ORDER BY price DESC NULLS LAST'

SELECT * FROM dearest()

SELECT (dearest()).title

SELECT dearest()::text

CREATE FUNCTION under(top numeric) RETURNS SETOF books LANGUAGE sql STABLE AS 'SELECT * FROM books WHERE price < top'

SELECT u.title, b.price FROM under(50) u JOIN books b USING (id) ORDER BY 1

SELECT b.id, u.id FROM books b, LATERAL under(b.price) u

CREATE FUNCTION prices(OUT low numeric, OUT high numeric) LANGUAGE sql AS 'SELECT min(price), max(price) FROM books'

SELECT high - low, * FROM prices()

CREATE FUNCTION words(t text) RETURNS TABLE (word text, letters int) LANGUAGE sql IMMUTABLE
  AS $$ SELECT w, length(w) FROM unnest(string_to_array(t, ' ')) w $$

SELECT * FROM words('to be or') WITH ORDINALITY AS w (a, b, n) ORDER BY n

CREATE FUNCTION ids() RETURNS SETOF int LANGUAGE sql AS 'SELECT id FROM books'

SELECT ids()

SELECT n FROM ids() n WHERE n > 1

CREATE FUNCTION pair() RETURNS record LANGUAGE sql AS $$ SELECT 1, 'a'::text $$

SELECT * FROM pair() AS (n int, t text)

CREATE FUNCTION label(b books) RETURNS text LANGUAGE sql RETURN b.id || ': ' || b.title

SELECT label(books) FROM books

# Functions that write.

CREATE FUNCTION add_book(title text) RETURNS int LANGUAGE sql AS $$
    UPDATE books SET price = price + 1;
    INSERT INTO books SELECT max(id) + 1, add_book.title, 1 FROM books RETURNING id $$

SELECT add_book('Beloved')

CREATE FUNCTION remove(int) RETURNS void LANGUAGE sql BEGIN ATOMIC DELETE FROM books WHERE id = $1; END

SELECT remove(3)

SELECT add_book(NULL)

SELECT * FROM books ORDER BY id

# A prepared statement and a view follow a replaced function.

PREPARE priced (numeric) AS SELECT gross($1)

CREATE VIEW catalog AS SELECT id, gross(price) FROM books

EXECUTE priced(10)

CREATE OR REPLACE FUNCTION gross(net numeric, rate numeric DEFAULT 0.5) RETURNS numeric LANGUAGE sql IMMUTABLE AS 'SELECT net + rate'

EXECUTE priced(10)

SELECT * FROM catalog

# Aggregates as the arguments of an inlined body.
CREATE FUNCTION graded(n int) RETURNS text IMMUTABLE LANGUAGE sql AS $$SELECT CASE n WHEN 3 THEN 'high' ELSE 'low' END$$

CREATE FUNCTION branched(n int) RETURNS text LANGUAGE plpgsql AS $$BEGIN IF n IN (1, 3) THEN RETURN graded(n); END IF; RETURN 'even'; END$$

CREATE FUNCTION summed(n int) RETURNS bigint STABLE LANGUAGE sql AS 'SELECT sum(g + n) FROM generate_series(1, 2) g'

SELECT graded(max(n)), graded(min(n)), branched(max(n)) FROM generate_series(1, 3) n

SELECT n % 2, branched(max(n) + n % 2) FROM generate_series(1, 3) n GROUP BY 1 HAVING graded(min(n)) = 'low'

SELECT summed(max(n)) FROM generate_series(1, 3) n

SELECT graded(max(n) OVER (ORDER BY n)) FROM generate_series(1, 3) n

DROP FUNCTION graded, branched, summed

# A lone OUT parameter names the column in FROM.
CREATE FUNCTION times_two(n int, OUT doubled int) LANGUAGE sql AS 'SELECT 2 * n'

CREATE FUNCTION plus_one(INOUT n int) LANGUAGE plpgsql AS 'BEGIN n := n + 1; END'

SELECT *, doubled, times_two, times_two(1) FROM times_two(4)

SELECT *, t, t.doubled FROM times_two(4) t, plus_one(t.doubled), times_two(1) u (renamed)

SELECT t.t FROM times_two(4) t

CREATE VIEW eight AS SELECT doubled FROM times_two(4)

TABLE eight

DROP VIEW eight

DROP FUNCTION times_two, plus_one

SET client_min_messages = warning

DROP SCHEMA sql_functions CASCADE
