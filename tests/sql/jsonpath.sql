# Every path against every document, in both modes.

CREATE TABLE paths (p text PRIMARY KEY)

INSERT INTO paths VALUES ('$'), ('$.a'), ('$."a".b'), ('$.*'), ('$[*]'), ('$[0]'), ('$[last]'), ('$[1 to last, 0]'), ('$[last - 1]'), ('$[1.7]'),
  ('$[9]'), ('$.**'), ('$.**{1}'), ('$.**{2 to last}'), ('$.**{last}'), ('$.**.b'), ('$.a[*] ? (@ > 1)'), ('$ ? (@.a == 1 || @.c != null)'),
  ('$[*] ? (!(@ < 2) && @ <= $x)'), ('$[*] ? ((@ > 1) is unknown)'), ('$ ? (exists (@.a.b))'), ('$.** ? (@ starts with "a")'),
  ('$.** ? (@ like_regex "^A." flag "i")'), ('$.** ? (@ like_regex "." flag "q")'), ('$.type()'), ('$.size()'), ('$.double()'), ('$.abs()'),
  ('$.floor()'), ('$.ceiling()'), ('$.keyvalue().key'), ('$.keyvalue().value'), ('-$[*]'), ('$ + 1'), ('($.a + 1) * 2 / 3'), ('$ % 2 - -1'),
  ('1 / $'), ('$.a == 1'), ('$[*] > 2'), ('$ == null'), ('$ <> true'), ('$ >= "ab"'), ('"a\n\u00e9"'), ('1.5e2'), ('(1).type()'), ('$x'), ('($ > 1).type()')

CREATE VIEW both_modes AS SELECT (m || p)::jsonpath AS p FROM paths, unnest(ARRAY['', 'strict ']) m

CREATE TABLE path_docs (j jsonb PRIMARY KEY)

INSERT INTO path_docs VALUES ('null'), ('true'), ('0'), ('-2.5'), ('"abc"'), ('"1.50"'), ('[]'), ('{}'), ('[1, 2, 3]'), ('[3, "a", null, [4]]'),
  ('{"a": 1}'), ('{"a": [1, 2], "c": "ab"}'), ('{"a": {"b": 2}}'), ('[{"a": 1}, {"a": {"b": []}}, 5]')

SELECT p FROM both_modes

SELECT p, j, jsonb_path_query_array(j, p, '{"x": 2}', true), jsonb_path_query_first(j, p, '{"x": 2}', true),
  jsonb_path_exists(j, p, '{"x": 2}', true), jsonb_path_match(j, p, '{"x": 2}', true) FROM both_modes, path_docs

CREATE FUNCTION path_outcome(j jsonb, p jsonpath) RETURNS text LANGUAGE plpgsql AS
  $$ BEGIN RETURN jsonb_path_query_array(j, p); EXCEPTION WHEN OTHERS THEN RETURN SQLSTATE || SQLERRM; END $$

SELECT p, j, path_outcome(j, p) FROM both_modes, path_docs

SELECT j, j @? '$.a ? (@ > 1)', j @@ '$.a == 1', j @? 'strict $.a' FROM path_docs

SELECT jsonb_path_query(j, '$[*].a') FROM path_docs

SELECT * FROM jsonb_path_query('[1, 2, 3]', '$[*] ? (@ >= $min)', '{"min": 2}')

SELECT jsonb_path_exists('1', 'strict $.a', silent => true)

SELECT jsonb_path_match('1', '$')

SELECT jsonb_path_exists('1', '$', '[]')

SELECT '$.'::jsonpath

SELECT '@'::jsonpath

SELECT 'last'::jsonpath

SELECT ''::jsonpath

DROP VIEW both_modes

DROP TABLE paths, path_docs

DROP FUNCTION path_outcome

# The id of an object is its offset in the document, the variables or a generated pair.
SELECT p, jsonb_path_query_array('[{"a": 1}, {"b": ["xyz", 0, null, 1e300, 1e-70, 12345.678, {"c": {"é": true}}], "dd": {"e": {}}}]', p::jsonpath, '{"u": "x", "v": {"w": {"x": 1}}}') FROM unnest(ARRAY['$.keyvalue()', 'strict $.** ? (@.type() == "object").keyvalue().id', '$v.w.keyvalue()', '$.keyvalue().keyvalue().id', '($.keyvalue() ? (@.key == "dd")).value.keyvalue()']) p ORDER BY p

SELECT jsonb_path_query_array('{"a": 1}', '$.keyvalue().keyvalue().id'), '{"a": 1}'::jsonb @@ '$.keyvalue().keyvalue().id == 10000000000'
