# Who may do what with tables, sequences and schemas.
CREATE ROLE rights_ada

CREATE ROLE rights_bob IN ROLE rights_ada

CREATE TABLE rights_t (k int PRIMARY KEY, v text)

CREATE TABLE rights_u (id serial, g int GENERATED ALWAYS AS IDENTITY, v int)

CREATE SEQUENCE rights_s

SELECT relname, relowner::regrole::text, relacl::text FROM pg_class WHERE relname LIKE 'rights%' AND relkind <> 'i' ORDER BY 1

SET ROLE rights_ada

SELECT * FROM rights_t

SELECT count(*) FROM rights_t

SELECT v FROM rights_t WHERE k = 1

SELECT 1 WHERE EXISTS (SELECT FROM rights_t)

WITH w AS (SELECT * FROM rights_t) SELECT 1

INSERT INTO rights_t VALUES (1)

UPDATE rights_t SET v = 'x'

UPDATE rights_t SET v = 'x' WHERE k = 1

DELETE FROM rights_t

TRUNCATE rights_t

EXPLAIN SELECT * FROM rights_t

SELECT nextval('rights_s')

SELECT * FROM rights_s

SELECT setval('rights_s', 3)

CREATE TABLE rights_x (k int)

CREATE TABLE rights_x AS SELECT 1 AS k

CREATE SEQUENCE rights_x

CREATE SCHEMA rights_x

ALTER TABLE rights_t ADD c int

ALTER TABLE rights_t RENAME TO rights_x

ALTER TABLE rights_t OWNER TO rights_ada

DROP TABLE rights_t

DROP SEQUENCE rights_s

ALTER SEQUENCE rights_s RESTART

CREATE INDEX ON rights_t (v)

DROP INDEX rights_t_pkey

ALTER INDEX rights_t_pkey RENAME TO rights_x

COMMENT ON TABLE rights_t IS 'x'

COMMENT ON COLUMN rights_t.v IS 'x'

COMMENT ON SEQUENCE rights_s IS 'x'

GRANT SELECT ON rights_t TO rights_bob

REVOKE SELECT ON rights_t FROM rights_bob

DECLARE c CURSOR WITH HOLD FOR SELECT * FROM rights_t

SELECT has_table_privilege('rights_t', 'SELECT'), has_table_privilege('postgres', 'rights_t', 'select, insert'), has_table_privilege('pg_class', 'SELECT')

RESET ROLE

# Some of it.
GRANT INSERT ON rights_t TO rights_ada

GRANT INSERT ON rights_u TO rights_ada

SET ROLE rights_ada

INSERT INTO rights_t VALUES (1)

INSERT INTO rights_t VALUES (2) RETURNING k

INSERT INTO rights_t VALUES (1) ON CONFLICT DO NOTHING

INSERT INTO rights_t VALUES (1) ON CONFLICT (k) DO NOTHING

INSERT INTO rights_t VALUES (1) ON CONFLICT (k) DO UPDATE SET v = 'x'

INSERT INTO rights_t SELECT k + 1 FROM rights_t

INSERT INTO rights_u (v) VALUES (1)

RESET ROLE

GRANT UPDATE, DELETE ON TABLE rights_t TO rights_ada

GRANT USAGE ON SEQUENCE rights_u_id_seq, rights_s TO rights_ada

SET ROLE rights_ada

INSERT INTO rights_u (v) VALUES (1)

SELECT nextval('rights_s')

SELECT setval('rights_s', 5)

UPDATE rights_t SET v = 'y'

UPDATE rights_t SET v = v

UPDATE rights_t SET v = 'y' WHERE k = 1

DELETE FROM rights_t WHERE k = 1

DELETE FROM rights_t

RESET ROLE

# A role has what those have that it is in.
GRANT SELECT ON rights_t TO rights_ada

SET ROLE rights_bob

SELECT * FROM rights_t

SELECT k FROM rights_t FOR UPDATE

SELECT has_table_privilege('rights_t', 'SELECT'), has_table_privilege('rights_t', 'TRUNCATE'), has_any_column_privilege('rights_t', 'SELECT'), has_sequence_privilege('rights_s', 'USAGE'), pg_has_role('rights_ada', 'USAGE'), pg_has_role('rights_ada', 'rights_bob', 'MEMBER')

RESET ROLE

ALTER ROLE rights_bob NOINHERIT

SET ROLE rights_bob

SELECT * FROM rights_t

RESET ROLE

REVOKE SELECT ON rights_t FROM rights_ada

SET ROLE rights_ada

SELECT * FROM rights_t

RESET ROLE

# What may be given on.
GRANT SELECT ON rights_t TO rights_ada WITH GRANT OPTION

SET ROLE rights_ada

GRANT SELECT ON rights_t TO rights_bob

