CREATE EXTENSION fuzzystrmatch

CREATE TABLE spelled (id int PRIMARY KEY, word text)

INSERT INTO spelled SELECT n, translate(left(md5(n::text), n % 9 + 1), '0123456789abcdef', (ARRAY['aeiosschhtgndwmb', 'AeYuckpqxzrlvj é', 'tthhmmbgghcsiawe'])[n / 9 % 3 + 1]) FROM generate_series(1, 3000) n

SELECT word, soundex(word), metaphone(word, 9), metaphone(word, 2) FROM spelled ORDER BY id

SELECT a.word, b.word, difference(a.word, b.word), levenshtein(a.word, b.word), levenshtein(a.word, b.word, 2, 3, 4), least(levenshtein_less_equal(a.word, b.word, 2), 3), least(levenshtein_less_equal(a.word, b.word, 2, 1, 1, 4), 5) FROM spelled a, spelled b WHERE a.id < 20 AND b.id < 20 ORDER BY a.id, b.id

SELECT soundex(''), metaphone('', 0), public.levenshtein('', repeat('a', 300)), levenshtein_less_equal('abc', 'x', -1)

SELECT word, dmetaphone(word), dmetaphone_alt(word) FROM spelled ORDER BY id

SELECT word, dmetaphone(word), dmetaphone_alt(word) FROM unnest(ARRAY['', ' ', NULL, 'Schmidt', 'acht', 'Ochs', 'pier', 'Kier', 'Witzel', 'Rogier', 'Algiers', 'van Chorea', 'von Michael', ' Anna', 'Bach ', 'Jose', 'Raj', 'François', 'Muñoz', 'Straße']) word

SELECT levenshtein('a', repeat('a', 256))

SELECT metaphone('a', 0)

SELECT metaphone('a', 256)

SELECT metaphone(repeat('a', 256), 1)

DROP EXTENSION fuzzystrmatch
