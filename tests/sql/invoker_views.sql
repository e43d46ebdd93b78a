CREATE ROLE view_reader

CREATE TABLE owned (id int PRIMARY KEY, who text)

INSERT INTO owned VALUES (1, 'view_reader'), (2, 'other')

ALTER TABLE owned ENABLE ROW LEVEL SECURITY

CREATE POLICY own ON owned USING (who = current_user)

CREATE VIEW as_reader WITH (security_invoker) AS SELECT id FROM owned

CREATE VIEW around AS SELECT id FROM as_reader

CREATE VIEW bad WITH (security_invoker = 7) AS SELECT 1

CREATE VIEW bad WITH (fillfactor = 70) AS SELECT 1

SELECT reloptions FROM pg_class WHERE relname = 'as_reader'

GRANT SELECT ON as_reader, around TO view_reader

SET ROLE view_reader

TABLE as_reader

TABLE around

RESET ROLE

GRANT SELECT ON owned TO view_reader

SET ROLE view_reader

TABLE as_reader

TABLE around

RESET ROLE

ALTER VIEW as_reader SET (security_invoker = off)

SET ROLE view_reader

TABLE around ORDER BY id

RESET ROLE

CREATE OR REPLACE VIEW as_reader AS SELECT id FROM owned

SELECT reloptions FROM pg_class WHERE relname = 'as_reader'

DROP VIEW around, as_reader

DROP TABLE owned

DROP ROLE view_reader
