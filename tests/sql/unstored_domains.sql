# A new row's fields are checked against their domains, even if the row is not stored.
CREATE DOMAIN positive int CHECK (value > 0)

CREATE TYPE pair AS (a positive, b int)

CREATE TABLE pairs (a positive, b int)

CREATE TABLE documents (k int DEFAULT 1, j json)

INSERT INTO documents (j) VALUES ('{"a": 1, "b": 2}'), (NULL)

SELECT (json_populate_record(NULL::pairs, j)).a, json_populate_record(NULL::pairs, j)::text FROM documents

SELECT (json_populate_record(NULL::pairs, min(j::text)::json)).b FROM documents

SELECT (json_populate_recordset(NULL::pairs, '[{"a": 1}, {"b": 2}]')).*

UPDATE documents SET j = '{"a": -1, "b": 2}'

SELECT (json_populate_record(NULL::pairs, j)).a FROM documents

SELECT (json_populate_record(NULL::pairs, j)).b FROM documents

SELECT json_populate_record(NULL::pairs, j)::text FROM documents

SELECT b FROM documents, json_populate_record(NULL::pairs, j)

SELECT count(*) FROM json_to_recordset('[{"a": -1}]') r(a positive)

SELECT (json_populate_recordset(NULL::pairs, '[{"a": -1}]')).*

SELECT json_populate_recordset(NULL::pair, '[{"a": 1}, {"b": 2}]')::text

SELECT json_populate_recordset(NULL::pair, '[{"a": -1}]')::text

SELECT (jsonb_populate_recordset(NULL::pair, '[{"a": -1, "b": 2}]')).b

SELECT (json_populate_recordset(NULL::pairs, '[{"a": -1, "b": 2}]')).b

ALTER DOMAIN positive SET NOT NULL

UPDATE documents SET j = NULL

SELECT (json_populate_record(NULL::pairs, j)).a, json_populate_record(NULL::pairs, j)::text FROM documents

SELECT b FROM json_populate_record(NULL::pairs, NULL)

PREPARE first_of(pair) AS SELECT ($1).a

EXECUTE first_of('(1,1)')

EXECUTE first_of(ROW(-1, 1))

DEALLOCATE first_of

CREATE EXTENSION hstore

SELECT (ROW(1, 1)::pair #= 'a=>2').a

SELECT (ROW(1, 1)::pair #= 'a=>-1').a

DROP EXTENSION hstore

DROP TABLE pairs, documents

DROP TYPE pair

DROP DOMAIN positive
