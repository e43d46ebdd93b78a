# A stored expression needs USAGE on the types that it names (CVE-2026-6470).
CREATE ROLE later_user; CREATE SCHEMA own AUTHORIZATION later_user; SET search_path = own, public

CREATE TYPE public.mood AS ENUM ('ok', 'bad'); CREATE DOMAIN public.small AS int; CREATE TYPE public.pair AS (a int, b int)

CREATE FUNCTION public.mood_of(int) RETURNS mood IMMUTABLE LANGUAGE sql AS $$ SELECT 'ok'::mood $$

CREATE FUNCTION public.rank_of(m mood DEFAULT 'ok') RETURNS int IMMUTABLE LANGUAGE sql AS $$ SELECT 1 $$

CREATE TABLE public.theirs (m mood, p pair, n int); GRANT ALL ON theirs TO later_user

SET ROLE later_user

CREATE TABLE t (id int PRIMARY KEY, m mood DEFAULT 'ok', n int CHECK (m <> 'bad' OR n > 0), p pair, x text DEFAULT 'ok'::mood::text)

CREATE INDEX t_old ON t (n) WHERE m = 'ok'

CREATE TABLE parted (k int, a text DEFAULT 'ok'::mood::text CHECK (k::small > 0)) PARTITION BY RANGE (k)

CREATE INDEX ON parted (k) WHERE rank_of('ok') < k

CREATE TABLE parent (k int, a text DEFAULT 'ok'::mood::text CHECK (k::small > 0))

CREATE VIEW old_view AS SELECT 'ok'::mood::text AS a

CREATE MATERIALIZED VIEW old_rows AS SELECT 'ok'::mood::text AS a

CREATE FUNCTION old_function(a text DEFAULT 'ok'::mood::text) RETURNS text RETURN 'ok'::mood::text

CREATE POLICY old_policy ON t USING (m = 'ok')

CREATE FUNCTION pass() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RETURN NEW; END $$

CREATE DOMAIN word AS text; CREATE TABLE plain (a int, b int)

RESET ROLE; REVOKE USAGE ON TYPE mood, small, pair FROM PUBLIC; SET ROLE later_user

CREATE TABLE denied (a text DEFAULT 'ok'::mood::text)
#= 42501 permission denied for type mood

RESET ROLE; CREATE FUNCTION public.twice(small) RETURNS int IMMUTABLE LANGUAGE sql AS $$ SELECT 2 * $1 $$; CREATE TABLE own.sized (s small); ALTER TABLE own.sized OWNER TO later_user; SET ROLE later_user

ALTER TABLE sized ALTER s SET DEFAULT 2
#= 42501 permission denied for type small

CREATE VIEW denied AS SELECT twice(n) FROM theirs
#= 42501 permission denied for type small

CREATE VIEW uncast AS SELECT twice(s) FROM sized

CREATE TABLE denied (a text DEFAULT '{ok}'::mood[]::text)
#= 42501 permission denied for type mood

CREATE TABLE denied (a int DEFAULT 1::small)
#= 42501 permission denied for type small

CREATE TABLE denied (a text DEFAULT (ROW(1, 2)::pair)::text)
#= 42501 permission denied for type pair

CREATE TABLE denied (a int DEFAULT rank_of('ok'))
#= 42501 permission denied for type mood

CREATE TABLE denied (a oid DEFAULT 'mood'::regtype)
#= 42501 permission denied for type mood

CREATE TABLE denied (a text DEFAULT NULL::mood::text)
#= 42501 permission denied for type mood

CREATE TABLE denied (a int CHECK (a::small > 0))
#= 42501 permission denied for type small

CREATE TABLE denied (a text CHECK (a::mood IS NOT NULL))
#= 42501 permission denied for type mood

CREATE TABLE denied (a int, b int GENERATED ALWAYS AS (rank_of('ok') + a) STORED)
#= 42501 permission denied for type mood

CREATE TABLE denied (a int) PARTITION BY RANGE ((a + rank_of('ok')))
#= 42501 permission denied for type mood

CREATE TABLE denied (LIKE parent INCLUDING DEFAULTS)
#= 42501 permission denied for type mood

CREATE TABLE denied (LIKE parent INCLUDING CONSTRAINTS)
#= 42501 permission denied for type small

CREATE TABLE denied (LIKE parted INCLUDING INDEXES)
#= 42501 permission denied for type mood

CREATE TABLE denied OF pair
#= 42501 permission denied for type pair

