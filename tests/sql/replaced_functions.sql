# The objects on which a function depends, and the indexes that depend on it.
CREATE SEQUENCE ticket

CREATE FUNCTION drawn(n bigint DEFAULT nextval('ticket')) RETURNS bigint LANGUAGE sql AS 'SELECT n'

DROP SEQUENCE ticket

DROP SEQUENCE ticket CASCADE

SELECT drawn()

CREATE FUNCTION same(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT $1'

CREATE TABLE flat (id int PRIMARY KEY, a int)

CREATE INDEX flat_same ON flat (same(a))

CREATE TABLE split (id int, a int) PARTITION BY RANGE (id)

CREATE TABLE split_rest PARTITION OF split DEFAULT

CREATE INDEX split_some ON split (a) WHERE same(a) > 0

INSERT INTO flat VALUES (1, 0), (2, 1), (3, NULL)

INSERT INTO split TABLE flat

SELECT pg_get_indexdef('flat_same'::regclass, 1, true), id FROM flat WHERE same(a) = 1 ORDER BY a

CREATE OR REPLACE FUNCTION same(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT $1 + 1'

SELECT indexrelid::regclass::text, indisvalid FROM pg_index WHERE indrelid IN ('split'::regclass, 'split_rest'::regclass)

DROP TABLE split

DROP FUNCTION same

CREATE FUNCTION nothing_back() RETURNS bool LANGUAGE sql AS ' '

CREATE FUNCTION nothing_back() RETURNS SETOF int LANGUAGE sql AS 'DELETE FROM flat'

DROP FUNCTION same CASCADE
