# ON CONFLICT finds expression indexes and partial indexes through a view's columns.
CREATE TABLE members (id int, mail text, state text)

CREATE UNIQUE INDEX ON members (id, lower(mail))

CREATE UNIQUE INDEX ON members (id) WHERE state = 'active'

CREATE UNIQUE INDEX ON members (id, abs(id))

CREATE VIEW people AS SELECT state AS status, mail AS address, id FROM members

INSERT INTO people VALUES ('active', 'a', 1), ('active', 'A', 1) ON CONFLICT (id, lower(address)) DO NOTHING

INSERT INTO people VALUES ('active', 'b', 1) ON CONFLICT (id) WHERE status = 'active' DO UPDATE SET address = excluded.address

WITH added AS (INSERT INTO people VALUES ('gone', 'c', 1) ON CONFLICT (id, abs(id)) DO NOTHING RETURNING id) TABLE added

TABLE members

DROP VIEW people
