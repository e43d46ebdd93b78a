# Partitions: bounds, routing, pruning, moves, and changes that reach partitions.
CREATE TABLE logs (id serial, day date NOT NULL, kind text DEFAULT 'a', n int CHECK (n >= 0), PRIMARY KEY (id, day)) PARTITION BY RANGE (day)

INSERT INTO logs VALUES (100, '2024-01-05')

SELECT count(*) FROM logs

UPDATE logs SET day = day + 1

CREATE TABLE logs_1 PARTITION OF logs FOR VALUES FROM (MINVALUE) TO ('2024-02-01')

CREATE TABLE logs_2 PARTITION OF logs (kind DEFAULT 'own', CHECK (n < 1000)) FOR VALUES FROM ('2024-02-01') TO ('2024-03-01')

CREATE TABLE IF NOT EXISTS logs_2 PARTITION OF logs FOR VALUES FROM ('2024-02-01') TO ('2024-03-01')

CREATE TABLE bad PARTITION OF logs FOR VALUES FROM ('2024-02-15') TO ('2024-04-01')

CREATE TABLE bad PARTITION OF logs FOR VALUES IN ('2024-02-15')

CREATE TABLE bad PARTITION OF logs FOR VALUES FROM (1) TO (2)

CREATE TABLE bad PARTITION OF logs_1 DEFAULT

CREATE TABLE bad (a int PRIMARY KEY, b int) PARTITION BY LIST (b)

CREATE TABLE bad (a int) PARTITION BY LIST (b)

CREATE TABLE bad (a int) PARTITION BY RANGE ((a + random()))

CREATE TABLE logs_3 (gone int, n int CONSTRAINT logs_n_check CHECK (n >= 0), id int NOT NULL, kind text, day date NOT NULL)

ALTER TABLE logs ATTACH PARTITION logs_3 FOR VALUES FROM ('2024-03-01') TO ('2024-04-01')

ALTER TABLE logs_3 DROP gone

INSERT INTO logs_3 VALUES (1, 50, 'old', '2024-03-20')

ALTER TABLE logs ATTACH PARTITION logs_3 FOR VALUES FROM ('2024-03-01') TO ('2024-03-10')

ALTER TABLE logs ATTACH PARTITION logs_3 FOR VALUES FROM ('2024-03-01') TO ('2024-04-01')

CREATE TABLE logs_rest PARTITION OF logs DEFAULT

INSERT INTO logs (day, n) VALUES ('2024-03-02', 1), ('2024-01-02', 2), ('2024-03-03', 3), ('2024-02-01', 4), ('2025-01-01', 5) RETURNING id, tableoid::regclass::text /* order by input */

INSERT INTO logs_2 (day) VALUES ('2024-02-02') RETURNING *

INSERT INTO logs_2 VALUES (90, '2024-01-02')

INSERT INTO logs_rest VALUES (90, '2024-01-02')

INSERT INTO logs VALUES (1, '2024-03-02')

INSERT INTO logs VALUES (91, '2024-02-02', 'a', 5000)

CREATE TABLE bad PARTITION OF logs FOR VALUES FROM ('2025-01-01') TO (MAXVALUE)

SELECT tableoid::regclass::text, count(*) FROM logs GROUP BY tableoid

SELECT * FROM ONLY logs

SELECT * FROM logs WHERE id = 1 AND day = '2024-03-02'

SELECT id FROM logs WHERE day < '2024-02-01' OR day IN ('2024-03-03', '2025-01-01') ORDER BY id DESC LIMIT 2 FOR UPDATE

SELECT a.id, b.id FROM logs a LEFT JOIN logs b ON b.id = a.id + 1 AND b.day >= '2024-03-01'

SELECT id, (SELECT count(*) FROM logs b WHERE b.day < a.day) FROM logs a

UPDATE logs SET n = n + 10 WHERE n < 4 RETURNING id, n

UPDATE logs SET day = day + 31 WHERE id < 5 RETURNING id, day, tableoid::regclass::text

UPDATE logs_2 SET day = '2020-01-01' WHERE id = 6

