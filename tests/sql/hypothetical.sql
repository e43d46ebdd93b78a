CREATE TABLE scores (id int PRIMARY KEY, a int, b text)

INSERT INTO scores SELECT n, nullif(n % 5, 4), nullif(chr(97 + n % 3), 'c') FROM generate_series(1, 40) n

SELECT dense_rank('{2}') WITHIN GROUP (ORDER BY ARRAY[a]) FROM scores

SELECT id % 2, rank(2) WITHIN GROUP (ORDER BY a), dense_rank(2) WITHIN GROUP (ORDER BY a), percent_rank(2) WITHIN GROUP (ORDER BY a), cume_dist(2) WITHIN GROUP (ORDER BY a) FROM scores GROUP BY 1 ORDER BY 1

SELECT id % 2, rank(1.5) WITHIN GROUP (ORDER BY a DESC), dense_rank(1.5) WITHIN GROUP (ORDER BY a DESC), percent_rank(1.5) WITHIN GROUP (ORDER BY a DESC), cume_dist(1.5) WITHIN GROUP (ORDER BY a DESC) FROM scores GROUP BY 1 ORDER BY 1

SELECT id % 2, rank(NULL, 'b') WITHIN GROUP (ORDER BY a, b DESC NULLS LAST), dense_rank(NULL, 'b') WITHIN GROUP (ORDER BY a, b DESC NULLS LAST), percent_rank(NULL, 'b') WITHIN GROUP (ORDER BY a, b DESC NULLS LAST), cume_dist(NULL, 'b') WITHIN GROUP (ORDER BY a, b DESC NULLS LAST) FROM scores GROUP BY 1 ORDER BY 1

SELECT id % 2, rank(id % 2, NULL) WITHIN GROUP (ORDER BY a NULLS FIRST, b) FILTER (WHERE id > 9), dense_rank(id % 2, NULL) WITHIN GROUP (ORDER BY a NULLS FIRST, b) FILTER (WHERE id > 9), percent_rank(id % 2, NULL) WITHIN GROUP (ORDER BY a NULLS FIRST, b) FILTER (WHERE id > 9), cume_dist(id % 2, NULL) WITHIN GROUP (ORDER BY a NULLS FIRST, b) FILTER (WHERE id > 9) FROM scores GROUP BY 1 ORDER BY 1

SELECT id % 2, rank(1) WITHIN GROUP (ORDER BY a) FILTER (WHERE false), dense_rank(1) WITHIN GROUP (ORDER BY a) FILTER (WHERE false), percent_rank(1) WITHIN GROUP (ORDER BY a) FILTER (WHERE false), cume_dist(1) WITHIN GROUP (ORDER BY a) FILTER (WHERE false) FROM scores GROUP BY 1 ORDER BY 1

SELECT id % 2, rank('B') WITHIN GROUP (ORDER BY b COLLATE "en-x-icu"), dense_rank('B') WITHIN GROUP (ORDER BY b COLLATE "en-x-icu"), percent_rank('B') WITHIN GROUP (ORDER BY b COLLATE "en-x-icu"), cume_dist('B') WITHIN GROUP (ORDER BY b COLLATE "en-x-icu") FROM scores GROUP BY 1 ORDER BY 1

SELECT rank(a) WITHIN GROUP (ORDER BY a) FROM scores

SELECT rank(1, 2) WITHIN GROUP (ORDER BY a) FROM scores

SELECT rank('x') WITHIN GROUP (ORDER BY a) FROM scores

SELECT rank(1) WITHIN GROUP (ORDER BY b) FROM scores

SELECT rank(1) WITHIN GROUP (ORDER BY a) OVER () FROM scores

CREATE VIEW ranked AS SELECT dense_rank(2) WITHIN GROUP (ORDER BY a) FROM scores

SELECT * FROM ranked

DROP VIEW ranked
