# json and jsonb: what is read and printed, operators, functions, as columns and as keys.

SELECT '{"b": 1, "a": [1, 2.50, "x"], "b": {"c": null}}'::json, '{"b": 1, "a": [1, 2.50, "x"], "b": {"c": null}}'::jsonb, ' [1, 1e2, 1E-2, -0, true] '::jsonb, '"\u00e9\n\"\\/"'::jsonb, '"\ud83d\ude00"'::jsonb, 'null'::jsonb, '{}'::jsonb, '[]'::json

SELECT '{"a":1,}'::json

SELECT '{"a" 1}'::jsonb

SELECT 'abc'::json

SELECT '[1,2'::json

SELECT '[1 2]'::jsonb

SELECT '[1,]'::json

SELECT '1 2'::json

SELECT ''::json

SELECT '"\u0000"'::jsonb

SELECT '"\ud800"'::jsonb

SELECT '"\x"'::json

SELECT '01'::json

SELECT '{1:1}'::json

SELECT '"a'::json

SELECT '{"a": {"b": [1, {"c": "x"}]}, "d": null, "e": 2}'::jsonb -> 'a', '{"a": {"b": [1, {"c": "x"}]}}'::jsonb -> 'a' -> 'b' -> 1 ->> 'c', '{"d": null}'::jsonb -> 'd', '{"d": null}'::jsonb ->> 'd', '[1, 2, 3]'::jsonb -> -1, '[1, 2, 3]'::jsonb ->> 5, '{"a": "x"}'::jsonb ->> 'a', '{"a": [1, 2]}'::jsonb ->> 'a', '[1]'::jsonb -> 'a', '{"a": 1}'::jsonb -> 0, '{"a": {"b": [1, 2]}}'::jsonb #> '{a,b,1}', '{"a": {"b": ["x"]}}'::jsonb #>> '{a,b,0}', '{"a": 1}'::jsonb #> '{}', '{"a": 1}'::jsonb #> '{b}'

SELECT '{"a": {"b" : [1,  2]}, "a": {"b":3}}'::json -> 'a', '{"a": [1,  {"c": "x\ny"}]}'::json -> 'a', '{"a": [1,  {"c": "x\ny"}]}'::json -> 'a' -> 1 ->> 'c', '{"d": null}'::json -> 'd', '{"d": null}'::json ->> 'd', '[1, 2, 3]'::json -> -1, '[1, 2, 3]'::json ->> 5, '{"a": {"b": [1, 2]}}'::json #> '{a,b,1}', '{"a": {"b": ["x"]}}'::json #>> '{a,b,0}', '{"a": 1}'::json #> '{b}'

SELECT '{"a": 1, "b": {"c": [1, 2]}}'::jsonb @> '{"b": {"c": [2]}}', '{"a": 1}'::jsonb @> '{"a": 2}', '[1, 2, [3]]'::jsonb @> '[[3], 1]', '[1, 2]'::jsonb @> '1', '1'::jsonb @> '[1]', '{"a": 1}'::jsonb <@ '{"a": 1, "b": 2}', '{"a": 1, "b": 2}'::jsonb ? 'a', '["a", "b"]'::jsonb ? 'b', '"a"'::jsonb ? 'a', '{"a": 1}'::jsonb ?| '{x,a}', '{"a": 1}'::jsonb ?& '{x,a}', '{"a": 1.0}'::jsonb = '{"a": 1}', '[]'::jsonb < 'null', '{}'::jsonb > '[1, 2]'

SELECT '{"a": 1, "b": 2}'::jsonb || '{"b": 3, "c": 4}', '[1]'::jsonb || '[2]', '[1]'::jsonb || '2', '{"a": 1}'::jsonb || '1', '{"a": 1, "b": 2}'::jsonb - 'a', '["a", "b"]'::jsonb - 'a', '[1, 2, 3]'::jsonb - 1, '[1, 2, 3]'::jsonb - -1, '{"a": 1, "b": 2, "c": 3}'::jsonb - '{a,b}'::text[], '{"a": {"b": 1, "c": 2}}'::jsonb #- '{a,b}', '{"a": [1, 2]}'::jsonb #- '{a,0}'

SELECT '1'::jsonb - 'a'

SELECT '{"a": 1}'::jsonb - 1

SELECT jsonb_set('{"a": 1}', '{a}', '2'), jsonb_set('{"a": 1}', '{b}', '2'), jsonb_set('{"a": 1}', '{b}', '2', false), jsonb_set('{"a": [1, 2]}', '{a,0}', '"x"'), jsonb_set('{"a": [1, 2]}', '{a,9}', '3'), jsonb_set('{"a": {"b": 1}}', '{a,c}', '[]'), jsonb_set('{"a": 1}', '{x,y}', '2'), jsonb_set('{"a": 1}', '{}', '2'), jsonb_insert('{"a": [1, 2]}', '{a,1}', '9'), jsonb_insert('{"a": [1, 2]}', '{a,1}', '9', true), jsonb_insert('{"a": 1}', '{b}', '2')

SELECT jsonb_set('1', '{a}', '2')

SELECT jsonb_set('[1]', '{a}', '2')

SELECT jsonb_set('{"a": 1}', '{a,NULL}', '2')

SELECT jsonb_insert('{"a": 1}', '{a}', '2')

SELECT jsonb_typeof('1'), jsonb_typeof('"a"'), jsonb_typeof('null'), jsonb_typeof('{}'), jsonb_typeof('[]'), jsonb_typeof('true'), json_typeof('{"a":1}'), json_typeof(' 1'), jsonb_array_length('[1, 2]'), json_array_length('[1, [2, 3]]'), jsonb_strip_nulls('{"a": null, "b": [null, {"c": null}]}'), jsonb_pretty('{"a": [1, {}], "b": {"c": []}}')

