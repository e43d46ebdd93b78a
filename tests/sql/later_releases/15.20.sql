# ON CONFLICT DO UPDATE cannot reach a row that a view hides (CVE-2026-16237).
CREATE TABLE accounts (id int PRIMARY KEY, who text, n int); INSERT INTO accounts VALUES (1, 'me', 1), (2, 'you', 2), (3, NULL, 3)

CREATE VIEW mine AS SELECT * FROM accounts WHERE who = 'me'

CREATE VIEW small AS SELECT * FROM mine WHERE n < 2; CREATE VIEW unfiltered AS SELECT id, n FROM mine

CREATE VIEW checked AS SELECT * FROM accounts WHERE who = 'me' WITH CHECK OPTION

CREATE VIEW barrier WITH (security_barrier) AS SELECT * FROM accounts WHERE who = 'me'

CREATE TABLE allowed AS SELECT 'me' AS who; CREATE VIEW listed AS SELECT * FROM accounts WHERE who IN (TABLE allowed)

CREATE VIEW nothing AS SELECT * FROM accounts WHERE false

INSERT INTO mine VALUES (2, 'me', 5) ON CONFLICT (id) DO UPDATE SET n = 9 RETURNING *
#= 55000 conflicting row is not visible through view "mine"

INSERT INTO mine VALUES (3, 'me', 5) ON CONFLICT (id) DO UPDATE SET n = 9 WHERE false
#= 55000 conflicting row is not visible through view "mine"

INSERT INTO mine VALUES (2, 'me', 5) ON CONFLICT DO NOTHING

INSERT INTO small VALUES (2, 'me', 5) ON CONFLICT (id) DO UPDATE SET n = 9
#= 55000 conflicting row is not visible through view "mine"

INSERT INTO small VALUES (1, 'you', 5), (4, 'you', 4) ON CONFLICT (id) DO UPDATE SET n = excluded.n RETURNING *
#= [('1', 'me', '5'), ('4', 'you', '4')]

INSERT INTO small VALUES (1, 'me', 5) ON CONFLICT (id) DO UPDATE SET n = 9
#= 55000 conflicting row is not visible through view "small"

INSERT INTO unfiltered VALUES (2, 5) ON CONFLICT (id) DO UPDATE SET n = 9
#= 55000 conflicting row is not visible through view "mine"

INSERT INTO checked VALUES (2, 'me', 5) ON CONFLICT (id) DO UPDATE SET who = 'me'
#= 55000 conflicting row is not visible through view "checked"

INSERT INTO barrier VALUES (2, 'me', 5) ON CONFLICT (id) DO UPDATE SET who = 'me' WHERE barrier.who::int = 1
#= 55000 conflicting row is not visible through view "barrier"

INSERT INTO listed VALUES (2, 'me', 5) ON CONFLICT (id) DO UPDATE SET n = 9
#= 55000 conflicting row is not visible through view "listed"

INSERT INTO listed VALUES (1, 'me', 5) ON CONFLICT (id) DO UPDATE SET n = 6 RETURNING n
#= [('6',)]

INSERT INTO nothing VALUES (5, 'me', 5) ON CONFLICT (id) DO UPDATE SET n = 9

INSERT INTO nothing VALUES (5, 'me', 5) ON CONFLICT (id) DO UPDATE SET n = 9
#= 55000 conflicting row is not visible through view "nothing"

WITH written AS (INSERT INTO mine SELECT 2, 'me', 5 ON CONFLICT (id) DO UPDATE SET n = 9 RETURNING *) TABLE written
#= 55000 conflicting row is not visible through view "mine"

CREATE TABLE parted (id int PRIMARY KEY, who text) PARTITION BY HASH (id); CREATE TABLE part (who text, id int NOT NULL)

ALTER TABLE parted ATTACH PARTITION part FOR VALUES WITH (MODULUS 1, REMAINDER 0); INSERT INTO parted VALUES (1, 'you')

