# BEFORE ROW triggers that use no table, which run without the session.

CREATE TABLE stock (id int PRIMARY KEY, gone int, n int CHECK (n < 100), code varchar(5) UNIQUE, twice int GENERATED ALWAYS AS (n * 2) STORED)

ALTER TABLE stock DROP gone

CREATE FUNCTION guard() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN IF NEW.n < 0 THEN RAISE '% of %: % to %', TG_OP, TG_ARGV[0], OLD.n, NEW.n USING ERRCODE = '22023', DETAIL = NEW::text; END IF; IF NEW.n = 13 OR TG_OP = 'DELETE' AND OLD.n = 7 THEN RETURN NULL; ELSIF NEW.n = 14 THEN RETURN OLD; END IF; IF NEW.n IS DISTINCT FROM 15 THEN RETURN coalesce(NEW, OLD); END IF; END $$

CREATE FUNCTION label() RETURNS trigger LANGUAGE plpgsql AS $$ DECLARE letters text := ''; BEGIN FOR i IN 1..NEW.id % 10 LOOP letters := letters || 'x'; END LOOP; BEGIN NEW.code := letters; EXCEPTION WHEN string_data_right_truncation THEN NEW.code := NEW.id; NEW.id := NEW.id + 100; END; RETURN NEW; END $$

CREATE TRIGGER guard BEFORE INSERT OR UPDATE OR DELETE ON stock FOR EACH ROW EXECUTE FUNCTION guard('stock')

CREATE TRIGGER label BEFORE INSERT OR UPDATE ON stock FOR EACH ROW WHEN (NEW.code IS NULL) EXECUTE FUNCTION label()

INSERT INTO stock VALUES (1, 1) RETURNING *

INSERT INTO stock VALUES (2, 7, 'own'), (3, 13, NULL), (4, 14, NULL), (6, 6, NULL) RETURNING *

INSERT INTO stock VALUES (3, 13)

INSERT INTO stock VALUES (3, -1)

INSERT INTO stock VALUES (3, 15)

INSERT INTO stock VALUES (3, 100), (4, -1)

INSERT INTO stock VALUES (11, 1)

INSERT INTO stock SELECT k, k + 5, k FROM generate_series(7, 9) k RETURNING *

UPDATE stock SET n = -n WHERE id = 1

UPDATE stock SET n = n + 7 RETURNING *

UPDATE stock SET code = NULL WHERE id = 7 RETURNING *

SELECT id FROM stock WHERE code = '7'

INSERT INTO stock VALUES (1, 5, 'a'), (2, 1, 'b'), (3, 3, NULL) ON CONFLICT (id) DO UPDATE SET n = stock.n + excluded.n RETURNING *

MERGE INTO stock USING (VALUES (1, 13), (2, 7), (3, 0), (4, 4), (5, 13)) v (k, m) ON id = k WHEN MATCHED AND m = 0 THEN DELETE WHEN MATCHED THEN UPDATE SET n = m WHEN NOT MATCHED THEN INSERT VALUES (k, m)

WITH removed AS (DELETE FROM stock WHERE id < 3 RETURNING *) INSERT INTO stock SELECT id + 2, n FROM removed RETURNING *

TABLE stock

DO $$ DECLARE place text; BEGIN UPDATE stock SET n = -1 WHERE id = 2; EXCEPTION WHEN others THEN GET STACKED DIAGNOSTICS place = PG_EXCEPTION_CONTEXT; RAISE NOTICE '%', split_part(place, E'\n', 1); END $$

# Cascades and partitions.

CREATE TABLE batch (id int REFERENCES stock ON DELETE CASCADE, n int, k int) PARTITION BY LIST (k)

CREATE TABLE batch_1 PARTITION OF batch FOR VALUES IN (1)

CREATE TABLE batch_2 PARTITION OF batch DEFAULT

CREATE FUNCTION positive() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN IF TG_OP = 'DELETE' THEN IF OLD.n = 9 THEN RAISE 'kept in %', TG_TABLE_NAME; END IF; RETURN OLD; END IF; IF NEW.n > 0 THEN RETURN NEW; END IF; RETURN NULL; END $$

CREATE TRIGGER positive BEFORE INSERT OR UPDATE OR DELETE ON batch FOR EACH ROW EXECUTE FUNCTION positive()

INSERT INTO batch VALUES (3, 1, 1), (3, 0, 2), (4, 10, 2), (99, 0, 1) RETURNING *

UPDATE batch SET n = n - 1 RETURNING *

UPDATE batch SET k = 1

DELETE FROM stock WHERE id = 4

DELETE FROM stock WHERE id = 3

TABLE batch

DROP TABLE batch, stock

# A body sees the session's settings and types, and draws values for each row.

CREATE TYPE stamp_state AS ENUM ('new', 'done')

CREATE TABLE stamped (id serial PRIMARY KEY, state stamp_state, token uuid, at timestamptz, note text)

CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN IF NEW.id < 0 THEN RAISE 'no'; END IF; NEW.token := gen_random_uuid(); NEW.at := clock_timestamp(); NEW.note := concat(NEW.id, NEW.state, to_tsvector(NEW.note), to_timestamp(NEW.id), 'done'::stamp_state); RETURN NEW; END $$

CREATE TRIGGER stamp BEFORE INSERT OR UPDATE ON stamped FOR EACH ROW EXECUTE FUNCTION stamp()

SET timezone = 'Asia/Tokyo'

SET default_text_search_config = simple

INSERT INTO stamped (state, note) VALUES ('new', 'running') RETURNING note

INSERT INTO stamped (state) SELECT 'done' FROM generate_series(1, 2)

UPDATE stamped SET note = 'the cats' WHERE id = 2

RESET timezone

RESET default_text_search_config

SELECT array_agg(note ORDER BY id), count(DISTINCT token), bool_and(at > now() - interval '1 hour') FROM stamped

DROP TABLE stamped

DROP FUNCTION stamp

DROP TYPE stamp_state

# The columns of a view keep their domains.

CREATE DOMAIN quantity AS int NOT NULL DEFAULT 4

CREATE TABLE order_line (id int PRIMARY KEY, n quantity)

CREATE VIEW ordered AS SELECT k AS id, n FROM generate_series(1, 2) k LEFT JOIN order_line ON id = k

CREATE TRIGGER positive INSTEAD OF INSERT OR UPDATE ON ordered FOR EACH ROW EXECUTE FUNCTION positive()

ALTER DOMAIN quantity ADD CHECK (coalesce(VALUE, 10) < 10)

INSERT INTO ordered (id) VALUES (1) RETURNING *

INSERT INTO ordered VALUES (1, NULL)

UPDATE ordered SET n = 10

UPDATE ordered SET id = 3

CREATE TABLE like_ordered (LIKE ordered)

INSERT INTO like_ordered VALUES (1, NULL)

DROP VIEW ordered

DROP TABLE order_line, like_ordered

DROP DOMAIN quantity

DROP FUNCTION guard, label, positive
