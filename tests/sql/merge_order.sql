# MERGE decides each row once, and acts on the rows in turn.
CREATE TABLE seats (id int PRIMARY KEY, holder text UNIQUE, turn serial)

MERGE INTO seats USING generate_series(1, 200) g ON id = g WHEN NOT MATCHED AND random() < 0.5 THEN INSERT VALUES (g, 'a' || g) WHEN NOT MATCHED THEN INSERT VALUES (g, 'b' || g)

MERGE INTO seats USING generate_series(1, 200) g ON id = g WHEN MATCHED AND random() < 0.5 THEN DELETE WHEN MATCHED THEN DELETE

MERGE INTO seats USING generate_series(1, 4) g ON false WHEN NOT MATCHED AND g % 2 = 0 THEN INSERT VALUES (g, 'even' || g) WHEN NOT MATCHED THEN INSERT VALUES (g, 'odd' || g)

TABLE seats

# A later row takes the value that an earlier one has freed.
MERGE INTO seats USING (VALUES (1, NULL), (2, 'odd1'), (5, 'even2')) s (id, holder) ON seats.id = s.id WHEN NOT MATCHED THEN INSERT VALUES (s.id, s.holder) WHEN MATCHED AND s.holder IS NOT NULL THEN UPDATE SET holder = s.holder WHEN MATCHED THEN DELETE

TABLE seats

CREATE TABLE tickets (seat int PRIMARY KEY REFERENCES seats ON DELETE CASCADE ON UPDATE CASCADE)

INSERT INTO tickets VALUES (2), (3), (4)

MERGE INTO seats USING (VALUES (2), (3), (9)) s (id) ON seats.id = s.id WHEN MATCHED AND s.id = 2 THEN DELETE WHEN MATCHED THEN UPDATE SET id = 30 WHEN NOT MATCHED THEN INSERT VALUES (2, 'again')

TABLE tickets

# The replica role neither checks foreign keys nor performs their actions.
SET session_replication_role = replica

DELETE FROM seats WHERE id = 4

INSERT INTO tickets VALUES (77)

WITH moved AS (UPDATE seats SET id = 31 WHERE id = 30 RETURNING id) TABLE moved

DO $$ BEGIN INSERT INTO tickets VALUES (78), (5); DELETE FROM seats WHERE id = 5; END $$

RESET session_replication_role

INSERT INTO tickets VALUES (79)

INSERT INTO tickets VALUES (2)

ALTER TABLE seats DISABLE TRIGGER ALL

DELETE FROM seats

ALTER TABLE seats ENABLE TRIGGER ALL

TABLE tickets

DROP TABLE tickets

# Partitions, with and without triggers.
CREATE TABLE halls (id int, floor int, n int, PRIMARY KEY (id, floor)) PARTITION BY LIST (floor)

CREATE TABLE halls_1 PARTITION OF halls FOR VALUES IN (1)

CREATE TABLE halls_2 PARTITION OF halls FOR VALUES IN (2)

INSERT INTO halls VALUES (1, 1, 0), (2, 2, 0), (3, 1, 0), (4, 2, 0)

MERGE INTO halls USING generate_series(1, 6) g ON id = g WHEN MATCHED AND g < 3 THEN UPDATE SET floor = 3 - floor, n = g WHEN MATCHED AND g = 3 THEN DELETE WHEN MATCHED THEN DO NOTHING WHEN NOT MATCHED THEN INSERT VALUES (g, g - 4, (SELECT count(*) FROM halls WHERE id < g))

SELECT tableoid::regclass::text, * FROM halls

SELECT id FROM halls ORDER BY id DESC LIMIT 2 FOR UPDATE SKIP LOCKED

SELECT a.id, b.id FROM halls a JOIN halls b ON b.id = a.id + 1 AND b.floor = 1 FOR UPDATE

CREATE FUNCTION halls_note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE NOTICE '% % % % % %', TG_TABLE_NAME, TG_WHEN, TG_OP, OLD, NEW, (SELECT count(*) FROM halls); IF TG_OP = 'DELETE' THEN RETURN OLD; END IF; RETURN NEW; END $$

CREATE TRIGGER each_row BEFORE INSERT OR UPDATE OR DELETE ON halls FOR EACH ROW EXECUTE FUNCTION halls_note()

CREATE TRIGGER first BEFORE INSERT OR UPDATE OR DELETE ON halls EXECUTE FUNCTION halls_note()

CREATE TRIGGER last AFTER INSERT OR UPDATE OR DELETE ON halls EXECUTE FUNCTION halls_note()

MERGE INTO halls USING (VALUES (2), (4), (7)) s (g) ON id = g WHEN MATCHED AND g = 4 THEN DELETE WHEN NOT MATCHED THEN INSERT VALUES (g, 1) WHEN MATCHED THEN UPDATE SET floor = 2

MERGE INTO halls USING (VALUES (2), (2)) s (g) ON id = g WHEN MATCHED THEN UPDATE SET n = 9

SELECT tableoid::regclass::text, * FROM halls

DROP TABLE halls

DROP FUNCTION halls_note

# The privilege and the policies of SELECT apply once the target is read.
INSERT INTO seats VALUES (1, 'seen'), (2, 'hidden')

CREATE ROLE usher

GRANT UPDATE ON seats TO usher

ALTER TABLE seats ENABLE ROW LEVEL SECURITY

CREATE POLICY sees ON seats FOR SELECT USING (id = 1)

CREATE POLICY changes ON seats FOR UPDATE USING (true)

SET ROLE usher

MERGE INTO seats USING (SELECT 1) s ON true WHEN MATCHED THEN DO NOTHING

MERGE INTO seats USING (SELECT 1) s ON true WHEN MATCHED THEN UPDATE SET turn = 1

RESET ROLE

GRANT SELECT ON seats TO usher

SET ROLE usher

MERGE INTO seats USING (SELECT 1) s ON true WHEN MATCHED THEN UPDATE SET turn = turn + 1

RESET ROLE

DROP TABLE seats

DROP ROLE usher
