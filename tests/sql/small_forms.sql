CREATE TABLE forms_a (k int PRIMARY KEY, x float8, y float8, s text, at timestamptz DEFAULT clock_timestamp())

CREATE TABLE forms_b (k int PRIMARY KEY, x float8, t text)

INSERT INTO forms_a (k, x, y, s) VALUES (1, 1, 2, 'b'), (2, 2, 4.5, 'a'), (3, 3, 5, 'b'), (4, 6, NULL, 'a'), (5, 2, 0.5, NULL)

INSERT INTO forms_b VALUES (1, 10, 'one'), (2, 20, NULL), (9, 90, 'nine')

# Functions and operators.
SELECT bool_and(at <= clock_timestamp()), clock_timestamp() >= now() FROM forms_a

SELECT max(at) > min(at) FROM (SELECT clock_timestamp() FROM generate_series(1, 20000)) AS t (at)

SELECT k, num_nonnulls(x, y, s), num_nulls(y, s, NULL) FROM forms_a ORDER BY k

SELECT num_nulls()

SELECT normalize(U&'a\0301') = U&'\00E1', length(normalize(U&'\00E1', NFD)), normalize(U&'\FB01', NFKC), normalize(NULL)

SELECT U&'a\0301' IS NORMALIZED, U&'a\0301' IS NFD NORMALIZED, 'a' IS NOT NFKD NORMALIZED

SELECT "normalize"('a', 'none')

SELECT 'draft_one' ^@ 'draft', 'a' ^@ 'ab', 'pg_type'::name ^@ 'pg_', NULL ^@ ''

# Aggregates.
SELECT mode() WITHIN GROUP (ORDER BY s), mode() WITHIN GROUP (ORDER BY s DESC), mode() WITHIN GROUP (ORDER BY x) FILTER (WHERE k <> 2) FROM forms_a

SELECT s, mode() WITHIN GROUP (ORDER BY y) FROM forms_a GROUP BY s ORDER BY s

SELECT mode() WITHIN GROUP (ORDER BY k) FROM forms_a WHERE false

SELECT round(corr(y, x)::numeric, 12), covar_pop(y, x), covar_samp(y, x), regr_count(y, x), regr_avgx(y, x), regr_avgy(y, x) FROM forms_a

SELECT regr_sxx(y, x), regr_syy(y, x)::real, regr_sxy(y, x), regr_slope(y, x), regr_intercept(y, x), regr_r2(y, x)::real FROM forms_a

SELECT s, corr(y, x), covar_samp(y, x), regr_r2(1, x), regr_count(y, k) FROM forms_a GROUP BY s ORDER BY s

SELECT corr(y, x), regr_count(y, x) FROM forms_a WHERE false

SELECT k, regr_slope(y, x) OVER (ORDER BY k ROWS 1 PRECEDING) FROM forms_a ORDER BY k

SELECT covar_pop(x, 'Infinity'), regr_avgy('Infinity', x) FROM forms_a

SELECT array_to_json(array_agg(r)) FROM (VALUES (1, 'a'), (2, NULL)) r (n, s)

SELECT to_jsonb(array_agg(forms_b ORDER BY k DESC)) FROM forms_b

# Aliases of joins.
SELECT j.k, j.t FROM (forms_a JOIN forms_b USING (k)) AS j ORDER BY 1

SELECT j.* FROM (forms_b l FULL JOIN forms_b r ON l.k = r.k + 1) AS j (a, b, c, d) ORDER BY a, d

SELECT forms_a.k FROM (forms_a JOIN forms_b USING (k)) AS j

SELECT j.x FROM (forms_a JOIN forms_b USING (k)) AS j

SELECT * FROM (forms_b a CROSS JOIN forms_b b) AS j (a, b, c, d, e, f, g)

SELECT u.*, forms_b.t FROM forms_a LEFT JOIN forms_b USING (k) AS u ORDER BY u.k

SELECT u.t FROM forms_a JOIN forms_b USING (k) AS u

SELECT 1 FROM forms_a JOIN forms_b USING (k) AS forms_a

