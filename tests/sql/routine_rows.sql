# Routines that take and return row values.
CREATE SCHEMA routine_rows

SET search_path = routine_rows

CREATE TYPE pair AS (n int, t text)

CREATE TABLE pairs (id int PRIMARY KEY, p pair)

INSERT INTO pairs VALUES (1, '(1,a)'), (2, '(2,)'), (3, NULL)

# Parameters.
CREATE FUNCTION first(p pair) RETURNS int LANGUAGE sql IMMUTABLE AS 'SELECT p.n'

CREATE FUNCTION second(pair) RETURNS text LANGUAGE sql AS 'SELECT $1.t'

CREATE FUNCTION total(ps pair[]) RETURNS int LANGUAGE plpgsql AS $$
  DECLARE p pair; r record; n int := 0;
  BEGIN FOREACH p IN ARRAY ps LOOP r := p; n := n + p.n + r.n; END LOOP; RETURN n; END $$

CREATE FUNCTION texts(ps pair[]) RETURNS SETOF text LANGUAGE plpgsql AS $$
  BEGIN RETURN QUERY SELECT (p).t FROM unnest(ps) AS p; END $$

SELECT first('(1,a)'), first(ROW(2, 'b')), first(NULL), second(ROW(1, 'c')::pair)

SELECT id, first(p), second(p) FROM pairs ORDER BY id

SELECT total('{"(1,a)","(2,b)"}'), total(ARRAY[ROW(4, 'x')]::pair[])

SELECT texts('{"(1,a)","(2,b)"}'::pair[])

# Results and variables.
CREATE FUNCTION made(n int) RETURNS pair LANGUAGE plpgsql AS $$
  DECLARE p pair;
  BEGIN IF n > 0 THEN p.n := n; p.t := 'made ' || p.n; END IF; RETURN p; END $$

CREATE FUNCTION selected(n int) RETURNS pair LANGUAGE plpgsql AS $$
  DECLARE p pair; BEGIN SELECT n + 1, 'into' INTO p; p := ROW(p.n * 2, p.t); RETURN p; END $$

CREATE FUNCTION of_fields() RETURNS pair LANGUAGE sql AS $$ SELECT 1, 'a'::text $$

CREATE FUNCTION of_row() RETURNS pair LANGUAGE sql AS $$ SELECT ROW(2, 'b')::pair $$

CREATE FUNCTION several() RETURNS SETOF pair LANGUAGE plpgsql AS $$
  BEGIN RETURN NEXT made(1); RETURN NEXT ROW(2, 'b'::text); RETURN QUERY SELECT 3, 'c'::text; END $$

SELECT made(1), made(0), selected(1), of_fields(), of_row()

SELECT (made(2)).t, (of_fields()).*

SELECT * FROM made(3)

SELECT * FROM several() s(a, b)

SELECT several()

SELECT (several()).n

SELECT (made(1)).missing

SELECT id, made(id) FROM pairs ORDER BY id

# Output parameters, and the rows of tables.
CREATE FUNCTION divide(a int, b int, OUT q int, OUT r int) LANGUAGE plpgsql AS $$ BEGIN q := a / b; r := a % b; END $$

CREATE FUNCTION steps(n int) RETURNS TABLE (i int, square int) LANGUAGE sql AS 'SELECT i, i * i FROM generate_series(1, n) i'

CREATE FUNCTION found(wanted int) RETURNS pairs LANGUAGE sql AS 'SELECT * FROM pairs WHERE id = wanted'

SELECT divide(7, 2), divide(NULL, 2), (divide(7, 2)).*, to_json(divide(9, 4))

SELECT steps(2)

SELECT (steps(2)).*

SELECT found(1)::text, found(9)::text, (found(2)).p

# Triggers.
CREATE FUNCTION bump() RETURNS trigger LANGUAGE plpgsql AS $$
  BEGIN NEW.p := ROW((OLD.p).n + 1, (NEW.p).t); RETURN NEW; END $$

CREATE TRIGGER bump BEFORE UPDATE ON pairs FOR EACH ROW EXECUTE FUNCTION bump()

UPDATE pairs SET p = '(0,z)' WHERE id = 1 RETURNING p

SET client_min_messages = warning

DROP SCHEMA routine_rows CASCADE
