# All parts of a statement, and its stable functions, see the rows as they were when it began.

CREATE SCHEMA one_view

SET search_path = one_view

CREATE TABLE item (id int PRIMARY KEY, v int)

CREATE INDEX ON item (v)

CREATE TABLE part (id int PRIMARY KEY, item int REFERENCES item ON DELETE CASCADE)

CREATE TABLE log (n int)

INSERT INTO item SELECT g, g * 10 FROM generate_series(1, 5) g

CREATE FUNCTION logged(n bigint) RETURNS bigint LANGUAGE sql AS 'INSERT INTO log VALUES (0); SELECT n'

CREATE FUNCTION total(n int) RETURNS bigint STABLE LANGUAGE plpgsql AS $$ DECLARE s bigint; BEGIN SELECT sum(v) INTO s FROM item; RETURN s; END $$

CREATE FUNCTION value_of(n int) RETURNS int STABLE LANGUAGE plpgsql AS $$ DECLARE s int; BEGIN SELECT v INTO s FROM item WHERE id = n; RETURN s; END $$

CREATE FUNCTION nested_total(n int) RETURNS bigint STABLE LANGUAGE sql AS 'SELECT sum(value_of(id)) FROM item'

CREATE FUNCTION fresh_total(n int) RETURNS bigint LANGUAGE plpgsql AS $$ BEGIN RETURN total(n); END $$

CREATE FUNCTION bump(n int) RETURNS int LANGUAGE sql AS 'UPDATE item SET v = v + 1 WHERE id = n RETURNING v'

CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO log VALUES (0); RETURN coalesce(NEW, OLD); END $$

# Subqueries beside volatile calls.

BEGIN

DELETE FROM item WHERE logged(id) IN (SELECT id FROM item ORDER BY id LIMIT 2)

SELECT * FROM item ORDER BY id

UPDATE item SET v = logged((SELECT sum(v) FROM item o WHERE o.id <= item.id))

SELECT * FROM item ORDER BY id

UPDATE item SET v = logged(v + 1) RETURNING id, v, (SELECT v FROM item o WHERE o.id = item.id), (SELECT max(v) FROM item)

INSERT INTO item VALUES (logged(8), (SELECT count(*) FROM item)), (9, logged((SELECT count(*) FROM item))) RETURNING v, (SELECT count(*) FROM item)

SELECT count(DISTINCT r) FROM (SELECT logged(0) + (SELECT random()) r FROM item) s

ROLLBACK

# Stable functions share the view, and volatile ones take their own.

BEGIN

SELECT bump(1), total(1), value_of(1), nested_total(1), fresh_total(1)

SELECT bump(1), total(1), value_of(1), nested_total(1), fresh_total(1)

UPDATE item SET v = logged(total(id)) RETURNING id, v, value_of(id)

DELETE FROM item RETURNING id, total(id)

ROLLBACK

BEGIN

SET TRANSACTION ISOLATION LEVEL SERIALIZABLE

SELECT bump(1), total(1), fresh_total(1)

UPDATE item SET v = logged(total(id))

SELECT * FROM item ORDER BY id

ROLLBACK

BEGIN

CREATE FUNCTION tell() RETURNS trigger STABLE LANGUAGE plpgsql AS $$ BEGIN RAISE NOTICE '%', (SELECT sum(v) FROM item); RETURN NEW; END $$

CREATE TRIGGER tell AFTER UPDATE ON item FOR EACH ROW WHEN (total(NEW.id) = 150) EXECUTE FUNCTION tell()

UPDATE item SET v = 0 WHERE id < 3

ROLLBACK

# The writes of statement triggers are hidden from scans, but not from keys.

BEGIN

CREATE FUNCTION act() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO item VALUES (9, 90); INSERT INTO part VALUES (1, 1); RETURN coalesce(NEW, OLD); END $$

CREATE TRIGGER act BEFORE DELETE ON item EXECUTE FUNCTION act()

DELETE FROM item

SELECT * FROM item ORDER BY id

TABLE part

ROLLBACK

BEGIN

CREATE FUNCTION act() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO item VALUES (9, 90); RETURN coalesce(NEW, OLD); END $$

CREATE TRIGGER act BEFORE INSERT ON part EXECUTE FUNCTION act()

INSERT INTO part SELECT id, 9 FROM item

ROLLBACK

BEGIN

CREATE FUNCTION act() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO item VALUES (9, 90); RETURN coalesce(NEW, OLD); END $$

CREATE TRIGGER act BEFORE UPDATE ON item EXECUTE FUNCTION act()

UPDATE item SET id = 9 WHERE v = 10

ROLLBACK

BEGIN

CREATE FUNCTION act() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN UPDATE item SET v = 0 WHERE id = 1; RETURN coalesce(NEW, OLD); END $$

CREATE TRIGGER act BEFORE DELETE ON item EXECUTE FUNCTION act()

DELETE FROM item WHERE v = 0

UPDATE item SET v = 10 WHERE id = 1

