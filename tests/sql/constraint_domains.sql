# The routines of CHECK constraints and generated columns compute in their domains.

CREATE SCHEMA constraint_domains

SET search_path = constraint_domains

CREATE DOMAIN rate AS numeric(3, 1) CHECK (VALUE < 50)

CREATE DOMAIN given AS int NOT NULL

CREATE FUNCTION third(anyelement) RETURNS anyelement IMMUTABLE LANGUAGE sql AS 'SELECT $1 / 3'

CREATE FUNCTION tenfold(x anyelement, OUT y anyelement) IMMUTABLE LANGUAGE plpgsql AS 'BEGIN y := x * 10; END'

CREATE FUNCTION rounded(x anyelement) RETURNS text IMMUTABLE LANGUAGE plpgsql AS 'DECLARE y x%TYPE := x / 7; BEGIN x := x / 3; RETURN concat(x, '' '', y); END'

CREATE FUNCTION kind(rate) RETURNS text IMMUTABLE RETURN 'rate'

CREATE FUNCTION kind(numeric) RETURNS text IMMUTABLE RETURN 'numeric'

CREATE FUNCTION kinds(x anyelement) RETURNS text IMMUTABLE LANGUAGE plpgsql AS 'DECLARE plain numeric := x; BEGIN RETURN concat_ws('' '', kind(x), kind(plain), kind(third(x)), third(x), third(plain), pg_typeof(x)); END'

CREATE FUNCTION of_base(x numeric) RETURNS numeric IMMUTABLE LANGUAGE sql AS 'SELECT third(x)'

CREATE FUNCTION through_base(x anyelement) RETURNS numeric IMMUTABLE LANGUAGE sql AS 'SELECT of_base(x) + third(x)'

CREATE FUNCTION with_third(x anyelement) RETURNS anyarray IMMUTABLE LANGUAGE sql AS 'SELECT ARRAY[x, x / 3]'

CREATE TABLE shares (id int PRIMARY KEY, v rate, a numeric GENERATED ALWAYS AS (third(v)) STORED, b numeric GENERATED ALWAYS AS (tenfold(v)) STORED, c text GENERATED ALWAYS AS (rounded(v)) STORED, d text GENERATED ALWAYS AS (kinds(v)) STORED, e numeric GENERATED ALWAYS AS (through_base(v)) STORED, f numeric[] GENERATED ALWAYS AS (with_third(v)) STORED)

INSERT INTO shares (id, v) VALUES (1, 1), (2, 2), (3, NULL) RETURNING *

INSERT INTO shares (id, v) VALUES (4, 7)

UPDATE shares SET v = 4 WHERE id = 2 RETURNING *

# A later change of the column's type, of the routine or of the domain counts too.
CREATE FUNCTION fits(x anyelement) RETURNS bool IMMUTABLE LANGUAGE plpgsql AS 'BEGIN x := x / 3; RETURN x <> 0.3; END'

CREATE TABLE rates (id int PRIMARY KEY, v numeric CHECK (fits(v)))

INSERT INTO rates VALUES (1, 1), (2, 2)

ALTER TABLE rates ALTER v TYPE rate

DELETE FROM rates WHERE id = 1

ALTER TABLE rates ALTER v TYPE rate

INSERT INTO rates VALUES (1, 1)

CREATE OR REPLACE FUNCTION fits(x anyelement) RETURNS bool IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN third(x) <> 1.3; END'

INSERT INTO rates VALUES (1, 1)

INSERT INTO rates VALUES (4, 4)

ALTER DOMAIN rate ADD CONSTRAINT large CHECK (VALUE > 1) NOT VALID

INSERT INTO rates VALUES (4, 4)

INSERT INTO rates VALUES (3, 3)

INSERT INTO rates VALUES (6, 6)

ALTER DOMAIN rate DROP CONSTRAINT large

INSERT INTO rates VALUES (3, 3)

