# A body written as RETURN or BEGIN ATOMIC means the same to every caller.

BEGIN

CREATE ROLE standard_caller

CREATE SCHEMA standard

SET search_path = standard

SET TimeZone = 'Asia/Tokyo'

CREATE TABLE members (id int PRIMARY KEY)

GRANT ALL ON members TO standard_caller

CREATE FUNCTION first_id() RETURNS int LANGUAGE sql RETURN 1

CREATE FUNCTION id_of(m members) RETURNS int LANGUAGE sql RETURN m.id

CREATE FUNCTION public.is_member(who int) RETURNS bool STABLE LANGUAGE sql RETURN EXISTS (SELECT FROM members m WHERE id_of(m) = is_member.who)

CREATE FUNCTION public.is_recent(at timestamptz) RETURNS bool STABLE LANGUAGE sql RETURN at >= '2024-01-01'

CREATE FUNCTION public.enrol(int) RETURNS bigint LANGUAGE sql BEGIN ATOMIC INSERT INTO members VALUES ($1 + first_id()); SELECT count(*) FROM members; END

CREATE SEQUENCE tickets

GRANT ALL ON tickets TO standard_caller

CREATE FUNCTION public.ticket() RETURNS bigint LANGUAGE sql RETURN nextval('tickets')

RESET search_path

SET ROLE standard_caller

SET TimeZone = 'UTC'

CREATE TEMP TABLE members AS SELECT 7 AS id

SELECT is_member(7), is_recent('2023-12-31 20:00+00')

SELECT enrol(1)

SELECT is_member(2)

SELECT ticket()

RESET ROLE

# A later overload does not take the place of a callee, which cannot be dropped.
CREATE FUNCTION callee(text) RETURNS int LANGUAGE sql RETURN 1

CREATE FUNCTION caller(v varchar) RETURNS int LANGUAGE sql IMMUTABLE RETURN callee(v)

CREATE FUNCTION callee(varchar) RETURNS int LANGUAGE sql RETURN 2

SELECT caller('a')

DO $$BEGIN DROP FUNCTION callee(text); EXCEPTION WHEN dependent_objects_still_exist THEN RAISE NOTICE 'needed'; END$$

CREATE FUNCTION doubled(n int) RETURNS int LANGUAGE sql IMMUTABLE RETURN n * 2

CREATE FUNCTION quadrupled(n int) RETURNS int LANGUAGE sql IMMUTABLE RETURN doubled(doubled(n))

SELECT quadrupled(n) FROM generate_series(1, 3) n

ROLLBACK
