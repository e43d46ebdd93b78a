# Full-text search: tsvector and tsquery, their parsers, matching, ranks, headlines and indexes.

SELECT t::tsvector, length(t::tsvector), strip(t::tsvector) FROM unnest(ARRAY['', ' b a ab a ', 'a:3,1B,3A,20000 b:2c', $$'it''s' a\ b '\\':1*$$, ':a', 'größe:1,2 a a:4']) t

SELECT 'a:0'::tsvector

SELECT 'a:'::tsvector

SELECT 'a:1x'::tsvector

SELECT 'a:1AB'::tsvector

SELECT '''a'::tsvector

SELECT ''''''::tsvector

SELECT 'a\'::tsvector

# The limit in the message depends on the minor release.
DO $$ BEGIN PERFORM repeat('x', 2048)::tsvector; EXCEPTION WHEN program_limit_exceeded THEN RAISE NOTICE 'too long'; END $$

SELECT t::tsquery, numnode(t::tsquery), querytree(t::tsquery) FROM unnest(ARRAY['a', 'a:*Ab', '!a', '!!a', 'a & b | c', 'a & (b | !c)', '!(a & b)', 'a <-> b <2> c', 'a <-> (b <0> c)', '(a & b) <-> c', 'a | (b | c)', $$'a b' & c\&d$$]) t

SELECT 'a b'::tsquery

SELECT 'a &'::tsquery

SELECT '& a'::tsquery

SELECT '(a'::tsquery

SELECT 'a)'::tsquery

SELECT '()'::tsquery

SELECT ':a'::tsquery

SELECT 'a <-'::tsquery

SELECT 'a <x> b'::tsquery

SELECT 'a <20000> b'::tsquery

SELECT '!'::tsquery

SELECT 'a <->'::tsquery

SET client_min_messages = warning

SELECT ''::tsquery, querytree(''), numnode(''), ''::tsvector @@ ''::tsquery, ''::tsvector @@ '!a'::tsquery

SELECT to_tsvector('The Fat Rats ate university organizations; e-mail me@example.com, see http://example.com/a?b=1 for 3.14 <b>bold</b> &amp; co-op2')

SELECT c, to_tsvector(c::regconfig, 'Die Häuser und les maisons, los niños cantaban; книги and running') FROM unnest(ARRAY['simple', 'pg_catalog.english', 'german', 'french', 'spanish', 'russian', 'italian', 'dutch']) c

SELECT to_tsvector('russian', 'запрещён произошёл'), to_tsvector('greek', 'είτε'), to_tsvector('turkish', 'leri')

SELECT to_tsvector('nothing', 'a')

SELECT 'english'::regconfig::text, 'simple'::regconfig::oid, 3748::regconfig, get_current_ts_config()::text, (SELECT count(*) FROM pg_ts_config WHERE cfgname IN ('simple', 'german'))

SELECT to_tsvector(repeat('cat dog ', 9000) || 'end')

SELECT t, to_tsquery(t) FROM unnest(ARRAY['Rats & the', 'the', 'cats:*A <-> the <-> dogs', $$'fat the rats'$$, '!the | cats', 'cat <-> (the | a <-> an) <-> dog', 'foo-bar:B', '(the <-> cat) <-> (dog <2> the) <-> rat']) t

SELECT t, plainto_tsquery(t), phraseto_tsquery('english', t), websearch_to_tsquery(t) FROM unnest(ARRAY['', 'The fat & rats!', '"sad cat" or "fat of rats"', 'cat -dog --rat', 'cat or', 'or cat', 'cat OR -"big dog', 'a:b (c) <-> d', 'cat -', 'cat order-book']) t

SELECT to_tsvector('{"cats": "fat rats", "n": [1, "the dogs", true]}'::jsonb), to_tsvector('simple', '{"bb": "x", "a": "y\n"}'::json)

SELECT f, jsonb_to_tsvector('{"cats": "fat rats", "n": [1.50, true, null]}', f::jsonb), json_to_tsvector('english', '{"cats": [1e2]}', f::jsonb) FROM unnest(ARRAY['"all"', '["key", "numeric"]', '"Boolean"', '[]']) f

SELECT jsonb_to_tsvector('{}'::jsonb, '"keys"')

SELECT setweight(v, 'a'), setweight(v, 'B', '{a,NULL}'), v || 'b:1A d', ts_delete(v, 'a'), ts_delete(v, '{b,c}'::text[]), ts_filter(v, '{c}'), tsvector_to_array(v), array_to_tsvector('{b,a,b}') FROM (SELECT 'a:1,4C b:2 c'::tsvector v) t

SELECT array_to_tsvector('{a,NULL}')

SELECT array_to_tsvector('{""}')

SELECT * FROM unnest('a:1,4C b'::tsvector)

SELECT v FROM unnest('{b,"a b",a:1,a:2,"a:1,2",a:1A,ab,""}'::tsvector[]) v ORDER BY v

SELECT a && b, a || b, !! a, a <-> b, tsquery_phrase(a, b, 3), a && '', a @> b, a <@ b, a = b FROM (SELECT 'a | b'::tsquery a, 'b'::tsquery b) t

SELECT 'fat rats' @@ 'rat', 'fat rats'::text @@ 'rat'::tsquery, 'rat'::tsquery @@ 'rat'::tsvector, 'rat'::tsvector @@@ 'rat'::tsquery

CREATE TABLE pages (id int PRIMARY KEY, title text, body text, words tsvector GENERATED ALWAYS AS (setweight(to_tsvector('english', coalesce(title, '')), 'A') || to_tsvector('english', body)) STORED, query tsquery)

CREATE INDEX ON pages USING gin (words)

CREATE INDEX pages_body ON pages USING gist (to_tsvector('simple', body))

CREATE INDEX ON pages USING gin (to_tsvector(body))

CREATE INDEX ON pages USING hash (words)

SELECT indexdef FROM pg_indexes WHERE tablename = 'pages' ORDER BY 1

INSERT INTO pages (id, title, body, query) VALUES (1, 'Cats', 'A fat cat sat on a mat and ate a fat rat.', 'cat'), (2, NULL, 'Rats run from cats, but dogs chase both cats and rats.', '!cat'), (3, 'Dogs', '', NULL), (4, 'Nothing', NULL, '')

SELECT q, array(SELECT id FROM pages WHERE words @@ q::tsquery ORDER BY id) FROM unnest(ARRAY['cat', 'cat:A', 'ca:*', '!cat', 'cat & !dog', 'fat <-> rat', 'rat <-> fat', '!fat <-> rat', 'dog | mat', '']) q

SELECT id FROM pages WHERE to_tsvector('simple', body) @@ websearch_to_tsquery('simple', '"dogs chase"')

SELECT id, q FROM pages LEFT JOIN to_tsquery('cat') q ON id = 1 WHERE words @@ q

SELECT id FROM pages, (SELECT to_tsquery('cat') q WHERE false) given WHERE words @@ q

SELECT id, words @@ query FROM pages ORDER BY id

SELECT id, ts_rank(words, q), ts_rank('{0.5,-1,0,1}', words, q, 1), ts_rank_cd(words, q), ts_rank_cd(words, q, 36) FROM pages, to_tsquery('cat & rat') q WHERE words @@ q ORDER BY 2 DESC

SELECT ts_rank('{1}'::real[], 'a', 'a')

SELECT ts_rank('{{1,1},{1,1}}'::real[], 'a', 'a')

SELECT ts_rank('{1,1,1,NULL}'::real[], 'a', 'a')

SELECT ts_rank('{1,1,1,2}'::real[], 'a', 'a')

SELECT o, ts_headline(body || ' <i>Fat-cats</i>', to_tsquery('cat & rat'), o) FROM pages, unnest(ARRAY['', 'MaxWords=4, MinWords=2', 'StartSel = [, StopSel="] ", HighlightAll=true', 'MaxFragments=2,MaxWords=3,MinWords=1,FragmentDelimiter=" | "']) o

SELECT ts_headline('a', 'a', 'MinWords=40')

SELECT ts_headline('a', 'a', 'MinWords=0')

SELECT ts_headline('a', 'a', 'Other=1')

SELECT ts_headline('a', 'a', 'MaxWords')

SELECT ts_headline('a', 'a', 'MaxWords=x')

SET default_text_search_config = 'simple'

SELECT current_setting('default_text_search_config'), to_tsvector(body) FROM pages WHERE body @@ 'Rats'

SET default_text_search_config = 'nothing'

RESET ALL
