# Functions that return rows, and LATERAL.

CREATE TABLE box (id int PRIMARY KEY, tags text[], doc jsonb, size int)

INSERT INTO box VALUES (1, '{red,blue}', '{"a": 1, "b": [2, 3]}', 2), (2, '{}', '{}', 0), (3, NULL, NULL, 3), (4, '{blue,NULL}', '{"c": "x"}', 1)

SELECT * FROM generate_series(1, 4)

SELECT * FROM generate_series(5, 1, -2) AS n

SELECT n * 2 FROM generate_series(3::bigint, 5) n WHERE n <> 4

SELECT * FROM generate_series(1, 0), generate_series(1, 2)

SELECT count(*), sum(n), max(n) FROM generate_series(1, 100000) n

SELECT n FROM generate_series(1, 1000) n LIMIT 3

SELECT * FROM generate_series(2147483645, 2147483647)

SELECT * FROM generate_series(1, 2, 0.25)

SELECT * FROM generate_series('2024-01-31'::timestamp, '2024-05-01', '1 month') day

SELECT * FROM generate_series('2024-01-01'::timestamptz, '2024-01-02', '12 hours') WITH ORDINALITY AS t (at, number)

SELECT * FROM generate_series(1, 3, 0)

SELECT * FROM generate_series(1, NULL)

SELECT * FROM generate_series('a', 'b')

SELECT * FROM unnest(ARRAY['x', 'y', NULL]) WITH ORDINALITY

SELECT * FROM unnest('{{1,2},{3,4}}'::int[]) u (v)

SELECT * FROM ROWS FROM (unnest(ARRAY[1, 2, 3]), generate_series(7, 8)) AS t (a, b)

SELECT * FROM generate_subscripts('{a,b,c}'::text[], 1) s

SELECT * FROM generate_subscripts('[4:6]={a,b,c}'::text[], 1, true) s

SELECT * FROM string_to_table('a,b,,c', ',', '')

SELECT * FROM string_to_table('abc', NULL)

SELECT * FROM regexp_split_to_table('one  two three', '\s+')

SELECT * FROM regexp_matches('a1b22', '([a-z])(\d+)', 'g')

SELECT * FROM regexp_matches('a1b22', '\d+')

SELECT * FROM jsonb_each('{"b": [1], "a": null}') ORDER BY key

SELECT * FROM jsonb_each_text('{"b": [1], "a": null, "c": "x"}') e ORDER BY e.key

SELECT * FROM jsonb_array_elements('[1, "a", {"x": 2}]')

SELECT value FROM jsonb_array_elements_text('[1, "a", null]') x

SELECT * FROM jsonb_object_keys('{"b": 1, "a": 2}') k ORDER BY 1

SELECT * FROM json_each('{"b": 1, "a": [2, 3]}')

SELECT * FROM json_each_text('{"b": "1", "a": null}')

SELECT * FROM json_array_elements('[1, [2] ]')

SELECT * FROM json_array_elements_text('["x", 2]') WITH ORDINALITY

SELECT * FROM json_object_keys('{"b": 1, "b": 2}')

SELECT * FROM jsonb_array_elements('{}')

SELECT * FROM jsonb_array_elements('1')

SELECT * FROM jsonb_each('[]')

SELECT * FROM jsonb_object_keys('[]')

SELECT * FROM json_each('[]')

SELECT * FROM json_array_elements('{}')

# A function of one row.

SELECT * FROM abs(-3)

SELECT * FROM upper('x') AS u

SELECT u.id, b FROM box u, length(u.id::text) b ORDER BY 1

# They read what stands before them.

SELECT id, tag FROM box, unnest(tags) tag ORDER BY id, tag

SELECT id, tag, n FROM box LEFT JOIN unnest(tags) WITH ORDINALITY t (tag, n) ON true ORDER BY id, n

SELECT id, tag FROM box LEFT JOIN LATERAL unnest(tags) tag ON tag <> 'red' ORDER BY id, tag

SELECT id, key, value FROM box CROSS JOIN LATERAL jsonb_each(doc) ORDER BY id, key

