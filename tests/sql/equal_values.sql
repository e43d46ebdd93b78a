# Values that are equal, but can be told apart, share no result.
SELECT (SELECT x::text FROM generate_series(1, 1)) FROM (VALUES (1.0), (1.00)) v (x)

SELECT (SELECT x::text FROM generate_series(1, 1)) FROM (VALUES (interval '1 day'), ('24 hours')) v (x)

SELECT (SELECT x::text FROM generate_series(1, 1)) FROM (VALUES (0::float8), ('-0')) v (x)

SELECT (SELECT x::text FROM generate_series(1, 1)) FROM (VALUES (jsonb '[1.0]'), ('[1]')) v (x)

SELECT sum(g * 1.0), sum(g * 1.00), max(interval '1 day'), max(interval '24 hours') FROM generate_series(1, 2) g

SELECT generate_series(1.0, 1), generate_series(1.00, 1)

SELECT sum(1.0) OVER (), sum(1.00) OVER ()

SELECT t FROM (VALUES (1.0), (1.00)) v (x), LATERAL (SELECT x::text FROM generate_series(1, 1) LIMIT 1) s (t)

SELECT x::text FROM (VALUES (1.0), (1.00)) v (x) WHERE x = 1 AND x::text <> '1.0'

SELECT g * 1.0, g * 1.00 FROM generate_series(1, 1) g GROUP BY 1, 2

SELECT (SELECT x::text FROM generate_series(1, 1)) FROM (VALUES (ARRAY[1.0]), (ARRAY[1.00]), (ARRAY[1.0])) v (x)

SELECT (SELECT x::text FROM generate_series(1, 1)) FROM (VALUES (numrange(1.0, 2)), (numrange(1.00, 2))) v (x)
