# INSERT, UPDATE and DELETE inside WITH. All parts of a statement see one snapshot.

CREATE TABLE jobs (id int PRIMARY KEY, state text NOT NULL, tag text, n int CHECK (n < 100))

CREATE INDEX ON jobs (state)

CREATE TABLE done (id int PRIMARY KEY, state text, tag text, n int)

CREATE TABLE notes (id int NOT NULL, note text)

INSERT INTO jobs SELECT k, 'new', 't' || k, k FROM generate_series(1, 12) k

WITH i AS (INSERT INTO jobs VALUES (13, 'new', 't13', 13) RETURNING *) SELECT * FROM i

WITH u AS (UPDATE jobs SET n = n + 1 WHERE id < 4 RETURNING id, n) SELECT sum(n), count(*) FROM u

WITH d AS (DELETE FROM jobs WHERE id = 13 RETURNING tag) SELECT upper(tag) FROM d

WITH moved AS (DELETE FROM jobs WHERE id <= 3 RETURNING *) INSERT INTO done SELECT * FROM moved

SELECT * FROM done ORDER BY id

# The rest of the statement does not see the write.

WITH u AS (UPDATE jobs SET n = 0 WHERE id = 4 RETURNING n) SELECT u.n, jobs.n FROM u, jobs WHERE id = 4

WITH i AS (INSERT INTO done VALUES (50)) SELECT count(*) FROM done

# A write runs to its end, whether or not its rows are read.

WITH u AS (UPDATE jobs SET state = 'seen' WHERE id > 9) SELECT 1

WITH u AS (UPDATE jobs SET n = n + 1 RETURNING 1 AS one) SELECT * FROM u LIMIT 1

WITH u AS (UPDATE jobs SET n = n + 1 RETURNING 1 AS one) SELECT * FROM u WHERE false

WITH u AS (UPDATE jobs SET n = n + 1 RETURNING id) SELECT count(*) FROM u a JOIN u b USING (id)

SELECT * FROM jobs ORDER BY id

SELECT id FROM jobs WHERE state = 'seen' ORDER BY id

# A queue.

WITH next AS (SELECT id FROM jobs WHERE state = 'new' ORDER BY id LIMIT 2 FOR UPDATE SKIP LOCKED), taken AS (UPDATE jobs SET state = 'taken' FROM next WHERE jobs.id = next.id RETURNING jobs.id), noted AS (INSERT INTO notes SELECT id, 'taken' FROM taken RETURNING id) SELECT * FROM noted ORDER BY id

WITH a AS (INSERT INTO notes VALUES (1, 'a')), b AS (INSERT INTO notes VALUES (1, 'b')) INSERT INTO notes VALUES (1, 'c')

SELECT * FROM notes ORDER BY id, note

# Update, or else insert.

WITH u AS (UPDATE done SET n = 7 WHERE id = 1 RETURNING id) INSERT INTO done (id, n) SELECT 1, 7 WHERE NOT EXISTS (SELECT FROM u)

WITH u AS (UPDATE done SET n = 7 WHERE id = 60 RETURNING id) INSERT INTO done (id, n) SELECT 60, 7 WHERE NOT EXISTS (SELECT FROM u)

WITH i AS (INSERT INTO done (id) VALUES (60) ON CONFLICT DO NOTHING RETURNING id) SELECT id FROM i UNION ALL SELECT id FROM done WHERE id = 60

WITH i AS (INSERT INTO done (id, n) VALUES (60, 1), (61, 1) ON CONFLICT (id) DO UPDATE SET n = done.n + excluded.n RETURNING id, n) SELECT * FROM i ORDER BY id

WITH d AS (DELETE FROM notes WHERE note = 'taken' RETURNING id) UPDATE jobs SET state = 'closed' WHERE id IN (SELECT id FROM d)

WITH u AS (UPDATE done SET state = 'old' WHERE id < 3 RETURNING id) DELETE FROM notes USING u WHERE notes.id = u.id

# Of two changes to one row, only one takes place.

WITH u AS (UPDATE done SET n = 1 WHERE id = 2 RETURNING id) UPDATE done SET n = 2 WHERE id IN (SELECT id FROM u)

WITH u AS (UPDATE done SET n = 8 WHERE id = 3) UPDATE done SET n = 9 WHERE id = 3

WITH d AS (DELETE FROM done WHERE id = 50 RETURNING id) INSERT INTO done (id, state) SELECT id, 'again' FROM d

SELECT * FROM done ORDER BY id

WITH RECURSIVE r(k) AS (SELECT 70 UNION ALL SELECT k + 1 FROM r WHERE k < 72), i AS (INSERT INTO done (id) SELECT k FROM r RETURNING id) SELECT sum(id) FROM i

WITH d(gone) AS (DELETE FROM done WHERE id >= 70 RETURNING id) VALUES ((SELECT max(gone) FROM d))

# A failure undoes all parts.

WITH a AS (INSERT INTO done (id) VALUES (80)) INSERT INTO done (id) VALUES (80)

