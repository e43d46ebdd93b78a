# REPLICA IDENTITY is stored, and shown in the catalogs.
CREATE TABLE identified (k int PRIMARY KEY, u int NOT NULL UNIQUE, n int UNIQUE, d int NOT NULL UNIQUE DEFERRABLE)

CREATE INDEX identified_plain ON identified (u)

CREATE UNIQUE INDEX identified_partial ON identified (u) WHERE u > 0

CREATE UNIQUE INDEX identified_computed ON identified ((u + 1))

CREATE VIEW identities AS SELECT relreplident, ARRAY(SELECT indexrelid::regclass::text FROM pg_index WHERE indrelid = c.oid AND indisreplident) AS indexes, reloptions FROM pg_class c WHERE relname = 'identified'

TABLE identities

ALTER TABLE ONLY identified REPLICA IDENTITY FULL

TABLE identities

ALTER TABLE identified REPLICA IDENTITY NOTHING

TABLE identities

ALTER TABLE identified REPLICA IDENTITY USING INDEX identified_pkey

TABLE identities

ALTER TABLE identified REPLICA IDENTITY USING INDEX identified_u_key

TABLE identities

ALTER TABLE identified REPLICA IDENTITY USING INDEX identified_n_key

ALTER TABLE identified REPLICA IDENTITY USING INDEX identified_d_key

ALTER TABLE identified REPLICA IDENTITY USING INDEX identified_plain

ALTER TABLE identified REPLICA IDENTITY USING INDEX identified_partial

ALTER TABLE identified REPLICA IDENTITY USING INDEX identified_computed

ALTER TABLE identified REPLICA IDENTITY USING INDEX missing

ALTER TABLE identities REPLICA IDENTITY FULL

ALTER TABLE identified ALTER u DROP NOT NULL

INSERT INTO identified VALUES (1, 1, 1, 1), (2, 2, 2, 2)

SELECT count(*) FROM identified

REINDEX TABLE identified

TABLE identities

ALTER TABLE identified ALTER u TYPE bigint

TRUNCATE identified

TABLE identities

ALTER TABLE identified DROP CONSTRAINT identified_u_key

TABLE identities

ALTER TABLE identified REPLICA IDENTITY DEFAULT

TABLE identities

DROP VIEW identities

DROP TABLE identified

CREATE TABLE identified (k int) PARTITION BY LIST (k)

CREATE TABLE identified_1 PARTITION OF identified FOR VALUES IN (1)

ALTER TABLE identified REPLICA IDENTITY FULL

CREATE TABLE identified_2 PARTITION OF identified FOR VALUES IN (2)

CREATE TABLE identified_like (LIKE identified INCLUDING ALL)

SELECT relname, relreplident FROM pg_class WHERE relname LIKE 'identified%' ORDER BY 1

DROP TABLE identified, identified_like
