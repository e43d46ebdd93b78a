# Named arguments and defaults of built-in functions.
SELECT make_date(year => 2024, month => 2, day => 29), make_date(2024, day => 1, month := 3)

SELECT make_time(sec => 1.5, hour => 1, min => '2'), make_timestamp(2024, 1, mday => 2, sec => 0, min => 4, hour => 3)

SELECT make_interval(), make_interval(1, days => 2), make_interval(secs => 1.5, years => 1)

SELECT jsonb_set('{}', '{a}', replacement => '1'), jsonb_set('{}', '{a}', '1', create_if_missing => false)

SELECT jsonb_insert(path => '{0}', jsonb_in => '[1]', replacement => '2', insert_after => true)

SELECT * FROM jsonb_path_query(path => '$[*] ? (@ > $n)', vars => '{"n": 1}', target => '[1, 2, 3]')

SELECT * FROM jsonb_each(from_json => '{"a": 1}')

SELECT json_array_elements_text(from_json => '[1, 2]')

SELECT make_date(year => 2024, month => 2)

SELECT make_date(2024, 2, year => 1)

SELECT make_date(year => 2024, 2, 1)

SELECT make_date(year => 2024, year => 2, day => 1)

SELECT make_date(year => true, month => 2, day => 1)

SELECT lower(word => 'A')

SELECT int4(n => '1')

SELECT pg_typeof(n => 1)

SELECT max(n => 1)

SELECT ntile(n => 1) OVER ()

SELECT generate_series(1, stop => 2)

SELECT public.absent(n => 1)

# VARIADIC.
SELECT concat(VARIADIC ARRAY[1, NULL, 3]), concat_ws('-', VARIADIC ARRAY[['a', 'b'], ['c', NULL]])

SELECT concat(VARIADIC NULL::int[]), concat(VARIADIC '{}'::int[]), concat_ws(',', VARIADIC NULL::int[]), concat_ws(NULL, VARIADIC ARRAY[1])

SELECT format('%s, %I', VARIADIC ARRAY['a', 'B']), format('none', VARIADIC NULL::text[])

SELECT format('%s', VARIADIC NULL::text[])

SELECT num_nulls(VARIADIC ARRAY[1, NULL]), num_nonnulls(VARIADIC '{}'::int[]), num_nulls(VARIADIC NULL::int[])

SELECT json_build_array(VARIADIC ARRAY[1, NULL]), jsonb_build_object(VARIADIC ARRAY['a', 'b']), json_build_object(VARIADIC '{}'::text[]), jsonb_build_array(VARIADIC NULL::int[])

SELECT jsonb_build_object(VARIADIC ARRAY['a'])

SELECT concat(VARIADIC 1)

SELECT concat(VARIADIC '{a}')

SELECT concat('a', VARIADIC ARRAY['b'])

SELECT concat(ARRAY[1, 2]), cardinality(VARIADIC ARRAY[1]), max(VARIADIC ARRAY[1]), unnest(VARIADIC ARRAY[1])

SELECT jsonb_extract_path('{"a": [7]}', 'a', '0'), jsonb_extract_path('{"a": [7]}', VARIADIC '{a}'), json_extract_path_text(from_json => '{"a": 1}', VARIADIC path_elems => '{a}')

SELECT jsonb_delete('{"a": 1, "b": 2}', 'a'), jsonb_delete('{"a": 1, "b": 2}', 'a', 'b'), jsonb_delete('[1]', 0)

# An array needs the word VARIADIC.
SELECT jsonb_extract_path('{"a": [7]}', ARRAY['a', '0'])

SELECT json_extract_path_text('{"a": 1}', '{a}'::text[])

SELECT jsonb_delete('{"a": 1, "b": 2}', ARRAY['a'])

SELECT int4multirange(ARRAY[int4range(1, 2)])

CREATE TABLE argument_paths (j jsonb CHECK (jsonb_extract_path(j, ARRAY['a']) IS NOT NULL))

# Stored calls.
CREATE TYPE argument_mood AS ENUM ('sad', 'glad')

CREATE TABLE argument_rows (k int PRIMARY KEY, words text[] CHECK (num_nulls(VARIADIC words) = 0), moods argument_mood[] DEFAULT '{glad,sad}', first date GENERATED ALWAYS AS (make_date(day => 1, month => k, year => 2000)) STORED, joined text DEFAULT concat(VARIADIC ARRAY[1, 2]))

CREATE INDEX ON argument_rows (num_nonnulls(VARIADIC words))

CREATE INDEX ON argument_rows (concat(VARIADIC words))

INSERT INTO argument_rows VALUES (1, '{a,b}'), (2, '{}'), (3, NULL)

INSERT INTO argument_rows VALUES (4, '{NULL}')

SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conname = 'argument_rows_words_check'

SELECT concat(VARIADIC moods), joined FROM argument_rows WHERE k = 1

CREATE VIEW argument_view AS SELECT k, first, concat_ws('+', VARIADIC words), make_date(day => k, month => 1, year => 1) FROM argument_rows

SELECT * FROM argument_view ORDER BY k

DROP VIEW argument_view

DROP TABLE argument_rows

DROP TYPE argument_mood

# A user's overloads compete with the built-in ones.
CREATE FUNCTION make_date(year int, week int) RETURNS date LANGUAGE sql AS 'SELECT make_date(year, 1, 1) + 7 * week'

CREATE FUNCTION make_interval(ages text) RETURNS text LANGUAGE sql AS 'SELECT ages'

SELECT make_date(week => 1, year => 2024), make_date(day => 1, month => 2, year => 2024), make_interval(1), make_interval(ages => 'a')

DROP FUNCTION make_date(int, int), make_interval(text)

# The catalog shows the parameters.
SELECT proname, proargnames, proargmodes, proallargtypes, pronargdefaults, provariadic, pg_get_function_arguments(oid), pg_get_function_identity_arguments(oid), pg_get_function_arg_default(oid, 4) FROM pg_proc WHERE proname IN ('make_interval', 'jsonb_path_query', 'jsonb_each', 'concat_ws', 'json_extract_path', 'initcap') ORDER BY oid
