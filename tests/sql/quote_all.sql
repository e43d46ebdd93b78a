# The setting quote_all_identifiers.

CREATE TABLE all_quoted (k int PRIMARY KEY, zone text DEFAULT lower('it''s a') CHECK (zone <> 'b'), day date, v varchar(3), t timestamp(2), d float8, i interval day to second, n serial)

INSERT INTO all_quoted (k, zone) VALUES (1, 'c')

SELECT quote_ident('a'), format('%I', 'b')

SET quote_all_identifiers = on

SELECT quote_ident('a'), format('%I', 'b')

SELECT quote_ident(zone) FROM all_quoted

SELECT 'all_quoted'::regclass::text, 'text[]'::regtype::text, 'public'::regnamespace::text, 'lower(text)'::regprocedure::text, pg_get_serial_sequence('all_quoted', 'n')

SELECT format_type(atttypid, atttypmod) FROM pg_attribute WHERE attrelid = 'all_quoted'::regclass AND attnum > 0 ORDER BY attnum

SELECT pg_get_constraintdef(oid), pg_get_indexdef(conindid) FROM pg_constraint WHERE conrelid = 'all_quoted'::regclass

SELECT data_type::text, column_default::text, character_octet_length::int, datetime_precision::int FROM information_schema.columns WHERE table_name = 'all_quoted'

ALTER TABLE all_quoted ADD CONSTRAINT recent CHECK (date_part('year', day) > 1)

CREATE INDEX all_quoted_v ON all_quoted (v) WITH (deduplicate_items = off)

CREATE FUNCTION all_quoted_f(a text) RETURNS text STABLE LANGUAGE sql AS 'SELECT a'

SELECT pg_get_constraintdef(oid), pg_get_indexdef('all_quoted_v'::regclass), pg_get_functiondef('all_quoted_f'::regproc) FROM pg_constraint WHERE conname = 'recent'

DROP FUNCTION all_quoted_f

RESET quote_all_identifiers

SELECT data_type::text, column_default::text, character_octet_length::int, datetime_precision::int FROM information_schema.columns WHERE table_name = 'all_quoted'
