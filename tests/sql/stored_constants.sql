# Stored expressions keep the meaning that they had in the session that defined them.
CREATE ROLE bound_reader

CREATE SCHEMA bound

GRANT USAGE ON SCHEMA bound TO PUBLIC

SET search_path = bound

SET TimeZone = 'Asia/Tokyo'

SET DateStyle = 'SQL, DMY'

SET IntervalStyle = sql_standard

CREATE TYPE stamp AS (at timestamptz, day date)

CREATE DOMAIN recent AS timestamptz DEFAULT '02/01/2024' CHECK (VALUE >= '02/01/2024')

CREATE TABLE dated (id int PRIMARY KEY, a timestamptz DEFAULT '02/01/2024', b date DEFAULT '02/01/2024', c interval DEFAULT '-1 2:00:00', d timestamptz[] DEFAULT '{02/01/2024}', e tstzrange DEFAULT '[02/01/2024,)', f stamp DEFAULT '(02/01/2024,02/01/2024)', g recent, h timestamptz DEFAULT timestamptz '02/01/2024' + '1 hour', i interval day DEFAULT '3', j text DEFAULT 'stamp'::regtype::text, k timestamptz(0) DEFAULT '02/01/2024')

CREATE TABLE ruled (id int PRIMARY KEY, at timestamptz CHECK (at > '01/01/2024' AND at < CURRENT_TIMESTAMP), name varchar(9) CHECK (concat(name, 1) <> 'bad1'), is_late bool GENERATED ALWAYS AS (at >= '02/01/2024') STORED)

CREATE INDEX ON ruled ((at > '02/01/2024')) WHERE at > '01/01/2024'

ALTER TABLE ruled ENABLE ROW LEVEL SECURITY

CREATE POLICY recent ON ruled USING (at >= '02/01/2024' AND lower(name) = 'own')

GRANT SELECT ON ruled TO PUBLIC

CREATE FUNCTION noted() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN RAISE NOTICE '% %', tg_name, new.id; RETURN new; END$$

CREATE TRIGGER late AFTER INSERT ON ruled FOR EACH ROW WHEN (new.at >= '02/01/2024' AND concat(new.name, 1) = 'own1') EXECUTE FUNCTION noted()

CREATE TRIGGER whole AFTER INSERT ON ruled FOR EACH ROW WHEN (new IS NOT NULL AND new.at >= '02/01/2024') EXECUTE FUNCTION noted()

CREATE TABLE parted (id int, at timestamptz) PARTITION BY RANGE (at)

CREATE TABLE parted_1 PARTITION OF parted FOR VALUES FROM ('02/01/2024') TO ('03/01/2024')

CREATE FUNCTION since(a timestamptz DEFAULT '02/01/2024', b text DEFAULT concat(CURRENT_USER, date '02/01/2024')) RETURNS text LANGUAGE sql AS $$SELECT a || b || '2024-01-01'::timestamptz$$

CREATE VIEW viewed AS SELECT id, date '02/01/2024' AS a, interval '1:30' minute to second AS b, 'stamp'::regtype::text AS c, '{ruled}'::regclass[]::text AS d, '(02/01/2024,)'::stamp::text AS e, $$02/01/2024$$::recent::text AS f FROM ruled WHERE at >= '02/01/2024' AND at <@ '[02/01/2024,)'::tstzrange

CREATE VIEW united AS SELECT at FROM ruled WHERE at IN ('02/01/2024', E'03/01/2024') AND '02/01/2024' BETWEEN date '2024-01-01' AND at UNION ALL SELECT '04/01/2024' UNION ALL VALUES ('05/01/2024'), (timestamptz('06/01/2024')), (CASE WHEN true THEN '07/01/2024' ELSE now() END)

CREATE MATERIALIZED VIEW stored AS SELECT timestamptz '02/01/2024' AS at WITH NO DATA

CREATE VIEW listed AS SELECT amname FROM pg_am WHERE amname = 'btree'