SELECT jsonb_array_length('{}')

SELECT json_array_length('1')

SELECT to_json(1), to_json('a"b'::text), to_json(1.50), to_json(true), to_json('NaN'::float8), to_json('2020-01-02 03:04:05'::timestamp), to_json('2020-01-02 03:04:05+00'::timestamptz), to_json('2020-01-02'::date), to_json(ARRAY[[1, 2], [3, 4]]), to_json('{}'::int[]), to_json('{"a":  1}'::json), to_jsonb('{"a":  1}'::json), to_jsonb(ARRAY['x', NULL]), to_jsonb(1.50), to_json(NULL::int), to_jsonb('1 day'::interval)

SELECT json_build_object('a', 1, 'b', NULL, 'c', ARRAY[1, 2], 'd', '{"x":1}'::jsonb), jsonb_build_object('b', 'x', 'a', 1.5), json_build_array(1, 'a', NULL, true), jsonb_build_array(), json_build_object(), json_build_object(1, 2), jsonb_build_object('a', jsonb_build_array(1, 2))

SELECT json_build_object('a')

SELECT json_build_object(NULL, 1)

SELECT jsonb_build_object(NULL, 1)

SELECT json_build_object(ARRAY[1], 1)

SELECT '5'::jsonb::int, '5.6'::jsonb::int, 'true'::jsonb::bool, '1.5'::jsonb::numeric, '7'::jsonb::int8, '1.5'::jsonb::float8, '{"a":1}'::json::jsonb, '{"a":1}'::jsonb::json, '{"a":1}'::jsonb::text, '{"a":1}'::text::jsonb, 'null'::jsonb IS NULL

SELECT '"5"'::jsonb::int

SELECT '[1]'::jsonb::bool

SELECT '1'::json = '1'::json

SELECT 1::jsonb

CREATE TABLE docs (k int PRIMARY KEY, j json, b jsonb NOT NULL, a jsonb[])

INSERT INTO docs VALUES (1, '{"a":  1}', '{"name": "one", "tags": ["x", "y"], "n": 1}', ARRAY['1', '{"a": 2}']::jsonb[]), (2, NULL, '{"name": "two", "n": 10}', NULL), (3, '[1]', '[]', '{}'), (4, 'null', '{"name": "two", "n": 10.0}', NULL)

INSERT INTO docs VALUES (5, '{', '1')

SELECT * FROM docs ORDER BY k

SELECT k, b ->> 'name', (b ->> 'n')::int + 1, b -> 'tags' ->> 0, a[2] FROM docs ORDER BY k

SELECT k FROM docs WHERE b @> '{"name": "two"}' ORDER BY k

SELECT k FROM docs WHERE b ? 'tags' OR b -> 'n' = '10' ORDER BY k

SELECT b, count(*) FROM docs GROUP BY b ORDER BY b

SELECT DISTINCT b -> 'n' FROM docs ORDER BY 1

SELECT DISTINCT j FROM docs

SELECT k FROM docs ORDER BY j

UPDATE docs SET b = jsonb_set(b, '{n}', to_jsonb(k * 2)) WHERE k = 2 RETURNING b

SELECT json_agg(k), jsonb_agg(b), json_agg(j) FROM docs WHERE k IN (2)

SELECT json_agg(k), jsonb_agg(k) FROM docs WHERE k > 100

CREATE TABLE keyed (b jsonb PRIMARY KEY)

INSERT INTO keyed VALUES ('{"a": 1}'), ('[]'), ('"x"'), ('1'), ('null'), ('[2, 1]'), ('[1, 2]'), ('{"a": 0}'), ('{"a": 1, "b": 2}'), ('true'), ('-5'), ('"ab"'), ('{"ab": 0}')

INSERT INTO keyed VALUES ('{"a": 1.0}')

SELECT * FROM keyed ORDER BY b

SELECT * FROM keyed WHERE b = '[1, 2]'

# json_agg begins a line for each row, but not for an object or a NULL.
SELECT json_agg(t.* ORDER BY a), json_agg(ROW(a, 'x', NULL) ORDER BY a), json_agg(row_to_json(t) ORDER BY a), json_agg(DISTINCT t) FROM (VALUES (1), (2), (2)) t (a)

SELECT json_agg(t) OVER (ORDER BY n) FROM generate_series(1, 3) n LEFT JOIN (VALUES (1), (3)) t (a) ON a = n ORDER BY n

SELECT json_agg(t) FROM (SELECT 1.50 n, '{"a":  1}'::json j, ARRAY[1] a, 'x'::char(3) c, 'int4'::regtype r, ROW(1, 2) w, date '2020-01-01' d FROM generate_series(1, 2)) t

SELECT json_agg(t) FROM (SELECT FROM generate_series(1, 2)) t

CREATE TABLE lined (k int PRIMARY KEY, v int)

INSERT INTO lined SELECT n, 1 FROM generate_series(1, 9) n

SELECT json_agg(ROW(v)), json_agg(ARRAY[v]), json_agg(ROW(1)) FROM lined

SELECT json_agg(lined ORDER BY k) FROM lined GROUP BY ROLLUP (v)

SELECT json_agg(b ORDER BY a.k) FROM lined a LEFT JOIN lined b ON b.k = a.k * 2

SELECT json_agg(lined) OVER (ORDER BY k ROWS 1 PRECEDING) FROM lined ORDER BY k

SELECT (SELECT json_agg(t) FROM (SELECT v FROM lined WHERE v = a.k) t) FROM lined a ORDER BY k

# Operands without types choose the operator of jsonb.
SELECT '{"a": 1}' ? 'a', '["a"]' ? 'b'
