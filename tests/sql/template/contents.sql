-- A database with each kind of object, and with OIDs in each place that stores them.
CREATE EXTENSION citext;
CREATE SCHEMA shop AUTHORIZATION template_user;
COMMENT ON SCHEMA shop IS 'a schema';
ALTER DEFAULT PRIVILEGES IN SCHEMA shop GRANT SELECT ON TABLES TO template_user;
CREATE COLLATION numbers (provider = icu, locale = 'en-u-kn');
CREATE TYPE mood AS ENUM ('sad', 'glad');
ALTER TYPE mood ADD VALUE 'calm' BEFORE 'glad';
CREATE DOMAIN good AS mood DEFAULT 'calm' CHECK (VALUE > 'sad');
CREATE TYPE pair AS (a int, b text);
CREATE TYPE feeling AS (m mood, n int);
CREATE FUNCTION twice(int) RETURNS int IMMUTABLE RETURN $1 * 2;
CREATE FUNCTION better(mood, mood DEFAULT 'calm') RETURNS mood IMMUTABLE STRICT LANGUAGE sql AS 'SELECT greatest($1, $2)';
CREATE FUNCTION mood_of(f feeling) RETURNS mood RETURN (f).m;
CREATE AGGREGATE best(mood) (sfunc = better, stype = mood);

CREATE SEQUENCE tickets INCREMENT 5;
CREATE SEQUENCE untouched START 7;
CREATE SEQUENCE placed;
SELECT setval('placed', 99, false);
CREATE TABLE shop.people (
    id serial PRIMARY KEY, name citext UNIQUE, m mood DEFAULT 'sad', g good, p pair, tags text[],
    label text COLLATE numbers, ticket int DEFAULT nextval('tickets'), gone int,
    doubled int GENERATED ALWAYS AS (twice(id)) STORED, CONSTRAINT small CHECK (twice(id) < 1000));
CREATE INDEX by_twice ON shop.people (twice(ticket)) WITH (fillfactor = 70) WHERE m = 'sad';
CREATE INDEX by_tags ON shop.people USING gin (tags);
CREATE INDEX by_label ON shop.people (label);
CREATE STATISTICS of_people ON m, twice(id) FROM shop.people;
ALTER STATISTICS of_people SET STATISTICS 9;
COMMENT ON STATISTICS of_people IS 'statistics';
COMMENT ON INDEX shop.people_pkey IS 'an index';
COMMENT ON CONSTRAINT people_name_key ON shop.people IS 'a key';
COMMENT ON COLUMN shop.people.name IS 'a column';
INSERT INTO shop.people (name, p, tags, label) SELECT 'N' || n, (n, 'x')::pair, ARRAY['t' || n % 3], 'a' || n FROM generate_series(1, 12) n;
ALTER TABLE shop.people DROP gone, ADD moods mood[] DEFAULT '{glad,sad}', ADD goods good[] DEFAULT '{calm}';
ALTER TABLE shop.people ENABLE ROW LEVEL SECURITY;
ANALYZE shop.people;

CREATE TABLE notes (person int REFERENCES shop.people ON DELETE CASCADE, n int GENERATED ALWAYS AS IDENTITY, body text);
TRUNCATE notes;
CREATE TABLE old_notes () INHERITS (notes);
CREATE INDEX ON notes (person);
INSERT INTO notes (person, body) VALUES (1, 'same'), (1, 'same'), (2, 'other');
INSERT INTO old_notes VALUES (3, 0, 'old');
GRANT SELECT (person) ON notes TO template_user;
CREATE POLICY noted ON shop.people TO template_user USING (id IN (SELECT person FROM notes)) WITH CHECK (m < 'glad');
CREATE FUNCTION shout() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.body = upper(NEW.body); RETURN NEW; END';
CREATE TRIGGER loud BEFORE INSERT ON notes FOR EACH ROW WHEN (twice(NEW.person) > 4) EXECUTE FUNCTION shout();
CREATE CONSTRAINT TRIGGER late AFTER INSERT ON notes FROM shop.people FOR EACH ROW EXECUTE FUNCTION shout();

CREATE TABLE days (m mood PRIMARY KEY, n int) PARTITION BY LIST (m);
CREATE TABLE sad_days PARTITION OF days FOR VALUES IN ('sad');
CREATE TABLE other_days PARTITION OF days DEFAULT;
CREATE INDEX incomplete ON ONLY days (n);
CREATE TABLE visits (m mood REFERENCES days, during int4range, EXCLUDE USING gist (during WITH &&));
INSERT INTO days VALUES ('sad', 1), ('glad', 2);
INSERT INTO visits VALUES ('sad', '[1,5)');

CREATE FUNCTION everybody() RETURNS SETOF shop.people STABLE LANGUAGE sql AS 'SELECT * FROM shop.people';
CREATE FUNCTION sad_count() RETURNS bigint BEGIN ATOMIC SELECT count(twice(id)) + nextval('untouched') FROM shop.people WHERE m = 'sad'; END;
CREATE VIEW named AS SELECT twice(id), better(m), 'notes'::regclass::text AS r, 'mood'::regtype::text AS t, 'glad'::good AS g FROM everybody();
CREATE MATERIALIZED VIEW counted AS SELECT count(*) FROM notes;
CREATE UNIQUE INDEX ON counted (count);
INSERT INTO notes (person, body) VALUES (4, 'after the view');
CREATE PUBLICATION of_people FOR TABLE shop.people;
SELECT lo_from_bytea(5001, 'large');
CREATE TYPE parcel AS (id int, label text);
CREATE TABLE parcels OF parcel (PRIMARY KEY (id) INCLUDE (label));
CREATE INDEX parcels_lower ON parcels (lower(label));
ALTER INDEX parcels_lower ALTER 1 SET STATISTICS 50;
