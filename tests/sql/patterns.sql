# Regular expressions, SIMILAR TO and operators of bits.

SELECT 'pg_class' ~ '^(pg_class)$', 'thomas' ~ 't.*ma', 'thomas' ~* 'T.*ma', 'thomas' !~ 't.*max', 'thomas' !~* 'T.*ma', 'a' ~ NULL, NULL ~ 'a', 'abc' ~ '', '' ~ '^$'

SELECT E'a\nb' ~ 'a.b', E'a\nb' ~ 'a$', E'a\n' ~ 'a$', E'a\nb' ~ '(?n)a$', E'a\nb' ~ '(?n)a.b', E'a\nb' ~ '(?w)^b', E'a\nb' ~ '(?p)^b', 'ABC' ~ '(?i)abc', 'a b' ~ '(?x)a [ ] b # a comment'

SELECT 'a1_b' ~ '^\w+$', 'é' ~ '\w', '١' ~ '\d', 'a b' ~ 'a\sb', 'a-b' ~ '\W', 'foo bar' ~ '\mbar\M', 'foobar' ~ '\ybar', 'foobar' ~ '\Ybar', 'ab' ~ '\Aab\Z', E'\t' ~ '\t', 'A' ~ '\x41', 'A' ~ '\u0041', E'\\' ~ '\\'

SELECT 'a]b' ~ 'a[]]b', 'a-b' ~ 'a[a-]b', 'a^b' ~ 'a[b^]b', 'x' ~ '[^a-c]', 'é' ~ '[[:alpha:]]', 'Z' ~ '[[:upper:][:digit:]]', '5' ~ '[^[:digit:]]', 'a&b' ~ 'a[&&]b', '[' ~ '[[]', 'a' ~ '[\w]', 'a.b' ~ 'a[.]b', 'a' ~ '[[.a.]]', 'b' ~ '[[=b=]]', 'c' ~ '[a\-c]', '~' ~ '[~~]'

SELECT 'aaa' ~ '^a{3}$', 'aaa' ~ '^a{2}$', 'aaa' ~ '^a{2,}$', 'aaa' ~ '^a{1,2}$', 'a{b' ~ 'a{b', '{' ~ '{', 'a{,2}' ~ 'a{,2}', 'ab' ~ '(a|b){2}', 'abab' ~ '^(?:ab)*$', '' ~ '(a|)', 'b' ~ 'a||b'

SELECT 'a' ~ '('

SELECT 'a' ~ ')'

SELECT 'a' ~ '['

SELECT 'a' ~ '*a'

SELECT 'a' ~ 'a**'

SELECT 'a' ~ '^*'

SELECT 'a' ~ 'a{2,1}'

SELECT 'a' ~ 'a{300}'

SELECT 'a' ~ '[b-a]'

SELECT 'a' ~ '[[:nothing:]]'

SELECT 'a' ~ 'a\'

SELECT 'a' ~ '(?z)a'

SELECT 'a.b' ~ '***=a.b', 'axb' ~ '***=a.b', 'axb' ~ '***:a.b'

SELECT 'aa' ~ '(a)\1'

SELECT 'ab' ~ 'a(?=b)'

SELECT substring('foobar' FROM 'o.b'), substring('foobar' FROM 'o(.)b'), substring('foobar', 'foo|foobar'), substring('XY1234Z', 'Y*([0-9]{1,3})'), substring('XY1234Z', 'Y*?([0-9]{1,3})'), substring('abc' FROM 'x'), substring('foobar' FROM '(x)?b')

SELECT substring('abcd', '(?:a|ab)(c|bcd)(d*)')

SELECT regexp_match('foobarbequebaz', 'bar.*que'), regexp_match('foobarbequebaz', '(bar)(beque)'), regexp_match('abc', 'x'), regexp_match('abc', '(x)|(b)'), regexp_match('ABC', 'b', 'i'), regexp_match('abc', '')

SELECT regexp_match('abc', 'b', 'g')

SELECT regexp_match('abc', 'b', 'z')

