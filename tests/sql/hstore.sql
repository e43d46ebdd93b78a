# Sets of keys and values.

CREATE EXTENSION hstore

CREATE TABLE labelled (id int PRIMARY KEY, h hstore DEFAULT '')

CREATE INDEX ON labelled USING gin (h)

INSERT INTO labelled VALUES (1, 'a=>1, bb => NULL, c=>"NULL"'), (2, '"x \"y"=>t, a=>007,b=>1.5'), (3, DEFAULT), (4, NULL)

SELECT h, h -> 'a', h -> ARRAY['c', 'z'], h['a'], h ? 'bb', h ?& ARRAY['a', 'c'], h ?| ARRAY['b'], h @> 'a=>1', h <@ 'a=>1', h = '' FROM labelled

SELECT h || 'a=>2', h - 'a'::text, h - ARRAY['a', 'b'], h - 'a=>1'::hstore, %% h, %# h, delete(h, 'c'), slice(h, '{a,z}') FROM labelled

SELECT akeys(h), avals(h), exist(h, 'bb'), defined(h, 'bb'), h::json, h::jsonb, to_jsonb(h), hstore_to_json_loose(h), hstore_to_jsonb_loose(h) FROM labelled

SELECT id, e.* FROM labelled, each(h) e

SELECT skeys(h), svals(h) FROM labelled

SELECT hstore('a', NULL), hstore(ARRAY['a', '1']), hstore(ARRAY[['a', '1'], ['b', '2']]), hstore(ARRAY['a', 'b'], ARRAY['1', NULL]), hstore(ROW(1, true))

SELECT hstore(l) FROM labelled l

SELECT id FROM labelled WHERE h @> 'bb=>NULL'

SELECT id FROM labelled WHERE h ? 'a'

SELECT id FROM labelled WHERE h ?| '{b,z}'

UPDATE labelled SET h['n'] = id::text RETURNING h

SELECT * FROM populate_record(NULL::labelled, 'id=>7')

CREATE FUNCTION changes() RETURNS trigger LANGUAGE plpgsql AS
  $$ BEGIN NEW := NEW #= hstore('h', 'by=>trigger'); RAISE NOTICE '%', hstore(NEW.*) - hstore(OLD); RETURN NEW; END $$

CREATE TRIGGER changes BEFORE UPDATE ON labelled FOR EACH ROW EXECUTE FUNCTION changes()

UPDATE labelled SET h = NULL WHERE id = 1

SELECT * FROM labelled

SELECT hstore(ARRAY['a'])

SELECT hstore(ARRAY[NULL, 'a'])

DROP TABLE labelled

DROP FUNCTION changes

DROP EXTENSION hstore
