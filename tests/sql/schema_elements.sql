# CREATE SCHEMA with elements.
CREATE ROLE se_role

CREATE FUNCTION se_same() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.n = NEW.n + 1; RETURN NEW; END'

CREATE SCHEMA "Se x" AUTHORIZATION se_role
  GRANT SELECT ON v TO PUBLIC
  CREATE TRIGGER bump BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION se_same()
  CREATE INDEX by_n ON t (n) WHERE n > 0
  CREATE VIEW v AS SELECT id, n FROM t
  CREATE TABLE t (id int PRIMARY KEY DEFAULT nextval('counter'), n int CHECK (n < 9))
  CREATE TABLE whole (id int PRIMARY KEY REFERENCES t) PARTITION BY RANGE (id)
  CREATE TABLE part PARTITION OF whole DEFAULT
  CREATE SEQUENCE counter START 5

SELECT current_user, current_setting('search_path')

SELECT relname, relkind, pg_get_userbyid(relowner), relacl::text FROM pg_class WHERE relnamespace = '"Se x"'::regnamespace ORDER BY 1

SET ROLE se_role

INSERT INTO "Se x".t (n) VALUES (1)

SELECT * FROM "Se x".v

RESET ROLE

# A failure leaves nothing.
CREATE SCHEMA se CREATE SEQUENCE public.s

CREATE SCHEMA se AUTHORIZATION se_role CREATE SEQUENCE s CREATE SEQUENCE s

CREATE SCHEMA IF NOT EXISTS se CREATE SEQUENCE s

SELECT to_regnamespace('se') IS NULL, current_user, current_setting('search_path')

BEGIN

CREATE SCHEMA se CREATE SEQUENCE se.s

SELECT nextval('se.s'), current_setting('search_path')

ROLLBACK

DO $$BEGIN CREATE SCHEMA se CREATE SEQUENCE s; END$$

SELECT nextval('se.s')

# The elements have only the rights of the schema's owner.
CREATE SCHEMA se_denied AUTHORIZATION se_role GRANT SELECT ON se.s TO PUBLIC

SET ROLE se_role

CREATE SCHEMA se_denied CREATE SEQUENCE s

RESET ROLE

DROP OWNED BY se_role

DROP ROLE se_role

DROP SCHEMA se CASCADE

DROP FUNCTION se_same