GRANT SELECT, TRUNCATE ON rights_t TO rights_bob

GRANT TRUNCATE ON rights_t TO rights_bob

GRANT ALL ON rights_t TO rights_bob

RESET ROLE

SELECT relacl::text FROM pg_class WHERE relname = 'rights_t'

SELECT grantor, grantee, privilege_type, is_grantable, with_hierarchy FROM information_schema.role_table_grants WHERE table_name = 'rights_t' ORDER BY 1, 2, 3

REVOKE SELECT ON rights_t FROM rights_ada

REVOKE GRANT OPTION FOR SELECT ON rights_t FROM rights_ada CASCADE

SELECT relacl::text FROM pg_class WHERE relname = 'rights_t'

GRANT SELECT ON rights_t TO PUBLIC

GRANT SELECT ON rights_t TO PUBLIC WITH GRANT OPTION

SET ROLE rights_bob

SELECT count(*) FROM rights_t

RESET ROLE

REVOKE ALL ON rights_t FROM PUBLIC, rights_ada, rights_bob

SELECT relacl::text FROM pg_class WHERE relname = 'rights_t'

# An owner.
ALTER TABLE rights_t OWNER TO rights_ada

ALTER TABLE rights_t OWNER TO nobody_at_all

SELECT tableowner FROM pg_tables WHERE tablename = 'rights_t'

SELECT relacl::text FROM pg_class WHERE relname = 'rights_t'

SET ROLE rights_ada

INSERT INTO rights_t VALUES (3, 'mine')

ALTER TABLE rights_t ADD c int

CREATE INDEX rights_i ON rights_t (v)

SELECT * FROM rights_t

REVOKE SELECT ON rights_t FROM rights_ada

SELECT * FROM rights_t

GRANT SELECT ON rights_t TO rights_ada

SELECT * FROM rights_t

ALTER TABLE rights_t OWNER TO postgres

ALTER TABLE rights_t RENAME TO rights_x

RESET ROLE

REVOKE ALL ON rights_u FROM rights_ada

REVOKE ALL ON SEQUENCE rights_u_id_seq FROM rights_ada

DROP ROLE rights_ada

# Schemas.
CREATE SCHEMA rights_n

CREATE TABLE rights_n.t (k int)

GRANT SELECT ON rights_n.t TO rights_bob

SET ROLE rights_bob

SELECT k FROM rights_n.t

RESET ROLE

GRANT USAGE ON SCHEMA rights_n TO rights_bob

SET ROLE rights_bob

SELECT * FROM rights_n.t

CREATE TABLE rights_n.x (k int)

DROP SCHEMA rights_n

SELECT has_schema_privilege('rights_n', 'USAGE'), has_schema_privilege('rights_n', 'CREATE')

RESET ROLE

GRANT ALL ON SCHEMA rights_n TO rights_bob

SELECT nspowner::regrole::text, nspacl::text FROM pg_namespace WHERE nspname IN ('rights_n', 'public') ORDER BY nspname

SET ROLE rights_bob

CREATE TABLE rights_n.x (k int, r int REFERENCES rights_t)

CREATE TABLE rights_n.x (k serial)

SELECT relname, relowner::regrole::text FROM pg_class WHERE relname LIKE 'x%' AND relnamespace = 'rights_n'::regnamespace ORDER BY 1

DROP TABLE rights_n.t

DROP TABLE rights_n.x

RESET ROLE

GRANT SELECT ON ALL TABLES IN SCHEMA rights_n TO PUBLIC

SELECT relacl::text FROM pg_class WHERE relname = 't' AND relnamespace = 'rights_n'::regnamespace

# A view reads for its owner.
CREATE TABLE rights_v (k int, secret text)

CREATE VIEW rights_w AS SELECT k FROM rights_v

CREATE ROLE rights_eve

SET ROLE rights_eve

SELECT * FROM rights_w

RESET ROLE

GRANT SELECT ON rights_w TO rights_eve

SELECT relacl::text FROM pg_class WHERE relname = 'rights_w'

SET ROLE rights_eve

SELECT * FROM rights_w

SELECT * FROM rights_v

DROP VIEW rights_w

CREATE OR REPLACE VIEW rights_w AS SELECT k FROM rights_v

RESET ROLE

GRANT CREATE ON SCHEMA public TO rights_eve

SET ROLE rights_eve

CREATE VIEW rights_z AS SELECT k FROM rights_v

RESET ROLE

SELECT * FROM rights_z

REVOKE CREATE ON SCHEMA public FROM rights_eve

SELECT obj_description('public'::regnamespace, 'pg_namespace')

DROP VIEW rights_z

DROP VIEW rights_w

DROP TABLE rights_v

DROP ROLE rights_eve

# What is no right.
GRANT USAGE ON rights_t TO rights_bob

GRANT SELECT ON SEQUENCE rights_t TO rights_bob

