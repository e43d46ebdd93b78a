# INCLUDE in primary keys, and other properties of indexes that only the catalogs show.

CREATE TABLE covered (id int, a text, b json, PRIMARY KEY (id) INCLUDE (b, a), UNIQUE (id))

INSERT INTO covered VALUES (1, NULL, NULL), (2, 'x', '{}')

INSERT INTO covered VALUES (2, 'y', '[]') ON CONFLICT (id) DO UPDATE SET a = excluded.a RETURNING *

COMMENT ON INDEX covered_pkey IS 'covers all'

CREATE TABLE covered_copy (LIKE covered INCLUDING ALL)

SELECT obj_description('covered_copy_pkey'::regclass)

CREATE TABLE covered_later (id int, a int)

ALTER TABLE covered_later ADD PRIMARY KEY (id) INCLUDE (absent)

CREATE UNIQUE INDEX covered_index ON covered_later (id) INCLUDE (a)

ALTER TABLE covered_later ADD PRIMARY KEY USING INDEX covered_index

CREATE TABLE covered_wrong (id int, PRIMARY KEY (id) INCLUDE (absent))

CREATE TABLE covered_parts (id int, a int, PRIMARY KEY (id) INCLUDE (a)) PARTITION BY LIST (id)

CREATE TABLE covered_part PARTITION OF covered_parts DEFAULT

ALTER TABLE covered ALTER a TYPE varchar(4)

SELECT conname, pg_get_constraintdef(oid), conkey, indkey, indnkeyatts FROM pg_constraint JOIN pg_index ON indexrelid = conindid WHERE conname IN ('covered_pkey', 'covered_id_key', 'covered_copy_pkey', 'covered_index', 'covered_part_pkey') ORDER BY 1

ALTER TABLE covered DROP b

SELECT to_regclass('covered_pkey'), * FROM covered ORDER BY id

CREATE INDEX covered_sum ON covered_later (a, (a + id)) WHERE a > 0

ALTER INDEX covered_sum ALTER 2 SET STATISTICS 500

ALTER INDEX covered_sum ALTER 3 SET STATISTICS 500

ALTER INDEX covered_sum ALTER 2 SET STATISTICS -2

SELECT attstattarget FROM pg_attribute WHERE attrelid = 'covered_sum'::regclass ORDER BY attnum

SELECT refobjsubid, deptype FROM pg_depend WHERE objid = 'covered_sum'::regclass ORDER BY 1
