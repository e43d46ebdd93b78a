# Reads and writes of a copy of `contents.sql`.
SELECT * FROM shop.people ORDER BY label

INSERT INTO shop.people (name) VALUES ('new') RETURNING *

INSERT INTO shop.people (name) VALUES ('n1')

UPDATE shop.people SET g = 'sad'

INSERT INTO shop.people (id) VALUES (500)

SELECT id FROM shop.people WHERE twice(ticket) = 12 AND m = 'sad'

SELECT id FROM shop.people WHERE tags @> '{t1}'

SELECT best(g), better('sad'), mood_of(('glad', 1)::feeling) FROM shop.people

SELECT last_value, is_called FROM placed

SELECT sad_count(), nextval('placed'), nextval('tickets')

SELECT * FROM named

INSERT INTO notes (person, body) VALUES (2, 'quiet'), (3, 'loud') RETURNING *

INSERT INTO notes (person) VALUES (99)

DELETE FROM shop.people WHERE id = 1

SELECT tableoid::regclass::text, * FROM notes

SELECT * FROM counted

REFRESH MATERIALIZED VIEW CONCURRENTLY counted

SELECT * FROM counted

INSERT INTO days VALUES ('calm', 3) RETURNING tableoid::regclass::text

DELETE FROM sad_days

INSERT INTO visits VALUES ('glad', '[4,6)')

SELECT indisvalid FROM pg_index WHERE indexrelid = 'incomplete'::regclass

SELECT pubname, tablename FROM pg_publication_tables

SELECT lo_get(5001)

SELECT lo_unlink(5001)

CREATE TABLE shop.later (id int)

SET ROLE template_user

SELECT id FROM shop.people UNION ALL SELECT id FROM shop.later

SELECT body FROM notes

RESET ROLE

DROP SEQUENCE tickets