CREATE VIEW my_parts AS SELECT * FROM parted WHERE who = 'me'

INSERT INTO my_parts VALUES (1, 'me') ON CONFLICT (id) DO UPDATE SET who = 'me'
#= 55000 conflicting row is not visible through view "my_parts"

TABLE accounts ORDER BY id
#= [('1', 'me', '6'), ('2', 'you', '2'), ('3', None, '3'), ('4', 'you', '4'), ('5', 'me', '5')]

# It checks the policies before its own condition and those of views (CVE-2026-120154).
CREATE ROLE later_user; CREATE ROLE later_team; GRANT later_team TO later_user

CREATE TABLE notes (id int PRIMARY KEY, who text); INSERT INTO notes VALUES (1, 'secret'); GRANT ALL ON notes TO PUBLIC

ALTER TABLE notes ENABLE ROW LEVEL SECURITY; CREATE POLICY own ON notes USING (who = current_user)

CREATE POLICY alone ON notes AS RESTRICTIVE TO later_user USING (id > 0)

CREATE POLICY shared ON notes AS RESTRICTIVE TO later_user, pg_monitor USING (id > 0)

CREATE VIEW numbers WITH (security_invoker) AS SELECT * FROM notes WHERE who::int > 0; GRANT ALL ON numbers TO PUBLIC

SET ROLE later_user

INSERT INTO notes VALUES (1, 'later_user') ON CONFLICT (id) DO UPDATE SET who = 'later_user' WHERE notes.who::int = 1
#= 42501 new row violates row-level security policy (USING expression) for table "notes"

INSERT INTO notes VALUES (1, 'later_user') ON CONFLICT (id) DO UPDATE SET who = 'later_user' WHERE notes.id < 0
#= 42501 new row violates row-level security policy (USING expression) for table "notes"

INSERT INTO numbers VALUES (1, 'later_user') ON CONFLICT (id) DO UPDATE SET who = 'later_user'
#= 42501 new row violates row-level security policy (USING expression) for table "notes"

# A cast inside CASE or of an array does not see a hidden row (CVE-2026-116327).
SELECT id FROM notes WHERE ARRAY[who]::int[] IS NULL

SELECT id FROM notes WHERE CASE who::int WHEN 1 THEN true END

# DROP OWNED leaves the policies of other roles' tables alone (CVE-2026-116311).
DROP OWNED BY later_user
#= 01006 role "later_user" could not be removed from policy "alone" for table "notes"; 01006 role "later_user" could not be removed from policy "shared" for table "notes"; []

RESET ROLE

SELECT policyname, roles FROM pg_policies ORDER BY 1
#= [('alone', '{later_user}'), ('own', '{public}'), ('shared', '{later_user,pg_monitor}')]

ALTER TABLE notes OWNER TO later_team; SET ROLE later_user; DROP OWNED BY later_user; RESET ROLE

SELECT policyname, roles FROM pg_policies ORDER BY 1
#= [('own', '{public}'), ('shared', '{pg_monitor}')]

# REASSIGN OWNED needs CREATEDB for a database (CVE-2026-120146).
ALTER DATABASE later OWNER TO later_user; SET ROLE later_user

REASSIGN OWNED BY later_user TO later_team
#= 42501 permission denied to change owner of database

RESET ROLE; ALTER ROLE later_user CREATEDB; SET ROLE later_user

REASSIGN OWNED BY later_user TO later_team

RESET ROLE; ALTER DATABASE later OWNER TO postgres

# An attribute keeps its type while a routine stores values of it (CVE-2026-6460).
CREATE TYPE pair AS (a int, b int)

CREATE FUNCTION with_default(x text DEFAULT (ROW(1, 2)::pair)::text) RETURNS text LANGUAGE sql AS 'SELECT x'

