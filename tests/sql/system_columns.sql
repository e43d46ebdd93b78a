# ctid tells equal rows apart.
CREATE TABLE twins (a int, b text)

INSERT INTO twins SELECT n % 3, 'x' FROM generate_series(1, 12) n

SELECT count(DISTINCT ctid), count(*) FILTER (WHERE ctid::text::tid = ctid) FROM twins WHERE ctid BETWEEN '(0,0)' AND '(4294967295,0)'

SELECT count(*) FROM twins a JOIN twins b ON a.ctid = b.ctid

SELECT count(b.ctid) FROM twins a LEFT JOIN twins b ON a.a = b.a + 2

SELECT count(*) FROM (SELECT ctid FROM twins GROUP BY ctid) s

SELECT ctid FROM twins a, twins b

DELETE FROM twins WHERE ctid IN (SELECT ctid FROM twins WHERE a = 0 LIMIT 1 FOR UPDATE SKIP LOCKED)

UPDATE twins SET b = 'y' WHERE ctid = ANY (ARRAY(SELECT ctid FROM twins WHERE a = 1 LIMIT 2))

DELETE FROM twins a USING twins b WHERE a.a = 0 AND a.a = b.a AND a.ctid > b.ctid

DELETE FROM twins t WHERE a = 1 AND EXISTS (SELECT FROM twins u WHERE u.a = t.a AND u.b = t.b AND u.ctid < t.ctid)

DELETE FROM twins WHERE ctid NOT IN (SELECT min(ctid) FROM twins GROUP BY a, b)

WITH ranked AS (SELECT ctid, row_number() OVER (PARTITION BY a ORDER BY b, ctid) AS n FROM twins) DELETE FROM twins USING ranked WHERE twins.ctid = ranked.ctid AND n > 1

SELECT * FROM twins ORDER BY 1, 2

# xmax tells an inserted row from an updated one.
CREATE TABLE upserted (id int PRIMARY KEY, n int)

INSERT INTO upserted VALUES (1, 1) RETURNING xmax

INSERT INTO upserted VALUES (1, 2), (2, 2) ON CONFLICT (id) DO UPDATE SET n = 2 RETURNING id, xmax = 0

WITH put AS (INSERT INTO upserted SELECT n, n FROM generate_series(2, 3) n ON CONFLICT (id) DO UPDATE SET n = (SELECT 3) RETURNING id, (SELECT upserted.xmax::text::int8 > 0) AS was_there) SELECT * FROM put ORDER BY 1

SELECT ctid IS NOT NULL FROM upserted WHERE id = 1

# An update changes ctid, and a commit does not.
CREATE TABLE seen_tids (id int PRIMARY KEY, place tid)

BEGIN

UPDATE upserted SET n = 7 WHERE id = 3

INSERT INTO seen_tids SELECT id, ctid FROM upserted

COMMIT

UPDATE upserted SET n = 8 WHERE ctid = (SELECT place FROM seen_tids WHERE id = 1)

UPDATE upserted SET n = 9 WHERE ctid = (SELECT place FROM seen_tids WHERE id = 1)

SELECT id FROM upserted WHERE ctid = ANY (ARRAY(SELECT place FROM seen_tids, generate_series(1, 2))) ORDER BY id DESC LIMIT 5

SELECT u.id FROM upserted u JOIN seen_tids s ON u.ctid = s.place

SELECT id, (SELECT n FROM upserted u WHERE u.ctid = s.place) FROM seen_tids s

SELECT max(id) FROM upserted WHERE ctid IN ('(0,0)', NULL)

INSERT INTO upserted VALUES (9, 9) RETURNING (SELECT xmax = 0), has_column_privilege('upserted', 'ctid', 'select')

CREATE TABLE tid_parent (a int, b int) PARTITION BY LIST (a)

CREATE TABLE tid_child PARTITION OF tid_parent DEFAULT

INSERT INTO tid_parent VALUES (1, 2)

SELECT * FROM tid_parent WHERE ctid = (SELECT ctid FROM tid_child)
