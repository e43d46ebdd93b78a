# Subscripts of jsonb, paths of keys, and assignment to elements.
CREATE TABLE parts (id int PRIMARY KEY, j jsonb CHECK (j['no'] IS NULL), a int[], v varchar(3)[])

INSERT INTO parts VALUES (1, '{"k": {"n": "x"}, "l": [1, 2, 3]}', '{1,2,3}', '{a}'), (2, NULL, NULL, NULL)

SELECT id, j['k'], j['k']['n'], j['l'][0], j['l'][-1], j['l']['1'], j['l'][9], j[NULL], j[id] FROM parts ORDER BY id

SELECT id FROM parts WHERE (j['k'] ->> 'n') = 'x'

SELECT ('"s"'::jsonb)[0], '"s"'::jsonb -> 0, '"s"'::jsonb ->> -1, '5'::jsonb -> 1, '"s"'::jsonb #> '{0}', '"s"'::json -> 0

SELECT j[1:2] FROM parts

SELECT j[1.5] FROM parts

SELECT j[1::bigint] FROM parts

SELECT ('{}'::json)['a']

CREATE INDEX parts_key ON parts ((j['k']['n']))

SELECT pg_get_indexdef('parts_key'::regclass)

SELECT id FROM parts WHERE j['k']['n'] = '"x"'

UPDATE parts SET j['no'] = '1' WHERE id = 1

UPDATE parts SET j['k']['n'] = '"y"', j['new'][2]['deep'] = '5', j['nothing'] = NULL WHERE id = 1 RETURNING j

UPDATE parts SET j['l'][5] = '6', j['l'][-6] = '0' WHERE id = 1 RETURNING j

UPDATE parts SET j[1] = 'true' WHERE id = 2 RETURNING j

UPDATE parts SET j['l'][-9] = '0' WHERE id = 1

UPDATE parts SET j['l']['x'] = '0' WHERE id = 1

UPDATE parts SET j['k']['n']['z'] = '0' WHERE id = 1

UPDATE parts SET j[NULL] = '0' WHERE id = 1

UPDATE parts SET j['k'] = 5

UPDATE parts SET a[2] = 20, a[6] = id, a[-1] = 0 WHERE id = 1 RETURNING a

UPDATE parts SET a[3] = 7 WHERE id = 2 RETURNING a

UPDATE parts SET a[1:2] = '{8,9,10}', a[:0] = ARRAY[4, 5] WHERE id = 1 RETURNING a

UPDATE parts SET a[1:2] = NULL WHERE id = 1 RETURNING a

UPDATE parts SET a[1:3] = '{1}' WHERE id = 1

UPDATE parts SET a[3:1] = '{1}' WHERE id = 1

UPDATE parts SET a[1][1] = 1 WHERE id = 1

UPDATE parts SET a[NULL] = 1 WHERE id = 1

UPDATE parts SET a[2000000000] = 1 WHERE id = 1

UPDATE parts SET a = '{}', a[1] = 1

UPDATE parts SET a[1] = DEFAULT

UPDATE parts SET id[1] = 1

UPDATE parts SET v[2] = 'toolong' WHERE id = 1

UPDATE parts SET v[:2] = '{a,b}' WHERE id = 2

UPDATE parts SET a = '{{1,2},{3,4}}' WHERE id = 2

UPDATE parts SET a[2][1] = 30, a[1:1] = '{{5,6}}' WHERE id = 2 RETURNING a

UPDATE parts SET a[3][1] = 0 WHERE id = 2

INSERT INTO parts VALUES (1, '"new"') ON CONFLICT (id) DO UPDATE SET j['last'] = excluded.j, v[2] = 'b' RETURNING j['last'], v

SELECT jsonb_extract_path_text('{"a": {"b": 1}}'::jsonb, 'a', 'b'), jsonb_extract_path('{"a": [5]}', 'a'), json_extract_path('{"a": [5]}', 'a', '0'), json_extract_path_text('{"a": 1}', NULL)

SELECT jsonb_extract_path('{"a": {"b": 1}}', VARIADIC ARRAY['a', 'b']), jsonb_delete('{"a": 1, "b": 2, "c": 3}', 'a', 'b')

SELECT jsonb_extract_path('{}', 1)

SELECT '[]'::jsonb #- '{x}', jsonb_set('[]', '{x}', '1', false)

SELECT '[1]'::jsonb #- '{x}'