ALTER TYPE pair ALTER ATTRIBUTE a TYPE text
#= 0A000 cannot alter type "pair" because function with_default(text) uses it

DROP FUNCTION with_default; CREATE FUNCTION with_body() RETURNS text RETURN '(1,2)'::pair::text

ALTER TYPE pair ALTER ATTRIBUTE a TYPE text
#= 0A000 cannot alter type "pair" because function with_body() uses it

DROP FUNCTION with_body; CREATE FUNCTION with_parameter(pair) RETURNS int LANGUAGE sql AS 'SELECT 1'

ALTER TYPE pair ALTER ATTRIBUTE a TYPE text

# A value that is older than a change of its type is an error.
CREATE TYPE held AS (a text, b int)

DO $$ DECLARE v held := ROW('x', 2); r record; BEGIN ALTER TYPE held ALTER ATTRIBUTE a TYPE int; v.b := 3; RAISE NOTICE '%', v; END $$
#= 22P07 row type of datum tuple was altered after the datum's creation

DO $$ DECLARE v held := ROW('x', 2); r record; BEGIN ALTER TYPE held ALTER ATTRIBUTE a TYPE int; PERFORM (json_populate_record(v, '{}')).a + 1; END $$
#= 22P07 row type of datum tuple was altered after the datum's creation

DO $$ DECLARE v held := ROW('x', 2); r record; BEGIN ALTER TYPE held ALTER ATTRIBUTE a TYPE int; PERFORM sum(a) FROM json_populate_record(v, '{}'); END $$
#= 22P07 row type of datum tuple was altered after the datum's creation

DO $$ DECLARE v held := ROW('x', 2); r record; BEGIN ALTER TYPE held ALTER ATTRIBUTE a TYPE int; PERFORM sum(a) FROM unnest(ARRAY[v]); END $$
#= 22P07 row type of datum tuple was altered after the datum's creation

DO $$ DECLARE v held := ROW('x', 2); r record; BEGIN ALTER TYPE held ALTER ATTRIBUTE a TYPE int; PERFORM sum((x).a) FROM (SELECT v AS x FROM accounts OFFSET 0) s; END $$
#= 22P07 row type of datum tuple was altered after the datum's creation

# Statistics have no expressions of pseudo-types (CVE-2026-120148).
CREATE STATISTICS denied ON (ROW(id, who)) FROM accounts
#= 42P16 expression has pseudo-type record

CREATE STATISTICS denied ON (ARRAY[ROW(id, who)]) FROM accounts
#= 42P16 expression has pseudo-type record[]

# AT TIME ZONE is an operator in the key of an index.
CREATE TABLE times (at timestamp); CREATE INDEX zoned ON times (timezone('UTC', at), (at AT TIME ZONE 'UTC'))

SELECT pg_get_indexdef('zoned'::regclass)
#= [("CREATE INDEX zoned ON public.times USING btree (timezone('UTC'::text, at), ((at AT TIME ZONE 'UTC'::text)))",)]

# The transition tables of MERGE have the right rows (CVE-2026-116312).
CREATE FUNCTION show_rows() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE NOTICE '% %', TG_OP, (SELECT array_agg(id) FROM new_rows); RETURN NULL; END $$

CREATE TRIGGER inserted AFTER INSERT ON accounts REFERENCING NEW TABLE new_rows EXECUTE FUNCTION show_rows()

CREATE TRIGGER updated AFTER UPDATE ON accounts REFERENCING NEW TABLE new_rows EXECUTE FUNCTION show_rows()

MERGE INTO accounts USING (VALUES (0), (2)) s (id) ON accounts.id = s.id WHEN MATCHED THEN UPDATE SET n = 0 WHEN NOT MATCHED THEN INSERT VALUES (s.id)
#= 00000 UPDATE {2}; 00000 INSERT {0}; []

SET client_min_messages = warning; DROP OWNED BY later_user, later_team CASCADE; DROP ROLE later_user, later_team
