# Foreign keys that reference partitioned tables.

CREATE TABLE site (id bigint PRIMARY KEY, name text, UNIQUE (name, id)) PARTITION BY RANGE (id)

CREATE TABLE site_a PARTITION OF site FOR VALUES FROM (0) TO (10)

CREATE TABLE site_b PARTITION OF site FOR VALUES FROM (10) TO (20) PARTITION BY HASH (id)

CREATE TABLE site_b0 PARTITION OF site_b FOR VALUES WITH (MODULUS 2, REMAINDER 0)

CREATE TABLE site_b1 PARTITION OF site_b FOR VALUES WITH (MODULUS 2, REMAINDER 1)

INSERT INTO site SELECT n, 's' || n FROM generate_series(1, 15) n

CREATE TABLE visit (id int PRIMARY KEY, site int REFERENCES site DEFERRABLE)

INSERT INTO visit VALUES (1, 1), (2, 11), (3, 12), (4, 13), (5, NULL)

INSERT INTO visit VALUES (6, 16)

INSERT INTO visit VALUES (6, 99)

UPDATE visit SET site = 0 WHERE id = 1

DELETE FROM site WHERE id = 1

DELETE FROM site_b WHERE id = 11

UPDATE site SET id = 0 WHERE id = 1

UPDATE site SET id = 16 WHERE id = 1

DELETE FROM site WHERE id = 2

BEGIN

SET CONSTRAINTS visit_site_fkey DEFERRED

INSERT INTO visit VALUES (6, 16)

UPDATE site SET id = 16 WHERE id = 1

INSERT INTO site VALUES (1, 'again')

COMMIT

BEGIN

SET CONSTRAINTS ALL DEFERRED

DELETE FROM site WHERE id = 12

COMMIT

# Actions. A move between partitions is an update, except for a key that references the partition itself.

CREATE TABLE page (id int PRIMARY KEY, site int, name text)

INSERT INTO page VALUES (1, 3, 's3'), (2, 14, 's14'), (3, 4, 'other')

ALTER TABLE page ADD FOREIGN KEY (site, name) REFERENCES site (id, name) ON UPDATE CASCADE ON DELETE CASCADE

UPDATE page SET name = 's4' WHERE id = 3

ALTER TABLE page ADD FOREIGN KEY (site, name) REFERENCES site (id, name) ON UPDATE CASCADE ON DELETE CASCADE

CREATE TABLE local_page (id int PRIMARY KEY, site int REFERENCES site_a ON UPDATE CASCADE ON DELETE SET NULL)

INSERT INTO local_page VALUES (1, 3), (2, 4)

UPDATE site SET id = CASE id WHEN 3 THEN 17 ELSE 2 END, name = 'moved' WHERE id IN (3, 4)

MERGE INTO site USING (VALUES (14)) v (n) ON id = n WHEN MATCHED THEN UPDATE SET id = 4

TABLE page

TABLE local_page

DELETE FROM site WHERE id = 17

TABLE page

DROP TABLE local_page

# New partitions, one with another order of columns.

CREATE TABLE site_c (gone int, name text, id bigint NOT NULL)

ALTER TABLE site_c DROP gone

INSERT INTO site_c VALUES ('s20', 20)

ALTER TABLE site ATTACH PARTITION site_c FOR VALUES FROM (20) TO (30)

CREATE TABLE site_d PARTITION OF site DEFAULT

INSERT INTO page VALUES (4, 20, 's20')

UPDATE site SET id = id + 20 WHERE id IN (4, 20)

TABLE page

INSERT INTO visit VALUES (7, 24)

DELETE FROM site_c

ALTER TABLE visit ALTER CONSTRAINT visit_site_fkey NOT DEFERRABLE

SELECT c.conname, c.confrelid::regclass::text, c.conindid::regclass::text, c.confkey, c.conislocal, c.coninhcount, p.conname, pg_get_constraintdef(c.oid) FROM pg_constraint c LEFT JOIN pg_constraint p ON p.oid = c.conparentid WHERE c.conrelid = 'visit'::regclass AND c.contype = 'f'

DROP TABLE page

# No referenced row may leave with its partition.

ALTER TABLE visit DROP CONSTRAINT visit_site_fkey1

TRUNCATE site_a

DROP TABLE site_a

DO $$ BEGIN ALTER TABLE site DETACH PARTITION site_b; EXCEPTION WHEN foreign_key_violation THEN RAISE NOTICE 'referenced'; END $$

ALTER TABLE site DETACH PARTITION site_c

ALTER TABLE site DETACH PARTITION site_d

INSERT INTO visit VALUES (8, 40)

DROP TABLE site_d

TRUNCATE site_c CASCADE

DROP TABLE site_c CASCADE

INSERT INTO visit VALUES (8, 40)

DROP TABLE visit

# Both sides have partitions.

CREATE TABLE hit (site bigint REFERENCES site ON UPDATE CASCADE ON DELETE CASCADE, n int) PARTITION BY RANGE (site)

CREATE TABLE hit_a PARTITION OF hit FOR VALUES FROM (0) TO (10)

CREATE TABLE hit_b PARTITION OF hit DEFAULT

INSERT INTO hit VALUES (5, 1), (6, 2), (11, 3)

INSERT INTO hit VALUES (19, 4)

UPDATE site SET id = 19 WHERE id = 5

DELETE FROM site WHERE id = 11

SELECT tableoid::regclass::text, * FROM hit

SELECT conname, conrelid::regclass::text, confrelid::regclass::text FROM pg_constraint WHERE conrelid::regclass::text LIKE 'hit%'

DROP TABLE hit, site

# A table that references itself.

CREATE TABLE staff (id int PRIMARY KEY, boss int) PARTITION BY RANGE (id)

CREATE TABLE staff_a PARTITION OF staff FOR VALUES FROM (0) TO (10)

CREATE TABLE staff_b PARTITION OF staff FOR VALUES FROM (10) TO (20)

ALTER TABLE staff ADD FOREIGN KEY (boss) REFERENCES staff ON UPDATE CASCADE ON DELETE CASCADE

CREATE TABLE staff_c PARTITION OF staff DEFAULT

INSERT INTO staff VALUES (1, NULL), (2, 1), (13, 2), (4, NULL)

UPDATE staff SET id = id + 10

TABLE staff

DELETE FROM staff WHERE id = 12

TABLE staff

DROP TABLE staff

# DISABLE TRIGGER ALL does not reach a later partition.

CREATE TABLE shelf (id int PRIMARY KEY) PARTITION BY LIST (id)

CREATE TABLE book (shelf int REFERENCES shelf)

ALTER TABLE shelf DISABLE TRIGGER ALL

CREATE TABLE shelf_1 PARTITION OF shelf FOR VALUES IN (1)

INSERT INTO shelf VALUES (1)

INSERT INTO book VALUES (1)

DELETE FROM shelf

DROP TABLE book, shelf

# An index that was made with ONLY can be referenced once those of all partitions are attached.

CREATE TABLE rack (k int NOT NULL) PARTITION BY LIST (k)

CREATE TABLE rack_rest PARTITION OF rack (PRIMARY KEY (k)) DEFAULT

CREATE UNIQUE INDEX rack_unique ON ONLY rack (k)

CREATE TABLE crate (k int REFERENCES rack (k))

ALTER TABLE ONLY rack ADD PRIMARY KEY (k)

CREATE TABLE crate (k int REFERENCES rack (k))

ALTER INDEX rack_pkey ATTACH PARTITION rack_rest_pkey

CREATE TABLE crate (k int REFERENCES rack (k))

DROP TABLE crate, rack
