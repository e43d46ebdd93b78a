# Statement triggers, their order among row triggers, and transition tables.

CREATE SCHEMA triggers_statement

SET search_path = triggers_statement

CREATE TABLE stock (id int PRIMARY KEY, amount int)

CREATE TABLE holds (id int PRIMARY KEY, item int REFERENCES stock ON DELETE CASCADE)

CREATE FUNCTION announce() RETURNS trigger LANGUAGE plpgsql AS $$
  BEGIN RAISE NOTICE '% % % % sees %', TG_WHEN, TG_LEVEL, TG_OP, TG_TABLE_NAME, (SELECT count(*) FROM stock); RETURN NULL; END $$

CREATE TRIGGER before BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON stock EXECUTE FUNCTION announce()

CREATE TRIGGER after AFTER INSERT OR UPDATE OF amount OR DELETE OR TRUNCATE ON stock FOR EACH STATEMENT EXECUTE FUNCTION announce()

CREATE TRIGGER each AFTER INSERT ON stock FOR EACH ROW EXECUTE FUNCTION announce()

INSERT INTO stock VALUES (1, 10), (2, 20)

UPDATE stock SET amount = 0 WHERE false

UPDATE stock SET id = id WHERE id = 1

INSERT INTO stock VALUES (2, 1), (3, 30) ON CONFLICT (id) DO UPDATE SET amount = 21

DELETE FROM stock WHERE id = 9

TRUNCATE stock, holds

DROP TRIGGER before ON stock

DROP TRIGGER after ON stock

DROP TRIGGER each ON stock

CREATE FUNCTION list() RETURNS trigger LANGUAGE plpgsql AS $$
  BEGIN
    IF TG_OP = 'INSERT' THEN RAISE NOTICE 'added %', (SELECT jsonb_agg(added ORDER BY id) FROM added);
    ELSIF TG_OP = 'DELETE' THEN RAISE NOTICE 'removed % from %', (SELECT array_agg(id ORDER BY id) FROM removed), TG_TABLE_NAME;
    ELSE RAISE NOTICE 'changed by %', (SELECT sum(a.amount - r.amount) FROM added a JOIN removed r USING (id));
    END IF;
    RETURN NULL;
  END $$

CREATE TRIGGER inserted AFTER INSERT ON stock REFERENCING NEW TABLE AS added EXECUTE FUNCTION list()

CREATE TRIGGER updated AFTER UPDATE ON stock REFERENCING OLD TABLE AS removed NEW TABLE AS added EXECUTE FUNCTION list()

CREATE TRIGGER deleted AFTER DELETE ON holds REFERENCING OLD TABLE AS removed EXECUTE FUNCTION list()

INSERT INTO stock SELECT n, n FROM generate_series(1, 3) n

UPDATE stock SET amount = amount * 2

UPDATE stock SET amount = 0 WHERE id = 9

INSERT INTO stock VALUES (3, 0), (4, 4) ON CONFLICT (id) DO UPDATE SET amount = 100

INSERT INTO holds VALUES (1, 1), (2, 1), (3, 2), (4, 3)

DELETE FROM stock WHERE id < 3

CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE '% is append-only', TG_TABLE_NAME; END $$

CREATE TRIGGER refuse BEFORE DELETE OR TRUNCATE ON holds EXECUTE FUNCTION refuse()

DELETE FROM holds

TRUNCATE stock, holds

SELECT * FROM holds

SET client_min_messages = warning

DROP SCHEMA triggers_statement CASCADE
