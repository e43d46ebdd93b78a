# Whole rows, and names that reach into outer queries.
CREATE TABLE one (id int PRIMARY KEY, gone int, a int)

ALTER TABLE one DROP gone

CREATE TABLE other (id int, a int)

INSERT INTO one VALUES (1, 1), (2, NULL), (3, 3)

INSERT INTO other VALUES (1, 1), (2, NULL), (4, 4)

INSERT INTO one VALUES (1, 2), (2, NULL) ON CONFLICT (id) DO UPDATE SET a = excluded.a WHERE one.* IS DISTINCT FROM excluded.* RETURNING id

INSERT INTO one VALUES (1, 1), (2, NULL) ON CONFLICT (id) DO UPDATE SET a = excluded.a WHERE (one.id, one.a) IS DISTINCT FROM (excluded.id, excluded.a) RETURNING id

SELECT id, x = y, x.* <> y.*, x IS NOT DISTINCT FROM y, ROW(x.*) = ROW(y.*), y IS NULL, y.* IS NOT NULL, y IS DISTINCT FROM NULL FROM one x LEFT JOIN other y USING (id) ORDER BY id

SELECT count(y.*), count(y), count(x.*) FROM one x LEFT JOIN other y ON x.id = y.id

SELECT id, to_jsonb(y), (x).a FROM one x LEFT JOIN other y USING (id) ORDER BY id

SELECT count(nobody.*) FROM one

SELECT x.* FROM one, LATERAL (SELECT one.*) x ORDER BY id

SELECT public.one.*, postgres.public.one.id FROM public.one ORDER BY 1

SELECT * FROM one AS renamed (x, y) ORDER BY x

SELECT id FROM one GROUP BY id HAVING EXISTS (SELECT FROM generate_series(1, 2) g WHERE g = sum(one.id)) ORDER BY id

SELECT (SELECT max(one.id)), (SELECT count(*) FROM other WHERE other.id < (SELECT sum(one.a))), 4 IN (SELECT sum(one.a)) FROM one

SELECT id, (SELECT sum(one.a)) FROM one

SELECT id FROM one WHERE (SELECT sum(one.a)) > 0

SELECT * FROM one, LATERAL (SELECT sum(one.a)) x

SELECT (SELECT sum(one.a + (SELECT max(one.id)))) FROM one

SELECT id, (SELECT g FROM generate_series(5, 9) g LIMIT 1 OFFSET one.id) FROM one ORDER BY id

SELECT id, x.a FROM one, LATERAL (SELECT a FROM other ORDER BY other.id LIMIT one.id) x ORDER BY 1, 2

SELECT id FROM one WHERE EXISTS (SELECT FROM other OFFSET one.id) ORDER BY id

CREATE VIEW seen_one AS SELECT id FROM one

SELECT public.seen_one.id FROM public.seen_one ORDER BY 1

ALTER TABLE seen_one RENAME COLUMN id TO n

ALTER VIEW seen_one RENAME COLUMN n TO m

SELECT m FROM seen_one ORDER BY m

DROP VIEW seen_one

CREATE INDEX one_index ON one (a)

ALTER TABLE one_index RENAME TO one_a

ALTER TABLE other ADD CONSTRAINT once UNIQUE (id)

COMMENT ON CONSTRAINT once ON other IS 'no twins'

SELECT obj_description(oid, 'pg_constraint') FROM pg_constraint WHERE conname = 'once'

DROP TYPE IF EXISTS nowhere.mood

SELECT 'trigger'::regtype, 'inet'::regtype::oid, 1266::regtype, to_regtype('tsvector')

SELECT count(*) FROM pg_proc WHERE proname = 'array_recv'
