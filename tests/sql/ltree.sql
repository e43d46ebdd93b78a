CREATE EXTENSION ltree

# Input and output.
SELECT ''::ltree

SELECT 'Top.été.a_1'::ltree

SELECT 'a..b'::ltree

SELECT 'a.'::ltree

SELECT 'a b'::ltree

SELECT repeat('a', 256)::ltree

SELECT (repeat('a.', 65535) || 'a')::ltree

SELECT 'a{2}.!b*@%|c{,}.*{1,}.*{,3}.*{0,0}.*{,}'::lquery

SELECT ''::lquery

SELECT 'a|'::lquery

SELECT '!*'::lquery

SELECT '*{}'::lquery

SELECT '*{3,2}'::lquery

SELECT '*{70000}'::lquery

SELECT 'a*b'::lquery

SELECT 'a&!(b|c*@%)|d&(e&f)|!!g'::ltxtquery

SELECT 'a b'::ltxtquery

SELECT '(a'::ltxtquery

# Operators and functions.
CREATE TABLE nodes (id int PRIMARY KEY, p ltree)

INSERT INTO nodes SELECT n, p FROM unnest('{"", a, a.b, a.b.c, a.b.a.b, ab, a.Big_cat, a0.b, b.b.b, NULL}'::ltree[]) WITH ORDINALITY u (p, n)

SELECT a.p, b.p, a.p = b.p, a.p <> b.p, a.p < b.p, a.p <= b.p, a.p > b.p, a.p >= b.p, a.p @> b.p, a.p <@ b.p, a.p || b.p, lca(a.p, b.p), index(a.p, b.p), index(a.p, b.p, -2) FROM nodes a, nodes b ORDER BY 1, 2

SELECT p, q::text, p ~ q, q ~ p, p ? ARRAY[q, 'ab'] FROM nodes, unnest(ARRAY['*', 'a.*', '*.b', '*{1,2}.b.*{,1}', 'a*.!b', 'a|b{2,}', '!a{,}', '*.cat%', '*.CA_bi%*@', '*.a.*.b']::lquery[]) q ORDER BY 1, 2

SELECT p, p @ 'a & !c', 'A*@ & (cat% | b)'::ltxtquery @ p, nlevel(p), p || 'x', p || 'x.y'::text, 'x'::varchar || p, text2ltree(ltree2text(p)) FROM nodes ORDER BY 1

SELECT a @> 'a.x'::ltree, a <@ 'b'::ltree, a ~ '*.c', a ? '{z}', a @ 'ab', a ?@> 'a.b', a ?<@ 'a.b', a ?~ 'z', a ?@ 'c', lca(a), lca(a[2:4]), lca(a[0:0]) FROM (SELECT array_agg(p ORDER BY id) FROM nodes WHERE nlevel(p) > 0) v (a)

SELECT '{a,NULL}'::ltree[] ~ 'a'

SELECT subltree('a.b.c', 1, 9), subpath('a.b.c', -2), subpath('a.b.c', 0, -1), subpath('a.b.c', 1, 0), subpath('a.b.c', -4, 1)

SELECT subpath('a.b', 2)

SELECT 'a'::ltree || 'b c'::text

# Indexes.
INSERT INTO nodes SELECT n, ('many.' || n % 30 || '.' || n)::ltree FROM generate_series(100, 999) n

INSERT INTO nodes SELECT n, (repeat('long.', n) || 'x')::ltree FROM generate_series(48, 56) n

CREATE INDEX nodes_p ON nodes USING gist (p gist_ltree_ops)

SELECT pg_get_indexdef('nodes_p'::regclass)

SELECT count(*), sum(id) FROM nodes WHERE p <@ 'a'

SELECT count(*), sum(id) FROM nodes WHERE p <@ ''

SELECT count(*), sum(id) FROM nodes WHERE 'a.b' @> p

SELECT count(*), sum(id) FROM nodes WHERE p @> 'a.b.c.d'

SELECT count(*), sum(id) FROM nodes WHERE p = 'a.b'

SELECT count(*), sum(id) FROM nodes WHERE p ~ 'many.7.*'

SELECT count(*), sum(id) FROM nodes WHERE p ~ '*.b'

SELECT count(*), sum(id) FROM nodes WHERE p <@ (repeat('long.', 53) || 'long')::ltree

SELECT count(*), sum(id) FROM nodes WHERE p @> (repeat('long.', 53) || 'x.y')::ltree

DROP TABLE nodes

DROP EXTENSION ltree
