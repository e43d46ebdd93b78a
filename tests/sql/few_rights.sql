# The objects that a role with few privileges can see, and the statements that it can run.
CREATE ROLE few

CREATE SCHEMA few_open

CREATE SCHEMA few_shut

GRANT ALL ON SCHEMA few_open TO few

SET search_path = few_open

CREATE DOMAIN amount AS int

CREATE TYPE mood AS ENUM ('a')

CREATE TABLE hidden (id int PRIMARY KEY, v amount CHECK (v IS NOT NULL))

CREATE TABLE readable (id int PRIMARY KEY REFERENCES hidden, v int)

CREATE TABLE emptied (id serial PRIMARY KEY REFERENCES hidden, v int)

CREATE TABLE parent (id int PRIMARY KEY, v int, n int GENERATED ALWAYS AS IDENTITY)

CREATE TABLE child (id int PRIMARY KEY REFERENCES parent)

CREATE TABLE mine (id int PRIMARY KEY REFERENCES hidden, v int CHECK (v > 1))

CREATE TABLE parted (id int) PARTITION BY LIST (id)

CREATE TABLE parted_1 PARTITION OF parted FOR VALUES IN (1)

CREATE VIEW open_view AS SELECT 1 AS n

CREATE VIEW shut_view AS SELECT 1 AS n

CREATE MATERIALIZED VIEW stored AS SELECT 1 AS n

CREATE SEQUENCE counter

CREATE FUNCTION open_call(a int DEFAULT 1) RETURNS int LANGUAGE sql AS 'SELECT 1'

CREATE FUNCTION shut_call(b int) RETURNS int LANGUAGE sql IMMUTABLE AS 'SELECT $1'

CREATE FUNCTION fired() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN new; END'

CREATE TRIGGER on_readable AFTER UPDATE OF v ON readable FOR EACH ROW WHEN (new.v > 0) EXECUTE FUNCTION fired()

CREATE TRIGGER on_parent AFTER UPDATE OF v ON parent FOR EACH ROW WHEN (new.v > 0) EXECUTE FUNCTION fired()

CREATE TABLE few_shut.mine (id int PRIMARY KEY)

CREATE TYPE few_shut.mood AS ENUM ('secret')

CREATE FUNCTION few_shut.secret() RETURNS int LANGUAGE sql SECURITY DEFINER AS 'SELECT 7'

CREATE FUNCTION few_shut.fired() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN new; END'

CREATE PROCEDURE few_shut.act() LANGUAGE sql AS 'SELECT 7'

CREATE VIEW through AS SELECT few_shut.secret(), 'secret'::few_shut.mood::text

INSERT INTO hidden VALUES (1, 1), (2, 2)

INSERT INTO readable VALUES (1, 1)

INSERT INTO parent VALUES (1, 99)

ANALYZE hidden, readable

ALTER TABLE mine OWNER TO few

ALTER TABLE few_shut.mine OWNER TO few

GRANT SELECT ON readable, open_view, through TO PUBLIC

GRANT TRUNCATE ON emptied, parted TO few

GRANT INSERT, UPDATE, TRUNCATE ON parent TO few

GRANT USAGE ON counter TO few

REVOKE ALL ON FUNCTION shut_call FROM PUBLIC

SELECT nextval('emptied_id_seq')

SET SESSION AUTHORIZATION few

SELECT concat_ws(' ', schema_name) FROM information_schema.schemata WHERE schema_name LIKE 'few%'

SELECT concat_ws(' ', table_name) FROM information_schema.tables WHERE table_schema LIKE 'few%'

SELECT concat_ws(' ', table_name, column_name) FROM information_schema.columns WHERE table_schema LIKE 'few%'

SELECT concat_ws(' ', table_name, view_definition IS NULL) FROM information_schema.views WHERE table_schema LIKE 'few%'

SELECT concat_ws(' ', sequence_name) FROM information_schema.sequences WHERE sequence_schema LIKE 'few%'

SELECT concat_ws(' ', table_name, constraint_type) FROM information_schema.table_constraints WHERE table_schema LIKE 'few%'

SELECT concat_ws(' ', check_clause) FROM information_schema.check_constraints WHERE constraint_schema LIKE 'few%'

SELECT concat_ws(' ', constraint_name) FROM information_schema.key_column_usage WHERE table_schema LIKE 'few%'

SELECT concat_ws(' ', constraint_name) FROM information_schema.constraint_column_usage WHERE table_schema LIKE 'few%'

SELECT concat_ws(' ', constraint_name) FROM information_schema.referential_constraints WHERE constraint_schema LIKE 'few%'

SELECT concat_ws(' ', table_name, grantee, privilege_type, is_grantable) FROM information_schema.table_privileges WHERE table_schema LIKE 'few%'

SELECT concat_ws(' ', table_name, grantee, privilege_type) FROM information_schema.role_table_grants WHERE table_schema LIKE 'few%'

