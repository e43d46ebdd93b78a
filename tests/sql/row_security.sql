# Row security: policies on reads and writes, leaks, dependencies and catalogs.
CREATE ROLE rls_ann

CREATE ROLE rls_own

CREATE ROLE rls_team ROLE rls_ann

CREATE TABLE docs (tenant int, id int, body text NOT NULL, author name, n int CHECK (n > 0), PRIMARY KEY (tenant, id))

CREATE TABLE staff (tenant int, who name, PRIMARY KEY (tenant, who))

INSERT INTO docs VALUES (1, 1, '10', 'rls_ann', 1), (1, 2, '20', 'x', 2), (2, 1, 'secret', 'x', 3), (2, 3, 'hidden', 'x', 4)

INSERT INTO staff VALUES (1, 'rls_ann'), (2, 'x')

GRANT ALL ON docs, staff TO PUBLIC

ALTER TABLE docs OWNER TO rls_own

ALTER TABLE docs ENABLE ROW LEVEL SECURITY

SET ROLE rls_ann

SELECT count(*), row_security_active('docs'), row_security_active('staff') FROM docs

SELECT * FROM staff JOIN docs ON body::int = 1

INSERT INTO docs VALUES (1, 9, NULL)

CREATE POLICY mine ON docs USING (true)

RESET ROLE

CREATE POLICY of_tenant ON docs USING (tenant = current_setting('app.tenant')::int)

CREATE POLICY of_tenant ON docs USING (true)

CREATE POLICY bad ON docs FOR INSERT USING (true)

CREATE POLICY bad ON docs FOR SELECT WITH CHECK (true)

CREATE POLICY bad ON docs USING (id)

CREATE POLICY bad ON docs USING (nosuch)

CREATE POLICY bad ON docs USING (count(*) > 0)

CREATE POLICY bad ON docs TO nobody USING (true)

CREATE POLICY bad ON nosuch USING (true)

ANALYZE docs

SET app.tenant = 1

SET ROLE rls_ann

SELECT * FROM docs

SELECT count(*) FROM pg_stats WHERE tablename = 'docs'

SELECT * FROM docs WHERE tenant = 2 AND id = 1 AND body::int > 0

SELECT id FROM docs WHERE body::int > 10

SELECT s.tenant, d.id FROM staff s LEFT JOIN docs d ON d.tenant = s.tenant AND d.body::int > 10

SELECT s.tenant, d.id FROM staff s FULL JOIN docs d USING (tenant)

SELECT tenant, (SELECT count(*) FROM docs d WHERE d.body::int = s.tenant * 10) FROM staff s

SELECT tenant, sum(body::int) FROM docs GROUP BY ROLLUP (tenant)

SELECT row_to_json(d) FROM docs d ORDER BY id LIMIT 1 FOR UPDATE

SELECT count(*) FROM docs TABLESAMPLE BERNOULLI (100)

INSERT INTO docs VALUES (1, 3, '30') RETURNING *

INSERT INTO docs VALUES (2, 1, '30')

INSERT INTO docs VALUES (1, 3, '30')

UPDATE docs SET n = -1

UPDATE docs SET n = body::int WHERE body::int > 10 RETURNING id, n

UPDATE docs SET tenant = 2 WHERE id = 2

INSERT INTO docs VALUES (1, 3, '31') ON CONFLICT (tenant, id) DO UPDATE SET body = excluded.body RETURNING body

WITH gone AS (DELETE FROM docs WHERE id = 3 RETURNING *) SELECT * FROM gone

COPY docs FROM STDIN

SET row_security = off

SELECT * FROM docs

RESET row_security

SET ROLE rls_own

SELECT count(*) FROM docs

ALTER TABLE docs FORCE ROW LEVEL SECURITY

SELECT count(*) FROM docs

ALTER TABLE docs ADD CHECK (tenant = 1)

ALTER TABLE docs ALTER n TYPE bigint

RESET ROLE

SELECT count(*) FROM docs

CREATE VIEW all_docs AS SELECT tenant, id FROM docs

SELECT * FROM all_docs

ALTER VIEW all_docs OWNER TO rls_ann

SELECT * FROM all_docs

DROP VIEW all_docs

# Policies by command and by role.
CREATE POLICY authors ON docs AS RESTRICTIVE FOR UPDATE TO rls_team USING (author = current_user) WITH CHECK (n < 100)