UPDATE logs SET n = 0 WHERE id IN (SELECT id FROM logs ORDER BY day LIMIT 2) AND n < (SELECT max(n) FROM logs)

INSERT INTO logs VALUES (50, '2024-03-20', 'new'), (51, '2024-01-20', 'new') ON CONFLICT (id, day) DO UPDATE SET kind = logs.kind || excluded.kind RETURNING *

WITH d AS (DELETE FROM logs WHERE id > 49 RETURNING *), i AS (INSERT INTO logs SELECT id, day, 'again' FROM d ON CONFLICT DO NOTHING RETURNING id) SELECT count(*) FROM i

MERGE INTO logs USING (VALUES (50), (52)) v (id) ON logs.id = v.id WHEN MATCHED THEN UPDATE SET day = '2024-01-01' WHEN NOT MATCHED THEN INSERT VALUES (v.id, '2024-03-05')

SELECT tableoid::regclass::text, * FROM logs

CREATE INDEX logs_kind ON logs (lower(kind)) WHERE n > 0

CREATE UNIQUE INDEX ON logs (kind)

CREATE TABLE kinds (kind text PRIMARY KEY)

INSERT INTO kinds SELECT DISTINCT kind FROM logs

ALTER TABLE logs ADD FOREIGN KEY (kind) REFERENCES kinds ON DELETE CASCADE, ADD extra int DEFAULT 7 CHECK (extra > 0)

INSERT INTO logs VALUES (60, '2024-03-01', 'unknown'), (61, '2024-01-01', 'a')

DELETE FROM kinds WHERE kind = 'own'

ALTER TABLE logs ALTER extra TYPE bigint, ALTER extra SET NOT NULL

ALTER TABLE logs RENAME extra TO more

ALTER TABLE logs ADD CHECK (id <> 52)

SELECT * FROM logs_3

SELECT relname, relkind, relispartition, pg_get_expr(relpartbound, oid), pg_get_partkeydef(oid) FROM pg_class WHERE relname LIKE 'logs%'

SELECT inhrelid::regclass::text, inhparent::regclass::text FROM pg_inherits

SELECT conname, conislocal, coninhcount, conparentid <> 0 FROM pg_constraint WHERE conrelid = 'logs_2'::regclass

SELECT pg_get_partition_constraintdef('logs_2'::regclass), pg_get_indexdef('logs_kind'::regclass), pg_partition_root('logs_2')::text

ALTER TABLE logs_1 ADD x int

ALTER TABLE logs_1 DROP more

ALTER TABLE logs_1 DROP CONSTRAINT logs_n_check

DROP INDEX logs_1_lower_idx

ALTER TABLE logs DROP day

ALTER TABLE ONLY logs ADD x int

ALTER TABLE logs DROP more, DROP CONSTRAINT logs_kind_fkey

DROP INDEX logs_kind

CREATE FUNCTION log_row() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN RAISE NOTICE '% % % %', TG_WHEN, TG_LEVEL, TG_OP, TG_TABLE_NAME; IF TG_WHEN = 'BEFORE' THEN NEW.n := 77; END IF; RETURN NEW; END$$

CREATE TRIGGER after_row AFTER INSERT OR UPDATE OR DELETE ON logs FOR EACH ROW EXECUTE FUNCTION log_row()

CREATE TRIGGER after_all AFTER INSERT ON logs EXECUTE FUNCTION log_row()

UPDATE logs SET day = '2024-02-20' WHERE id = 52

CREATE TRIGGER before_row BEFORE INSERT OR UPDATE ON logs_3 FOR EACH ROW EXECUTE FUNCTION log_row()

INSERT INTO logs VALUES (70, '2024-03-01'), (71, '2024-01-01')

UPDATE logs SET n = 1 WHERE id = 70

SELECT id, n FROM logs WHERE id >= 70 ORDER BY id

DROP TRIGGER after_row ON logs_1

BEGIN

ALTER TABLE logs DETACH PARTITION logs_1

SELECT count(*) FROM logs

ROLLBACK

ALTER TABLE logs DETACH PARTITION logs_2

INSERT INTO logs_2 VALUES (80, '2020-01-01')

