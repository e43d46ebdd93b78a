# Rows as objects of JSON, and objects as rows.

CREATE TYPE shade AS ENUM ('dark', 'light')

CREATE TABLE birds (id int PRIMARY KEY, gone int, "Name" varchar(9), seen timestamptz, tags text[], more jsonb, shade shade)

ALTER TABLE birds DROP COLUMN gone

INSERT INTO birds VALUES (1, 'a"uk', '2020-02-29 01:02Z', '{x,NULL}', '{"b": 1}', 'dark'), (2, NULL, NULL, NULL, NULL, NULL) RETURNING to_json(birds)

SELECT row_to_json(b), to_json(b.*), to_jsonb(b) - 'id' FROM birds b

SELECT row_to_json(birds) FROM birds WHERE id = 1

SELECT json_agg(b ORDER BY id)::jsonb, jsonb_agg(b ORDER BY id DESC), jsonb_object_agg(id, b) FROM birds b

SELECT json_agg(t ORDER BY a) FROM (VALUES (1), (2)) t (a)

SELECT json_build_object('bird', b), jsonb_build_array(b, 1) FROM birds b

SELECT a.id, to_json(b) FROM birds a LEFT JOIN birds b ON b.id = a.id + 1

SELECT id, (SELECT jsonb_agg(t) FROM (SELECT id FROM birds b WHERE b.id > a.id) t), (SELECT to_json(a)) FROM birds a

SELECT to_json(b), count(*) FROM birds b GROUP BY id

SELECT to_json(id), to_json(id.*) FROM birds id

SELECT row_to_json(ROW(1, 'a', NULL)), to_jsonb((1, true)), row_to_json(ROW())

SELECT to_json(n), json_agg(n) OVER () FROM generate_series(1, 2) n

SELECT to_json(t) FROM generate_series(1, 2) t (n)

SELECT to_json(e), e ->> 'a' FROM jsonb_array_elements('[1, {"a": 2}]') e

SELECT to_json(e) FROM jsonb_each('{"a": 2}') e

SELECT * FROM jsonb_to_recordset('[{"a": 1, "b": "x", "c": 1.25}, {"b": {"k": 1}, "z": 0}, {"a": null}]') AS t (a int, b text, c numeric(3, 1))

SELECT * FROM json_to_recordset(' [ {"a": 1, "a": "2", "j": "s", "l" : [[1, null], [3, 4]]}, {"j": [1,  2], "l": "{5}"}]') t (a int, j json, l int[])

SELECT * FROM json_to_record('{"t": ["a\"b", "\\", "NULL", null], "e": [], "s": "light"}') AS (t text[], e date[], s shade)

SELECT id, b FROM birds, jsonb_to_record(more) AS t (b int)

SELECT * FROM jsonb_to_recordset(NULL) AS t (a int)

SELECT * FROM jsonb_to_recordset('{}') AS t (a int)

SELECT * FROM jsonb_to_recordset('[1]') AS t (a int)

SELECT * FROM jsonb_to_record('[1]') AS t (a int)

SELECT * FROM jsonb_to_record('{"a": "x"}') AS t (a int)

SELECT * FROM jsonb_to_record('{"a": "xyz"}') AS t (a varchar(2))

SELECT * FROM jsonb_to_record('{"a": 1}') AS t (a int[])

SELECT * FROM jsonb_to_record('{}') AS t (a int, a int)

SELECT * FROM jsonb_to_record('{}') AS t (a void)

SELECT * FROM jsonb_to_record('{}')

INSERT INTO birds (id, shade) SELECT * FROM jsonb_to_recordset('[{"id": 3, "shade": "light"}]') AS t (id int, shade shade) RETURNING *

DROP TABLE birds

DROP TYPE shade