GRANT NONSENSE ON rights_t TO rights_bob

GRANT INSERT ON SEQUENCE rights_s TO rights_bob

GRANT SELECT ON SCHEMA rights_n TO rights_bob

GRANT SELECT ON rights_t TO nobody_at_all

GRANT SELECT ON nothing_at_all TO rights_bob

GRANT USAGE ON SCHEMA nothing_at_all TO rights_bob

SELECT has_table_privilege('rights_t', 'NONSENSE')

SELECT has_table_privilege('nobody_at_all', 'rights_t', 'SELECT')

SELECT has_table_privilege(99::oid, 'SELECT')

# Nobody gives back what it has from somebody.
CREATE ROLE rights_one

CREATE ROLE rights_two

GRANT SELECT ON rights_t TO rights_one WITH GRANT OPTION

SET ROLE rights_one

GRANT SELECT ON rights_t TO rights_two WITH GRANT OPTION

RESET ROLE

SET ROLE rights_two

GRANT SELECT ON rights_t TO rights_one WITH GRANT OPTION

GRANT SELECT ON rights_t TO rights_one

RESET ROLE

REVOKE SELECT ON rights_t FROM rights_one CASCADE

SELECT relacl::text FROM pg_class WHERE relname = 'rights_t'

DROP ROLE rights_one, rights_two

# Their end.
DROP SCHEMA rights_n CASCADE

DROP TABLE rights_t, rights_u

DROP SEQUENCE rights_s

DROP ROLE rights_ada, rights_bob

# Rights to databases.
CREATE ROLE rights_guest

SELECT has_database_privilege('rights_guest', 'postgres', 'CONNECT'), has_database_privilege('rights_guest', 'postgres', 'TEMP'), has_database_privilege('rights_guest', 'postgres', 'CREATE'), has_database_privilege('rights_guest', 'postgres', 'CREATE, CONNECT')

SELECT has_database_privilege('rights_guest', 'nix', 'CONNECT')

SELECT has_database_privilege('rights_guest', 'postgres', 'SELECT')

SELECT has_database_privilege('rights_guest', 4294967295::oid, 'CONNECT')

GRANT CREATE ON DATABASE postgres TO rights_guest

SELECT datacl::text FROM pg_database WHERE datname = 'postgres'

SET ROLE rights_guest

CREATE SCHEMA rights_guests

DROP SCHEMA rights_guests

GRANT CONNECT ON DATABASE postgres TO rights_guest

RESET ROLE

REVOKE TEMPORARY ON DATABASE postgres FROM PUBLIC

SET ROLE rights_guest

CREATE TEMP TABLE rights_brief (k int)

RESET ROLE

GRANT ALL PRIVILEGES ON DATABASE postgres TO rights_guest WITH GRANT OPTION

SELECT has_database_privilege('rights_guest', 'postgres', 'TEMP WITH GRANT OPTION')

SET ROLE rights_guest

CREATE TEMP TABLE rights_brief (k int)

DROP TABLE rights_brief

RESET ROLE

SELECT datacl::text FROM pg_database WHERE datname = 'postgres'

DROP ROLE rights_guest

GRANT SELECT ON DATABASE postgres TO rights_guest

GRANT CONNECT ON DATABASE nix TO rights_guest

GRANT CONNECT ON DATABASE postgres TO nobody_here

GRANT CONNECT ON TABLE pg_class TO rights_guest

REVOKE ALL ON DATABASE postgres FROM rights_guest

GRANT TEMP ON DATABASE postgres TO PUBLIC

DROP ROLE rights_guest

SELECT datacl::text FROM pg_database WHERE datname = 'postgres'

# Locking rows through a view needs UPDATE on the view, and its owner needs UPDATE on the table.

RESET ROLE

CREATE ROLE clerk_of_stock

CREATE TABLE stock (id int PRIMARY KEY)

CREATE VIEW stock_shown AS SELECT id FROM stock

CREATE VIEW stock_outer AS SELECT id FROM stock_shown

GRANT SELECT ON stock_shown, stock_outer TO clerk_of_stock

SET ROLE clerk_of_stock

SELECT * FROM stock_shown FOR KEY SHARE

SELECT * FROM (SELECT * FROM stock_outer LIMIT 1) s FOR UPDATE OF s

SELECT * FROM stock_shown, (SELECT 1) s FOR UPDATE OF s

RESET ROLE

GRANT UPDATE ON stock_outer TO clerk_of_stock

SET ROLE clerk_of_stock

SELECT * FROM stock_outer FOR UPDATE

RESET ROLE

ALTER VIEW stock_outer OWNER TO clerk_of_stock

SELECT * FROM stock_outer FOR UPDATE

DROP VIEW stock_outer, stock_shown

DROP ROLE clerk_of_stock