SELECT b.id, n FROM box b JOIN generate_series(1, b.size) n ON n > 1 ORDER BY 1, 2

SELECT b.id, n, m FROM box b, generate_series(1, b.size) n, generate_series(n, b.size) m ORDER BY 1, 2, 3

SELECT tag, count(*) FROM box, unnest(tags) tag GROUP BY tag ORDER BY 1

SELECT id FROM box WHERE 'blue' IN (SELECT unnest(tags)) ORDER BY id

SELECT id, (SELECT count(*) FROM unnest(tags)) FROM box ORDER BY id

SELECT id FROM box WHERE EXISTS (SELECT FROM jsonb_each(doc) WHERE key = 'a')

# Subqueries that do.

SELECT a.id, b.id FROM box a, LATERAL (SELECT id FROM box WHERE size < a.size ORDER BY size DESC, id LIMIT 2) b ORDER BY 1, 2

SELECT a.id, b.n FROM box a LEFT JOIN LATERAL (SELECT count(*) AS n FROM box WHERE size > a.size HAVING count(*) > 1) b ON true ORDER BY 1

SELECT a.id, b.other FROM box a, LATERAL (SELECT b.id AS other FROM box b WHERE b.size = a.size + 1) b ORDER BY 1, 2

SELECT a.id, b.x, c.y FROM box a, LATERAL (SELECT a.size * 2 AS x) b, LATERAL (SELECT b.x + 1 AS y) c ORDER BY 1

SELECT * FROM box a, (SELECT a.id) b

SELECT * FROM box a RIGHT JOIN generate_series(1, 2) n ON a.id = n ORDER BY n

# In a select list.

SELECT generate_series(1, 3)

SELECT id, unnest(tags) FROM box ORDER BY 1, 2

SELECT generate_series(1, 3) AS n, generate_series(10, 11) AS m ORDER BY 1

SELECT unnest(tags) AS tag, count(*) FROM box GROUP BY 1 ORDER BY 1

SELECT DISTINCT unnest(tags) FROM box ORDER BY 1

SELECT upper(unnest(tags)) || '!' FROM box WHERE id = 1 ORDER BY 1

SELECT id, generate_series(1, size) FROM box ORDER BY 1, 2 DESC LIMIT 3

INSERT INTO box (id, size) SELECT generate_series(10, 12), 5

SELECT id FROM box WHERE id > 5 ORDER BY id

SELECT id FROM box WHERE generate_series(1, 2) = id

SELECT sum(generate_series(1, 2))

SELECT CASE WHEN true THEN generate_series(1, 2) END

UPDATE box SET size = generate_series(1, 2)

INSERT INTO box VALUES (generate_series(20, 21))

DELETE FROM box USING generate_series(10, 12) n WHERE box.id = n

SELECT * FROM unnest(ARRAY[1, 2], ARRAY['a', 'b', 'c'])

SELECT a, b FROM unnest(ARRAY[1, 2], '{x}'::text[]) WITH ORDINALITY AS t (a, b, n) ORDER BY n DESC

SELECT unnest(ARRAY[1], ARRAY[2])

# Fields of the rows of a function.
SELECT (jsonb_each('{"a": 1, "b": [2]}')).value, generate_series(1, 3), (jsonb_each('{"a": 1, "b": [2]}')).key

SELECT (jsonb_each('{}')).nope

SELECT 1 WHERE (jsonb_each('{}')).key = ''

SELECT k, (r.keys).x, (keys).n FROM (SELECT 7 AS k, information_schema._pg_expandarray('{a,NULL,c}'::text[]) AS keys) r WHERE (keys).n > 1

SELECT keys FROM (SELECT 7 AS k, information_schema._pg_expandarray('{a,NULL,c}'::text[]) AS keys) r

SELECT * FROM (SELECT 7 AS k, information_schema._pg_expandarray('{a,NULL,c}'::text[]) AS keys) r

SELECT * FROM information_schema._pg_expandarray('3 1'::int2vector)

SELECT * FROM information_schema._pg_expandarray('{{1,2,3},{4,5,6}}'::int[])

