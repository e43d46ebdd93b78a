# SQL/JSON.
CREATE TABLE doc (id int PRIMARY KEY, k text, v int, body jsonb)

INSERT INTO doc VALUES (1, 'a', 1, '{"n": 1.5, "s": "x", "b": true, "z": null, "l": [1, 2], "o": [{"p": 1, "q": [7, 8]}, {"p": 2}]}'), (2, 'b', NULL, '[]'), (3, 'a', 3, NULL)

SELECT JSON_OBJECT(), JSON_OBJECT('a': 1, 2 VALUE NULL, 'c': '[1]' FORMAT JSON), JSON_OBJECT('a': NULL ABSENT ON NULL), JSON_OBJECT('a': 1 RETURNING jsonb), JSON_OBJECT('a': 1 RETURNING bytea)

SELECT JSON_OBJECT(k: body), JSON_OBJECT('row': doc), JSON_OBJECT('in': JSON_ARRAY(v, k) RETURNING text) FROM doc ORDER BY id

SELECT JSON_OBJECT('a': 1, 'a': NULL ABSENT ON NULL WITH UNIQUE)

SELECT JSON_OBJECT(NULL: 1)

SELECT JSON_OBJECT(ARRAY[1]: 1)

SELECT JSON_OBJECT('a': JSON_OBJECT('b': 1 RETURNING text)), JSON_ARRAY(JSON_ARRAY(1 RETURNING text FORMAT JSON))

SELECT JSON_ARRAY(), JSON_ARRAY(1, NULL, 'x'), JSON_ARRAY(1, NULL NULL ON NULL), JSON_ARRAY(SELECT v FROM doc ORDER BY id)

SELECT JSON_ARRAY(SELECT 1, 2)

SELECT JSON_ARRAY(123456 RETURNING varchar(3))

SELECT JSON_ARRAYAGG(v ORDER BY id DESC), JSON_ARRAYAGG(v ORDER BY id NULL ON NULL), JSON_ARRAYAGG(v) FILTER (WHERE id = 2), JSON_ARRAYAGG(v) FILTER (WHERE false), JSON_ARRAYAGG(body ORDER BY id), JSON_ARRAYAGG(ROW(id, k) ORDER BY id) FROM doc

SELECT JSON_OBJECTAGG(k: v), JSON_OBJECTAGG(k: v ABSENT ON NULL), JSON_OBJECTAGG(id: body) FROM doc

SELECT JSON_OBJECTAGG(k: v WITH UNIQUE) FROM doc

SELECT JSON_ARRAYAGG(id) OVER (ORDER BY id) FROM doc ORDER BY id

SELECT t IS JSON, t IS NOT JSON OBJECT, t IS JSON ARRAY, t IS JSON SCALAR, t IS JSON WITH UNIQUE KEYS FROM unnest(ARRAY[NULL, '', '1', ' {} ', '[{"a":1,"a":2}]', '{"a":{"a":1}}', '{']) t

SELECT 1 IS JSON

SELECT JSON('{"a": 1, "a": 2}'), JSON_SCALAR(1.50), JSON_SCALAR('x'), JSON_SCALAR(NULL), JSON_SERIALIZE('{ "a":1 }'), JSON_SERIALIZE('1' RETURNING bytea)

SELECT JSON('{"a": 1, "a": 2}' WITH UNIQUE KEYS)

SELECT JSON('{}'::char(5) WITH UNIQUE KEYS), JSON('{}'::char(5))

SELECT id, p, JSON_EXISTS(body, p), JSON_EXISTS(body, p UNKNOWN ON ERROR), JSON_VALUE(body, p), JSON_VALUE(body, p RETURNING int DEFAULT -1 ON EMPTY DEFAULT -2 ON ERROR), JSON_VALUE(body, p RETURNING numeric(3, 0)) FROM doc, unnest('{$.n,$.s,$.b,$.z,$.l,$.l[*],$.l[0],$.no,strict $.no}'::text[]) p WHERE id < 3 ORDER BY 1, 2

SELECT id, p, JSON_QUERY(body, p), JSON_QUERY(body, p WITH WRAPPER), JSON_QUERY(body, p WITH CONDITIONAL WRAPPER), JSON_QUERY(body, p RETURNING text), JSON_QUERY(body, p RETURNING text OMIT QUOTES), JSON_QUERY(body, p RETURNING int[]), JSON_QUERY(body, p EMPTY ARRAY ON EMPTY EMPTY OBJECT ON ERROR) FROM doc, unnest('{$.n,$.s,$.b,$.z,$.l,$.l[*],$.no,strict $.no}'::text[]) p WHERE id < 3 ORDER BY 1, 2

SELECT JSON_VALUE('[1,2]', '$[*]' ERROR ON ERROR)

SELECT JSON_VALUE('[1,2]', '$' ERROR ON ERROR)

SELECT JSON_VALUE('{}', '$.a' ERROR ON EMPTY)

SELECT JSON_VALUE('"x"', '$' RETURNING int ERROR ON ERROR)

