# The names of array types, where the first choice is too long or taken.

CREATE TYPE nnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnna AS ENUM ('a')

CREATE TABLE nnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnb (a int)

CREATE DOMAIN nnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnc AS int

CREATE TYPE nnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnn AS (a int)

CREATE TYPE xééééééééééééééééééééééééééééééé AS ENUM ('a')

SELECT e.typname, a.typname, a.typname::text::regtype = a.oid, (SELECT oid FROM pg_type WHERE typname = a.typname) = a.oid FROM pg_type e JOIN pg_type a ON a.oid = e.typarray WHERE e.typname ~ '^(nnn|xé)' ORDER BY 1

SELECT '{a}'::_nnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnn::text, pg_typeof(NULL::_nnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnn)::text

SELECT typelem::regtype::text FROM pg_type WHERE typname = '__nnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnn'

CREATE TYPE _rival AS ENUM ('under')

CREATE TYPE rival AS ENUM ('plain')

CREATE TABLE __rival (a int)

CREATE TEMP TABLE fleeting (a int)

SELECT e.typname, a.typname, a.typname::text::regtype = a.oid, (SELECT oid FROM pg_type WHERE typname = a.typname) = a.oid FROM pg_type e JOIN pg_type a ON a.oid = e.typarray WHERE e.typname ~ 'rival|fleeting' ORDER BY 1

SELECT pg_typeof(NULL::_rival)::text, pg_typeof(NULL::___rival)::text, pg_typeof(NULL::____rival)::text

# A view keeps the array type that it has named.
CREATE TYPE kept AS ENUM ('x')

CREATE TABLE _kept (a int)

CREATE VIEW of_kept AS SELECT '{x}'::__kept::text AS labels

DROP TABLE _kept

ALTER TYPE kept RENAME TO moved

TABLE of_kept

SELECT pg_get_viewdef('of_kept') LIKE '%moved[]%'

DROP VIEW of_kept

DROP TYPE moved

DROP TABLE nnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnb, __rival, fleeting

DROP TYPE nnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnna, nnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnc, nnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnn, xééééééééééééééééééééééééééééééé, _rival, rival