SELECT j.k, o.k FROM (forms_a JOIN forms_b USING (k)) j JOIN forms_a o ON o.k = j.k + 1 ORDER BY 1

# TABLESAMPLE
SELECT count(*) FROM forms_a TABLESAMPLE SYSTEM (100)

SELECT a.k, t FROM forms_a a TABLESAMPLE BERNOULLI (100) REPEATABLE (1) LEFT JOIN forms_b TABLESAMPLE SYSTEM (0) USING (k) ORDER BY 1

CREATE TABLE forms_many (k int PRIMARY KEY)

INSERT INTO forms_many SELECT generate_series(1, 2000)

SELECT count(*) BETWEEN 350 AND 650 FROM forms_many TABLESAMPLE BERNOULLI (25)

SELECT count(*) BETWEEN 350 AND 650 FROM forms_many TABLESAMPLE BERNOULLI (25) REPEATABLE (7)

SELECT k FROM forms_many TABLESAMPLE BERNOULLI (25) REPEATABLE (7) EXCEPT SELECT k FROM forms_many TABLESAMPLE BERNOULLI (25) REPEATABLE (7)

SELECT count(*) > 0 FROM (SELECT k FROM forms_many TABLESAMPLE BERNOULLI (25) REPEATABLE (7) EXCEPT SELECT k FROM forms_many TABLESAMPLE BERNOULLI (25) REPEATABLE (8)) AS other

SELECT count(*) % 5 FROM forms_many TABLESAMPLE BERNOULLI (25), forms_a

SELECT * FROM forms_a TABLESAMPLE SYSTEM (101)

SELECT * FROM forms_a TABLESAMPLE SYSTEM (NULL)

SELECT * FROM forms_a TABLESAMPLE SYSTEM (1) REPEATABLE (NULL)

SELECT * FROM forms_a TABLESAMPLE SYSTEM (1, 2)

SELECT * FROM forms_a TABLESAMPLE nosuch (1)

WITH w AS (SELECT 1) SELECT * FROM w TABLESAMPLE SYSTEM (1)

# Several columns from one query.
UPDATE forms_a SET (x, s) = (SELECT x, t FROM forms_b WHERE forms_b.k = forms_a.k), y = 0 WHERE k <= 3 RETURNING k, x, y, s

UPDATE forms_a SET (x, y) = (SELECT r, r FROM (SELECT random() + forms_a.k) AS drawn (r))

SELECT bool_and(x = y) FROM forms_a

UPDATE forms_a SET (x, y) = (SELECT count(*), max(k)::numeric FROM forms_b) WHERE k = 1 RETURNING x, y

UPDATE forms_a SET (x, s) = (SELECT x, t FROM forms_b)

UPDATE forms_a SET (x, s) = (SELECT x FROM forms_b)

UPDATE forms_a SET (x, y) = (SELECT x, t FROM forms_b)

INSERT INTO forms_b VALUES (1) ON CONFLICT (k) DO UPDATE SET (x, t) = (SELECT forms_b.x + excluded.k, 'again') RETURNING *

# An upsert that sets the key.
INSERT INTO forms_b VALUES (1) ON CONFLICT (k) DO UPDATE SET k = excluded.k, t = 'same' RETURNING *

INSERT INTO forms_b VALUES (1), (3) ON CONFLICT (k) DO UPDATE SET k = forms_b.k + 100 RETURNING *

INSERT INTO forms_b VALUES (2) ON CONFLICT (k) DO UPDATE SET k = 9

CREATE UNIQUE INDEX ON forms_b (t)

INSERT INTO forms_b VALUES (77, 0, 'nine') ON CONFLICT (t) DO UPDATE SET k = excluded.k

SELECT * FROM forms_b ORDER BY k

SELECT k FROM forms_b WHERE t = 'nine'

# One row of VALUES may return sets.
INSERT INTO forms_b VALUES (unnest(ARRAY[201, 202]) + 1, '7', DEFAULT) RETURNING *

INSERT INTO forms_b VALUES (generate_series(301, 302), 1), (303, 1)

