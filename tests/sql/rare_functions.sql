# Mathematics.
SELECT x, sind(x), cosd(x), tand(x), cotd(x), atand(x), atan2d(x, 15), sinh(x), cosh(x), tanh(x / 99), asinh(x / 99), acosh(abs(x) / 99 + 1), atanh(x / 750), asind(x / 750), acosd(x / 750) FROM generate_series(-750, 750, 7.5) x

SELECT sind('NaN'), asind('NaN'), acosd('NaN'), asinh('-Infinity'), acosh(1e300)

SELECT sind('Infinity')

SELECT acosd(2)

SELECT acosh(0)

SELECT atanh(2)

SELECT a, b, gcd(a, b), lcm(a, b) FROM unnest('{0,0.00,-4.5,12,1e30,NaN}'::numeric[]) a, unnest('{0,0.30,18,Infinity}'::numeric[]) b ORDER BY a::text, b

# Texts and bytes.
SELECT overlay('héllo' PLACING 'XY' FROM s FOR n), overlay('héllo' PLACING 'é' FROM s) FROM generate_series(1, 7, 2) s, generate_series(-2, 4, 2) n ORDER BY s, n

SELECT overlay('a' PLACING 'b' FROM 0)

SELECT parse_ident(' Ab$1 . "C""d".É '), parse_ident('a.b(int)', strict => false)

SELECT parse_ident('')

SELECT parse_ident('a.')

SELECT parse_ident('1a')

SELECT parse_ident('"a')

SELECT parse_ident('""')

SELECT parse_ident('a b')

SELECT unistr('\0061\+000062\u00e9\U0001F600\\\d83d\de00')

SELECT unistr('\d83dx')

SELECT unistr('\00')

SELECT unistr('\0000')

SELECT unistr('\+110000')

SELECT pg_size_bytes('12')

SELECT pg_size_bytes(' -1.5e2 kb ')

SELECT pg_size_bytes('3PB')

SELECT pg_size_bytes('1 XB')

SELECT pg_size_bytes('MB')

SELECT pg_size_bytes('9000 PB')

SELECT 'a%'::bytea LIKE 'a#%'::bytea ESCAPE '#'::bytea, length('é'::bytea, 'UTF8'), convert('é', 'UTF8', 'UTF8'), 'B' ~<~ 'a'::text, 'a '::char(2) ~>=~ 'a'::char(1)

SELECT int8send(-2), float4send(1.5), uuid_send('00000000-0000-0000-0000-000000000001'), numeric_send(1.50), timestamptz_send('2020-01-01 00:00+00'), int4larger(1, 2), numeric_smaller(1.0, 1.00), int8inc(1), booland_statefunc(false, NULL)

# Times.
SELECT make_timestamptz(2020, 7, 1, 1, 2, 3.5, 'Europe/Berlin')

SELECT make_timestamptz(2020, 7, 1, 1, 2, 3.5, 'EST')

SELECT make_timestamptz(2020, 7, 1, 1, 2, 3.5, '+2')

SELECT make_timestamptz(2020, 7, 1, 1, 2, 3.5, '-03:30')

SELECT make_timestamptz(2020, 7, 1, 1, 2, 3.5, '2')

SELECT make_timestamptz(2020, 7, 1, 1, 2, 3.5, '+16')

SELECT make_timestamptz(2020, 7, 1, 1, 2, 3.5, 'Nowhere')

SELECT abs(extract(epoch FROM timeofday()::timestamptz - now())) < 600

SELECT (timestamptz '2011-03-26 22:00+00' + n * interval '1 hour') AT TIME ZONE 'MSK' FROM generate_series(0, 5) n

SELECT date_bin('300000 days', timestamp '4500-01-01 BC', timestamp '4100-01-01 BC')

SELECT interval '01:02:03 4 milliseconds'

SELECT interval '-9223372036854775808 us', to_json(timestamptz '0044-03-15 12:00+00 BC')

# JSON.
SELECT json_object('{}'), jsonb_object('{}')

SELECT json_object('{b,1,a,NULL,b,2}'), jsonb_object('{b,1,a,NULL,b,2}')

SELECT json_object('{{a,1},{b,2}}'), jsonb_object('{{a,1},{b,2}}')

SELECT json_object('{a,b}', '{1,NULL}'), jsonb_object('{a,b}', '{1,NULL}')

SELECT json_object('{a}'), jsonb_object('{a}')

SELECT json_object('{{a,b,c}}'), jsonb_object('{{a,b,c}}')

SELECT json_object('{NULL,1}'), jsonb_object('{NULL,1}')

SELECT json_object('{a}', '{1,2}'), jsonb_object('{a}', '{1,2}')

SELECT json_object('{a}', '{}'), jsonb_object('{a}', '{}')

SELECT json_strip_nulls(' {"a": null, "b" : [null, {"c": null}, "["], "\u0064": 1.0e1, "e": null} '), json_strip_nulls('null')