SELECT id, v::text FROM rates ORDER BY id

CREATE TABLE exact (v numeric(3, 1) CHECK (fits(v)))

INSERT INTO exact VALUES (4)

ALTER TABLE exact ALTER v TYPE rate

# A predicate that is always true stays, since its routine may be replaced.
CREATE FUNCTION is_active(int) RETURNS bool IMMUTABLE LANGUAGE sql AS 'SELECT true'

CREATE TABLE seats (place int, state int)

CREATE UNIQUE INDEX taken ON seats (place) WHERE is_active(state)

INSERT INTO seats VALUES (1, 1), (1, 0) ON CONFLICT (place) WHERE is_active(state) DO NOTHING

INSERT INTO seats VALUES (1, 1) ON CONFLICT (place) DO NOTHING

CREATE OR REPLACE FUNCTION is_active(int) RETURNS bool IMMUTABLE LANGUAGE sql AS 'SELECT $1 = 1'

REINDEX INDEX taken

INSERT INTO seats VALUES (2, 0), (2, 0)

INSERT INTO seats VALUES (1, 1)

# Routines that declare domains.
CREATE FUNCTION is_round(x rate) RETURNS bool IMMUTABLE RETURN x = 1.3

CREATE FUNCTION halved(x numeric) RETURNS rate IMMUTABLE LANGUAGE sql AS 'SELECT x / 2'

CREATE FUNCTION quartered(x numeric) RETURNS numeric IMMUTABLE LANGUAGE plpgsql AS 'DECLARE r rate; BEGIN r := x / 4; RETURN r; EXCEPTION WHEN check_violation THEN RETURN -1; END'

CREATE FUNCTION counted(n given) RETURNS int IMMUTABLE STRICT LANGUAGE sql AS 'SELECT n + 1'

