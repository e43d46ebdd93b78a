# Large objects: their functions, owners and system relations.

SELECT lo_get(7)

SELECT lo_unlink(7)

SELECT * FROM pg_largeobject

PREPARE listed AS SELECT oid FROM pg_largeobject_metadata

EXECUTE listed

BEGIN

SELECT lo_create(7)

ROLLBACK

SELECT lo_open(7, 262144)

ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO PUBLIC

SELECT lo_create(7)

SELECT lo_create(7)

EXECUTE listed

SELECT lo_get(7), lo_get(NULL), lo_unlink(lo_creat(-1)), lo_unlink(lo_create(0))

SELECT lo_put(7, 2040, 'across two pages')

SELECT lo_put(7, 9000, 'after a hole')

SELECT lo_put(7, 2047, '--')

SELECT md5(lo_get(7)), lo_get(7, 2038, 30), lo_get(7, 9005, 99), lo_get(7, 99999, 1)

SELECT loid, pageno, md5(data) FROM pg_catalog.pg_largeobject

SELECT lo_get(7, -1, 1)

SELECT lo_get(7, 0, -1)

SELECT lo_put(7, -1, 'a')

SELECT lo_put(7, 4398046509055, 'ab')

SELECT lo_open(7, 0)

SELECT lo_get('a'::text)

BEGIN

SELECT lo_open(7, 131072), lo_open(7, 262144)

SELECT lo_lseek(1, -4, 2), loread(1, 9), lo_tell(1), loread(1, -1)

SAVEPOINT s

SELECT lowrite(1, 'a')

ROLLBACK TO s

SELECT lo_lseek(0, 0, 3)

ROLLBACK TO s

SELECT lowrite(0, 'undone'), lo_open(7, 131072)

ROLLBACK TO s

SELECT lo_tell64(0), lo_get(7, 0, 3)

SELECT lo_close(2)

ROLLBACK TO s

SELECT lo_truncate(0, 2044), lo_truncate64(0, 5000000000), lo_lseek64(0, 0, 2), lo_get(7, 2040, 10)

SELECT lo_get(7, 2040, 10)

SELECT pageno, length(data) FROM pg_largeobject

SAVEPOINT s

SELECT lo_tell(0)

ROLLBACK TO s

SELECT lo_get(7)

ROLLBACK TO s

SELECT lo_truncate(0, -1)

ROLLBACK TO s

SELECT lo_truncate(0, 3), lo_close(0), lo_open(7, 393216)

COMMIT

SELECT lo_tell(0)

SELECT lo_from_bytea(4000000000, repeat('abcdefg', 200000)::bytea)

SELECT md5(lo_get(4000000000))

SELECT lo_get(lo_create(99))

CREATE TABLE files (k int PRIMARY KEY, body oid DEFAULT lo_create(0))

INSERT INTO files SELECT n, lo_from_bytea(0, n::text::bytea) FROM generate_series(1, 3) n

INSERT INTO files VALUES (4)

SELECT pg_get_expr(adbin, adrelid) LIKE 'lo_create(%' FROM pg_attrdef

CREATE VIEW contents AS SELECT k, lo_get(body) FROM files

SELECT * FROM contents

SELECT pg_get_viewdef('contents') LIKE '% lo_get(%'

CREATE INDEX ON files (lo_get(body))

SELECT k, rolname FROM files JOIN pg_largeobject_metadata m ON m.oid = body JOIN pg_roles r ON r.oid = lomowner

SELECT lo_unlink(body) FROM files

CREATE ROLE lo_keeper

CREATE ROLE lo_member IN ROLE lo_keeper

SET ROLE lo_member

SELECT lo_get(7)

SELECT lo_put(7, 0, 'a')

SELECT lo_open(7, 262144)

SELECT lo_unlink(7)

ALTER LARGE OBJECT 7 OWNER TO lo_member

SELECT * FROM pg_largeobject

SELECT lo_from_bytea(8, 'own'), current_user

ALTER LARGE OBJECT 8 OWNER TO postgres

ALTER LARGE OBJECT 8 OWNER TO lo_keeper

SELECT lo_get(8)

SELECT oid, lomowner::regrole::text, lomacl IS NULL FROM pg_largeobject_metadata

RESET ROLE

ALTER LARGE OBJECT 9 OWNER TO lo_keeper

ALTER LARGE OBJECT 8 OWNER TO nobody

ALTER LARGE OBJECT 4000000000 OWNER TO lo_member

DROP ROLE lo_keeper

REASSIGN OWNED BY lo_keeper, lo_member TO postgres

DROP ROLE lo_keeper, lo_member

SELECT lo_unlink(oid) FROM pg_largeobject_metadata

SELECT count(*) FROM pg_largeobject

CREATE ROLE lo_guest

SELECT lo_from_bytea(1, 'a'), lo_create(2)

GRANT SELECT ON LARGE OBJECT 1, 2 TO lo_guest, pg_monitor

GRANT UPDATE ON LARGE OBJECT 2 TO PUBLIC

GRANT INSERT ON LARGE OBJECT 2 TO PUBLIC

GRANT ALL ON LARGE OBJECT 3 TO PUBLIC

SELECT obj_description(1, 'pg_largeobject')

COMMENT ON LARGE OBJECT 1 IS 'it''s $$ one'

COMMENT ON LARGE OBJECT 2 IS 'two'

COMMENT ON LARGE OBJECT 3 IS 'three'

COMMENT ON TABLE files IS 'a table'

SET ROLE lo_guest

SELECT obj_description(1, 'pg_largeobject')

SELECT lo_get(1), lo_put(2, 0, 'b'), obj_description(2, 'pg_largeobject'), obj_description('files'::regclass)

SELECT lo_put(1, 0, 'b')

SELECT lo_unlink(2)

GRANT ALL ON LARGE OBJECT 1 TO lo_guest

COMMENT ON LARGE OBJECT 1 IS NULL

RESET ROLE

REVOKE ALL ON LARGE OBJECT 1 FROM lo_guest, postgres

DROP ROLE lo_guest

ALTER LARGE OBJECT 2 OWNER TO lo_guest

SELECT oid, lomacl::text FROM pg_largeobject_metadata

REASSIGN OWNED BY lo_guest TO pg_monitor

DROP ROLE lo_guest

SELECT oid, lomacl::text FROM pg_largeobject_metadata

SELECT lo_unlink(2)

SELECT * FROM pg_description WHERE classoid = 2613

CREATE FUNCTION lo_create(oid) RETURNS oid RETURN 0

CREATE FUNCTION lo_get(text, text) RETURNS int RETURN 0

SELECT lo_create(5), lo_get(5), lo_get('a', 'b')

SELECT lo_from_bytea(77, 'old')

# A writer sees the earlier writes of its statement.
SELECT lo_put(77, 0, 'new'), loread(lo_open(77, 393216), 3)
