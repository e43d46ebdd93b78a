# Writes that pause for triggers and calls, together with foreign keys and partitions.

CREATE SCHEMA pauses_writes

SET search_path = pauses_writes

CREATE TABLE t (id int PRIMARY KEY, n int)

INSERT INTO t VALUES (1, 10), (2, 20), (3, 30)

CREATE TABLE log (entry text NOT NULL)

CREATE FUNCTION logged(x int) RETURNS int LANGUAGE plpgsql AS $$
BEGIN INSERT INTO log VALUES (x); RETURN x; END $$

CREATE FUNCTION same(x int) RETURNS int STABLE LANGUAGE plpgsql AS $$
BEGIN PERFORM FROM log LIMIT 1; RETURN x; END $$

CREATE FUNCTION run(command text) RETURNS int LANGUAGE plpgsql AS $$
BEGIN EXECUTE command; RETURN 1; END $$

CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN INSERT INTO log VALUES (concat_ws(' ', TG_TABLE_NAME, TG_WHEN, TG_OP, OLD, NEW)); IF TG_OP =
  'DELETE' THEN RETURN OLD; END IF; RETURN NEW; END $$

# New values are computed only for the rows that are written.
BEGIN

UPDATE t SET n = logged(n) WHERE same(id) = 2 RETURNING logged(id)

INSERT INTO t VALUES (1, 1), (3, 3) ON CONFLICT (id) DO UPDATE SET n = logged(t.n) WHERE t.id > 1

TABLE log

ROLLBACK

# A write in WITH ends even if its reader does not need all rows.
BEGIN

WITH added AS (INSERT INTO t VALUES (logged(4)), (logged(5)) RETURNING id) SELECT logged(0) FROM
  added LIMIT 1

TABLE t

ROLLBACK

BEGIN

DO $$ DECLARE k int; BEGIN WITH gone AS (DELETE FROM t RETURNING id) SELECT logged(id) INTO k FROM
  gone; END $$

TABLE t

ROLLBACK

# A call may free or take the keys of its statement.
CREATE UNIQUE INDEX ON t (n) WHERE n > 5

BEGIN

INSERT INTO t SELECT 9, run('DELETE FROM t WHERE id = 9') FROM t

UPDATE t SET n = 20 * run('DELETE FROM t WHERE id = 2') WHERE id = 1

TABLE t

ROLLBACK

UPDATE t SET n = 99 * run('INSERT INTO t VALUES (9, 99)') WHERE id = 1

BEGIN

CREATE TRIGGER audit BEFORE INSERT OR UPDATE ON t FOR EACH ROW EXECUTE FUNCTION audit()

INSERT INTO t VALUES (7, 10), (8, 80) ON CONFLICT (n) WHERE n > 5 DO UPDATE SET n = 11 RETURNING *

TABLE log

ROLLBACK

# RETURNING is evaluated before the next row draws its default.
CREATE TABLE ticket (id serial, n int)

CREATE TRIGGER audit AFTER INSERT ON ticket FOR EACH ROW EXECUTE FUNCTION audit()

BEGIN

INSERT INTO ticket (n) SELECT id FROM t RETURNING currval('ticket_id_seq')

ROLLBACK

# Foreign keys are checked at the end, on the rows as the calls have left them.
CREATE TABLE child (id int PRIMARY KEY, parent int REFERENCES t)

BEGIN

INSERT INTO child VALUES (1, 9) RETURNING run('INSERT INTO t VALUES (9)')

INSERT INTO child VALUES (2, 8) RETURNING run('UPDATE child SET parent = 1')

INSERT INTO child VALUES (3, 8) RETURNING run('DELETE FROM child')

ROLLBACK

BEGIN

INSERT INTO child VALUES (1, 9) RETURNING run('UPDATE child SET id = id + 10')

ROLLBACK

BEGIN

INSERT INTO child VALUES (1, 3) RETURNING run('DELETE FROM t WHERE id = 3')

ROLLBACK

# A call may change the table at the other end of a foreign key.
BEGIN

INSERT INTO child VALUES (1, 3) RETURNING run('ALTER TABLE t ADD extra int')

ROLLBACK

BEGIN

DELETE FROM t WHERE id = 1 RETURNING run('TRUNCATE child')

ROLLBACK

# A cascade removes a row before a later key can object to it.
CREATE TABLE note (id int PRIMARY KEY, author int REFERENCES t ON DELETE CASCADE, editor int
  REFERENCES t)

CREATE TRIGGER audit BEFORE DELETE ON note FOR EACH ROW EXECUTE FUNCTION audit()

BEGIN

INSERT INTO note VALUES (1, 1, 1)

DELETE FROM t AS edited WHERE id = 1

ROLLBACK

# Rows may reference later rows of their statement. Cascades fire triggers at each level.
CREATE TABLE tree (id int PRIMARY KEY, parent int REFERENCES tree ON UPDATE CASCADE ON DELETE
  CASCADE)

CREATE TRIGGER audit BEFORE INSERT OR UPDATE OR DELETE ON tree FOR EACH ROW EXECUTE FUNCTION audit()

CREATE TRIGGER audit_statement AFTER UPDATE OR DELETE ON tree EXECUTE FUNCTION audit()

INSERT INTO tree VALUES (3, 2), (2, 1), (1, NULL)

DELETE FROM log RETURNING *

UPDATE tree SET id = id + 10

DELETE FROM log RETURNING *

DELETE FROM tree WHERE id = 11

DELETE FROM log RETURNING *

# A row that moves between partitions fires the triggers of both, also in a cascade.
CREATE TABLE part (id int NOT NULL, parent int REFERENCES t ON UPDATE CASCADE) PARTITION BY LIST
  (parent)

CREATE TABLE part_one PARTITION OF part FOR VALUES IN (1)

CREATE TABLE part_rest PARTITION OF part DEFAULT

INSERT INTO part VALUES (1, 1), (2, 2)

CREATE TRIGGER audit BEFORE INSERT OR UPDATE OR DELETE ON part FOR EACH ROW EXECUTE FUNCTION audit()

CREATE TRIGGER audit_after AFTER INSERT OR UPDATE OR DELETE ON part FOR EACH ROW EXECUTE FUNCTION
  audit()

UPDATE part SET parent = 3 - parent RETURNING *, same(parent)

DELETE FROM log RETURNING *

UPDATE t SET id = 7 WHERE id = 1

DELETE FROM log RETURNING *

TABLE part_rest

# Each action of MERGE fires its triggers.
MERGE INTO part USING (VALUES (1), (2), (3)) given (k) ON id = k WHEN MATCHED AND k = 1 THEN DELETE
  WHEN MATCHED THEN UPDATE SET parent = 3 WHEN NOT MATCHED THEN INSERT VALUES (k, 2)

DELETE FROM log RETURNING *

TABLE part

SET client_min_messages = warning

DROP SCHEMA pauses_writes CASCADE
