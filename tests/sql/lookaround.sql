# Lookaround.
SELECT p, p ~ '^(?=.*\d)(?=.*[A-Z])(?!.*\s).{6,}$' FROM unnest(ARRAY['Secret1', 'secret1', 'Se cret1', 'S1']) p

SELECT regexp_replace('1234567', '(?<=\d)(?=(\d{3})+$)', ',', 'g'), regexp_split_to_array('étéChaudIci', '(?<![A-Z])(?=[A-Z])'), regexp_match('abc', '(?=a(?!c))(.)')

SELECT regexp_count(repeat('a', 50) || 'b', 'a(?=a*b)')

# Back references.
SELECT regexp_replace('the The cat cat sat', '\m(\w+) \1\M', '\1', 'gi'), regexp_match('<b>x</i></b>', '<(\w+)>(.*?)</\1>'), 'b' ~ '(a)?b\1', 'A' ~ '\101', 'a b' ~ '[[:<:]]b[[:>:]]'

SELECT 'a' ~ '\1'

SELECT 'a' ~ '(a\1)'

SELECT 'a' ~ '(a)(?=\1)'

SELECT 'a' ~ '(?=a)*'

SELECT 'a' ~ '(?<a)'

SELECT 'a' ~ '(?=a'

SELECT 'a' ~ '[\1]'

# Positions and occurrences.
SELECT s, n, regexp_instr(t, 'é(.)', s, n), regexp_instr(t, 'é(.)', s, n, 1, 'i', 1), regexp_substr(t, 'é(.)', s, n, '', 1), regexp_substr(t, '.', s, n, '', 2), regexp_replace(t, 'é', '-', s), regexp_replace(t, 'é', '-', s, n - 1, 'i') FROM (VALUES ('éaÉbéc')) v (t), generate_series(1, 8) s, generate_series(1, 3) n ORDER BY 1, 2

SELECT regexp_instr('a', 'a', 0)

SELECT regexp_instr('a', 'a', 1, 0)

SELECT regexp_instr('a', 'a', 1, 1, 2)

SELECT regexp_instr('a', 'a', 1, 1, 0, 'g')

SELECT regexp_instr('a', 'a', 1, 1, 0, '', -1)

# SIMILAR TO
SELECT substring('foobar' SIMILAR p ESCAPE '#'), similar_to_escape(p, '#') FROM unnest(ARRAY['%#"o_b#"%', '%#"o*#"%', 'f#"%', '#w+', '[[:alpha:]_%]+', '[^]a]%', '%#', 'x']) p

SELECT '12' SIMILAR TO '\d+', 'dd' SIMILAR TO '\d+', similar_escape('\d', NULL)

SELECT substring('a' SIMILAR '#"#"#"' ESCAPE '#')

SELECT t, t ~ '$()|^\1', t ~ '(.)\1|$', regexp_replace(t, '(.)\1|$', '-', 'g') FROM unnest('{"",a,é,ab,abc,aab,abcd}'::text[]) t
