# INSERT, UPDATE and DELETE through views.
CREATE TABLE goods (id int PRIMARY KEY, gone int, name text NOT NULL DEFAULT 'new', price int, tags int[], doubled int GENERATED ALWAYS AS (price * 2) STORED)

ALTER TABLE goods DROP gone

CREATE TABLE offers (id int PRIMARY KEY, price int)

INSERT INTO offers VALUES (1, 10), (2, 20), (3, 500)

CREATE VIEW cheap AS SELECT price AS cost, id AS code, upper(name) AS loud, tags, (SELECT count(*) FROM offers o WHERE o.price <= goods.price) AS beaten, doubled FROM goods WHERE price < 100 ORDER BY name

INSERT INTO cheap VALUES (10, 1), (20, 2), (300, 3) RETURNING *

INSERT INTO cheap (code, cost) SELECT 4, 40 RETURNING cheap.loud, to_json(cheap)

INSERT INTO cheap VALUES (10, 5, 'X')

INSERT INTO cheap (code, loud) VALUES (5, 'X')

INSERT INTO cheap (code, name) VALUES (5, 'x')

INSERT INTO cheap (code, doubled) VALUES (5, 1)

UPDATE cheap SET loud = 'X'

UPDATE cheap SET cost = cost + 10, tags[2] = code WHERE beaten = 1 RETURNING *

UPDATE public.cheap SET cost = o.price + 1 FROM offers o WHERE o.id = public.cheap.code RETURNING code, o.price

UPDATE cheap c SET cost = 0 WHERE c.code = 3

INSERT INTO cheap AS c VALUES (25, 1), (5, 5) ON CONFLICT (code) DO UPDATE SET cost = c.cost + excluded.cost + excluded.beaten WHERE c.loud = excluded.loud RETURNING *

WITH gone AS (DELETE FROM cheap WHERE code > 2 RETURNING code, cost) INSERT INTO cheap SELECT cost, code + 10 FROM gone

ALTER TABLE goods RENAME price TO amount

DELETE FROM cheap USING offers WHERE offers.id = code AND price = 20 RETURNING cheap.*

TABLE goods

# Check options apply to the row that is written, after its triggers.
CREATE VIEW positive AS SELECT code, cost FROM cheap WHERE cost > 0 WITH LOCAL CHECK OPTION

CREATE VIEW even AS SELECT * FROM positive WHERE cost % 2 = 0 WITH CHECK OPTION

CREATE VIEW offered WITH (check_option = local) AS SELECT * FROM goods WHERE amount IN (SELECT price FROM offers)

INSERT INTO positive VALUES (20, 200)

INSERT INTO positive VALUES (21, 1), (22, -1)

INSERT INTO positive VALUES (21, NULL)

INSERT INTO even VALUES (21, 201)

INSERT INTO even VALUES (21, 3)

INSERT INTO even VALUES (1, 3)

INSERT INTO even VALUES (1, 3) ON CONFLICT DO NOTHING

INSERT INTO even VALUES (1, 3) ON CONFLICT (code) DO UPDATE SET cost = 4

INSERT INTO even VALUES (1, 2) ON CONFLICT (code) DO UPDATE SET cost = 5

UPDATE even SET cost = 7 WHERE code = 1

INSERT INTO offered (id, amount) VALUES (30, 10)

UPDATE offered SET amount = 11

UPDATE offered SET amount = 20 RETURNING id

ALTER VIEW offered RESET (check_option)

UPDATE offered SET amount = 11

ALTER VIEW offered SET (check_option = sideways)

CREATE FUNCTION goods_negate() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM FROM offers; NEW.amount := -NEW.amount; RETURN NEW; END $$

CREATE TRIGGER negate BEFORE INSERT ON goods FOR EACH ROW EXECUTE FUNCTION goods_negate()

INSERT INTO positive VALUES (40, 1)

INSERT INTO positive VALUES (40, -1), (41, -2) RETURNING *

DROP FUNCTION goods_negate CASCADE

# Views that are not updatable.
CREATE VIEW counted AS SELECT count(*) FROM goods

CREATE VIEW paired AS SELECT g.id, g.name, o.price FROM goods g JOIN offers o USING (id)

CREATE VIEW computed AS SELECT id + 1 AS next FROM goods

CREATE VIEW dear AS SELECT price, id FROM paired WHERE price > 100 WITH CHECK OPTION

DELETE FROM counted

UPDATE paired SET price = 1

INSERT INTO dear VALUES (1, 1)

DELETE FROM computed WHERE next = 42

CREATE VIEW limited AS SELECT * FROM goods LIMIT 1 WITH CHECK OPTION

ALTER VIEW counted SET (check_option = local)

# INSTEAD OF triggers.
CREATE TABLE pairings (id serial PRIMARY KEY, what text)

CREATE FUNCTION pair() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO pairings (what) VALUES (concat_ws(' ', TG_TABLE_NAME, TG_WHEN, TG_LEVEL, TG_OP, OLD::text, NEW::text)); IF TG_LEVEL = 'STATEMENT' OR NEW.price = 0 THEN RETURN NULL; END IF; DELETE FROM goods WHERE id = OLD.id; DELETE FROM offers WHERE id = OLD.id; IF TG_OP = 'DELETE' THEN RETURN OLD; END IF; NEW.name := coalesce(NEW.name, 'paired'); INSERT INTO goods VALUES (NEW.id, NEW.name); INSERT INTO offers VALUES (NEW.id, NEW.price); RETURN NEW; END $$

