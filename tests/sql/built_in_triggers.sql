CREATE TABLE papers (id int PRIMARY KEY, title text, body varchar, words tsvector, config regconfig, price numeric)

CREATE INDEX ON papers USING gin (words)

CREATE TRIGGER indexed BEFORE INSERT OR UPDATE ON papers FOR EACH ROW EXECUTE FUNCTION tsvector_update_trigger(words, 'pg_catalog.english', title, body)

SELECT tgfoid::regproc::text, pg_get_triggerdef(oid) FROM pg_trigger WHERE tgname = 'indexed' AND tgrelid = 'papers'::regclass

INSERT INTO papers VALUES (1, 'Cats of the', 'running cats', NULL, 'simple', 1.0), (2, NULL, NULL, 'x', NULL, 2), (3, 'a <b', 'dogs> run', NULL, NULL, 3) RETURNING words

UPDATE papers SET words = 'kept cat:1A,2B' WHERE id > 1 RETURNING words

UPDATE papers SET title = title WHERE id = 3

SELECT id FROM papers WHERE words @@ 'dog'

SELECT * FROM ts_stat('SELECT words FROM papers;') WITH ORDINALITY

SELECT ts_stat('SELECT words FROM papers -- all', 'ax')

SELECT * FROM ts_stat('SELECT id FROM papers')

SELECT * FROM ts_stat('SELECT words FROM nothing')

SELECT ts_rewrite('a & z | b', $$VALUES ('a'::tsquery, 'b & c'::tsquery), (NULL, 'x'), ('c', 'd | e')$$), ts_rewrite('a & b & c', 'SELECT NULL::tsquery, NULL::tsquery WHERE false')

SELECT ts_rewrite('a', 'SELECT 1, 2')

SET ROLE pg_monitor

SELECT * FROM ts_stat('SELECT words FROM papers')

RESET ROLE

CREATE OR REPLACE TRIGGER indexed BEFORE UPDATE ON papers FOR EACH ROW EXECUTE FUNCTION tsvector_update_trigger_column(words, config, title)

UPDATE papers SET title = title WHERE id = 1 RETURNING words

UPDATE papers SET title = title WHERE id = 2

CREATE OR REPLACE TRIGGER indexed BEFORE UPDATE ON papers FOR EACH ROW EXECUTE FUNCTION tsvector_update_trigger(words, english, title)

UPDATE papers SET title = title

CREATE OR REPLACE TRIGGER indexed BEFORE UPDATE ON papers FOR EACH ROW EXECUTE FUNCTION tsvector_update_trigger(words, 'pg_catalog.simple', price)

UPDATE papers SET price = 1

CREATE OR REPLACE TRIGGER indexed BEFORE INSERT OR UPDATE ON papers FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger()

UPDATE papers SET price = 1.0 RETURNING id

UPDATE papers SET price = 1.00 RETURNING id

INSERT INTO papers VALUES (4)

DROP TRIGGER indexed ON papers

# A table that has nothing else of a newer format keeps such a trigger too.
CREATE TABLE bare_papers (id int PRIMARY KEY, body text, words tsvector)

CREATE TRIGGER fill BEFORE INSERT ON bare_papers FOR EACH ROW EXECUTE FUNCTION tsvector_update_trigger(words, 'pg_catalog.english', body)

INSERT INTO bare_papers VALUES (1, 'foxes') RETURNING words

DROP TABLE bare_papers
