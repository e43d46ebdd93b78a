# Character classes and case follow the collation, also that of a routine's arguments.
CREATE TABLE letters (id serial PRIMARY KEY, c text COLLATE "C", icu text COLLATE "en-x-icu", n name, padded char(3) COLLATE "C")

INSERT INTO letters (c, icu, n, padded) SELECT it, it, it, it FROM unnest(ARRAY['a', 'K', 'é', 'É', '7', '٣', '$', '!', '_', ' ', U&'\00a0', U&'\2003', U&'\0301', 'Ⅳ', 'ª', '中']) it

SELECT class, array_agg(c ~ p ORDER BY id), array_agg(icu ~ p ORDER BY id), array_agg(n ~* p ORDER BY id), array_agg(icu ~* p ORDER BY id) FROM letters, unnest('{alnum,alpha,digit,graph,lower,print,punct,space,upper,word}'::text[]) class, concat('[[:', class, ':]]') p GROUP BY 1 ORDER BY 1

SELECT c ~ '\w', c !~ '\W', icu ~ '\d', icu ~ '[\s]', c ~* 'é', c ~* '[j-l]', c ~ '(?i)[^a]', c ~* '***=k', c SIMILAR TO '\w', padded ~ '\w' FROM letters ORDER BY id

SELECT c ~ ANY (ARRAY['\w', '\s']), c ILIKE ANY (ARRAY['é', 'k']), padded ILIKE 'é%', padded NOT ILIKE 'k%', initcap(c || 'x') FROM letters ORDER BY id

SELECT regexp_replace('a' || c || 'b', '\y', '|', 'g'), regexp_replace('a' || icu || 'b', '\m|\M', '|', 'g'), regexp_count(c || 'b', '\Y'), substring(c FROM '\w'), (c || upper(c COLLATE "default")) COLLATE "C" ~* '(.)\1' FROM letters ORDER BY id

SELECT id, regexp_matches(c, '\w', 'g') FROM letters ORDER BY id

SELECT * FROM regexp_split_to_table('aéb' COLLATE "C", '\W')

SELECT 'ΟΔΟΣ' COLLATE "en-x-icu" ILIKE 'οδος', 'İ' COLLATE "en-x-icu" ILIKE 'i', 'İ' COLLATE "en-x-icu" NOT ILIKE 'i_'

CREATE TABLE codes (code text COLLATE "C" CHECK (code ~ '^\w+$'))

INSERT INTO codes VALUES ('é')

INSERT INTO codes VALUES ('e')

SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = 'codes'::regclass

# Each way to run a routine.
CREATE FUNCTION inlined(a text) RETURNS text LANGUAGE sql AS $$SELECT upper(a) || (a < 'B')$$

CREATE FUNCTION pure(a text) RETURNS text IMMUTABLE LANGUAGE plpgsql AS $$DECLARE own text := 'é'; BEGIN FOR i IN 1..2 LOOP own := upper(own) || (a < 'B'); END LOOP; RETURN own; END$$

CREATE FUNCTION staged(a text) RETURNS text LANGUAGE plpgsql AS $$DECLARE own text := 'é'; BEGIN PERFORM FROM codes; RETURN upper(own) || inlined(a); END$$

SELECT inlined(c), inlined(icu), pure(c), pure(icu), staged(c), staged(icu), staged(n), staged('é') FROM letters ORDER BY id

CREATE FUNCTION declared(a text) RETURNS text LANGUAGE plpgsql AS $$DECLARE x letters.icu%TYPE := 'a'; y text COLLATE "C" := 'é'; z x%TYPE := 'a'; r letters; BEGIN r.c := 'é'; RETURN (x < 'B') || upper(y) || (z < 'B') || upper(r.c); END$$

SELECT declared('a'), declared('a' COLLATE "C"), declared('a' COLLATE "en-x-icu")

CREATE FUNCTION capitals() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN NEW.c := upper(NEW.c); NEW.icu := NEW.icu < 'B'; RETURN NEW; END$$

CREATE TRIGGER capitals BEFORE INSERT OR UPDATE ON letters FOR EACH ROW EXECUTE FUNCTION capitals()

INSERT INTO letters (c, icu) VALUES ('é', 'a') RETURNING c, icu

UPDATE letters SET c = 'é', icu = 'a' WHERE id = 1 RETURNING c, icu

CREATE FUNCTION by_record(a text) RETURNS text LANGUAGE plpgsql AS $$ DECLARE r record; BEGIN SELECT a AS x INTO r; FOR r IN SELECT unnest(ARRAY[r.x]) x LOOP RETURN upper(r.x) || (r.x < 'F'); END LOOP; END $$

CREATE FUNCTION bound_early(a text) RETURNS text RETURN upper(a) || (a < 'F')

CREATE FUNCTION beside_name(a name, b text) RETURNS text LANGUAGE plpgsql AS $$ BEGIN RETURN upper(b); END $$

SELECT by_record('é' COLLATE "C"), by_record('é' COLLATE "en-x-icu"), by_record('é'), beside_name('a', 'é')

SELECT bound_early('é' COLLATE "C"), bound_early('é' COLLATE "en-x-icu")

DROP FUNCTION by_record, bound_early, beside_name

SELECT code, chr(code) ~ '[[:alpha:]]', chr(code) ~ '[[:print:]]', chr(code) ~ '[^[:graph:]]', chr(code) ~ '[[:punct:]]' FROM unnest('{9,32,33,48,65,160,173,178,769,1635,8205,8232,12288}'::int[]) code

CREATE FUNCTION is_early(text) RETURNS bool LANGUAGE plpgsql AS $$ BEGIN RETURN $1 < 'a'; END $$

CREATE FUNCTION passes(text) RETURNS bool LANGUAGE plpgsql AS 'BEGIN RETURN is_early($1); END'

CREATE TABLE worded (k int, word text COLLATE "en-x-icu")

INSERT INTO worded VALUES (1, 'B')

SELECT passes(word) FROM worded

DO $$ DECLARE w worded.word%TYPE := 'B'; BEGIN ASSERT w > 'a'; END $$

DROP FUNCTION passes, is_early

DROP TABLE letters

DROP FUNCTION inlined, pure, staged, declared, capitals
