# A row that moves to another partition leaves no entry in the indexes of the columns that it keeps.

CREATE TABLE jobs (id int, state int, rank int, tags text[]) PARTITION BY LIST (state)

CREATE TABLE jobs_open PARTITION OF jobs FOR VALUES IN (0)

CREATE TABLE jobs_done PARTITION OF jobs DEFAULT

CREATE UNIQUE INDEX ON jobs_open (id)

ALTER TABLE jobs_open ADD UNIQUE (rank) DEFERRABLE

CREATE UNIQUE INDEX ON jobs_open ((id + rank)) WHERE id > 0

CREATE INDEX ON jobs USING gin (tags)

INSERT INTO jobs SELECT n, 0, n, ARRAY['tag ' || n] FROM generate_series(1, 6) n

UPDATE jobs SET state = 1 WHERE id = 1

WITH moved AS (UPDATE jobs SET state = 1 WHERE id = 2 RETURNING id) SELECT * FROM moved

MERGE INTO jobs USING (VALUES (3)) done (id) ON jobs.id = done.id WHEN MATCHED THEN UPDATE SET state = 1

# One row stays, and one moves.
UPDATE jobs SET state = id - 4 WHERE id IN (4, 5)

INSERT INTO jobs SELECT n, 0, n, '{again}' FROM unnest('{1, 2, 3, 5}'::int[]) n

INSERT INTO jobs VALUES (4, 0, 40)

SELECT tableoid::regclass::text, * FROM jobs WHERE tags && '{tag 1, tag 4, tag 5}' ORDER BY id

DELETE FROM jobs

DROP TABLE jobs

# The partition has a primary key of its own, so a new row can take the key of one that has left.
CREATE TABLE tasks (id int, state int, rank int) PARTITION BY LIST (state)

CREATE TABLE tasks_open PARTITION OF tasks (PRIMARY KEY (id)) FOR VALUES IN (0)

CREATE TABLE tasks_done PARTITION OF tasks DEFAULT

CREATE INDEX ON tasks (rank)

INSERT INTO tasks SELECT n, 0, n FROM generate_series(1, 300) n

UPDATE tasks SET state = 1 WHERE id = 3

INSERT INTO tasks VALUES (3, 0, -1)

SELECT id, rank FROM tasks_open ORDER BY rank LIMIT 5

DROP TABLE tasks

# The action of a foreign key moves the row.
CREATE TABLE stages (state int PRIMARY KEY)

CREATE TABLE steps (id int, state int REFERENCES stages ON UPDATE CASCADE) PARTITION BY LIST (state)

CREATE TABLE steps_open PARTITION OF steps (UNIQUE (id)) FOR VALUES IN (0)

CREATE TABLE steps_done PARTITION OF steps DEFAULT

INSERT INTO stages VALUES (0)

INSERT INTO steps VALUES (1, 0)

UPDATE stages SET state = 1

INSERT INTO stages VALUES (0)

INSERT INTO steps VALUES (1, 0)

SELECT tableoid::regclass::text, * FROM steps ORDER BY state

DROP TABLE steps, stages
