# character(n) with its blanks, "char", name and oid.

CREATE TABLE fixed (c char(4) PRIMARY KEY, d char, v varchar(4), n name, o oid, q "char")

INSERT INTO fixed VALUES ('ab', 'x', 'ab', 'ab', 1, 'a'), ('abc ', 'y', 'abc ', 'pg_class', 4294967295, 'bcd'), ('', ' ', '', '', 0, '')

SELECT *, c || '|', length(c), octet_length(c), c::text || '|', c = 'ab', c = 'ab  '::text, c = v FROM fixed ORDER BY c

SELECT o FROM fixed WHERE c = 'ab'

SELECT o FROM fixed WHERE c = 'ab   '

SELECT o FROM fixed WHERE c IN ('abc', 'ab') ORDER BY c

SELECT o FROM fixed WHERE c LIKE 'ab%' ORDER BY o

SELECT o FROM fixed WHERE c LIKE 'ab'

INSERT INTO fixed VALUES ('ab  ', 'x', 'ab', 'ab', 1, 'a')

INSERT INTO fixed VALUES ('abcde', 'x', 'ab', 'ab', 1, 'a')

INSERT INTO fixed VALUES ('abcd  ', 'x', 'ab', 'ab', 1, 'a') RETURNING c

SELECT 'abcdef'::char(3), 'a'::char(3) || 'b', 'a '::char(3) = 'a', 'a '::char(3)::varchar(5) || '|', 'abc'::bpchar, char 'abc', upper('a'::char(3)) || '|'

SELECT min(c), max(c), count(DISTINCT c), min(o), max(o) FROM fixed

SELECT c, count(*) FROM fixed GROUP BY c ORDER BY c DESC

SELECT c COLLATE "C" FROM fixed ORDER BY 1

SELECT o + 1 FROM fixed

SELECT o::int8 + 1, o = 1, o > 1::int8, o::text, 5::oid, (-1)::oid, 5::int8::oid, o::int4 FROM fixed ORDER BY o

SELECT 4294967296::int8::oid

SELECT 'x'::oid

SELECT n = 'ab', n || 'x', length(n), n::text, 'abc'::name, 'a'::name < 'b', n LIKE 'pg%', upper(n) FROM fixed ORDER BY o

SELECT q = 'a', q::text, 97::"char", 'a'::"char"::int4, 'abc'::"char", q < 'b' FROM fixed ORDER BY o

SELECT 300::"char"
SELECT '\377'::"char", t::"char"::int4, t::bpchar::"char"::int4 FROM unnest(ARRAY['\377', '\101', '\777', '\38', '\3771', '\']) t

SELECT true::char(3), 12::char(1), NULL::char(3)

CREATE TABLE too_long (c char(10485761))

CREATE TABLE no_length (c char(0))

# Any string joins a value of another type.
SELECT current_user || 1 = current_user::text || '1', 'a'::name || 1, 1.50 || 'a'::name, 'a '::char(3) || true, DATE '2024-01-02' || 'a '::char(3), 'a'::"char" || 1, 1 || 'a'::"char"

SELECT 'a'::name || 'b'::name, 'a'::name || 'b '::char(3), '{}'::jsonb || 'a'::name, 'a'::name || ARRAY['b'::name]

SELECT 'a'::"char" || 'b'::name

SELECT 1 || 2