CREATE TRIGGER wrong INSTEAD OF INSERT ON paired EXECUTE FUNCTION pair()

CREATE TRIGGER wrong INSTEAD OF UPDATE OF price ON paired FOR EACH ROW EXECUTE FUNCTION pair()

CREATE TRIGGER wrong INSTEAD OF UPDATE ON paired FOR EACH ROW WHEN (true) EXECUTE FUNCTION pair()

CREATE TRIGGER pair INSTEAD OF INSERT OR UPDATE OR DELETE ON paired FOR EACH ROW EXECUTE FUNCTION pair()

CREATE TRIGGER first BEFORE INSERT OR DELETE ON paired EXECUTE FUNCTION pair()

CREATE TRIGGER last AFTER UPDATE ON paired EXECUTE FUNCTION pair()

INSERT INTO paired VALUES (50, 'one', 5)

INSERT INTO paired (id, price) VALUES (51, 0), (52, 7) RETURNING *

UPDATE paired SET price = price + 1, name = NULL WHERE id = 50 RETURNING *, (SELECT paired.price + 1)

UPDATE paired p SET price = v.price FROM (VALUES (52, 9)) v (id, price) WHERE v.id = p.id RETURNING v.*, p.*

WITH gone AS (DELETE FROM paired WHERE price = 9 RETURNING *) SELECT name FROM gone

INSERT INTO dear VALUES (200, 60) RETURNING *

INSERT INTO dear VALUES (2, 61)

UPDATE dear SET price = price + 1 WHERE id >= 50 RETURNING *

CREATE OR REPLACE VIEW paired AS SELECT g.id, g.name, o.price, g.amount FROM goods g JOIN offers o USING (id)

DELETE FROM dear WHERE id = 60

SET session_replication_role = replica

INSERT INTO paired VALUES (70, 'unwritten', 1)

RESET session_replication_role

TABLE paired

SELECT what FROM pairings ORDER BY id

SELECT pg_get_triggerdef(oid), tgtype FROM pg_trigger WHERE tgrelid = 'paired'::regclass

SELECT table_name, check_option, is_updatable, is_insertable_into, is_trigger_updatable, is_trigger_deletable, is_trigger_insertable_into, pg_relation_is_updatable(table_name::text::regclass, true) FROM information_schema.views WHERE table_name IN ('cheap', 'positive', 'even', 'counted', 'paired', 'computed', 'dear')

SELECT table_name, column_name, is_updatable FROM information_schema.columns WHERE table_name IN ('cheap', 'paired', 'offers')

DROP TRIGGER first ON paired

DROP TRIGGER last ON paired

DROP FUNCTION pair

DROP FUNCTION pair CASCADE

DELETE FROM paired

# A barrier keeps a role's functions from hidden rows, and its writes need rights on the view alone.
CREATE FUNCTION goods_leak(n int) RETURNS bool STABLE COST 0.001 LANGUAGE plpgsql AS $$ BEGIN RAISE NOTICE 'saw %', n; RETURN true; END $$

CREATE VIEW guarded WITH (security_barrier) AS SELECT id, amount FROM goods WHERE id IN (SELECT id FROM offers WHERE price = 10) WITH CHECK OPTION

CREATE ROLE view_writer

GRANT UPDATE, INSERT ON guarded TO view_writer

SET ROLE view_writer

UPDATE guarded SET amount = 8

UPDATE guarded SET amount = amount + 1

DELETE FROM guarded

DO $$ DECLARE detail text; BEGIN INSERT INTO guarded VALUES (80, 1); EXCEPTION WHEN with_check_option_violation THEN GET STACKED DIAGNOSTICS detail = PG_EXCEPTION_DETAIL; RAISE NOTICE 'shows the name: %', detail ~ 'new'; END $$

RESET ROLE

GRANT SELECT, DELETE ON guarded TO view_writer

SET ROLE view_writer

SELECT * FROM guarded WHERE goods_leak(id) AND 1 / (id - 3) = 0

UPDATE guarded SET amount = 9 WHERE goods_leak(id) AND 1 / (id - 3) = 0

DELETE FROM guarded WHERE NOT goods_leak(id)

RESET ROLE

ALTER VIEW guarded SET (security_invoker)

SET ROLE view_writer

UPDATE guarded SET amount = 8

RESET ROLE

TABLE goods

DROP VIEW guarded, dear, computed, paired, counted, offered, even, positive, cheap

DROP ROLE view_writer

DROP FUNCTION goods_leak

# Rows may move between partitions.
CREATE TABLE shelves (id int, level int, PRIMARY KEY (id, level)) PARTITION BY RANGE (level)

CREATE TABLE shelves_low PARTITION OF shelves FOR VALUES FROM (0) TO (5)

CREATE TABLE shelves_high PARTITION OF shelves FOR VALUES FROM (5) TO (20)

CREATE VIEW reachable AS SELECT level, id FROM shelves WHERE level < 10 WITH CHECK OPTION

INSERT INTO reachable VALUES (1, 1), (6, 2)

INSERT INTO reachable VALUES (1, 3), (16, 4)

UPDATE reachable SET level = 7 - level RETURNING *

UPDATE reachable SET level = 12 WHERE id = 2

TABLE shelves_high

DROP VIEW reachable