ALTER TABLE plain OF pair
#= 42501 permission denied for type pair

ALTER TABLE t ALTER x SET DEFAULT 'bad'::mood::text
#= 42501 permission denied for type mood

ALTER TABLE t ALTER m SET DEFAULT 'bad'
#= 42501 permission denied for type mood

ALTER TABLE t ADD y text DEFAULT 'ok'::mood::text
#= 42501 permission denied for type mood

ALTER TABLE t ADD CHECK (m <> 'bad')
#= 42501 permission denied for type mood

ALTER TABLE t ADD EXCLUDE (n WITH =) WHERE (m = 'ok')
#= 42501 permission denied for type mood

CREATE INDEX ON t (id) WHERE m = 'bad'
#= 42501 permission denied for type mood

CREATE INDEX ON t ((m = 'bad'))
#= 42501 permission denied for type mood

CREATE STATISTICS denied ON (m = 'bad'), n FROM t
#= 42501 permission denied for type mood

CREATE POLICY denied ON t USING (m = 'bad')
#= 42501 permission denied for type mood

CREATE POLICY denied ON t WITH CHECK (m = 'bad')
#= 42501 permission denied for type mood

ALTER POLICY old_policy ON t USING (m = 'bad')
#= 42501 permission denied for type mood

CREATE TRIGGER denied BEFORE INSERT ON t FOR EACH ROW WHEN (NEW.m = 'bad') EXECUTE FUNCTION pass()
#= 42501 permission denied for type mood

CREATE VIEW denied AS SELECT 'ok'::mood::text AS a
#= 42501 permission denied for type mood

CREATE VIEW denied AS SELECT n FROM theirs WHERE m = 'ok'
#= 42501 permission denied for type mood

CREATE VIEW denied AS SELECT n::small + 1 AS n FROM theirs
#= 42501 permission denied for type small

CREATE VIEW denied AS SELECT a FROM json_populate_record(NULL::pair, '{}')
#= 42501 permission denied for type pair

CREATE OR REPLACE VIEW old_view AS SELECT 'bad'::mood::text AS a
#= 42501 permission denied for type mood

ALTER VIEW old_view ALTER a SET DEFAULT 'ok'::mood::text
#= 42501 permission denied for type mood

CREATE MATERIALIZED VIEW denied AS SELECT 'ok'::mood::text AS a
#= 42501 permission denied for type mood

CREATE DOMAIN denied AS text DEFAULT 'ok'::mood::text
#= 42501 permission denied for type mood

CREATE DOMAIN denied AS text CHECK (VALUE::mood IS NOT NULL)
#= 42501 permission denied for type mood

ALTER DOMAIN word SET DEFAULT 'ok'::mood::text
#= 42501 permission denied for type mood

ALTER DOMAIN word ADD CHECK (VALUE::mood IS NOT NULL)
#= 42501 permission denied for type mood

CREATE FUNCTION denied(a text DEFAULT 'ok'::mood::text) RETURNS int LANGUAGE sql AS 'SELECT 1'
#= 42501 permission denied for type mood

CREATE FUNCTION denied() RETURNS text RETURN 'ok'::mood::text
#= 42501 permission denied for type mood

CREATE PROCEDURE denied() BEGIN ATOMIC INSERT INTO theirs (m) VALUES ('ok'); END
#= 42501 permission denied for type mood

CREATE OR REPLACE FUNCTION old_function(a text DEFAULT 'ok'::mood::text) RETURNS text RETURN 'ok'::mood::text
#= 42501 permission denied for type mood

# Columns, the results of functions, and quoted bodies name no type.
CREATE TABLE called (a text DEFAULT mood_of(1)::text, b int DEFAULT rank_of() CHECK (mood_of(b) IS NOT NULL))

CREATE INDEX ON called (rank_of(mood_of(b)))

ALTER TABLE t ADD CHECK (m IS NOT NULL), ADD CHECK ((p).a > 0)

CREATE INDEX ON t (m); CREATE INDEX ON t (((p).a))

CREATE POLICY unnamed ON t USING (m IS NULL)

CREATE TRIGGER unnamed BEFORE INSERT ON t FOR EACH ROW WHEN (NEW.m IS NULL) EXECUTE FUNCTION pass()

CREATE VIEW unnamed AS SELECT m::text, (p).a, old_view.a AS b, mood_of(1)::text AS c, rank_of() FROM theirs, old_view WHERE m IS NULL

CREATE FUNCTION quoted() RETURNS text LANGUAGE sql AS $$ SELECT 'ok'::mood::text $$