SELECT concat_ws(' ', routine_name, routine_definition) FROM information_schema.routines WHERE routine_schema LIKE 'few%'

SELECT concat_ws(' ', parameter_name, parameter_default) FROM information_schema.parameters WHERE specific_schema LIKE 'few%'

SELECT concat_ws(' ', trigger_name, action_condition) FROM information_schema.triggers WHERE trigger_schema LIKE 'few%'

SELECT concat_ws(' ', trigger_name) FROM information_schema.triggered_update_columns WHERE trigger_schema LIKE 'few%'

SELECT concat_ws(' ', domain_name) FROM information_schema.domains WHERE domain_schema LIKE 'few%'

SELECT concat_ws(' ', column_name) FROM information_schema.column_domain_usage WHERE table_schema LIKE 'few%'

SELECT tablename, attname FROM pg_stats WHERE schemaname = 'few_open'

SELECT sequencename, last_value FROM pg_sequences WHERE schemaname = 'few_open'

SELECT count(*) FROM pg_statistic_ext_data

SELECT count(*) FROM pg_user_mapping

# Statements.
SELECT lastval()

MERGE INTO hidden h USING mine m ON h.id = m.id WHEN MATCHED THEN DO NOTHING

MERGE INTO mine m USING hidden h ON h.id = m.id WHEN NOT MATCHED THEN DO NOTHING

MERGE INTO mine m USING (TABLE hidden) h ON true WHEN MATCHED THEN DO NOTHING

MERGE INTO readable r USING mine m ON r.id = m.id WHEN MATCHED THEN DO NOTHING

MERGE INTO parent USING mine ON true WHEN MATCHED THEN DO NOTHING

MERGE INTO parent p USING mine m ON true WHEN MATCHED AND m.v > 0 THEN UPDATE SET v = 1 WHEN MATCHED THEN DO NOTHING

MERGE INTO mine m USING readable r ON true WHEN MATCHED AND EXISTS (TABLE hidden) THEN DO NOTHING

MERGE INTO mine m USING readable r ON true WHEN MATCHED AND absent THEN DO NOTHING

REINDEX SCHEMA few_open

REINDEX TABLE readable

REINDEX INDEX readable_pkey

REINDEX TABLE mine

REINDEX DATABASE postgres

CHECKPOINT

TRUNCATE emptied RESTART IDENTITY

TRUNCATE emptied, parted

SET client_min_messages = warning

TRUNCATE parent CASCADE

RESET client_min_messages

INSERT INTO parent VALUES (1, 1)

INSERT INTO parent VALUES (1, 1) ON CONFLICT DO NOTHING

INSERT INTO mine VALUES (9, 9)

EXPLAIN TABLE hidden

COPY hidden TO STDOUT

COPY (TABLE hidden) TO STDOUT

DECLARE held CURSOR WITH HOLD FOR TABLE hidden

CREATE TABLE copied AS TABLE hidden

CREATE MATERIALIZED VIEW copied AS TABLE hidden

CREATE TABLE copied (LIKE hidden)

REFRESH MATERIALIZED VIEW stored

TABLE stored

TABLE parted_1

SELECT count(*) FROM hidden TABLESAMPLE SYSTEM (100)

ALTER TABLE parted DETACH PARTITION parted_1

CREATE POLICY open ON hidden USING (true)

CREATE OR REPLACE VIEW open_view AS SELECT 2 AS n

CREATE SEQUENCE attached OWNED BY hidden.id

ALTER SEQUENCE counter RESTART

TABLE counter

SELECT setval('counter', 5)

SELECT currval('emptied_id_seq')

SELECT nextval('counter'), currval('counter')

SELECT nextval('emptied_id_seq'::text)

SELECT setval(pg_get_serial_sequence('emptied', 'id'), 5)

SELECT nextval(coalesce('emptied_id_seq'::regclass))

SELECT nextval('parent_n_seq')

SELECT setval('parent_n_seq', 5)

SELECT setval(oid, 5) FROM pg_class WHERE relname = 'emptied_id_seq'

ALTER INDEX hidden_pkey RENAME TO other

ALTER TYPE mood ADD VALUE 'b'

ALTER DOMAIN amount SET NOT NULL

COMMENT ON TABLE hidden IS 'x'

COMMENT ON SCHEMA few_open IS 'x'

COMMENT ON FUNCTION open_call IS 'x'

COMMENT ON ROLE postgres IS 'x'

ALTER FUNCTION open_call SECURITY DEFINER

CREATE FUNCTION tight() RETURNS int LANGUAGE sql LEAKPROOF AS 'SELECT 1'

CREATE FUNCTION quiet() RETURNS int LANGUAGE sql SET session_replication_role = replica AS 'SELECT 1'

ALTER ROLE few SET session_replication_role = replica

