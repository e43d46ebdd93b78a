# Hashes, comparisons of bytes, and the parts of aggregates, when they are called by name.

SELECT hashbpchar(v), hashbpcharextended(v, -7) FROM (VALUES ('a  '::bpchar), ('')) t (v)

SELECT hashchar(v), hashcharextended(v, -7) FROM (VALUES ('a'::"char"), ('\377')) t (v)

SELECT hashfloat4(v), hashfloat4extended(v, -7) FROM (VALUES ('-0'::float4), ('1.5'), ('NaN')) t (v)

SELECT hashfloat8(v), hashfloat8extended(v, -7) FROM (VALUES ('0'::float8), ('-inf')) t (v)

SELECT hashinet(v), hashinetextended(v, -7) FROM (VALUES ('10.1.2.3/8'::inet), ('::1')) t (v)

SELECT hashint2(v), hashint2extended(v, -7) FROM (VALUES ('-1'::int2), ('7')) t (v)

SELECT hashint4(v), hashint4extended(v, -7) FROM (VALUES ('-1'::int4), ('0')) t (v)

SELECT hashint8(v), hashint8extended(v, -7) FROM (VALUES ('-9000000000'::int8), ('9000000000')) t (v)

SELECT hashmacaddr(v), hashmacaddrextended(v, -7) FROM (VALUES ('01:02:03:04:05:06'::macaddr)) t (v)

SELECT hashmacaddr8(v), hashmacaddr8extended(v, -7) FROM (VALUES ('01:02:03:04:05:06'::macaddr8)) t (v)

SELECT hashname(v), hashnameextended(v, -7) FROM (VALUES ('abc'::name)) t (v)

SELECT hashoid(v), hashoidextended(v, -7) FROM (VALUES ('4000000000'::oid)) t (v)

SELECT hashoidvector(v), hashoidvectorextended(v, -7) FROM (VALUES ('1 2 300'::oidvector), ('')) t (v)

SELECT hash_array(v), hash_array_extended(v, -7) FROM (VALUES ('{}'::text[]), ('{{a,NULL},{b,c}}')) t (v)

SELECT hash_multirange(v), hash_multirange_extended(v, -7) FROM (VALUES ('{}'::datemultirange), ('{(,2020-01-01),[2021-01-01,)}')) t (v)

SELECT hash_numeric(v), hash_numeric_extended(v, -7) FROM (VALUES ('0'::numeric), ('-1.50'), ('0.00001'), ('1e20'), ('NaN')) t (v)

SELECT hash_range(v), hash_range_extended(v, -7) FROM (VALUES ('empty'::numrange), ('(,3]'), ('[1.5,2)'), ('(,)')) t (v)

SELECT interval_hash(v), interval_hash_extended(v, -7) FROM (VALUES ('1 mon -3 days 1s'::interval), ('170000000 years')) t (v)

SELECT pg_lsn_hash(v), pg_lsn_hash_extended(v, -7) FROM (VALUES ('FFFFFFFF/1'::pg_lsn)) t (v)

SELECT time_hash(v), time_hash_extended(v, -7) FROM (VALUES ('12:30'::time)) t (v)

SELECT timestamp_hash(v), timestamp_hash_extended(v, -7) FROM (VALUES ('1990-01-01'::timestamp), ('infinity')) t (v)

SELECT timetz_hash(v), timetz_hash_extended(v, -7) FROM (VALUES ('12:30+02'::timetz), ('01:00-11')) t (v)

SELECT uuid_hash(v), uuid_hash_extended(v, -7) FROM (VALUES ('a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a12'::uuid)) t (v)

SELECT hash_record(ROW(1, true, NULL::text, ARRAY[2.5])), hash_record_extended(ROW(1, 'a'::bytea), 3)

SELECT hash_array(ARRAY[B'1'])

CREATE TYPE image AS (a int, b text, c numeric)

SELECT '(1,a,1.0)'::image *= '(1,a,1.00)'::image, '(1,,1.0)'::image *<> '(1,,1.0)'::image

SELECT x *< y, x *<= y, x *> y, x *>= y FROM (VALUES ('(-1,a,1)'::image, '(1,a,1)'::image), ('(1,ab,1)', '(1,b,1)'), ('(1,a,)', '(1,a,1)')) t (x, y)

SELECT record_image_eq(ROW(1), ROW(1.0))

SELECT record_image_eq(ROW(1), ROW(1, 2))

CREATE AGGREGATE mean(float8) (sfunc = float8_accum, stype = float8[], finalfunc = float8_avg, initcond = '{0,0,0}')

CREATE AGGREGATE total(int) (sfunc = int4_sum, stype = bigint)

SELECT mean(v), mean(v) FILTER (WHERE false), total(v), int2_sum(NULL, 1::int2) FROM (VALUES (NULL), (1), (4)) t (v)

SELECT float8_accum('{2,5,4.5}', 9), float8_accum('{0,0,0}', 'inf')

SELECT float8_accum('{1,1e308,0}', 1e308)

SELECT pg_column_size(1), pg_column_size(now()), pg_column_size('abc'::text), pg_column_size('\x00'::bytea), pg_column_size(NULL::int), pg_column_size('1 day'::interval)

SELECT pg_settings_get_flags('Work_Mem'), pg_settings_get_flags('timezone'), pg_settings_get_flags('absent')

SELECT * FROM pg_get_catalog_foreign_keys() WHERE fktable = 'pg_index'::regclass

SELECT array_dims(''::oidvector), array_length(''::int2vector, 1)

SELECT to_regrole('a.b')

SELECT jsonb_each('{"a": [1], "b": null}'), unnest('x:1 y:2'::tsvector)

SELECT * FROM jsonb_populate_recordset(NULL::record, '[{"a": 1}, {"b": "x"}]') AS (a int, b text)

DROP TYPE image

DROP AGGREGATE mean(float8), total(int)

# The catalogs name the functions of types, access methods and templates.
SELECT amname, amhandler::text, prorettype::regtype::text FROM pg_am JOIN pg_proc p ON p.oid = amhandler WHERE amname IN ('heap', 'btree', 'gin', 'gist', 'hash', 'brin')

SELECT amname FROM pg_am WHERE amhandler NOT IN (SELECT oid FROM pg_proc)

SELECT tmplname, tmplinit::text, proname FROM pg_ts_template JOIN pg_proc p ON p.oid = tmpllexize WHERE tmplname IN ('simple', 'snowball')

SELECT typname FROM pg_type WHERE typtype = 'b' AND (typinput NOT IN (SELECT oid FROM pg_proc) OR typoutput NOT IN (SELECT oid FROM pg_proc))

SELECT proname FROM pg_aggregate JOIN pg_proc p ON p.oid = aggfnoid WHERE aggfinalfn = 0 AND aggtranstype <> prorettype

BEGIN

CREATE EXTENSION IF NOT EXISTS citext

CREATE EXTENSION IF NOT EXISTS hstore

CREATE EXTENSION IF NOT EXISTS ltree

SELECT typname, typinput::text, typoutput::text, typreceive::text, typsend::text, proargtypes::regtype[]::text FROM pg_type t JOIN pg_proc p ON p.oid = typsend WHERE typname IN ('citext', 'hstore', 'ltree', 'lquery', 'ltxtquery')

ROLLBACK
