# The collations of languages, in every clause that orders or compares.
CREATE COLLATION by_number (provider = icu, locale = 'und-u-kn-true')

CREATE COLLATION any_case (provider = icu, locale = '@colStrength=secondary', deterministic = false)

CREATE COLLATION IF NOT EXISTS any_case FROM "C"

CREATE COLLATION any_case FROM "C"

CREATE COLLATION nothing (provider = icu)

CREATE COLLATION nothing (locale = 'C', deterministic = false)

CREATE COLLATION nothing FROM "default"

COMMENT ON COLLATION by_number IS 'port2 before port10'

SELECT collname, collprovider, collisdeterministic, colliculocale, obj_description(oid, 'pg_collation') FROM pg_collation WHERE collnamespace = 'public'::regnamespace

CREATE TABLE words (id int PRIMARY KEY, en text COLLATE "en-x-icu" UNIQUE, sv varchar(9) COLLATE "sv-x-icu", pad char(5) COLLATE by_number, tags text[] COLLATE "en-x-icu")

INSERT INTO words VALUES (1, 'Zoe', 'Östen', 'p10', '{b,A}'), (2, 'adam', 'zeta', 'p2', '{B}'), (3, 'Émile', 'Åke', 'P2', '{a,NULL}'), (4, 'emil', 'anna', 'p 1', '{}'), (5, NULL, NULL, NULL, NULL), (6, '', 'anna', '', '{c}'), (7, 'Bob', 'Ola', 'p02', '{a}')

CREATE INDEX words_sv ON words (sv, pad DESC)

CREATE INDEX words_bytes ON words (en COLLATE "C", sv varchar_pattern_ops, (en || 'x') COLLATE "de-x-icu")

SELECT indexdef FROM pg_indexes WHERE tablename = 'words'

SELECT en FROM words ORDER BY en

SELECT en FROM words ORDER BY en COLLATE "C" LIMIT 3

SELECT id FROM words ORDER BY sv DESC, pad LIMIT 4

SELECT pad FROM words ORDER BY 1

SELECT tags FROM words ORDER BY tags

SELECT en FROM words WHERE en BETWEEN 'a' AND 'f'

SELECT en FROM words WHERE en COLLATE "C" BETWEEN 'a' AND 'f'

SELECT id FROM words WHERE en = 'adam' OR en IN ('Bob', 'bob') OR sv = ANY ('{Åke}')

SELECT id FROM words WHERE sv = 'anna' AND pad > 'a'

SELECT id FROM words WHERE sv LIKE 'an%' OR en IS NULL

SELECT id FROM words WHERE (en, id) > ('bob', 0) AND en < ALL ('{f,G}')

SELECT id FROM words WHERE en < sv

SELECT min(en), max(en), max(sv), max(pad), max(tags), max(greatest(en, 'f')) FROM words

SELECT max(en) FROM words

SELECT string_agg(en, ',' ORDER BY en DESC), array_agg(DISTINCT sv), array_agg(id ORDER BY pad), percentile_disc(0.5) WITHIN GROUP (ORDER BY en) FROM words

SELECT DISTINCT sv FROM words ORDER BY sv LIMIT 4

SELECT DISTINCT ON (sv) sv, id FROM words ORDER BY sv, id

SELECT sv, count(*) FROM words GROUP BY ROLLUP (sv) HAVING min(en) < 'z' ORDER BY sv, 2

SELECT id, rank() OVER (ORDER BY en), max(sv) OVER (ORDER BY id), lag(en) OVER (ORDER BY id) < 'c' FROM words ORDER BY id

SELECT en || left(random()::text, 0) AS drawn, 'x' FROM words ORDER BY drawn LIMIT 4

SELECT 'c' UNION SELECT en FROM words ORDER BY 1

SELECT * FROM (VALUES ('b' COLLATE "en-x-icu"), ('A'), ('C')) v ORDER BY 1

SELECT tag FROM words, unnest(tags) tag ORDER BY 1

SELECT unnest(tags) FROM words ORDER BY 1

SELECT (SELECT en FROM words WHERE id = 1) < 'a', 'B' COLLATE "en-x-icu" < ANY (SELECT 'a')