ALTER ROLE few BYPASSRLS

GRANT pg_read_all_data TO few

GRANT SELECT ON hidden TO few

ALTER DEFAULT PRIVILEGES FOR ROLE postgres GRANT ALL ON TABLES TO few

INSERT INTO mine VALUES (1, 2)

CREATE INDEX ON mine (shut_call(v))

ALTER TABLE mine ADD CHECK (shut_call(v) > 0)

ALTER TABLE mine ADD w int DEFAULT shut_call(1)

PREPARE given AS SELECT $1::int

EXECUTE given(shut_call(1))

# A schema without USAGE.
SELECT few_shut.secret()

CALL few_shut.act()

SELECT enum_range(NULL::few_shut.mood)

TABLE through

CREATE VIEW around AS SELECT few_shut.secret()

CREATE TRIGGER fired AFTER INSERT ON mine EXECUTE FUNCTION few_shut.fired()

ALTER TABLE few_shut.mine ADD v int

TRUNCATE few_shut.mine

SET search_path = few_shut, few_open

SELECT current_schema(), current_schemas(false), 'a'::mood::text, 'mine'::regclass = 'few_open.mine'::regclass

SELECT id FROM mine

SELECT secret()

CREATE TABLE placed (id int PRIMARY KEY)

DROP TABLE few_shut.mine

RESET SESSION AUTHORIZATION

# Only the names that a role writes need USAGE on their schemas.
SET search_path = few_open

CREATE SEQUENCE few_shut.counter

CREATE TABLE counted (id int PRIMARY KEY DEFAULT nextval('few_shut.counter'))

CREATE TABLE numbered (id int PRIMARY KEY GENERATED ALWAYS AS IDENTITY)

INSERT INTO numbered DEFAULT VALUES

GRANT ALL ON counted, few_shut.counter TO few

GRANT SELECT ON numbered TO few

CREATE TABLE split (id int PRIMARY KEY) PARTITION BY LIST (id)

CREATE TABLE few_shut.rest PARTITION OF split DEFAULT

ALTER TABLE split OWNER TO few

ALTER TABLE few_shut.rest OWNER TO few

SET ROLE few

INSERT INTO counted DEFAULT VALUES

CREATE TABLE split_1 PARTITION OF split FOR VALUES IN (1)

SELECT nextval('few_shut.counter')

SELECT nextval('few_shut.counter'::text)

ALTER TABLE split_1 ALTER id SET DEFAULT nextval('few_shut.counter')

DO $$BEGIN CREATE TABLE taken AS TABLE few_shut.rest; EXCEPTION WHEN insufficient_privilege THEN RAISE NOTICE 'denied'; END$$

DO $$BEGIN CREATE FUNCTION peek() RETURNS bigint LANGUAGE sql RETURN (SELECT count(*) FROM few_shut.rest); EXCEPTION WHEN insufficient_privilege THEN RAISE NOTICE 'denied'; END$$

DO $$BEGIN CREATE VIEW shown AS TABLE few_shut.rest; EXCEPTION WHEN insufficient_privilege THEN RAISE NOTICE 'denied'; END$$

DO $$BEGIN CREATE TABLE alike (LIKE few_shut.rest); EXCEPTION WHEN insufficient_privilege THEN RAISE NOTICE 'denied'; END$$

# Reading a table does not allow drawing from its identity column.
INSERT INTO counted SELECT nextval('numbered_id_seq') FROM numbered

SELECT nextval('numbered_id_seq'::text)

SELECT nextval(CASE WHEN true THEN 'numbered_id_seq'::regclass END)

RESET ROLE

GRANT INSERT ON numbered TO few

SET ROLE few

# Nor does writing it, except through the default.
INSERT INTO numbered (id) OVERRIDING SYSTEM VALUE VALUES (nextval('numbered_id_seq'))

INSERT INTO numbered DEFAULT VALUES

RESET ROLE

RESET search_path

SET client_min_messages = warning

DROP SCHEMA few_open, few_shut CASCADE

DROP ROLE few

# A refresh runs as the view's owner, and must leave no trigger for the session's role.

CREATE TABLE refreshed_log (k int)

CREATE FUNCTION refreshed_trigger() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END'

CREATE CONSTRAINT TRIGGER late AFTER INSERT ON refreshed_log INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION refreshed_trigger()

CREATE FUNCTION refreshed_write() RETURNS int LANGUAGE sql AS 'INSERT INTO refreshed_log VALUES (1) RETURNING k'

CREATE MATERIALIZED VIEW refreshed AS SELECT refreshed_write() WITH NO DATA

REFRESH MATERIALIZED VIEW refreshed

SELECT refreshed_write()

DROP MATERIALIZED VIEW refreshed

DROP TABLE refreshed_log

DROP FUNCTION refreshed_trigger, refreshed_write
