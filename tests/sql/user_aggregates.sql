# CREATE AGGREGATE.
CREATE TABLE sale (id int PRIMARY KEY, shop text, n int, tags text[], u uuid)

INSERT INTO sale VALUES (1, 'a', NULL, '{x}', md5('1')::uuid), (2, 'a', 3, '{y,z}', md5('2')::uuid), (3, 'b', 4, NULL, NULL), (4, 'a', 3, '{}', NULL)

CREATE FUNCTION keep_first(anyelement, anyelement) RETURNS anyelement LANGUAGE sql IMMUTABLE STRICT AS 'SELECT $1'

CREATE FUNCTION weigh(numeric[], numeric, numeric) RETURNS numeric[] LANGUAGE plpgsql STRICT AS $$BEGIN RETURN ARRAY[$1[1] + $2 * $3, $1[2] + $3]; END$$

CREATE FUNCTION ratio(numeric[]) RETURNS numeric LANGUAGE sql AS 'SELECT $1[1] / nullif($1[2], 0)'

CREATE FUNCTION larger(uuid, uuid) RETURNS uuid LANGUAGE sql IMMUTABLE AS 'SELECT greatest($1, $2)'

CREATE FUNCTION plus_one(int) RETURNS int LANGUAGE sql AS 'SELECT $1 + 1'

CREATE AGGREGATE first(anyelement) (SFUNC = keep_first, STYPE = anyelement)

CREATE AGGREGATE weighted(numeric, numeric) (SFUNC = weigh, STYPE = numeric[], INITCOND = '{0,0}', FINALFUNC = ratio)

CREATE AGGREGATE joined(anycompatiblearray) (SFUNC = array_cat, STYPE = anycompatiblearray, INITCOND = '{}')

CREATE AGGREGATE product (BASETYPE = int8, SFUNC = int8mul, STYPE = int8, INITCOND = 1)

CREATE AGGREGATE max(uuid) (SFUNC = larger, STYPE = uuid, COMBINEFUNC = larger, PARALLEL = SAFE)

CREATE AGGREGATE tally(*) (SFUNC = plus_one, STYPE = int, INITCOND = '0')

CREATE AGGREGATE wrong(int) (SFUNC = larger, STYPE = uuid)

CREATE AGGREGATE wrong(numeric, numeric) (SFUNC = weigh, STYPE = numeric[])

SELECT shop, first(n ORDER BY id), weighted(n, id), joined(tags ORDER BY id DESC), product(DISTINCT n), product(n) FILTER (WHERE id > 3), max(u), max(n), tally(*) FROM sale GROUP BY shop HAVING product(id) > 1 ORDER BY product(n)

SELECT first(n), weighted(n, id), joined(tags), product(n), tally(*) FROM sale WHERE false

SELECT id, product(n) OVER (ORDER BY id), first(shop) OVER (ORDER BY id ROWS 1 PRECEDING) FROM sale ORDER BY id

SELECT product(DISTINCT n ORDER BY n) FROM sale

DO 'DECLARE v int8 := 2; BEGIN v := product(v); ASSERT v = 2; END'

CREATE AGGREGATE rank(int) (SFUNC = int4pl, STYPE = int)

SELECT rank() OVER ()

DROP AGGREGATE public.rank(int)

SELECT id FROM sale WHERE product(n) > 1

SELECT id, product(n) FROM sale

SELECT tally(*), first(n) FROM generate_series(1, 2000) n

CREATE VIEW sale_view AS SELECT first(shop ORDER BY id DESC), max(u), max(n) AS most FROM sale

ALTER AGGREGATE first(anyelement) RENAME TO earliest

ALTER FUNCTION keep_first RENAME TO keep_earliest

SELECT * FROM sale_view

SELECT proname, prokind, aggtransfn::text, aggfinalfn::text, aggtranstype, agginitval FROM pg_aggregate JOIN pg_proc p ON p.oid = aggfnoid WHERE proname IN ('weighted', 'product') ORDER BY 1

DROP FUNCTION product(int8)

DROP AGGREGATE ratio(numeric[])

DROP FUNCTION ratio

DROP VIEW sale_view

DROP AGGREGATE earliest(anyelement), weighted(numeric, numeric), joined(anycompatiblearray), product(int8), max(uuid), tally(*)

DROP FUNCTION keep_earliest, weigh, ratio, larger, plus_one