SELECT JSON_VALUE('{', '$')

# PostgreSQL 18 carries these results over from the row or the column before, so they stand apart.
SELECT JSON_EXISTS(body, '$'), JSON_QUERY(body, '$' EMPTY ON ERROR) FROM doc WHERE id = 3

SELECT JSON_VALUE('true', '$' RETURNING jsonb), JSON_VALUE('"x"', '$' RETURNING jsonb) FROM doc WHERE id = 3

SELECT JSON_VALUE('1', '$' EMPTY ON EMPTY)

SELECT JSON_VALUE('[1,2]', '$[$i]' PASSING 1 AS i), JSON_VALUE('"2024-01-02"', '$' RETURNING date), JSON_VALUE('"long"', '$' RETURNING varchar(2))

SELECT JSON_VALUE('1', '$missing')

SELECT id, t.* FROM doc LEFT JOIN JSON_TABLE(body, '$' COLUMNS (NESTED '$.l[*]' COLUMNS (e int PATH '$'), n numeric, l int[], has int EXISTS PATH '$.s', s jsonb, NESTED PATH '$.o[*]' AS objects COLUMNS (at FOR ORDINALITY, p int, NESTED '$.q[*]' COLUMNS (q text PATH '$')))) t ON true ORDER BY id, e, at, q

SELECT * FROM JSON_TABLE('[1,"x"]', '$[*]' COLUMNS (a int PATH '$') ERROR ON ERROR)

SELECT * FROM JSON_TABLE('1', 'strict $.a' COLUMNS (a int))

SELECT * FROM JSON_TABLE('1', 'strict $.a' COLUMNS (a int) ERROR ON ERROR)

SELECT * FROM JSON_TABLE('1', '$' COLUMNS (a int, a int))

# Stored expressions.
CREATE VIEW doc_view AS SELECT JSON_OBJECT(k: e), JSON_ARRAY(SELECT v FROM doc ORDER BY id) FROM doc, JSON_TABLE(body, '$.l[*]' COLUMNS (e int PATH '$'))

CREATE UNIQUE INDEX ON doc (JSON_VALUE(body, '$.s'))

ALTER TABLE doc ADD CHECK (body IS NOT JSON SCALAR), ADD n numeric GENERATED ALWAYS AS (JSON_VALUE(body, '$.n' RETURNING numeric)) STORED

ALTER TABLE doc RENAME body TO content

SELECT * FROM doc_view

INSERT INTO doc VALUES (4, 'c', 1, '{"s": "x"}')

INSERT INTO doc VALUES (4, 'c', 1, '1')

SELECT n FROM doc WHERE JSON_VALUE(content, '$.s') = 'x'

CREATE TABLE shown (j jsonb, t text CHECK (t IS JSON OBJECT WITH UNIQUE KEYS), CHECK (JSON_EXISTS(j, '$.a ? (@ > $low)' PASSING 0 AS low, t AS "T" TRUE ON ERROR)), a varchar(3) GENERATED ALWAYS AS (JSON_VALUE(j, '$.b' RETURNING varchar(3) DEFAULT 'no' ON EMPTY)) STORED, b jsonb GENERATED ALWAYS AS (JSON_QUERY(j, '$.b' WITH WRAPPER EMPTY OBJECT ON EMPTY ERROR ON ERROR)) STORED)

CREATE UNIQUE INDEX shown_key ON shown (JSON_VALUE(j, '$.a' RETURNING int))

INSERT INTO shown VALUES ('{"a": 1}', '{}'), ('{"a": 2, "b": "long"}', NULL), ('{"a": 1}', NULL) ON CONFLICT (JSON_VALUE(j, '$.a' RETURNING int)) DO NOTHING RETURNING *

INSERT INTO shown VALUES ('{"a": 0}', '{}')

SELECT replace(pg_get_indexdef('shown_key'::regclass, 1, false), '::jsonpath', '')

SELECT count(*) FROM (SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = 'shown'::regclass UNION SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef WHERE adrelid = 'shown'::regclass) t (text) WHERE text ~ 'JSON'

CREATE TABLE built (a int, b text, c jsonb, o jsonb DEFAULT JSON_OBJECT('k': 1, 'n': NULL ABSENT ON NULL), CHECK (JSON_OBJECT('a': a, b: c WITH UNIQUE KEYS RETURNING jsonb) <> '{"a": 1, "x": 2}'), CHECK (JSON_ARRAY(a, b, '[1]' FORMAT JSON NULL ON NULL)::text <> '[null, "y", [1]]'), CHECK (JSON(c::text WITH UNIQUE KEYS)::text <> JSON_ARRAY()::text))

INSERT INTO built VALUES (1, 'x', '2')

INSERT INTO built VALUES (1, 'a', '2')

INSERT INTO built VALUES (NULL, 'y', '2')

INSERT INTO built VALUES (2, 'y', '[]')

INSERT INTO built VALUES (2, 'y', '2') RETURNING *
