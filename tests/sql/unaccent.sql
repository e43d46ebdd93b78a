# Indexes store the results of unaccent, so every character is compared.

CREATE EXTENSION unaccent

SELECT n, unaccent(chr(n)) FROM generate_series(1, 131071) n WHERE CASE WHEN n NOT BETWEEN 55296 AND 57343 THEN unaccent(chr(n)) <> chr(n) END

SELECT unaccent('Hôtel Straße, Łódź'), unaccent('unaccent', 'Æ'), unaccent(NULL)

CREATE FUNCTION plain(text) RETURNS text LANGUAGE sql IMMUTABLE AS $$ SELECT public.unaccent('public.unaccent'::regdictionary, $1) $$

CREATE TABLE towns (name text PRIMARY KEY)

CREATE INDEX ON towns (plain(name))

INSERT INTO towns VALUES ('Málaga'), ('Köln')

SELECT * FROM towns WHERE plain(name) = 'Koln'

DROP TABLE towns

DROP FUNCTION plain

DROP EXTENSION unaccent
