-- Publications, their catalogs, and the replica identity that they require.
CREATE SCHEMA pub
CREATE TABLE pub.keyed (k int PRIMARY KEY, u int NOT NULL UNIQUE)
CREATE TABLE pub.keyless (n int UNIQUE)
CREATE TABLE pub.child () INHERITS (pub.keyed)
CREATE TABLE pub.root (k int) PARTITION BY LIST (k)
CREATE TABLE pub.leaf PARTITION OF pub.root DEFAULT
CREATE VIEW pub.listed AS SELECT pubname, schemaname, tablename, attnames, rowfilter FROM pg_publication_tables WHERE schemaname = 'pub' ORDER BY 1, 3
CREATE PUBLICATION a FOR TABLE pub.keyed, pub.root, pub.keyed
CREATE PUBLICATION b FOR TABLE ONLY pub.keyed, pub.root, pub.leaf WITH (publish_via_partition_root, publish = truncate)
CREATE PUBLICATION c FOR TABLES IN SCHEMA pub WITH (publish = '')
CREATE PUBLICATION d FOR ALL TABLES WITH (publish = 'Truncate, truncate', publish_via_partition_root = on)
TABLE pub.listed
SELECT pubname, pubowner, puballtables, pubinsert, pubupdate, pubdelete, pubtruncate, pubviaroot FROM pg_publication ORDER BY 1
SELECT pubname, prrelid::regclass::text, prattrs FROM pg_publication_rel JOIN pg_publication p ON p.oid = prpubid ORDER BY 1, 2
SELECT pnnspid::regnamespace::text FROM pg_publication_namespace
SELECT relid::regclass::text, attrs FROM pg_get_publication_tables('a') ORDER BY 1
SELECT relid FROM pg_get_publication_tables('missing')
CREATE PUBLICATION a
CREATE PUBLICATION e FOR TABLE pub.missing
CREATE PUBLICATION e FOR TABLE pub.listed
CREATE PUBLICATION e FOR TABLE pg_class
CREATE PUBLICATION e FOR TABLES IN SCHEMA missing
CREATE PUBLICATION e FOR TABLES IN SCHEMA pg_catalog
CREATE PUBLICATION e WITH (publish = 'merge')
CREATE PUBLICATION e WITH (colour = 1)
CREATE PUBLICATION e WITH (publish_via_partition_root = 2)
ALTER PUBLICATION a ADD TABLE pub.root
ALTER PUBLICATION a DROP TABLE pub.keyless
ALTER PUBLICATION c ADD TABLES IN SCHEMA pub
ALTER PUBLICATION a DROP TABLES IN SCHEMA pub
ALTER PUBLICATION d ADD TABLE pub.keyless
ALTER PUBLICATION a RENAME TO b
ALTER PUBLICATION missing SET (publish = 'insert, update, delete')
-- Only a published UPDATE or DELETE needs an identity.
UPDATE pub.keyless SET n = 1
ALTER PUBLICATION a ADD TABLE pub.keyless
UPDATE pub.keyless SET n = 1
DELETE FROM pub.keyless
INSERT INTO pub.keyless VALUES (1)
INSERT INTO pub.keyless VALUES (1) ON CONFLICT (n) DO UPDATE SET n = 2
DELETE FROM pub.root
DELETE FROM pub.keyed
DELETE FROM ONLY pub.keyed USING pub.keyless
ALTER TABLE pub.keyless REPLICA IDENTITY FULL
UPDATE pub.keyless SET n = 1
SELECT pg_get_replica_identity_index('pub.keyed')::text, pg_get_replica_identity_index('pub.keyless')::text
ALTER TABLE pub.keyed REPLICA IDENTITY USING INDEX keyed_u_key
SELECT pg_get_replica_identity_index('pub.keyed')::text
ALTER TABLE pub.keyed REPLICA IDENTITY NOTHING
DELETE FROM ONLY pub.keyed
-- Changes are transactional, and follow their tables.
BEGIN
DROP PUBLICATION b, c, d
ALTER PUBLICATION a SET TABLE pub.leaf
ALTER PUBLICATION a RENAME TO e
TABLE pub.listed
ROLLBACK
DROP TABLE pub.root
TABLE pub.listed
-- Owners.
CREATE ROLE publisher
ALTER PUBLICATION a OWNER TO publisher
DROP ROLE publisher
SET ROLE publisher
ALTER PUBLICATION a SET (publish = 'insert, update, delete')
ALTER PUBLICATION a ADD TABLES IN SCHEMA public
DROP PUBLICATION b
RESET ROLE
GRANT USAGE ON SCHEMA pub TO publisher
SET ROLE publisher
ALTER PUBLICATION a SET TABLE pub.keyless
RESET ROLE
REASSIGN OWNED BY publisher TO postgres
DROP VIEW pub.listed
DROP TABLE pub.child, pub.keyed, pub.keyless
DROP SCHEMA pub
DROP ROLE publisher
SELECT (SELECT count(*) FROM pg_publication_rel), (SELECT count(*) FROM pg_publication_namespace)
DROP PUBLICATION a, missing
DROP PUBLICATION IF EXISTS a, b, c, d, missing

SET client_min_messages = error

CREATE PUBLICATION of_current FOR TABLES IN SCHEMA CURRENT_SCHEMA

SELECT pnnspid = current_schema::regnamespace FROM pg_publication_namespace JOIN pg_publication p ON p.oid = pnpubid WHERE pubname = 'of_current'

DROP PUBLICATION of_current
