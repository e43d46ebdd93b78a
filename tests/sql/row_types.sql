# The row types of tables, and the catalog functions that tools call beside them.
CREATE TABLE book (id int PRIMARY KEY, title varchar(5), tags text[], at timestamptz)

SELECT typname, typtype, typcategory, typrelid = c.oid, pg_type_is_visible(t.oid), 'book'::regtype = t.oid FROM pg_type t JOIN pg_class c ON reltype = t.oid WHERE relname = 'book'

SELECT (s::book).* FROM unnest(ARRAY['(1,"a b","{x,y}",)', '(2,,,)', NULL]) s

SELECT ('(1,a,,)'::book).title, (ROW(2, 'b', NULL, NULL)::book).id, '(3,c,,)'::book::text, to_json('(4,d,,)'::book)

SELECT (s::book).id FROM unnest(ARRAY['(1,a)']) s

SELECT (s::book).* FROM unnest(ARRAY['(1,too long,,)']) s

CREATE INDEX book_call ON book (timezone('UTC', at))

SELECT pg_get_indexdef('book_call'::regclass)

SELECT oidvectortypes('23 25'), getdatabaseencoding(), has_parameter_privilege('work_mem', 'set'), has_type_privilege('int4', 'usage'), has_language_privilege('sql', 'usage')

SELECT information_schema._pg_char_max_length(t, m), information_schema._pg_char_octet_length(t, m), information_schema._pg_numeric_precision(t, m), information_schema._pg_numeric_precision_radix(t, m), information_schema._pg_numeric_scale(t, m), information_schema._pg_datetime_precision(t, m) FROM (VALUES (1043, 14), (25, -1), (23, -1), (701, -1), (1700, 655366), (1700, -1), (1114, 3), (1184, -1), (1082, -1), (1560, 4)) v (t, m)

SELECT name FROM pg_show_all_settings() WHERE name = 'bytea_output'

SELECT e.name FROM pg_catalog.pg_available_extensions() e WHERE name = 'plpgsql'

SELECT to_json('1 2'::int2vector), gss_authenticated, encrypted FROM pg_stat_gssapi WHERE pid = pg_backend_pid()

SELECT count(*) FROM pg_class WHERE relkind IN ('r', 'v') AND reltype NOT IN (SELECT oid FROM pg_type)

SELECT count(*) FROM aclexplode(acldefault('r', 10))