SELECT regexp_replace('foobarbaz', 'b..', 'X'), regexp_replace('foobarbaz', 'b..', 'X', 'g'), regexp_replace('foobarbaz', 'b(..)', 'X\1Y', 'g'), regexp_replace('abc', '', '-', 'g'), regexp_replace('abc', 'b*', '-', 'g'), regexp_replace('abc', 'b', '[\&]'), regexp_replace('abc', 'b', '\\'), regexp_replace('abc', 'b', '\x\'), regexp_replace('aBc', 'b', 'x', 'i'), regexp_replace('abc', '(z)?b', '<\1>'), regexp_replace('héé', 'é', 'e', 'g')

SELECT regexp_replace('abc', 'b', 'x', '1')

SELECT regexp_replace('abc', 'b', 'x', 'z')

SELECT regexp_split_to_array('the quick  fox', '\s+'), regexp_split_to_array('abc', ''), regexp_split_to_array('abc', '\s*'), regexp_split_to_array('', ','), regexp_split_to_array(',a,', ','), regexp_split_to_array('aXbxc', 'x', 'i')

SELECT regexp_count('ABCABC', 'B'), regexp_count('ABCABC', 'b', 1, 'i'), regexp_count('ABCABC', 'B', 3), regexp_count('abc', ''), regexp_count('abc', 'c', 4), regexp_count('abc', 'c', 9), regexp_like('Hello', 'h', 'i'), regexp_like('Hello', 'h')

SELECT regexp_count('abc', 'b', 0)

SELECT 'abc' SIMILAR TO 'abc', 'abc' SIMILAR TO 'a', 'abc' SIMILAR TO '%(b|d)%', 'abc' SIMILAR TO '(b|c)%', 'a.c' SIMILAR TO 'a.c', 'abc' SIMILAR TO 'a.c', 'a_c' SIMILAR TO 'a\_c', 'abc' NOT SIMILAR TO 'a_c', 'a%' SIMILAR TO 'a#%' ESCAPE '#', 'ab' SIMILAR TO '[[:alpha:]]{2}', 'a' SIMILAR TO NULL, '^' SIMILAR TO '^', 'aab' SIMILAR TO 'a+b?'

SELECT 'a' SIMILAR TO 'a' ESCAPE 'xy'

CREATE TABLE named (k int PRIMARY KEY, s text, v varchar(9), c char(5), n name)

INSERT INTO named VALUES (1, 'alpha', 'beta', 'abc', 'pg_one'), (2, 'Beta', NULL, 'b', 'two'), (3, 'a(b', 'x', NULL, 'pg_three')

SELECT k FROM named WHERE s ~ '^a' ORDER BY k

SELECT k FROM named WHERE s ~* '^B' OR v ~ 't' ORDER BY k

SELECT k, c ~ 'c$', c ~ 'c *$', n ~ '^pg_', n !~* 'PG' FROM named ORDER BY k

SELECT k, s ~ v, regexp_replace(s, '(a)(.)', '\2\1', 'g'), regexp_match(s, '[a-z]+') FROM named ORDER BY k

SELECT s ~ s FROM named WHERE k = 3

SELECT 5 & 3, 5 | 3, 5 # 3, ~5, 1 << 4, -16 >> 2, 1::int2 << 15, 1::int8 << 40, 5::int2 & 3::int2, 6::int8 | 1, ~0::int8, 1 << 33, 1 << -1, 255::int8 # 15, 7::int2 >> 1, ~1::int2

SELECT 1.5 & 2

SELECT 1 << 2::int8

# Each group takes the longest span that lets the rest match.
SELECT regexp_match('foobar', '(foo|foobar)(.*)'), regexp_replace('foobar foo', '(foo|foobar)(\w*)', '\2-\1', 'g'), substring('weeknights', '(wee|week)(?:knights|nights)')

SELECT regexp_match('aaa', '(a*)+'), regexp_match('ab', '(?:(a)|(b))*'), regexp_match('bc', '(a*)*'), regexp_match('aaa', 'b{0,0}?(a*)'), regexp_match('ab', '(a)(b){0}')

SELECT regexp_match(repeat('a', 50000), '(a|a*b)*')

SELECT regexp_match('aa', '(a(?#c)*|b)(a?)'), regexp_match('ab', '(?#c)a(?#d)b(?#e)')