CREATE POLICY drafts ON docs FOR INSERT WITH CHECK (body = 'draft')

SELECT policyname, permissive, roles, cmd, qual, with_check FROM pg_policies WHERE tablename = 'docs'

SELECT relrowsecurity, relforcerowsecurity FROM pg_class WHERE relname = 'docs'

SET ROLE rls_ann

UPDATE docs SET n = 5 RETURNING id

UPDATE docs SET n = 500

SELECT id FROM docs FOR SHARE

INSERT INTO docs VALUES (3, 1, 'draft')

INSERT INTO docs VALUES (3, 2, 'draft') RETURNING id

INSERT INTO docs VALUES (1, 1, '1') ON CONFLICT (tenant, id) DO UPDATE SET n = 700

INSERT INTO docs VALUES (1, 1, '1') ON CONFLICT (tenant, id) DO UPDATE SET n = 7 RETURNING n

MERGE INTO docs USING (VALUES (1)) v (id) ON docs.id = v.id WHEN MATCHED THEN UPDATE SET n = 8

MERGE INTO docs USING (VALUES (2)) v (id) ON docs.id = v.id WHEN MATCHED THEN UPDATE SET n = 8

DROP POLICY drafts ON docs

RESET ROLE

DROP ROLE rls_team

ALTER TABLE docs DROP author

ALTER TABLE docs ALTER author TYPE text

ALTER TABLE docs DROP author CASCADE

ALTER POLICY drafts ON docs RENAME TO of_tenant

ALTER POLICY nosuch ON docs USING (true)

COMMENT ON POLICY drafts ON docs IS 'anywhere'

SELECT polname, obj_description(oid, 'pg_policy') FROM pg_policy

DROP POLICY drafts ON docs

DROP POLICY drafts ON docs

DROP POLICY IF EXISTS drafts ON docs

DROP POLICY IF EXISTS drafts ON nosuch

# A subquery.
ALTER POLICY of_tenant ON docs USING (EXISTS (SELECT FROM staff WHERE staff.tenant = docs.tenant AND who = current_user))

ALTER TABLE staff RENAME who TO login

DROP TABLE staff

SET ROLE rls_ann

SELECT id FROM docs WHERE body::int > 10

SELECT id FROM docs WHERE tenant = 1 AND id = 1 FOR UPDATE

SELECT d.id FROM staff s JOIN docs d ON d.body::int = s.tenant * 10

UPDATE docs SET n = body::int WHERE body::int > 10 RETURNING id

UPDATE docs SET tenant = 2 WHERE id = 2

INSERT INTO docs SELECT 1, g, '5' FROM generate_series(5, 6) g RETURNING id

INSERT INTO docs VALUES (1, 7, '5'), (2, 7, '5')

INSERT INTO docs VALUES (1, 5, '5') ON CONFLICT (tenant, id) DO UPDATE SET n = 3 RETURNING n

DELETE FROM docs WHERE body::int = 5

RESET ROLE

REVOKE SELECT ON staff FROM PUBLIC

SET ROLE rls_ann

SELECT id FROM docs

RESET ROLE

# A function that the session runs for each row.
CREATE FUNCTION is_staff(int) RETURNS bool STABLE SECURITY DEFINER LANGUAGE sql AS $$SELECT EXISTS (SELECT FROM staff WHERE tenant = $1 AND login = 'rls_ann')$$

ALTER POLICY of_tenant ON docs USING (is_staff(tenant))

DROP FUNCTION is_staff

SET ROLE rls_ann

SELECT id, body::int FROM docs WHERE body::int > 10

SELECT id FROM docs WHERE id = 1 FOR UPDATE

SELECT g, id FROM generate_series(1, 3) g LEFT JOIN docs ON id = g AND body::int > 0

UPDATE docs SET n = body::int WHERE body::int > 0 RETURNING id

INSERT INTO docs VALUES (2, 8, '5')

DELETE FROM docs WHERE body::int = 20

RESET ROLE

DROP FUNCTION is_staff CASCADE

CREATE POLICY itself ON docs USING (id IN (SELECT id FROM docs))

SET ROLE rls_ann

SELECT * FROM docs

RESET ROLE

ALTER TABLE docs DISABLE ROW LEVEL SECURITY

SET ROLE rls_ann

SELECT tenant, id FROM docs

RESET ROLE

DROP TABLE docs, staff

DROP ROLE rls_ann, rls_own, rls_team