DROP TABLE logs_2, logs_1

INSERT INTO logs_rest VALUES (81, '2020-01-01')

DROP FUNCTION log_row

TRUNCATE logs

SELECT count(*) FROM logs_3

DROP TABLE logs, logs_3, kinds

DROP FUNCTION log_row

# Lists, hashes and two levels, under a policy.
CREATE TABLE sales (id int NOT NULL, region text, amount numeric) PARTITION BY LIST (lower(region))

CREATE TABLE sales_n PARTITION OF sales FOR VALUES IN ('n', NULL)

CREATE TABLE sales_s PARTITION OF sales FOR VALUES IN ('s', 'w') PARTITION BY HASH (id, amount, region)

CREATE TABLE sales_s0 PARTITION OF sales_s FOR VALUES WITH (MODULUS 2, REMAINDER 0)

CREATE TABLE sales_s1 PARTITION OF sales_s FOR VALUES WITH (MODULUS 4, REMAINDER 1)

CREATE TABLE bad PARTITION OF sales_s FOR VALUES WITH (MODULUS 8, REMAINDER 5)

CREATE TABLE sales_s3 PARTITION OF sales_s FOR VALUES WITH (MODULUS 4, REMAINDER 3)

INSERT INTO sales SELECT g, (ARRAY['N', 's', 'W'])[abs(g) % 4], g * 1.25 FROM generate_series(-20, 20) g

INSERT INTO sales_s VALUES (1, 'n', 1)

SELECT tableoid::regclass::text, array_agg(id ORDER BY id) FROM sales GROUP BY 1

SELECT count(*) FROM sales WHERE lower(region) IS NULL

SELECT relid::text, parentrelid::text, isleaf, level FROM pg_partition_tree('sales')

CREATE ROLE sales_clerk

GRANT ALL ON sales TO sales_clerk

ALTER TABLE sales ENABLE ROW LEVEL SECURITY

CREATE POLICY positive ON sales USING (abs(id) + id > 0)

SET ROLE sales_clerk

SELECT count(*) FROM sales WHERE 10 / id > 1

SELECT count(*) FROM sales_n

UPDATE sales SET region = 'n' WHERE 10 / id > 1

UPDATE sales SET region = 's', id = -id

INSERT INTO sales VALUES (1, 's'), (-1, 'n')

DELETE FROM sales

RESET ROLE

DROP TABLE sales

DROP ROLE sales_clerk

CREATE TABLE keyless (id int, part int, n int) PARTITION BY LIST (part)

CREATE TABLE keyless_1 PARTITION OF keyless (PRIMARY KEY (id)) FOR VALUES IN (1)

CREATE TABLE keyless_2 PARTITION OF keyless (PRIMARY KEY (id)) FOR VALUES IN (2)

CREATE TABLE keyless_3 PARTITION OF keyless DEFAULT

INSERT INTO keyless VALUES (1, 1, 10), (1, 2, 20), (1, 3, 30), (1, 3, 30)

CREATE FUNCTION plus_count(n int) RETURNS int LANGUAGE plpgsql AS $$BEGIN RETURN n + (SELECT count(*) FROM keyless); END$$

UPDATE keyless SET n = plus_count(n)

SELECT * FROM keyless ORDER BY part

DROP FUNCTION plus_count

CREATE TABLE only_renamed (k int, a int CONSTRAINT positive CHECK (a > 0)) PARTITION BY LIST (k)

ALTER TABLE ONLY only_renamed RENAME a TO b

CREATE TABLE only_renamed_rest PARTITION OF only_renamed DEFAULT

ALTER TABLE ONLY only_renamed RENAME b TO c

ALTER TABLE ONLY only_renamed RENAME CONSTRAINT positive TO plus

ALTER TABLE only_renamed RENAME b TO "C"

ALTER TABLE only_renamed RENAME CONSTRAINT positive TO "Plus"

SELECT conname, pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = 'only_renamed_rest'::regclass

DROP TABLE only_renamed

# An index of only the parent stays there when the table gains other parts.

CREATE TABLE only_indexed (k int NOT NULL, a int) PARTITION BY LIST (k)