WITH a AS (DELETE FROM done RETURNING id) UPDATE jobs SET n = 100 + (SELECT count(*) FROM a) WHERE id = 12

SELECT count(*) FROM done

BEGIN ISOLATION LEVEL SERIALIZABLE

WITH d AS (DELETE FROM done RETURNING id) SELECT count(*) FROM d

SELECT count(*) FROM done

ROLLBACK

BEGIN READ ONLY

WITH d AS (DELETE FROM done RETURNING id) SELECT count(*) FROM d

ROLLBACK

# Foreign keys are checked when the whole statement has run.

CREATE TABLE orders (id int PRIMARY KEY, code serial)

CREATE TABLE lines (id int REFERENCES orders ON DELETE CASCADE, line int, PRIMARY KEY (id, line))

WITH o AS (INSERT INTO orders (id) VALUES (1), (2) RETURNING id, code) INSERT INTO lines SELECT id, code * k FROM o, generate_series(1, 2) k

WITH l AS (INSERT INTO lines VALUES (3, 1) RETURNING id) INSERT INTO orders (id) SELECT id FROM l

WITH l AS (INSERT INTO lines VALUES (4, 1)) SELECT 1

WITH o AS (DELETE FROM orders WHERE id = 1 RETURNING id) SELECT * FROM o

SELECT * FROM lines ORDER BY id, line

# Where writes cannot stand.

WITH d AS (DELETE FROM done) SELECT * FROM d

SELECT * FROM (WITH d AS (DELETE FROM done RETURNING id) SELECT * FROM d) s

CREATE VIEW deleting AS WITH d AS (DELETE FROM done RETURNING id) SELECT * FROM d

DECLARE deleting CURSOR WITH HOLD FOR WITH d AS (DELETE FROM done RETURNING id) SELECT * FROM d

DROP TABLE lines

# Subqueries in RETURNING and ON CONFLICT.

INSERT INTO notes VALUES (4, 'x'), (99, 'y') RETURNING id, (SELECT tag FROM jobs WHERE jobs.id = notes.id), (SELECT count(*) FROM notes)

UPDATE notes SET id = id, note = note || '!' RETURNING note, EXISTS (SELECT FROM jobs WHERE jobs.id = notes.id), (SELECT max(note) FROM notes n WHERE n.id = notes.id)

UPDATE done SET n = 5 WHERE id = 1 RETURNING n IN (SELECT id FROM jobs), (SELECT count(*) FROM jobs WHERE jobs.id <= done.n)

DELETE FROM notes RETURNING id, ARRAY(SELECT id FROM jobs WHERE jobs.id > notes.id + 6 ORDER BY id) = '{11,12}'

DELETE FROM done WHERE id = 1 RETURNING (SELECT id FROM jobs)

INSERT INTO done (id, n) VALUES (2, 4), (3, 5), (90, 6) ON CONFLICT (id) DO UPDATE SET tag = (SELECT tag FROM jobs WHERE jobs.id = excluded.n) RETURNING id, tag

INSERT INTO done (id, n) VALUES (2, 4), (3, 500) ON CONFLICT (id) DO UPDATE SET n = (SELECT max(id) FROM jobs) + done.id WHERE excluded.n IN (SELECT id FROM jobs) RETURNING id, n, (SELECT done.n + 1)

INSERT INTO done AS d (id) VALUES (2) ON CONFLICT (id) DO UPDATE SET state = 'no' WHERE NOT EXISTS (SELECT FROM jobs WHERE jobs.id = d.id + 2)

SELECT * FROM done ORDER BY id

# Subqueries in the ON of outer joins.

SELECT d.id, j.id FROM done d LEFT JOIN jobs j ON j.id = (SELECT min(id) FROM jobs WHERE jobs.id > d.id) ORDER BY 1, 2

SELECT d.id, j.id FROM done d LEFT JOIN jobs j ON j.id = d.id + 2 AND j.id IN (SELECT id FROM jobs WHERE state = 'closed' AND id > 4) ORDER BY 1, 2

SELECT d.id, j.id FROM done d RIGHT JOIN jobs j ON j.id = d.id + 3 AND EXISTS (SELECT FROM orders o WHERE o.id = d.id AND o.id < j.id) ORDER BY 2, 1

SELECT d.id, j.id FROM done d FULL JOIN jobs j ON j.id = d.id + 3 AND (SELECT count(*) FROM orders o WHERE o.id > d.id) > 0 ORDER BY 1, 2

SELECT d.id, j.id FROM done d LEFT JOIN jobs j ON NOT EXISTS (SELECT FROM orders) ORDER BY 1, 2

SELECT o.id, (SELECT count(j.id) FROM done d LEFT JOIN jobs j ON j.id = (SELECT d.id + o.id)) FROM orders o ORDER BY 1

SELECT j.tag FROM done d LEFT JOIN jobs j ON j.id = (SELECT id FROM jobs WHERE id > d.id) WHERE d.id = 2