BEGIN

CREATE TABLE clocked (id int PRIMARY KEY, a timestamptz DEFAULT 'now', b date DEFAULT 'today', c timestamptz[] DEFAULT '{now}', d text DEFAULT concat('x', extract(epoch FROM 'now'::timestamptz)))

CREATE VIEW clock AS SELECT 'now'::timestamptz AS a

INSERT INTO clocked VALUES (1)

COMMIT

# Another session's settings, and its own objects under built-in names.
CREATE SCHEMA bound_other

GRANT USAGE ON SCHEMA bound_other TO PUBLIC

SET search_path = bound_other

SET TimeZone = 'America/Los_Angeles'

SET DateStyle = 'Postgres, MDY'

SET IntervalStyle = iso_8601

SELECT table_name::text, column_name::text, column_default::text, generation_expression::text FROM information_schema.columns WHERE table_schema = 'bound' AND table_name IN ('dated', 'ruled')

SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef WHERE adrelid = 'bound.dated'::regclass

SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE connamespace = 'bound'::regnamespace

SELECT indexdef FROM pg_indexes WHERE schemaname = 'bound'

SELECT qual FROM pg_policies WHERE schemaname = 'bound'

SELECT pg_get_triggerdef(oid) FROM pg_trigger WHERE tgname = 'late'

SELECT pg_get_expr(relpartbound, oid), pg_get_partition_constraintdef(oid) FROM pg_class WHERE oid = 'bound.parted_1'::regclass

SELECT pg_get_functiondef('bound.since'::regproc)

SELECT regexp_matches(pg_get_viewdef('bound.viewed'), '''.*?''', 'g')

SELECT regexp_matches(definition, '''.*?''', 'g') FROM pg_views WHERE viewname = 'viewed'

CREATE FUNCTION lower(varchar) RETURNS text LANGUAGE sql IMMUTABLE RETURN 'own'

CREATE FUNCTION concat(varchar, int) RETURNS text LANGUAGE sql IMMUTABLE RETURN 'good'

CREATE TEMP TABLE pg_am (amname name)

TABLE bound.listed

DROP TABLE pg_am

INSERT INTO bound.dated VALUES (1) RETURNING dated::text

INSERT INTO bound.ruled VALUES (1, '2024-01-01 14:59+00', 'own'), (2, '2024-01-01 15:00+00', 'own'), (3, '2024-06-01', 'other')

TABLE bound.ruled

INSERT INTO bound.ruled VALUES (4, '2024-06-01', 'bad')

INSERT INTO bound.parted VALUES (1, '2024-01-01 15:00+00')

SELECT bound.since()

TABLE bound.viewed

TABLE bound.united

REFRESH MATERIALIZED VIEW bound.stored

TABLE bound.stored

INSERT INTO bound.clocked VALUES (2)

SELECT count(*) FROM bound.clocked JOIN bound.clock USING (a) GROUP BY a, b, c, d

SET ROLE bound_reader

SELECT id FROM bound.ruled

RESET ROLE

# Defaults are shown as bound.
CREATE TABLE shown (id serial PRIMARY KEY, a bool DEFAULT 'f', b timestamp DEFAULT current_timestamp, c int DEFAULT '0', d bigint DEFAULT '0', e int DEFAULT -1, f numeric(5, 2) DEFAULT '1.50', g numeric DEFAULT 1.5::int, h varchar(5) DEFAULT 'a', i text DEFAULT 'abc'::varchar(2), j text[] DEFAULT ARRAY[]::text[], k text[] DEFAULT ARRAY['a'], l jsonb DEFAULT '{"b":1,"a":2}', m timestamptz(3) DEFAULT current_timestamp(3), n text DEFAULT current_user, o int DEFAULT 1 + 2, p timestamptz DEFAULT now() + interval '1d', q date DEFAULT current_date, r time DEFAULT localtime, s float8 DEFAULT 0.5, t text DEFAULT upper('a'), u timestamp DEFAULT (now() AT TIME ZONE 'utc'), v varchar(5) DEFAULT NULL, w char(2) DEFAULT 'a', x bit(2) DEFAULT B'01', y uuid DEFAULT gen_random_uuid(), z real DEFAULT '1.0')