CREATE TABLE only_indexed_rest PARTITION OF only_indexed DEFAULT

CREATE UNIQUE INDEX only_unique ON ONLY only_indexed (k, a)

ALTER TABLE ONLY only_indexed ADD PRIMARY KEY (k)

INSERT INTO only_indexed VALUES (1, 1), (1, 1)

CREATE INDEX IF NOT EXISTS only_unique ON only_indexed (k, a)

CREATE INDEX ON only_indexed (a)

ALTER TABLE only_indexed ADD CHECK (a > 0)

CREATE TABLE only_indexed_two PARTITION OF only_indexed FOR VALUES IN (2)

SELECT indexname FROM pg_indexes WHERE tablename LIKE 'only_indexed%'

DROP TABLE only_indexed

# Such an index owns a partition's index only once that is attached.

CREATE TABLE attaching (k int NOT NULL) PARTITION BY LIST (k)

CREATE TABLE attaching_rest PARTITION OF attaching (PRIMARY KEY (k)) DEFAULT

CREATE UNIQUE INDEX attaching_own ON attaching_rest (k)

CREATE UNIQUE INDEX attaching_top ON ONLY attaching (k)

ALTER TABLE ONLY attaching ADD PRIMARY KEY (k)

SELECT indisvalid FROM pg_index WHERE indrelid = 'attaching'::regclass

DROP INDEX attaching_top

ALTER TABLE attaching DROP CONSTRAINT attaching_pkey

SELECT indexname FROM pg_indexes WHERE tablename LIKE 'attaching%'

CREATE UNIQUE INDEX attaching_top ON ONLY attaching (k)

ALTER INDEX attaching_top ATTACH PARTITION attaching_own

SELECT indisvalid FROM pg_index WHERE indrelid = 'attaching'::regclass

DROP INDEX attaching_top

SELECT indexname FROM pg_indexes WHERE tablename LIKE 'attaching%'

DROP TABLE attaching

# A DROP lists a partition's own indexes and triggers, and not its copies.
CREATE FUNCTION listed_key(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN $1; END'

CREATE FUNCTION listed_event() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END'

CREATE TABLE listed (k int, gone int, v int) PARTITION BY LIST (k)

ALTER TABLE listed DROP gone

CREATE TABLE listed_1 PARTITION OF listed FOR VALUES IN (1)

CREATE INDEX listed_v ON listed (listed_key(v))

CREATE INDEX listed_own ON listed_1 (listed_key(k))

DROP FUNCTION listed_key

DROP INDEX listed_v, listed_own

CREATE TRIGGER listed_event BEFORE INSERT ON listed FOR EACH ROW WHEN (listed_key(NEW.v) > 0) EXECUTE FUNCTION listed_event()

DROP FUNCTION listed_key CASCADE

# VACUUM counts the rows of the partitions alone.
INSERT INTO listed VALUES (1, 1), (1, 2)

ANALYZE listed

DELETE FROM listed WHERE v = 1

VACUUM listed

SELECT relname, reltuples FROM pg_class WHERE relname IN ('listed', 'listed_1') ORDER BY 1

DROP TABLE listed

DROP FUNCTION listed_event

# The transition tables of a partitioned table have the rows of all partitions, moved ones too.
CREATE TABLE moving (k int PRIMARY KEY, v text) PARTITION BY RANGE (k); CREATE TABLE moving_low PARTITION OF moving FOR VALUES FROM (0) TO (10); CREATE TABLE moving_rest PARTITION OF moving DEFAULT

CREATE FUNCTION show_moves() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN RAISE NOTICE '% to %', ARRAY(SELECT k || v FROM earlier ORDER BY k), ARRAY(SELECT k || v FROM later ORDER BY k); RETURN NULL; END$$

CREATE TRIGGER show_moves AFTER UPDATE ON moving REFERENCING OLD TABLE earlier NEW TABLE later EXECUTE FUNCTION show_moves()

INSERT INTO moving VALUES (1, 'a'), (9, 'b'), (20, 'c'); UPDATE moving SET k = k + 2

DROP TABLE moving; DROP FUNCTION show_moves