DELETE FROM item WHERE v = 10

ROLLBACK

BEGIN

CREATE FUNCTION act() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN DELETE FROM item WHERE id = 1; RETURN coalesce(NEW, OLD); END $$

CREATE TRIGGER act BEFORE UPDATE ON item EXECUTE FUNCTION act()

UPDATE item SET v = logged(v)

ROLLBACK

# Writes in WITH.

BEGIN

CREATE TRIGGER note BEFORE INSERT OR UPDATE OR DELETE ON item FOR EACH ROW EXECUTE FUNCTION note()

WITH u AS (UPDATE item SET v = 0 RETURNING id) SELECT id, v FROM item JOIN u USING (id) ORDER BY id

WITH u AS (UPDATE item SET v = 1 WHERE id < 3 RETURNING id) UPDATE item SET v = 2 WHERE (SELECT count(*) FROM u) > 0

SELECT * FROM item ORDER BY id

WITH i AS (INSERT INTO item VALUES (7, 70) RETURNING id) INSERT INTO part SELECT item.id, i.id FROM item, i

WITH d AS (DELETE FROM item WHERE id = 1 RETURNING id) INSERT INTO item SELECT id, (SELECT count(*) FROM item) FROM d

SELECT * FROM item ORDER BY id

ROLLBACK

BEGIN

WITH u AS (UPDATE item SET v = logged(1) WHERE id < 3 RETURNING id) DELETE FROM item WHERE (SELECT count(*) FROM u) > 0

SELECT * FROM item ORDER BY id

ROLLBACK

BEGIN

WITH u AS (UPDATE item SET v = v WHERE id = logged(1) RETURNING id) DELETE FROM item WHERE EXISTS (TABLE u) AND id < 3

WITH d AS (DELETE FROM item WHERE id = 3) UPDATE item SET v = logged(2)

WITH b AS MATERIALIZED (SELECT bump(4)) SELECT item.* FROM b, item ORDER BY id FOR UPDATE OF item

WITH i AS (INSERT INTO item VALUES (7, logged(0)) RETURNING id) INSERT INTO item SELECT i.id, 0 FROM i, item o WHERE o.id = 1 ON CONFLICT (id) DO UPDATE SET v = 9

ROLLBACK

# Upserts find the newest row, and their subqueries read the view.

CREATE TABLE mail (id int, address text, folded text GENERATED ALWAYS AS (lower(address)) STORED UNIQUE, n int)

CREATE TRIGGER note BEFORE INSERT OR UPDATE OR DELETE ON mail FOR EACH ROW EXECUTE FUNCTION note()

INSERT INTO mail (id, address, n) VALUES (1, 'a', 1), (2, 'b', 2)

SET statement_timeout = '30s'

INSERT INTO mail (id, address, n) VALUES (3, 'c', 4), (4, 'A', 0), (5, 'B', 0) ON CONFLICT (folded) DO UPDATE SET address = excluded.address, n = (SELECT sum(n) + mail.n FROM mail o) WHERE mail.folded = excluded.folded RETURNING *

INSERT INTO mail (id, address) VALUES (6, 'd'), (7, 'D') ON CONFLICT (folded) DO UPDATE SET n = 0

INSERT INTO mail (id, address) VALUES (6, 'a') ON CONFLICT (folded) DO UPDATE SET n = 0 WHERE excluded.folded IS NULL

RESET statement_timeout

# A trigger must not change a later row of its statement, in any kind of table.

CREATE TABLE tree (id int PRIMARY KEY, parent int REFERENCES tree ON DELETE CASCADE, v int)

INSERT INTO tree VALUES (1, NULL, 0), (2, 1, 0), (3, 2, 0)

BEGIN

CREATE FUNCTION act() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN UPDATE tree SET v = v + 1; RETURN coalesce(NEW, OLD); END $$

CREATE TRIGGER act BEFORE DELETE ON tree FOR EACH ROW EXECUTE FUNCTION act()

DELETE FROM tree

ROLLBACK

BEGIN

UPDATE tree SET v = logged(id)

DO $$ BEGIN DELETE FROM tree WHERE logged(id) > 0; END $$

TABLE tree

ROLLBACK

CREATE TABLE parted (id int PRIMARY KEY, v int) PARTITION BY RANGE (id)

CREATE TABLE low PARTITION OF parted FOR VALUES FROM (0) TO (10)

CREATE TABLE high PARTITION OF parted FOR VALUES FROM (10) TO (20)

INSERT INTO parted VALUES (1, 0), (12, 0)

UPDATE parted SET id = 20 - id, v = logged(id) RETURNING *

BEGIN

CREATE FUNCTION act() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN UPDATE parted SET v = v + 1; RETURN coalesce(NEW, OLD); END $$

CREATE TRIGGER act BEFORE DELETE ON parted FOR EACH ROW EXECUTE FUNCTION act()

DELETE FROM parted

ROLLBACK

RESET search_path

SET client_min_messages = warning

DROP SCHEMA one_view CASCADE