SELECT array_to_json('{{1,2},{3,4}}'::int[], true), array_to_json(ARRAY['a,b'], false), row_to_json(v, true), row_to_json(ROW(1, 2), true) FROM (VALUES (1, ARRAY[2, 3])) v (a, b)

SELECT jsonb_set_lax('{"a": 1}', '{a}', '2')

SELECT jsonb_set_lax('{"a": 1}', '{a}', NULL)

SELECT jsonb_set_lax('{"a": 1}', '{a}', NULL, true, 'delete_key')

SELECT jsonb_set_lax('{"a": 1}', '{a}', NULL, true, 'return_target')

SELECT jsonb_set_lax('{"a": 1}', '{a}', NULL, true, 'raise_exception')

SELECT jsonb_set_lax('{"a": 1}', '{a}', NULL, true, 'other')

# Dates and times in paths.
SET TimeZone = 'Asia/Kolkata'

CREATE TABLE moments (id int PRIMARY KEY, j jsonb)

INSERT INTO moments SELECT n, j FROM jsonb_array_elements('["2020-01-02", "2020-01-02 00:00:00", "2020-01-01T18:30:00+00", "2020-01-02 03:04:05.5-03:30", "12:00:00", "12:00:00+05:30", "06:30:00+00", "12:00", "2020-13-01", 1, null]') WITH ORDINALITY e (j, n)

SELECT jsonb_path_query_array(j, '$.datetime()', silent => true), jsonb_path_query_first_tz(j, '$.datetime().type()', silent => true), j @@ '$.datetime() == null', j @@ '$.datetime() starts with "2"' FROM moments ORDER BY id

SELECT a.id, b.id, jsonb_path_match_tz(a.j, '$.datetime() < $b.datetime()', jsonb_build_object('b', b.j)), jsonb_path_exists_tz(a.j, '$ ? (@.datetime() == $b.datetime())', jsonb_build_object('b', b.j)) FROM moments a, moments b ORDER BY 1, 2

SELECT j @@ '$.datetime() < "2020-01-01 00:00:00+00".datetime()' FROM moments WHERE id = 1

SELECT jsonb_path_query_tz('"02.01.2020 10"', '$.datetime()')

SELECT jsonb_path_query_tz('"02.01.2020 10"', '$.datetime("DD.MM.YYYY HH24")')

SELECT jsonb_path_query_tz('"02.01.2020 10"', '$.datetime("DD.MM.YYYY")')

SELECT jsonb_path_query_tz('"02.01.2020 10"', '$.datetime("DD-MM")')

SELECT jsonb_path_query_tz('"02.01.2020 10"', '$.datetime("DD.MM.YYYY HH24:MI")')

SELECT jsonb_path_query_tz('"02.01.2020 10"', '$.datetime("DD?")')

SELECT jsonb_path_query_tz('"02.01.2020 10"', '$.datetime("DD.MM.YYYY TZH")')

SELECT '$.DATETIME( "a\"b" ).datetime'::jsonpath

SELECT '$ ? (@ like_regex "(")'::jsonpath

# Text search.
SELECT ts_headline('english', j, 'cat'), ts_headline('english', j::jsonb, 'cat', 'StartSel=<') FROM (VALUES (json '{"cat": ["two cats", 1, null, ""], "b": "dog"}')) v (j)

SELECT ts_headline('a', 'a'::tsquery, 'StopSel=' || repeat('x', 40000))

SELECT q::text, t::text, s::text, ts_rewrite(q, t, s) FROM unnest('{a, a & b & c & d, (b & a | c) <-> !a, e | d | a:* | c}'::tsquery[]) q, unnest('{a, a & b, c | a, z}'::tsquery[]) t, unnest('{x, a & (y | z)}'::tsquery[]) s ORDER BY 1, 2, 3

SET client_min_messages = warning

SELECT ts_rewrite(q, 'a', '') FROM unnest('{a, !a & b & c, (a | b) <-> a}'::tsquery[]) q

SELECT ts_lexize('english_stem', 'Stars'), ts_lexize('english_stem', 'the'), ts_lexize('simple', 'The')

SELECT * FROM ts_token_type('default')

SELECT * FROM ts_parse(3722, 'a 1')

SELECT alias, description, token, dictionaries::text, dictionary::text, lexemes FROM ts_debug('english', 'The well-known <b>cats</b> cost 1.5')

SELECT pg_stat_clear_snapshot(), pg_stat_get_backend_pid(-1), pg_notification_queue_usage() < 1

SELECT pg_stat_get_backend_userid(id), pg_stat_get_backend_client_addr(id), pg_stat_get_backend_client_port(id) = inet_client_port(), pg_stat_get_backend_dbid(id) > 0, pg_stat_get_backend_activity(id) ~ 'idset', pg_stat_get_backend_start(id) <= pg_stat_get_backend_activity_start(id), pg_stat_get_backend_wait_event(id) FROM pg_stat_get_backend_idset() id WHERE pg_stat_get_backend_pid(id) = pg_backend_pid()
