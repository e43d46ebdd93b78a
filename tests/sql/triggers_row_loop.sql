# BEFORE ROW triggers that read or write tables. Each sees the earlier rows of its statement.

CREATE SCHEMA triggers_row_loop

SET search_path = triggers_row_loop

CREATE TABLE customers (id int PRIMARY KEY, credit int NOT NULL)

CREATE TABLE invoices (id int PRIMARY KEY, customer int REFERENCES customers ON DELETE CASCADE, number int NOT NULL, total int)

CREATE TABLE archive (id int NOT NULL, total int)

INSERT INTO customers VALUES (1, 100), (2, 50)

CREATE FUNCTION number_invoice() RETURNS trigger LANGUAGE plpgsql AS $$
  BEGIN
    IF NEW.total = 0 THEN RETURN NULL; END IF;
    SELECT coalesce(max(number), 0) + 1 INTO NEW.number FROM invoices WHERE customer = NEW.customer;
    RETURN NEW;
  END $$

CREATE TRIGGER number BEFORE INSERT ON invoices FOR EACH ROW EXECUTE FUNCTION number_invoice()

INSERT INTO invoices (id, customer, total) VALUES (1, 1, 10), (2, 1, 20), (9, 1, 0), (3, 1, 30) RETURNING id, number

INSERT INTO invoices (id, customer, total) SELECT n, 2, n FROM generate_series(4, 5) n

INSERT INTO invoices (id, customer, total) VALUES (6, 1, 1), (7, 3, 1)

INSERT INTO invoices (id, customer, total) VALUES (6, 1, 1), (6, 1, 1)

CREATE FUNCTION charge() RETURNS trigger LANGUAGE plpgsql AS $$
  DECLARE rest int;
  BEGIN
    UPDATE customers SET credit = credit - (NEW.total - OLD.total) WHERE id = NEW.customer RETURNING credit INTO rest;
    IF rest < 0 THEN RAISE 'customer % has no credit', NEW.customer; END IF;
    RETURN NEW;
  END $$

CREATE TRIGGER charge BEFORE UPDATE OF total ON invoices FOR EACH ROW WHEN (NEW.total <> OLD.total) EXECUTE FUNCTION charge()

UPDATE invoices SET total = total + 5 RETURNING id, total

UPDATE invoices SET total = total + 40 WHERE customer = 1

UPDATE invoices i SET total = c.credit FROM customers c WHERE c.id = i.customer AND i.id = 4

INSERT INTO invoices (id, customer, total) VALUES (1, 1, 16), (6, 1, 1) ON CONFLICT (id) DO UPDATE SET total = excluded.total RETURNING *

WITH added AS (INSERT INTO invoices (id, customer, total) VALUES (7, 2, 7) RETURNING number) SELECT * FROM added

SELECT * FROM customers ORDER BY id

CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO archive VALUES (OLD.id, OLD.total); RETURN OLD; END $$

CREATE TRIGGER keep BEFORE DELETE ON invoices FOR EACH ROW EXECUTE FUNCTION keep()

DELETE FROM invoices WHERE id IN (SELECT max(id) FROM invoices GROUP BY customer) RETURNING id

DELETE FROM customers WHERE id = 2

SELECT * FROM archive ORDER BY id

# A soft delete, and a trigger that changes a row which its statement has yet to change.

CREATE OR REPLACE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN UPDATE invoices SET number = 0 WHERE id = OLD.id; RETURN NULL; END $$

DELETE FROM invoices WHERE id = 1

CREATE OR REPLACE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN UPDATE invoices SET number = 9 WHERE id <> OLD.id; RETURN OLD; END $$

DELETE FROM invoices

SELECT * FROM invoices ORDER BY id

SET client_min_messages = warning

DROP SCHEMA triggers_row_loop CASCADE

# A table without a primary key, with equal rows.

CREATE TABLE keyless (k int NOT NULL, n int, doc json)

CREATE TABLE keyless_log (k int NOT NULL, op text)

CREATE FUNCTION keyless_noted() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
  INSERT INTO keyless_log VALUES (OLD.k, TG_OP);
  IF OLD.k = 3 THEN RETURN NULL; ELSIF TG_OP = 'DELETE' THEN RETURN OLD; END IF;
  NEW.n := (SELECT count(*) FROM keyless_log WHERE k = OLD.k);
  RETURN NEW;
END $$

CREATE TRIGGER noted BEFORE UPDATE OR DELETE ON keyless FOR EACH ROW EXECUTE FUNCTION keyless_noted()

CREATE INDEX ON keyless (n)

INSERT INTO keyless VALUES (1, NULL, '{}'), (1, NULL, '{}'), (2, 0, NULL), (3, 0, NULL)

UPDATE keyless SET doc = '[]' RETURNING *

UPDATE keyless SET k = k + 10 FROM (VALUES (2), (2)) v (wanted) WHERE k = wanted RETURNING k, n, wanted

BEGIN

INSERT INTO keyless VALUES (4, 4)

DELETE FROM keyless RETURNING k

ROLLBACK

DELETE FROM keyless WHERE n = 2 AND k IN (SELECT k FROM keyless_log) RETURNING k

SELECT * FROM keyless

SELECT * FROM keyless_log

DROP TABLE keyless, keyless_log

DROP FUNCTION keyless_noted
