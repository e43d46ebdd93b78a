# Foreign keys under reused keys, disabled triggers, and inheritance by partitions.

CREATE TABLE chain (id int PRIMARY KEY, next int REFERENCES chain ON UPDATE CASCADE ON DELETE CASCADE)

INSERT INTO chain VALUES (1, 1)

# A new row takes the key of one that has moved.

MERGE INTO chain USING (VALUES (1), (2)) v (n) ON id = n WHEN MATCHED THEN UPDATE SET id = 5, next = NULL WHEN NOT MATCHED THEN INSERT VALUES (1, 99)

MERGE INTO chain USING (VALUES (1), (2)) v (n) ON id = n WHEN MATCHED THEN UPDATE SET id = 5, next = NULL WHEN NOT MATCHED THEN INSERT VALUES (1, 1)

TABLE chain

WITH moved AS (UPDATE chain SET id = 6 WHERE id = 5 RETURNING id) INSERT INTO chain SELECT 5, 99 FROM moved

# Each side of a key is disabled with its own table.

CREATE TABLE link (id int PRIMARY KEY, chain int REFERENCES chain ON DELETE CASCADE INITIALLY DEFERRED)

INSERT INTO chain VALUES (7, NULL), (8, NULL)

BEGIN

ALTER TABLE link DISABLE TRIGGER ALL

INSERT INTO link VALUES (1, 7), (2, 8), (3, 99)

ALTER TABLE link ENABLE TRIGGER ALL

COMMIT

ALTER TABLE link DISABLE TRIGGER ALL

DELETE FROM chain WHERE id = 7

ALTER TABLE link ENABLE TRIGGER ALL

ALTER TABLE chain DISABLE TRIGGER ALL

DISCARD ALL

DELETE FROM chain WHERE id = 8

BEGIN

INSERT INTO link VALUES (4, 8)

COMMIT

ALTER TABLE chain ENABLE TRIGGER ALL

TABLE link

# A partition's key is matched by its definition.

CREATE TABLE piece (id int, chain int CONSTRAINT held REFERENCES chain) PARTITION BY LIST (id)

CREATE TABLE piece_1 PARTITION OF piece FOR VALUES IN (1)

ALTER TABLE piece RENAME CONSTRAINT held TO kept

CREATE TABLE piece_2 (id int, chain int CONSTRAINT own REFERENCES chain)

ALTER TABLE piece ATTACH PARTITION piece_2 FOR VALUES IN (2)

ALTER TABLE piece_2 RENAME CONSTRAINT own TO mine

ALTER TABLE piece_2 DROP CONSTRAINT mine

ALTER TABLE piece ALTER CONSTRAINT kept DEFERRABLE

SELECT conrelid::regclass::text, conname, conislocal, condeferrable FROM pg_constraint WHERE conrelid::regclass::text LIKE 'piece%'

BEGIN

SET CONSTRAINTS kept DEFERRED

INSERT INTO piece VALUES (2, 99)

COMMIT

ALTER TABLE piece DISABLE TRIGGER ALL

INSERT INTO piece VALUES (1, 99)

ALTER TABLE piece DROP CONSTRAINT kept

SELECT conname FROM pg_constraint WHERE conrelid::regclass::text LIKE 'piece%'

# A trigger is never matched.

CREATE FUNCTION pass() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END'

CREATE TRIGGER passing AFTER INSERT ON piece FOR EACH ROW EXECUTE FUNCTION pass()

CREATE TABLE piece_3 (id int, chain int)

CREATE TRIGGER passing AFTER INSERT ON piece_3 FOR EACH ROW EXECUTE FUNCTION pass()

ALTER TABLE piece ATTACH PARTITION piece_3 FOR VALUES IN (3)

DROP TABLE piece_3, piece, link, chain

DROP FUNCTION pass
