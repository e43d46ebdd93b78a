# Rows of different types have no common type, unless one inherits from the other.

CREATE TABLE cat (id int, name text)

CREATE TABLE dog (id int, name text)

CREATE TYPE pet AS (id int, name text)

CREATE TYPE stray AS (id int, name text)

CREATE TABLE hen OF pet

INSERT INTO cat VALUES (1, 'Tom')

INSERT INTO dog VALUES (2, 'Rex')

INSERT INTO hen VALUES (3, 'Ada')

SELECT cat FROM cat UNION SELECT dog FROM dog

SELECT cat FROM cat UNION ALL SELECT NULL UNION ALL SELECT dog FROM dog

SELECT c FROM (SELECT cat AS c FROM cat) s EXCEPT SELECT dog FROM dog

SELECT cat FROM cat INTERSECT SELECT '(1,Tom)'::pet

SELECT (1, 'Tom')::stray UNION SELECT '(1,Tom)'::pet

SELECT coalesce(cat, dog) FROM cat, dog

SELECT CASE WHEN cat.id = 1 THEN cat ELSE dog END FROM cat, dog

SELECT ARRAY[cat, dog] FROM cat, dog

SELECT v FROM cat, dog, LATERAL (VALUES (cat), (dog)) t (v)

SELECT r::text FROM (SELECT cat FROM cat UNION SELECT c FROM cat c UNION SELECT NULL) s (r)

SELECT r::text FROM (SELECT ROW(cat.*) FROM cat UNION SELECT ROW(dog.*) FROM dog) s (r)

SELECT cat::text, dog::text, coalesce(ROW(cat.*), ROW(dog.*))::text, cat IN (dog, cat) FROM cat, dog

SELECT r::text FROM (SELECT (1, 'Tom')::pet UNION SELECT hen FROM hen) s (r)

SELECT to_jsonb(cat) FROM cat UNION SELECT to_jsonb(dog) FROM dog

CREATE TABLE herd (id int) PARTITION BY LIST (id)

CREATE TABLE herd_rest PARTITION OF herd DEFAULT

INSERT INTO herd VALUES (4)

SELECT r::text FROM (SELECT herd FROM herd UNION ALL SELECT herd_rest FROM herd_rest) s (r)

SELECT r::text, pg_typeof(r)::text FROM (SELECT herd_rest FROM herd_rest UNION ALL SELECT herd FROM herd) s (r)

SELECT pg_typeof(coalesce(herd_rest, herd))::text, ARRAY[herd_rest, herd]::text FROM herd, herd_rest

SELECT herd FROM herd UNION ALL SELECT herd_rest FROM herd_rest UNION ALL SELECT cat FROM cat

CREATE FUNCTION count_herds() RETURNS bigint BEGIN ATOMIC SELECT count(coalesce(herd, herd_rest)) FROM herd, herd_rest; END

INSERT INTO herd VALUES (5)

ALTER TABLE herd DETACH PARTITION herd_rest

SELECT count_herds()

DROP FUNCTION count_herds

DROP TABLE herd_rest, cat, dog, hen, herd

DROP TYPE pet, stray