# Equal rows without a primary key are sampled one by one.
CREATE TABLE forms_equal (a int)

INSERT INTO forms_equal SELECT 1 FROM generate_series(1, 1000)

SELECT count(*) BETWEEN 400 AND 600, count(*) = (SELECT count(*) FROM forms_equal TABLESAMPLE BERNOULLI (50) REPEATABLE (1)) FROM forms_equal TABLESAMPLE BERNOULLI (50) REPEATABLE (1)

CREATE INDEX ON forms_equal (a)

CREATE VIEW forms_half AS SELECT a FROM forms_equal TABLESAMPLE BERNOULLI (50) REPEATABLE (1)

SELECT count(*) BETWEEN 400 AND 600 FROM forms_half JOIN forms_many ON k = a WHERE a = 1

CREATE TABLE forms_parted (a int) PARTITION BY LIST (a)

CREATE TABLE forms_parted_1 PARTITION OF forms_parted FOR VALUES IN (1)

CREATE TABLE forms_parted_2 PARTITION OF forms_parted DEFAULT

INSERT INTO forms_parted SELECT n % 2 FROM generate_series(1, 2000) n

SELECT a, count(*) BETWEEN 400 AND 600 FROM forms_parted TABLESAMPLE BERNOULLI (50) REPEATABLE (1) GROUP BY a ORDER BY a

SELECT count(a) BETWEEN 400 AND 600 FROM forms_many LEFT JOIN forms_equal TABLESAMPLE BERNOULLI (50) REPEATABLE (1) ON a = k

SELECT k, (SELECT max(a) FROM forms_equal TABLESAMPLE BERNOULLI (50) REPEATABLE (1) WHERE a = k) FROM forms_many WHERE k < 3 ORDER BY k

SELECT a FROM forms_equal TABLESAMPLE BERNOULLI (50) REPEATABLE (1) ORDER BY a LIMIT 2

DROP VIEW forms_half

CREATE TABLE joined_sample (k int)

INSERT INTO joined_sample VALUES (1), (2)

SELECT * FROM joined_sample a JOIN joined_sample b TABLESAMPLE BERNOULLI (100) REPEATABLE (1) USING (k) ORDER BY 1

SELECT * FROM joined_sample a LEFT JOIN joined_sample b TABLESAMPLE BERNOULLI (0) REPEATABLE (1) ON true ORDER BY 1

DROP TABLE joined_sample

CREATE SEQUENCE drawn_twice

SELECT nextval('drawn_twice'), nextval('drawn_twice'::text) FROM generate_series(1, 3) ORDER BY 1

CREATE TABLE drawn_pairs (a int DEFAULT nextval('drawn_twice'), b int)

INSERT INTO drawn_pairs (b) SELECT nextval('drawn_twice') FROM generate_series(1, 3) RETURNING *

DROP TABLE drawn_pairs

DROP SEQUENCE drawn_twice

CREATE DOMAIN seven AS int DEFAULT 7

CREATE TABLE sevens (k int PRIMARY KEY, shown seven DEFAULT 1, unshown seven DEFAULT 2)

CREATE VIEW some_sevens AS SELECT k, shown FROM sevens

CREATE VIEW keys_of_sevens AS SELECT k FROM some_sevens

INSERT INTO sevens VALUES (1), (2)

INSERT INTO some_sevens VALUES (3)

INSERT INTO some_sevens VALUES (4, DEFAULT), (5, 5)

INSERT INTO keys_of_sevens VALUES (6)

CREATE VIEW cast_sevens AS SELECT k, shown::int FROM sevens

INSERT INTO cast_sevens (k) VALUES (7)

DROP VIEW cast_sevens

UPDATE some_sevens SET shown = DEFAULT WHERE k = 2

SELECT * FROM sevens ORDER BY k

CREATE OR REPLACE VIEW some_sevens AS SELECT k, shown FROM sevens WHERE k > 0

CREATE OR REPLACE VIEW some_sevens AS SELECT k, k AS shown FROM sevens

DROP VIEW keys_of_sevens, some_sevens

DROP TABLE sevens

DROP DOMAIN seven