SELECT * FROM information_schema._pg_expandarray('{}'::varchar[])

SELECT * FROM information_schema._pg_expandarray('{a}'::varchar[])

SELECT * FROM _pg_expandarray('{1}'::int[])

# test_claimed.py compares all keywords.
SELECT * FROM pg_get_keywords() WHERE word IN ('abort', 'all', 'between', 'binary', 'day', 'zone')

# LATERAL VALUES and set operations.

CREATE TABLE quarter (id int PRIMARY KEY, low int, high int, marks int[], doc jsonb)

INSERT INTO quarter VALUES (1, 1, 2, '{5,6}', '{"a": 1}'), (2, 3, 3, '{6}', '{"a": 2}'), (3, NULL, 1, NULL, NULL)

SELECT id, v.* FROM quarter, LATERAL (VALUES ('low', low), ('high', high)) v (name, n)

SELECT id, n FROM quarter LEFT JOIN LATERAL (SELECT low INTERSECT SELECT high) v (n) ON true

SELECT id, n FROM quarter LEFT JOIN LATERAL unnest(marks) n ON n IN (SELECT high + 3 FROM quarter WHERE id = 1)

UPDATE quarter SET high = v.n FROM quarter q, LATERAL (VALUES (q.high + 0)) v (n) WHERE q.id = quarter.id RETURNING v.n

# Subqueries as arguments.

SELECT * FROM generate_series((SELECT min(id) FROM quarter), (SELECT max(id) FROM quarter)) WITH ORDINALITY

SELECT id, unnest((SELECT marks FROM quarter o WHERE o.id = quarter.id - 1)) FROM quarter

SELECT * FROM unnest((SELECT marks FROM quarter))

SELECT * FROM jsonb_each((SELECT doc FROM quarter WHERE id = 1))

SELECT * FROM jsonb_to_record((SELECT doc FROM quarter WHERE id = 2)) AS r (a int)

SELECT generate_series(1, CASE WHEN id IN (SELECT low FROM quarter) THEN 2 ELSE 1 END) FROM quarter

WITH w AS (SELECT marks FROM quarter WHERE id = 1) SELECT * FROM unnest((SELECT marks FROM w))

# Beside aggregates, a function runs once per group unless it is a grouping key.

SELECT generate_series(1, 3), sum(id) FROM quarter

SELECT unnest(array_agg(id ORDER BY id DESC)) FROM quarter

SELECT unnest(marks) AS mark, generate_series(1, count(*)) FROM quarter GROUP BY mark ORDER BY 1, 2

SELECT id, unnest(marks), count(*) FROM quarter GROUP BY id

SELECT high FROM quarter GROUP BY high ORDER BY generate_series(1, high), high DESC LIMIT 4

SELECT DISTINCT ON (high) high, generate_series(1, high) FROM quarter GROUP BY high ORDER BY 1, 2 DESC

SELECT generate_series(1, 2) FROM quarter HAVING true

SELECT (jsonb_each(jsonb_build_object('n', count(*)))).value FROM quarter

SELECT id, ARRAY(SELECT generate_series(quarter.id, max(o.id)) FROM quarter o) FROM quarter

SELECT unnest(marks), count(*) FROM quarter

SELECT generate_series(1, (SELECT 2)), count(*) FROM quarter GROUP BY 1

SELECT generate_series(1, (SELECT 2)), count(*) FROM quarter GROUP BY generate_series(1, (SELECT 2))

# The columns of a set operation are not in scope for its later arms.

SELECT 1 AS n UNION SELECT 2 UNION SELECT n

SELECT id, ARRAY(SELECT 7 AS id UNION SELECT 8 UNION SELECT id ORDER BY 1) FROM quarter

SELECT tableoid::regclass::text FROM quarter UNION SELECT tableoid::regclass::text FROM quarter UNION SELECT tableoid::regclass::text FROM quarter

SELECT (SELECT tableoid::regclass::text FROM quarter LIMIT 1) FROM (SELECT 0::oid AS tableoid) s

SELECT (SELECT tableoid::regclass::text) FROM quarter