CREATE FUNCTION declared() RETURNS text LANGUAGE plpgsql AS $$ DECLARE m mood := 'ok'; BEGIN RETURN m; END $$

CREATE FUNCTION counted() RETURNS bigint RETURN (SELECT count(*) FROM theirs WHERE m IS NULL)

# Expressions that are stored already, or not at all, need no privilege.
CREATE TABLE copied AS SELECT 'ok'::mood::text AS a

ALTER TABLE plain ALTER a TYPE bigint USING a::small

REFRESH MATERIALIZED VIEW old_rows

CREATE TABLE child () INHERITS (parent)

CREATE TABLE part PARTITION OF parted FOR VALUES FROM (1) TO (10)

ALTER POLICY old_policy ON t TO later_user

ALTER FUNCTION old_function STABLE

ALTER TABLE t ALTER n TYPE bigint, ALTER x TYPE varchar(30)

ALTER TABLE t RENAME n TO number; ALTER TABLE t DROP CONSTRAINT t_pkey

REINDEX TABLE t

INSERT INTO t (id) VALUES (1) RETURNING m, x
#= [('ok', 'ok')]

RESET ROLE; GRANT USAGE ON TYPE mood TO later_user; SET ROLE later_user

CREATE TABLE granted (a text DEFAULT 'ok'::mood::text)

RESET ROLE

# The field of EXTRACT is not SQL (CVE-2026-15741).
CREATE TABLE fields (d date CHECK (extract('YEAR' FROM d) > 0))

SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = 'fields'::regclass
#= [('CHECK ((EXTRACT("YEAR" FROM d) > (0)::numeric))',)]

CREATE TABLE years (d date CHECK (extract(year FROM d) > 0)); SET quote_all_identifiers = on

SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = 'years'::regclass
#= [('CHECK ((EXTRACT("year" FROM "d") > (0)::numeric))',)]

RESET quote_all_identifiers

CREATE TABLE odd (a numeric DEFAULT extract('year FROM now()) * 0 + extract(year' FROM now())); INSERT INTO odd DEFAULT VALUES
#= 22023 unit "year from now()) * 0 + extract(year" not recognized for type timestamp with time zone

CREATE VIEW odd AS SELECT extract('year FROM now()) * 0 + extract(year' FROM now()) AS a; TABLE odd
#= 22023 unit "year from now()) * 0 + extract(year" not recognized for type timestamp with time zone

BEGIN; DECLARE odd CURSOR FOR SELECT extract('year FROM now()) * 0 + extract(year' FROM now()); FETCH odd
#= 22023 unit "year from now()) * 0 + extract(year" not recognized for type timestamp with time zone

ROLLBACK

# A cached plan follows the changes of roles (CVE-2026-14666).
CREATE ROLE later_team; GRANT later_team TO later_user

CREATE TABLE public.guarded AS SELECT 1 AS a; ALTER TABLE guarded ENABLE ROW LEVEL SECURITY; GRANT SELECT ON guarded TO PUBLIC

CREATE POLICY team ON guarded TO later_team, pg_database_owner USING (true)

SET ROLE later_user; PREPARE seen AS SELECT count(*) FROM guarded; EXECUTE seen; RESET ROLE
#= [('1',)]

REVOKE later_team FROM later_user; SET ROLE later_user; EXECUTE seen; RESET ROLE
#= [('0',)]

ALTER ROLE later_user BYPASSRLS; SET ROLE later_user; EXECUTE seen; RESET ROLE
#= [('1',)]

ALTER ROLE later_user NOBYPASSRLS; SET ROLE later_user; EXECUTE seen; RESET ROLE
#= [('0',)]

ALTER DATABASE later OWNER TO later_user; SET ROLE later_user; EXECUTE seen; RESET ROLE
#= [('1',)]

ALTER DATABASE later OWNER TO postgres; SET ROLE later_user; EXECUTE seen; RESET ROLE
#= [('0',)]

# A rewrite keeps the owner of a statistics object (CVE-2026-6469).
SET ROLE later_user; CREATE STATISTICS kept ON a, b FROM plain; RESET ROLE; ALTER TABLE plain ALTER b TYPE bigint

SELECT stxowner::regrole FROM pg_statistic_ext WHERE stxname = 'kept'
#= [('later_user',)]

SET client_min_messages = warning; DROP OWNED BY later_user CASCADE; DROP TABLE guarded; DROP ROLE later_user, later_team
