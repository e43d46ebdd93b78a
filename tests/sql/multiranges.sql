# Input and output.
SELECT t::int4multirange FROM unnest(ARRAY['{}', ' { EMPTY , [1,2] } ', '{[5,7),[1,3),[3,4)}', '{(,1),("2",)}', '{(,),[1,2)}']) t

SELECT '{[2020-01-01,2020-01-02],(2020-01-02,infinity]}'::datemultirange, '{["2020-01-01 10:00",)}'::tsmultirange, '{(,2020-01-01 00:00+02]}'::tstzmultirange, '{"{[1,2]}",NULL}'::int8multirange[]

SELECT ''::int4multirange

SELECT '{'::int4multirange

SELECT '{,}'::int4multirange

SELECT '{[1,2),}'::int4multirange

SELECT '{[1,2) [3,4)}'::int4multirange

SELECT '{} x'::int4multirange

SELECT '{[2,1)}'::int4multirange

SELECT '{[a,b)}'::int4multirange

SELECT '{["1,2)}'::int4multirange

SELECT int4multirange(), int4multirange(NULL), int4multirange(int4range(1, 2), '[2,5)'), multirange(numrange(1, 2)), int8range(1, 3)::int8multirange, int4multirange(VARIADIC '{}'::int4range[])

SELECT int4multirange('[1,2)', NULL)

SELECT int4multirange(VARIADIC '{{empty}}'::int4range[])

SELECT int4multirange() && numrange(1, 2)

# Operators, over all pairs.
CREATE TABLE multi (id int PRIMARY KEY, m nummultirange, r numrange)

INSERT INTO multi VALUES (1, '{}', 'empty'), (2, '{(,)}', '(,)'), (3, '{[1,2)}', '[2,3]'), (4, '{[1,2),(3,4]}', '[1,4]'), (5, '{[2,3]}', '(4,5)'), (6, '{(,1),(4,)}', '(,1)'), (7, '{[1,1],[2,2],[4,9)}', '[2,2]'), (8, NULL, NULL)

SELECT a.id, b.id, a.m && b.m, a.m @> b.m, a.m <@ b.m, a.m << b.m, a.m >> b.m, a.m &< b.m, a.m &> b.m, a.m -|- b.m, a.m = b.m, a.m <> b.m, a.m < b.m, a.m <= b.m, a.m > b.m, a.m >= b.m, a.m + b.m, a.m - b.m, a.m * b.m FROM multi a, multi b ORDER BY 1, 2

SELECT a.id, b.id, a.m && b.r, a.m @> b.r, a.m <@ b.r, a.m << b.r, a.m >> b.r, a.m &< b.r, a.m &> b.r, a.m -|- b.r FROM multi a, multi b ORDER BY 1, 2

SELECT a.id, b.id, a.r && b.m, a.r @> b.m, a.r <@ b.m, a.r << b.m, a.r >> b.m, a.r &< b.m, a.r &> b.m, a.r -|- b.m FROM multi a, multi b ORDER BY 1, 2

SELECT a.id, b.id, a.m @> b.id::numeric, b.id::numeric <@ a.m FROM multi a, multi b ORDER BY 1, 2

SELECT m, lower(m), upper(m), isempty(m), lower_inc(m), upper_inc(m), lower_inf(m), upper_inf(m), range_merge(m), to_json(m) FROM multi ORDER BY m

SELECT id, unnest(m) FROM multi ORDER BY 1, 2

CREATE INDEX ON multi (m)

CREATE INDEX ON multi USING gist (m)

CREATE INDEX ON multi USING brin (m)

SELECT id FROM multi WHERE m = '{[1.0,2.00)}'

SELECT id FROM multi WHERE m > '{[1,2)}' ORDER BY m

# Aggregates.
SELECT id / 3, range_agg(m), range_agg(r), range_intersect_agg(m), range_intersect_agg(r) FROM multi GROUP BY 1 ORDER BY 1

SELECT range_agg(m), range_intersect_agg(r) FROM multi WHERE id > 7

SELECT id, range_agg(r) OVER (ORDER BY id ROWS 1 PRECEDING) FROM multi ORDER BY id

SELECT md5(range_agg(int4range(n * 7 % 3001, n * 7 % 3001 + 1))::text) FROM generate_series(1, 2000) n

SELECT bit_and(id::bit(5)), bit_or(id::bit(5)), bit_xor(id::bit(5)), bit_or(NULL::bit) FROM multi WHERE id % 2 = 1

SELECT bit_or(b) FROM (VALUES (B'1'), (B'10')) v (b)

# Routines and catalogs.
CREATE FUNCTION multi_first(m anymultirange) RETURNS anyrange LANGUAGE sql AS 'SELECT unnest(m) LIMIT 1'

SELECT multi_first(m) FROM multi ORDER BY id

DROP FUNCTION multi_first

CREATE FUNCTION multi_of(anyelement) RETURNS anyrange LANGUAGE sql AS 'SELECT NULL'

SELECT rngtypid, typname, typtype, typcategory, typarray FROM pg_range JOIN pg_type t ON t.oid = rngmultitypid ORDER BY 1
