# Indexes USING gin, gist, hash and brin: their definitions, their errors, and queries that use them.

CREATE TABLE posts (id int PRIMARY KEY, doc jsonb, tags text[], title varchar(80), n int, raw json, flag bool)

INSERT INTO posts VALUES (1, '{"a": 1, "b": ["x", {"c": null}]}', '{red,green}', 'Green apples', 1), (2, '{"a": 1.0, "x": "y"}', '{}', 'apple pie', 2), (3, '["x", 2, [3]]', '{red,NULL}', '', NULL), (4, '"x"', '{{blue},{red}}', 'Größe', 4), (5, NULL, NULL, NULL, 5), (6, '{}', '{NULL}', '100% a_b', 1)

CREATE INDEX ON posts USING gin (doc)

CREATE INDEX posts_paths ON posts USING gin (doc jsonb_path_ops) WITH (fastupdate = off, gin_pending_list_limit = 64)

CREATE INDEX posts_tags ON posts USING gin (tags array_ops)

CREATE INDEX posts_b ON posts USING gin ((doc -> 'b')) WHERE n > 0

CREATE INDEX ON posts USING gin (title gin_trgm_ops)

CREATE INDEX ON posts USING gin (n)

CREATE EXTENSION pg_trgm

CREATE EXTENSION btree_gin

CREATE INDEX posts_title ON posts USING gin (title gin_trgm_ops)

CREATE INDEX posts_upper ON posts USING gist (upper(title) public.gist_trgm_ops) INCLUDE (n) WITH (buffering = auto)

CREATE INDEX posts_both ON posts USING gin (n, tags)

CREATE INDEX posts_hash ON posts USING hash (title) WITH (fillfactor = 80)

CREATE INDEX posts_brin ON posts USING brin (n int4_minmax_ops, id) WITH (pages_per_range = 32)

ALTER INDEX posts_tags SET (fastupdate = on)

ALTER INDEX posts_tags SET (fillfactor = 50)

SELECT indexname, indexdef FROM pg_indexes WHERE tablename = 'posts' ORDER BY 1

SELECT relname, amname, reloptions, opcname, opcdefault FROM pg_index JOIN pg_class c ON c.oid = indexrelid JOIN pg_am a ON a.oid = relam JOIN pg_opclass o ON o.oid = indclass[0] WHERE indrelid = 'posts'::regclass ORDER BY 1

SELECT oid, amname, amtype FROM pg_am WHERE amname IN ('gin', 'gist', 'hash', 'brin') ORDER BY 1

CREATE UNIQUE INDEX ON posts USING gin (doc)

CREATE UNIQUE INDEX ON posts USING hash (n)

CREATE INDEX ON posts USING hash (n, id)

CREATE INDEX ON posts USING gin (doc) INCLUDE (n)

CREATE INDEX ON posts USING gin (doc DESC)

CREATE INDEX ON posts USING gin (doc NULLS FIRST)

CREATE INDEX ON posts USING gin (raw)

CREATE INDEX ON posts USING gist (n)

CREATE INDEX ON posts USING brin (flag)

CREATE INDEX ON posts USING gin (n jsonb_path_ops)

CREATE INDEX ON posts USING gin (tags jsonb_ops)

CREATE INDEX ON posts USING gin (title gist_trgm_ops)

CREATE INDEX ON posts USING gin (doc nothing_ops)

CREATE INDEX ON posts USING gin (doc) WITH (fillfactor = 50)

CREATE INDEX ON posts USING gin (missing)

CREATE INDEX ON missing USING gin (doc)

SELECT q, array(SELECT id FROM posts WHERE doc @> q ORDER BY id) FROM unnest('{"{\"a\": 1.00}","{}","[]","\"x\"","[\"x\"]","[[3]]","[3]","{\"b\": [{\"c\": null}]}","{\"x\": \"y\"}",NULL}'::jsonb[]) q

SELECT k, array(SELECT id FROM posts WHERE doc ? k ORDER BY id) FROM unnest('{a,x,y,c,""}'::text[]) k

SELECT k, array(SELECT id FROM posts WHERE doc ?| k::text[] ORDER BY id), array(SELECT id FROM posts WHERE doc ?& k::text[] ORDER BY id) FROM unnest(ARRAY['{}', '{a,x}', '{a,NULL}', '{NULL}']) k

SELECT id FROM posts WHERE doc -> 'b' ? 'x' AND n > 0

SELECT t, array(SELECT id FROM posts WHERE tags @> t::text[] ORDER BY id), array(SELECT id FROM posts WHERE tags <@ t::text[] ORDER BY id), array(SELECT id FROM posts WHERE tags && t::text[] ORDER BY id), array(SELECT id FROM posts WHERE tags = t::text[] ORDER BY id) FROM unnest(ARRAY['{}', '{red}', '{red,blue}', '{red,NULL}', '{NULL}', '{red,green}']) t

SELECT p, array(SELECT id FROM posts WHERE title LIKE p ORDER BY id), array(SELECT id FROM posts WHERE title ILIKE p ORDER BY id), array(SELECT id FROM posts WHERE upper(title) LIKE upper(p) ORDER BY id) FROM unnest(ARRAY['%apple%', 'apple%', '%apple', 'green _pples', '%', '', '%ÖßE', '100\% a\_b', '%\e pi%']) p

SELECT id FROM posts WHERE title ILIKE ANY (ARRAY['%pie', 'green%']) ORDER BY id

SELECT id FROM posts WHERE title % 'aple pie' OR 'apples' <% title ORDER BY id

SELECT id FROM posts WHERE n = 1 AND tags @> '{red}'

SELECT id FROM posts WHERE n BETWEEN 2 AND 4 OR n IS NULL ORDER BY id

SELECT id FROM posts WHERE title = 'apple pie'

SELECT id FROM posts WHERE doc @> (SELECT doc FROM posts WHERE id = 2)

INSERT INTO posts (id, tags) VALUES (1, '{pink}') ON CONFLICT (id) DO UPDATE SET tags = posts.tags || excluded.tags

UPDATE posts SET id = 17 - id

DELETE FROM posts WHERE tags && '{blue}' RETURNING id

SELECT id, tags FROM posts WHERE tags @> '{red}' ORDER BY id

CREATE TABLE copies (LIKE posts INCLUDING INDEXES)

SELECT indexname, indexdef FROM pg_indexes WHERE tablename = 'copies' ORDER BY 1

CREATE TABLE retyped (id int PRIMARY KEY, a jsonb, b jsonb)

INSERT INTO retyped VALUES (1, '["x"]', '1')

CREATE INDEX ON retyped USING gin (a)

CREATE INDEX ON retyped USING gin (b jsonb_path_ops)

ALTER TABLE retyped ALTER a TYPE text[] USING ARRAY[a ->> 0]

SELECT id FROM retyped WHERE a @> '{x}'

ALTER TABLE retyped ALTER a TYPE json USING '1'

ALTER TABLE retyped ALTER b TYPE text

TRUNCATE retyped

SELECT id FROM retyped WHERE a @> '{x}'

DROP TABLE posts, copies, retyped

DROP EXTENSION btree_gin

DROP EXTENSION pg_trgm