CREATE FUNCTION unset(n int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN IF n = 9 THEN DECLARE g given; BEGIN RETURN 0; END; END IF; RETURN n; END'

CREATE TABLE declared (id int PRIMARY KEY CHECK (unset(id) > 0), v numeric CHECK (NOT is_round(v / 10)), n int CHECK (counted(n) > 0), a text GENERATED ALWAYS AS (kind(halved(v / 10))) STORED, b numeric GENERATED ALWAYS AS (halved(v / 10)) STORED, c numeric GENERATED ALWAYS AS (quartered(v)) STORED)

INSERT INTO declared (id, v, n) VALUES (1, 1.1, 1), (2, 333, 1), (3, NULL, 1) RETURNING *

INSERT INTO declared (id, v, n) VALUES (4, 12.6, 1)

INSERT INTO declared (id, v, n) VALUES (5, 600, 1)

INSERT INTO declared (id, v, n) VALUES (6, 1, NULL)

INSERT INTO declared (id, v, n) VALUES (9, 1, 1)

CREATE VIEW halves AS SELECT halved(v / 10) AS half, kind(halved(v / 10)) FROM declared

SELECT half::text, pg_typeof(half)::text, kind FROM halves ORDER BY 1

# The constraint of a domain may call a function that is not IMMUTABLE, and one that takes its base domain.
CREATE FUNCTION is_allowed(x rate) RETURNS bool LANGUAGE sql AS 'SELECT x <> 0.7'

CREATE DOMAIN fee AS rate CHECK (is_allowed(VALUE))

CREATE TABLE fees (id int PRIMARY KEY, v fee, part numeric GENERATED ALWAYS AS (third(v)) STORED)

INSERT INTO fees (id, v) VALUES (1, 1) RETURNING part

INSERT INTO fees (id, v) VALUES (2, 2)

INSERT INTO fees (id, v) VALUES (3, 0.7)

# A literal takes the domain of the other polymorphic arguments.
CREATE FUNCTION either(a anyelement, b anyelement) RETURNS anyelement IMMUTABLE LANGUAGE sql AS 'SELECT coalesce(a, b)'

CREATE FUNCTION total(a anycompatible, b anycompatible, c anycompatiblearray) RETURNS numeric IMMUTABLE LANGUAGE sql AS 'SELECT a + b + c[1]'

CREATE FUNCTION total_of_base(a numeric) RETURNS numeric LANGUAGE sql AS $$SELECT total(a, '1.26', '{1.26}')$$

CREATE TABLE defaulted (k int DEFAULT 1, v rate, w numeric GENERATED ALWAYS AS (either(v, '1.26')) STORED, n int CHECK (n = 0 OR either(v, '1.26') < 1.3))

INSERT INTO defaulted (v, n) VALUES (NULL, 0), (1, 1) RETURNING w

INSERT INTO defaulted (v, n) VALUES (NULL, 1)

SELECT total(v, '1.26', '{1.26}'), total_of_base(v) FROM defaulted WHERE n = 1

SELECT total(1::rate, '60', '{1}')

CREATE FUNCTION second(a anyelement, b anyelement) RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT b::text'

CREATE FUNCTION note_second() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN NEW.note := second(NEW.v, '1.26'); RETURN NEW; END$$

CREATE TABLE noted (v rate, g given, note text)

CREATE TRIGGER note BEFORE INSERT ON noted FOR EACH ROW EXECUTE FUNCTION note_second()

INSERT INTO noted VALUES (1, 1), (2, 2) RETURNING note

CREATE FUNCTION add_second(s text, a anyelement, b anyelement) RETURNS text LANGUAGE sql AS 'SELECT concat(s, b)'

CREATE AGGREGATE seconds(anyelement, anyelement) (sfunc = add_second, stype = text)

CREATE FUNCTION keep_first(s anyelement, a anyelement) RETURNS anyelement STRICT LANGUAGE sql AS 'SELECT s'

CREATE AGGREGATE first_of(anyelement) (sfunc = keep_first, stype = anyelement)

SELECT seconds(v, '1.26'), first_of(g ORDER BY g)::text FROM noted

# A routine's handlers do not catch the conversion of its result.
CREATE FUNCTION as_rate(x numeric) RETURNS rate IMMUTABLE LANGUAGE plpgsql AS 'BEGIN BEGIN RETURN 60 / x; EXCEPTION WHEN check_violation THEN RETURN 1; END; EXCEPTION WHEN others THEN RETURN 2; END'

CREATE FUNCTION as_int(x text) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN x; EXCEPTION WHEN others THEN RETURN 1; END'

CREATE TABLE handled (x numeric, y numeric GENERATED ALWAYS AS (as_rate(x)) STORED)

INSERT INTO handled VALUES (7), (0) RETURNING y

INSERT INTO handled VALUES (1)

SELECT as_int('x')

SELECT as_int(x::text) FROM handled ORDER BY x

SELECT as_int(x || 'x') FROM handled WHERE x = 7

# The constraint of a domain may call the routine that converts to it.
CREATE FUNCTION same(x anyelement) RETURNS anyelement IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN x; END'

CREATE DOMAIN word AS text

CREATE TABLE words (w word CHECK (same(w) <> 'x'), copied text GENERATED ALWAYS AS (same(w)) STORED)

ALTER DOMAIN word ADD CHECK (same(VALUE) <> '' AND 'seats'::regclass IS NOT NULL)

INSERT INTO words VALUES ('a') RETURNING copied

# As in a dump, a routine's body may name a domain that follows.
SET check_function_bodies = off

CREATE FUNCTION is_later(n int) RETURNS bool LANGUAGE plpgsql AS 'DECLARE l later := n; BEGIN RETURN true; END'

CREATE DOMAIN earlier AS int CHECK (is_later(VALUE))

CREATE DOMAIN later AS int CHECK (VALUE > 0)

RESET check_function_bodies

SELECT 1::earlier::text

SELECT 0::earlier::text

SET client_min_messages = warning

DROP SCHEMA constraint_domains CASCADE
