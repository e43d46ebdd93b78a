# A volatile set-returning call in a select list runs for each input row, whatever its arguments read.
CREATE SEQUENCE vs_ids

CREATE TABLE vs_rows (k int PRIMARY KEY); INSERT INTO vs_rows VALUES (1), (2), (3)

CREATE FUNCTION vs_pair() RETURNS SETOF int8 LANGUAGE plpgsql AS $$BEGIN RETURN NEXT nextval('vs_ids'); RETURN NEXT nextval('vs_ids'); END$$

SELECT vs_pair() FROM vs_rows

SELECT vs_pair() FROM vs_rows a, vs_rows b

SELECT vs_pair() FROM (SELECT 1 FROM vs_rows) one

SELECT vs_pair() FROM vs_rows a WHERE NOT EXISTS (SELECT FROM vs_rows b WHERE b.k = a.k + 1)

SELECT unnest(ARRAY[k * 0 + nextval('vs_ids')]) FROM vs_rows a WHERE EXISTS (SELECT FROM vs_rows b WHERE b.k = a.k + 2)

SELECT vs_pair() FROM vs_rows GROUP BY k

SELECT vs_pair(), generate_series(1, 3) FROM generate_series(1, 2)

SELECT unnest(ARRAY[nextval('vs_ids')]) FROM vs_rows

SELECT count(DISTINCT id) FROM (SELECT unnest(ARRAY[gen_random_uuid()]) id FROM vs_rows) ids

# In FROM it runs once.
SELECT id FROM vs_rows, vs_pair() id

SELECT currval('vs_ids')

DROP FUNCTION vs_pair; DROP TABLE vs_rows; DROP SEQUENCE vs_ids
