# AFTER ROW triggers. They fire once the statement has written all its rows.

CREATE SCHEMA triggers_after

SET search_path = triggers_after

CREATE TABLE orders (id int PRIMARY KEY, state text NOT NULL DEFAULT 'new', total int NOT NULL DEFAULT 0 CHECK (total < 100))

CREATE TABLE lines (id int PRIMARY KEY, "order" int REFERENCES orders ON DELETE CASCADE ON UPDATE SET NULL, price int)

CREATE TABLE audit (entry text NOT NULL, old jsonb, new jsonb)

CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS $$
  BEGIN INSERT INTO audit VALUES (TG_OP || ' ' || TG_TABLE_NAME, to_jsonb(OLD), row_to_json(NEW)); RETURN NULL; END $$

CREATE TRIGGER audit AFTER INSERT OR UPDATE OR DELETE ON orders FOR EACH ROW EXECUTE FUNCTION audit()

INSERT INTO orders VALUES (1)

INSERT INTO orders SELECT generate_series(2, 4) RETURNING id

UPDATE orders SET state = 'paid' WHERE id = 1 RETURNING state

UPDATE orders SET state = state WHERE id > 2

DELETE FROM orders WHERE id = 4

DELETE FROM orders WHERE id = 4

INSERT INTO orders VALUES (5), (1)

WITH seen AS (DELETE FROM audit RETURNING *) SELECT * FROM seen

INSERT INTO orders VALUES (3, 'again'), (4, 'again') ON CONFLICT (id) DO UPDATE SET state = excluded.state

INSERT INTO orders VALUES (3), (5) ON CONFLICT DO NOTHING

WITH gone AS (DELETE FROM orders WHERE id = 5 RETURNING id), added AS (INSERT INTO orders SELECT id + 1 FROM gone RETURNING id)
  SELECT id, (SELECT count(*) FROM audit) FROM added

WITH next AS (SELECT id FROM orders WHERE state = 'new' ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED)
  UPDATE orders SET state = 'taken' FROM next WHERE orders.id = next.id

BEGIN

SAVEPOINT s

DELETE FROM orders

ROLLBACK TO s

UPDATE orders SET id = 7 WHERE id = 6

WITH seen AS (DELETE FROM audit RETURNING *) SELECT * FROM seen

COMMIT

# A trigger keeps a sum, and its write fires another trigger. An error there undoes the statement.

CREATE FUNCTION sum_lines() RETURNS trigger LANGUAGE plpgsql AS $$
  BEGIN UPDATE orders SET total = (SELECT sum(price) FROM lines WHERE "order" = NEW."order") WHERE id = NEW."order"; RETURN NEW; END $$

CREATE TRIGGER sum AFTER INSERT OR UPDATE OF price ON lines FOR EACH ROW WHEN (NEW.price > 0) EXECUTE FUNCTION sum_lines()

INSERT INTO lines VALUES (1, 1, 10), (2, 1, 20), (3, 2, 0), (4, 3, 5)

UPDATE lines SET price = 95 WHERE id = 1

UPDATE lines SET "order" = 2 WHERE id = 4

INSERT INTO lines VALUES (5, 99, 1)

WITH seen AS (DELETE FROM audit RETURNING *) SELECT * FROM seen

# Foreign key actions fire the triggers of each child once.

CREATE TRIGGER audit AFTER UPDATE OR DELETE ON lines FOR EACH ROW EXECUTE FUNCTION audit()

DELETE FROM orders WHERE id = 1

UPDATE orders SET id = 20 WHERE id = 2

WITH seen AS (DELETE FROM audit RETURNING *) SELECT * FROM seen

# Rewrites and TRUNCATE fire no row trigger.

ALTER TABLE orders ALTER COLUMN state TYPE varchar(9) USING upper(state), ADD COLUMN note text DEFAULT 'n'

TRUNCATE lines

DELETE FROM orders WHERE id = 3

SELECT * FROM audit

CREATE FUNCTION chain() RETURNS trigger LANGUAGE plpgsql AS $$
  BEGIN
    RAISE NOTICE '% at depth %', NEW.id, pg_trigger_depth();
    IF NEW.id < 33 THEN EXECUTE format('INSERT INTO %I (id) VALUES (($1).id + 1)', TG_TABLE_NAME) USING NEW; END IF;
    RETURN NULL;
  END $$

CREATE TRIGGER chain AFTER INSERT ON lines FOR EACH ROW EXECUTE FUNCTION chain()

INSERT INTO lines VALUES (31)

SET client_min_messages = warning

DROP SCHEMA triggers_after CASCADE
