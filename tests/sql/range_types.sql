# The built-in range types.

CREATE TABLE spans (id int PRIMARY KEY, n numrange, i int4range)

CREATE INDEX ON spans (n)

CREATE INDEX ON spans USING gist (i)

INSERT INTO spans SELECT id, t::numrange, t::int4range FROM unnest(ARRAY['empty', '(,)', '[1,3)', '[1,3]', '(1,3)', '(3,5]', '[3,3]', '[3,3)', '(,3)',
  '[3,)', '[4,9)', '(1,2)', ' ["-2",0] ', NULL]) WITH ORDINALITY u (t, id)

SELECT *, lower(n), upper(i), isempty(i), lower_inc(n), upper_inc(n), lower_inf(n), upper_inf(i), n @> 3.0, 3 <@ i, to_json(n) FROM spans ORDER BY n, id

SELECT a, b, a = b, a < b, a @> b, a <@ b, a && b, a << b, a >> b, a &< b, a &> b, a -|- b, a * b, range_merge(a, b),
  CASE WHEN a && b OR a -|- b THEN a + b END, CASE WHEN a &< b OR a &> b THEN a - b END FROM (SELECT n FROM spans) x (a), (SELECT n FROM spans) y (b)

SELECT a.i, b.i, a.i -|- b.i, a.i * b.i, a.i >= b.i FROM spans a, spans b

SELECT n FROM spans WHERE n = '[1.0,3.00)'

SELECT id FROM spans WHERE i && '[4,5)'

SELECT i, count(*), array_agg(n ORDER BY id) FROM spans GROUP BY i ORDER BY i

SELECT int4range(1, 5, '(]'), int8range(NULL, 5), numrange(1.5, 2), daterange('2020-01-01', '2020-01-31', '[]'), daterange('-infinity', 'infinity', '(]'),
  tsrange('2020-01-01', NULL), tstzrange('2020-01-01 00:00+02', 'infinity') @> now()

SET TIME ZONE 'Asia/Tokyo'

SELECT r, r::text, ARRAY[r] FROM (VALUES ('[2020-01-01,2020-01-02 00:00Z)'::tstzrange)) v (r)

RESET TIME ZONE

SELECT int4range(2, 1)

SELECT int4range(1, 2147483647, '[]')

SELECT int4range(1, 2, 'x')

SELECT int4range(1, 2) + int4range(3, 4)

SELECT int4range(1, 9) - int4range(3, 4)

SELECT int4range(1, 2) && numrange(1, 2)

SELECT '[1,2'::int4range

SELECT '1,2'::int4range

SELECT '[1,2,3]'::int4range

SELECT rngtypid::regtype::text, rngsubtype::regtype::text, typtype, typcategory FROM pg_range JOIN pg_type t ON t.oid = rngtypid

DROP TABLE spans
