# INSERT, UPDATE and MERGE assign the fields and elements of columns.
CREATE TYPE ap_pair AS (n numeric(4,1), tags varchar(2)[])

CREATE TABLE ap (id int PRIMARY KEY, a int[] DEFAULT '{9}', p ap_pair, ps ap_pair[], j jsonb, g int[] GENERATED ALWAYS AS (ARRAY[id]) STORED)

INSERT INTO ap (id, a[2], a[4], j['k']) VALUES (1, 1, 2, '3'), (2, 3, 4, 'null')

INSERT INTO ap (id, p.n, p.tags[1], p.tags[2]) SELECT 3, 1.26, 'a', 'b'

INSERT INTO ap (id, ps[1].n, ps[1].tags, ps[2].tags[1], a[1:2]) VALUES (4, 1, '{x}', 'y', '{5,6}')

INSERT INTO ap (id, p.n) VALUES (3, 7) ON CONFLICT (id) DO UPDATE SET p.n = (excluded.p).n + (ap.p).n

MERGE INTO ap USING (VALUES (1), (5)) s (id) ON ap.id = s.id WHEN MATCHED THEN UPDATE SET p.n = 2 WHEN NOT MATCHED THEN INSERT (id, p.n) VALUES (s.id, 3)

UPDATE ap SET ps[2].n = 8.88, ps[1].tags[2] = 'z', p.tags = '{q}', p.n = (ps[1]).n WHERE id IN (2, 4)

UPDATE ap SET ps[1].n = 1, ps[2].n = 2, ps[3].n = 3, ps[4].n = 4, ps[5].n = 5, ps[6].n = 6, ps[7].n = 7, ps[8].n = 8, ps[9].n = 9, ps[10].n = 10, ps[11].n = 11, ps[12].n = 12, ps[13].n = 13, ps[14].n = 14, ps[15].n = 15, ps[16].n = 16, ps[2].tags = '{w}' WHERE id = 4

SELECT id, a, p::text, ps::text, j FROM ap ORDER BY id

INSERT INTO ap (id, a, a[1]) VALUES (6, '{}', 1)

INSERT INTO ap (id, a[1], a) VALUES (6, 1, '{}')

INSERT INTO ap (id, a[1]) VALUES (6, DEFAULT)

INSERT INTO ap (id, g[1]) VALUES (6, 1)

INSERT INTO ap (id, p.tags[1]) VALUES (6, 'abc')

UPDATE ap SET g[1] = 1

UPDATE ap SET p.n = DEFAULT

UPDATE ap SET p.n = true

UPDATE ap SET p.missing = 1

UPDATE ap SET a.n = 1

UPDATE ap SET p.n = 1, p = NULL

DROP TABLE ap

DROP TYPE ap_pair
