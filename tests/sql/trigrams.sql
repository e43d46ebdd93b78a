# The functions, operators and settings of pg_trgm.

CREATE EXTENSION pg_trgm

SELECT t, show_trgm(t) FROM unnest(ARRAY['', 'a', 'Cat, cat!', 'a_b 12', 'Größe', '日本語 ж', 'x² ½ ٣', '(*)']) t

CREATE TABLE phrases (t text PRIMARY KEY)

INSERT INTO phrases VALUES (''), ('word'), ('two words'), ('Words, word and sword'), ('wor ord'), ('a a a'), ('Größe und Grüße'), ('große'), ('the quick brown fox'), ('brown quick'), ('row')

SELECT a.t, b.t, similarity(a.t, b.t), word_similarity(a.t, b.t), strict_word_similarity(a.t, b.t) FROM phrases a, phrases b

SELECT a.t, b.t, a.t % b.t, a.t <% b.t, a.t %> b.t, a.t <<% b.t, a.t %>> b.t FROM phrases a, phrases b

SELECT t, t <-> 'word', t <<-> 'word', t <->> 'word', t <<<-> 'word', t <->>> 'word' FROM phrases

SELECT public.similarity('abc', NULL), 'abc' OPERATOR(public.%) 'abcd', show_limit()

CREATE INDEX ON phrases USING gist (t gist_trgm_ops)

SELECT t FROM phrases ORDER BY t <-> 'sword', t LIMIT 3

SET pg_trgm.similarity_threshold = 0.1

SELECT t FROM phrases WHERE t % 'sword'

SELECT set_limit(0)

SELECT t, show_limit() FROM phrases WHERE t % 'sword'

SELECT set_limit(2)

SET pg_trgm.word_similarity_threshold = 1

SELECT t FROM phrases WHERE t %> 'word'

SET pg_trgm.strict_word_similarity_threshold = 1.5

RESET ALL

SHOW pg_trgm.word_similarity_threshold

DROP TABLE phrases

DROP EXTENSION pg_trgm
