# Privileges on single columns.
CREATE ROLE clerk

CREATE TABLE staff (id int PRIMARY KEY, name text, pay int DEFAULT 1 CHECK (pay > 0))

CREATE VIEW staff_view AS SELECT pay, name, id FROM staff

INSERT INTO staff VALUES (1, 'a', 10), (2, 'b', 20)

GRANT SELECT (id, name), INSERT (id, name), UPDATE (name) ON staff, staff_view TO clerk

GRANT DELETE (id) ON staff TO clerk

GRANT SELECT (absent) ON staff TO clerk

SELECT attname, attacl::text FROM pg_attribute WHERE attrelid = 'staff'::regclass AND attnum > 0 ORDER BY 1

SELECT grantee::regrole::text, privilege_type, is_grantable FROM pg_attribute, aclexplode(attacl) WHERE attrelid = 'staff'::regclass ORDER BY attnum, 2

SELECT column_name::text, privilege_type::text FROM information_schema.column_privileges WHERE grantee = 'clerk' AND table_name = 'staff' ORDER BY 1, 2

SET ROLE clerk

SELECT column_name::text FROM information_schema.columns WHERE table_name = 'staff' ORDER BY 1

SELECT has_table_privilege('staff', 'select'), has_any_column_privilege('staff', 'select'), has_column_privilege('staff', 'name', 'update'), has_column_privilege('staff', 3::int2, 'select'), has_column_privilege('staff', 9::int2, 'select')

SELECT id, name FROM staff ORDER BY id

SELECT count(*) FROM staff

SELECT name FROM staff WHERE id = 1 FOR UPDATE

SELECT * FROM staff

SELECT id FROM staff ORDER BY pay

SELECT to_json(s) FROM staff s

SELECT 1 FROM staff JOIN (VALUES (10)) v (pay) USING (pay)

SELECT (SELECT pay) FROM staff

SELECT id FROM (SELECT * FROM staff) s

INSERT INTO staff (id, name) VALUES (3, 'c') RETURNING id

INSERT INTO staff (id, pay) VALUES (9, 9)

INSERT INTO staff (id) VALUES (9) RETURNING pay

INSERT INTO staff (id) VALUES (1) ON CONFLICT (id) DO UPDATE SET name = 'x'

INSERT INTO staff (id) VALUES (1) ON CONFLICT (id) DO UPDATE SET pay = 5

UPDATE staff SET name = name || '!' WHERE id = 2

UPDATE staff SET name = pay

UPDATE staff SET pay = DEFAULT

DELETE FROM staff

SELECT id, name FROM staff_view ORDER BY id

SELECT count(*) FROM staff_view

SELECT name FROM staff_view WHERE id = 1 FOR UPDATE

SELECT * FROM staff_view

SELECT id FROM staff_view ORDER BY pay

SELECT to_json(s) FROM staff_view s

SELECT 1 FROM staff_view JOIN (VALUES (10)) v (pay) USING (pay)

SELECT (SELECT pay) FROM staff_view

SELECT id FROM (SELECT * FROM staff_view) s

INSERT INTO staff_view (id, name) VALUES (4, 'c') RETURNING id

INSERT INTO staff_view (id, pay) VALUES (9, 9)

INSERT INTO staff_view (id) VALUES (9) RETURNING pay

INSERT INTO staff_view (id) VALUES (1) ON CONFLICT (id) DO UPDATE SET name = 'x'

INSERT INTO staff_view (id) VALUES (1) ON CONFLICT (id) DO UPDATE SET pay = 5

UPDATE staff_view SET name = name || '!' WHERE id = 2

UPDATE staff_view SET name = pay

UPDATE staff_view SET pay = DEFAULT

DELETE FROM staff_view

MERGE INTO staff USING (VALUES (1), (5)) v (n) ON id = n WHEN MATCHED THEN UPDATE SET name = 'm' WHEN NOT MATCHED THEN INSERT (id) VALUES (n)

MERGE INTO staff USING (VALUES (1)) v (n) ON id = n WHEN MATCHED AND pay > 1 THEN UPDATE SET name = 'n'

INSERT INTO staff (id) VALUES (1) ON CONFLICT (id) DO UPDATE SET name = excluded.pay

INSERT INTO staff_view (id) VALUES (1) ON CONFLICT (id) DO UPDATE SET name = excluded.pay

GRANT SELECT (pay) ON staff TO clerk

RESET ROLE

REVOKE SELECT ON staff FROM clerk

ALTER TABLE staff DROP COLUMN name CASCADE

SELECT attname, attacl::text FROM pg_attribute WHERE attrelid = 'staff'::regclass AND attnum IN (1, 3) ORDER BY 1

SELECT * FROM staff ORDER BY id

REVOKE ALL (id) ON staff FROM clerk GRANTED BY CURRENT_USER

DROP ROLE clerk