SELECT upper('straße' COLLATE "de-x-icu"), lower('IŞIK' COLLATE "tr-x-icu"), upper('i' COLLATE "en-x-icu")

CREATE FUNCTION all_words() RETURNS SETOF words LANGUAGE sql AS 'TABLE words'

SELECT en FROM all_words() ORDER BY en

DROP FUNCTION all_words

DO $$DECLARE w record; BEGIN SELECT * INTO w FROM words WHERE id = 2; RAISE NOTICE '%', w.en < 'B'; END$$

# Foreign keys and joins find rows through such indexes.
CREATE TABLE uses (id int PRIMARY KEY, word text COLLATE "en-x-icu" REFERENCES words (en) ON UPDATE CASCADE CHECK (word < 'y'))

CREATE INDEX ON uses (word)

INSERT INTO uses VALUES (1, 'adam'), (2, 'Bob')

INSERT INTO uses VALUES (3, 'bob')

INSERT INTO uses VALUES (3, 'Zoe')

UPDATE words SET en = 'Rob' WHERE en = 'Bob'

DELETE FROM words WHERE id = 2

SELECT * FROM uses JOIN words ON word = en ORDER BY uses.id LIMIT 2

INSERT INTO words (id, en) VALUES (8, 'Zoe') ON CONFLICT (en) DO UPDATE SET sv = 'again' RETURNING id

ALTER TABLE words ALTER sv TYPE text COLLATE "de-x-icu"

SELECT sv FROM words WHERE sv > 'b' ORDER BY sv LIMIT 2

CREATE VIEW numbered AS SELECT ('p' || id * 3) COLLATE by_number AS port FROM words

SET search_path = pg_catalog

SELECT * FROM public.numbered ORDER BY 1

RESET search_path

CREATE DOMAIN early AS text COLLATE "en-x-icu" CHECK (VALUE < 'm')

SELECT 'B'::early < 'a'

SELECT 'Z'::early

# A collation that ignores case.
CREATE TABLE logins (id int PRIMARY KEY, email text COLLATE any_case UNIQUE, team text COLLATE any_case, nick text COLLATE any_case UNIQUE DEFERRABLE)

INSERT INTO logins VALUES (1, 'Ann@x', 'Red', 'a'), (2, 'bob@x', 'RED', 'b'), (3, 'Åsa@x', 'réd', 'c')

INSERT INTO logins VALUES (4, 'ANN@X')

INSERT INTO logins VALUES (4, 'new@x', '', 'B')

INSERT INTO logins VALUES (4, 'BOB@X') ON CONFLICT (email) DO UPDATE SET email = excluded.email RETURNING *

SELECT id FROM logins WHERE email = 'ann@X'

SELECT id FROM logins WHERE email COLLATE "C" = 'ann@X'

SELECT id, team <> 'red', team IS DISTINCT FROM 'red', nullif(team, 'red'), CASE team WHEN 'red' THEN 1 END FROM logins WHERE email IN ('ANN@x', 'åsa@x')

SELECT lower(team), count(*) FROM logins GROUP BY team ORDER BY team

SELECT count(DISTINCT team), (SELECT count(*) FROM (SELECT DISTINCT team FROM logins) d) FROM logins

SELECT id, count(*) OVER (PARTITION BY team) FROM logins ORDER BY team, id DESC

SELECT a.id, b.id FROM logins a JOIN logins b USING (team) WHERE 'rEd' IN (SELECT team FROM logins)

SELECT id FROM logins WHERE team LIKE 'r%'

CREATE FUNCTION note_team() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN NEW.nick := NEW.id || (NEW.team = OLD.team)::text; RETURN NEW; END$$

CREATE TRIGGER note_team BEFORE UPDATE ON logins FOR EACH ROW EXECUTE FUNCTION note_team()

UPDATE logins SET team = 'rED' RETURNING nick

DROP VIEW numbered

DROP TABLE uses, words, logins

DROP DOMAIN early

DROP FUNCTION note_team

ALTER COLLATION any_case RENAME TO folded

DROP COLLATION IF EXISTS any_case, folded, by_number
