# Policies that call routines, for a role with few rights.

CREATE SCHEMA pauses_policies

SET search_path = pauses_policies

CREATE TABLE t (id int PRIMARY KEY, n int)

INSERT INTO t VALUES (1, 10), (2, 20), (3, 30)

CREATE TABLE log (entry text NOT NULL)

CREATE FUNCTION logged(x int) RETURNS int LANGUAGE plpgsql AS $$
BEGIN INSERT INTO log VALUES (x); RETURN x; END $$

CREATE FUNCTION same(x int) RETURNS int STABLE LANGUAGE plpgsql AS $$
BEGIN PERFORM FROM log LIMIT 1; RETURN x; END $$

CREATE FUNCTION inverse(x int) RETURNS int STABLE LANGUAGE plpgsql AS $$
BEGIN PERFORM FROM log LIMIT 1; RETURN 1 / x; END $$

CREATE ROLE pauses_reader

GRANT USAGE ON SCHEMA pauses_policies TO pauses_reader

GRANT ALL ON t, log TO pauses_reader

ALTER TABLE t ENABLE ROW LEVEL SECURITY

CREATE POLICY everyone ON t USING (true)

CREATE POLICY visible ON t AS RESTRICTIVE USING (same(n) <> 20) WITH CHECK (same(n) < 100)

CREATE SEQUENCE forbidden

SET ROLE pauses_reader

# No call receives a hidden row.
SELECT id FROM t WHERE logged(n) > 0

DELETE FROM log RETURNING *

SELECT id FROM t WHERE inverse(n - 20) < 5

SELECT id FROM t WHERE EXISTS (SELECT WHERE inverse(n - 20) < 5)

SELECT * FROM generate_series(1, 3) k LEFT JOIN t ON id = k AND inverse(n - 20) < 5

UPDATE t SET n = logged(n) WHERE logged(id) > 0

DELETE FROM log RETURNING *

INSERT INTO t VALUES (2, 1) ON CONFLICT (id) DO UPDATE SET n = inverse(t.n - 20)

WITH RECURSIVE r (k) AS (SELECT 1 UNION SELECT id + 1 FROM t JOIN r ON id = k) TABLE r

# Each kind of write checks its new rows.
INSERT INTO t VALUES (1, 100) ON CONFLICT DO NOTHING

INSERT INTO t VALUES (1, 1) ON CONFLICT (id) DO UPDATE SET n = 100

INSERT INTO t VALUES (5, 20) RETURNING id

WITH changed AS (UPDATE t SET n = 100) SELECT 1

MERGE INTO t USING (VALUES (8)) given (k) ON id = k WHEN NOT MATCHED THEN INSERT VALUES (k, 100)

# A computed name needs the same privileges as a constant one.
SELECT nextval(name::regclass) FROM unnest('{forbidden}'::text[]) name

SELECT set_config(name, 'replica', true) FROM unnest('{session_replication_role}'::text[]) name

RESET ROLE

# Policies check the values that a trigger has assigned.
CREATE FUNCTION tenfold() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN NEW.n := same(NEW.n) * 10; RETURN NEW; END $$

CREATE TRIGGER tenfold BEFORE INSERT OR UPDATE ON t FOR EACH ROW EXECUTE FUNCTION tenfold()

SET ROLE pauses_reader

INSERT INTO t VALUES (5, 10)

UPDATE t SET id = id

INSERT INTO t VALUES (1, 1) ON CONFLICT (id) DO UPDATE SET id = 1

RESET ROLE

TABLE t

SET client_min_messages = warning

DROP SCHEMA pauses_policies CASCADE

DROP ROLE pauses_reader