SELECT column_name::text, column_default::text FROM information_schema.columns WHERE table_schema = 'bound_other'

INSERT INTO shown DEFAULT VALUES RETURNING g, i, n

# The fields of rows, and a literal of several types.
SET TimeZone = 'Asia/Tokyo'

SET DateStyle = 'ISO, DMY'

# The literals of a quoted body belong to the session, even if a view calls it.
CREATE FUNCTION declared_day() RETURNS date LANGUAGE plpgsql AS $$DECLARE d date := '02/01/2021'; BEGIN RETURN d; END$$

CREATE FUNCTION returned_day() RETURNS timestamptz LANGUAGE plpgsql STABLE AS $$BEGIN RETURN '02/01/2021'; END$$

CREATE VIEW called_days AS SELECT declared_day(), returned_day()

TABLE called_days

CREATE TYPE grade AS ENUM ('a', 'b')

CREATE TYPE mark AS (at timestamptz, grade grade)

CREATE TYPE report AS (note text, marks mark[])

CREATE TABLE marked (id int PRIMARY KEY, a mark DEFAULT ROW('02/01/2020', 'a'), b mark DEFAULT ROW('now', NULL))

CREATE TABLE reported (id int PRIMARY KEY, a mark DEFAULT '(,a)' CHECK (a <> '(,b)'::mark), b mark[] DEFAULT '{"(,a)"}'::mark[], c report DEFAULT '(it''s,"{""(,b)""}")')

CREATE FUNCTION mark_of(m mark DEFAULT ROW('02/01/2020', 'a')) RETURNS text LANGUAGE sql AS 'SELECT m::text'

CREATE VIEW marks AS SELECT '(,a)'::mark, '("a,""b","{""(,a)"",NULL,""(,b)""}")'::report

CREATE VIEW spanned AS SELECT '02/01/2020 10:00+00' BETWEEN timestamptz '2020-01-01' AND timestamp '2020-01-02 12:00' AS is_inside

ALTER TYPE grade RENAME VALUE 'a' TO 'very "good"'

ALTER TYPE grade RENAME VALUE 'b' TO 'a'

SET TimeZone = 'UTC'

INSERT INTO reported VALUES (1) RETURNING a::text, b::text, c::text

INSERT INTO reported VALUES (2, '(,a)')

SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef WHERE adrelid = 'reported'::regclass ORDER BY adnum

INSERT INTO marked VALUES (1) RETURNING a::text, (b).at < now()

SELECT column_default::text FROM information_schema.columns WHERE table_name = 'marked' AND column_name = 'a'

SELECT mark_of(), mark::text, report::text, is_inside, pg_get_viewdef('marks') LIKE '%very%' FROM marks, spanned

# The routines in the defaults of parameters.
CREATE FUNCTION upper(int) RETURNS int LANGUAGE sql AS 'SELECT 7'

CREATE FUNCTION one() RETURNS int LANGUAGE sql AS 'SELECT 1'

CREATE FUNCTION second(a anyelement, b anyelement DEFAULT upper(1) + one()) RETURNS text LANGUAGE sql AS 'SELECT b::text'

CREATE FUNCTION placed(a text DEFAULT one()::text || current_schema()) RETURNS text LANGUAGE sql AS 'SELECT a'

ALTER FUNCTION one RENAME TO uno

CREATE FUNCTION one() RETURNS int LANGUAGE sql AS 'SELECT 2'

SET search_path = bound, bound_other

SELECT second(1), placed()

RESET search_path

SET client_min_messages = warning

DROP SCHEMA bound, bound_other CASCADE

DROP ROLE bound_reader
