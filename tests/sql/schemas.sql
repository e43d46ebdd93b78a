# Schemas: made, found along the search path, emptied and dropped.
CREATE SCHEMA sales

CREATE SCHEMA sales

CREATE SCHEMA IF NOT EXISTS sales

CREATE SCHEMA pg_sales

CREATE TABLE sales.orders (id serial PRIMARY KEY, what text UNIQUE)

CREATE TABLE nowhere.orders (id int)

INSERT INTO sales.orders (what) VALUES ('a'), ('b')

SELECT * FROM sales.orders ORDER BY id

SELECT sales.orders.what FROM sales.orders ORDER BY 1

SELECT * FROM schemas_orders

SELECT 'sales.orders'::regclass::text, 'sales.orders_id_seq'::regclass::text, 'sales'::regnamespace::text

SELECT 'nowhere.orders'::regclass

SELECT nspname FROM pg_namespace WHERE nspname IN ('sales', 'public') ORDER BY 1

SELECT c.relname, n.nspname, pg_table_is_visible(c.oid) FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE n.nspname = 'sales' ORDER BY 1

SELECT schema_name FROM information_schema.schemata WHERE schema_name = 'sales'

# The path.
SET search_path TO sales, public

SELECT current_schema(), current_schemas(false), current_schemas(true)

SELECT * FROM orders ORDER BY id

SELECT 'sales.orders'::regclass::text

CREATE TABLE schemas_both (where_it_is text)

INSERT INTO schemas_both VALUES ('sales')

SET search_path TO public

SELECT * FROM schemas_both

CREATE TABLE schemas_both (where_it_is text)

INSERT INTO schemas_both VALUES ('public')

SELECT * FROM schemas_both

SELECT * FROM sales.schemas_both

SET search_path TO sales, public

SELECT * FROM schemas_both

DROP TABLE schemas_both

SELECT * FROM schemas_both

SET search_path TO nowhere

SELECT * FROM schemas_both

CREATE TABLE schemas_none (id int)

SELECT current_schema()

SET search_path TO sales, public

# A table in front of another takes its name from it, for statements too that were run before.
SELECT * FROM schemas_both

CREATE TABLE sales.schemas_both (other int)

SELECT * FROM schemas_both

DROP TABLE sales.schemas_both

DROP TABLE schemas_both

RESET search_path

# Keys over schemas.
CREATE TABLE schemas_lines (id int PRIMARY KEY, "order" int REFERENCES sales.orders ON DELETE CASCADE)

INSERT INTO schemas_lines VALUES (1, 1), (2, 2)

INSERT INTO schemas_lines VALUES (3, 3)

DELETE FROM sales.orders WHERE id = 1

SELECT * FROM schemas_lines

# Names and comments.
COMMENT ON SCHEMA sales IS 'what is sold'

SELECT obj_description('sales'::regnamespace, 'pg_namespace')

COMMENT ON SCHEMA sales IS NULL

SELECT obj_description('sales'::regnamespace, 'pg_namespace')

COMMENT ON SCHEMA nowhere IS 'x'

ALTER SCHEMA sales RENAME TO public

ALTER SCHEMA nowhere RENAME TO somewhere

ALTER SCHEMA sales RENAME TO schemas_shop

SELECT * FROM schemas_shop.orders

SELECT * FROM sales.orders

INSERT INTO schemas_shop.orders (what) VALUES ('c') RETURNING *

SELECT * FROM schemas_lines

ALTER TABLE schemas_lines SET SCHEMA schemas_shop

SELECT * FROM schemas_shop.schemas_lines

ALTER TABLE schemas_shop.schemas_lines SET SCHEMA schemas_shop

ALTER TABLE schemas_shop.orders SET SCHEMA nowhere

ALTER TABLE schemas_shop.orders SET SCHEMA public

INSERT INTO orders (what) VALUES ('d') RETURNING *

ALTER TABLE orders SET SCHEMA schemas_shop

ALTER TABLE schemas_shop.schemas_lines SET SCHEMA public

# Drops.
DROP SCHEMA nowhere

DROP SCHEMA IF EXISTS nowhere

DROP SCHEMA pg_catalog

DROP SCHEMA schemas_shop

DROP TABLE schemas_lines

DROP SCHEMA schemas_shop CASCADE

SELECT * FROM schemas_shop.orders

DROP SCHEMA schemas_shop

# In a transaction, and taken back.
BEGIN

CREATE SCHEMA schemas_a

CREATE TABLE schemas_a.t (id int PRIMARY KEY)

INSERT INTO schemas_a.t VALUES (1)

SELECT * FROM schemas_a.t

ROLLBACK

SELECT * FROM schemas_a.t

CREATE SCHEMA schemas_a

BEGIN

CREATE TABLE schemas_a.t (id int PRIMARY KEY)

DROP SCHEMA schemas_a CASCADE

CREATE SCHEMA schemas_a

CREATE TABLE schemas_a.t (other int)

COMMIT

SELECT * FROM schemas_a.t

DROP SCHEMA schemas_a, schemas_b

DROP SCHEMA schemas_a CASCADE

# Whose they are.
CREATE SCHEMA schemas_a

GRANT USAGE ON SCHEMA schemas_a TO PUBLIC

ALTER SCHEMA schemas_a OWNER TO pg_monitor

SELECT nspowner::regrole::text, nspacl::text FROM pg_namespace WHERE nspname = 'schemas_a'

ALTER SCHEMA schemas_a RENAME TO schemas_b

SELECT nspowner::regrole::text, nspacl::text FROM pg_namespace WHERE nspname = 'schemas_b'

ALTER SCHEMA schemas_a OWNER TO postgres

ALTER SCHEMA schemas_b OWNER TO nobody_at_all

SET ROLE pg_monitor

ALTER SCHEMA schemas_b OWNER TO postgres

ALTER SCHEMA public OWNER TO pg_monitor

RESET ROLE

ALTER SCHEMA schemas_b OWNER TO postgres

DROP SCHEMA schemas_b

# A renamed schema keeps its OID, and so its default privileges.
CREATE SCHEMA schemas_before

ALTER DEFAULT PRIVILEGES IN SCHEMA schemas_before GRANT SELECT ON TABLES TO PUBLIC

CREATE TEMP TABLE schemas_oid AS SELECT oid AS kept FROM pg_namespace WHERE nspname = 'schemas_before'

ALTER SCHEMA schemas_before RENAME TO schemas_after

CREATE SCHEMA schemas_before

SELECT kept::regnamespace::text FROM schemas_oid

CREATE VIEW schemas_after.v AS SELECT 1

SELECT relacl::text FROM pg_class WHERE oid = 'schemas_after.v'::regclass

DROP VIEW schemas_after.v

DROP SCHEMA schemas_before, schemas_after

DROP TABLE schemas_oid
