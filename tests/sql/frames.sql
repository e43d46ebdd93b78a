# Frames of every mode, with offsets and exclusions.
CREATE TABLE framed (id int PRIMARY KEY, part int, n int, f real, d numeric, day date, at time)

INSERT INTO framed SELECT g, g % 2, n, n / 2.0, n / 4.0, date '2024-01-29' + n, time '23:00' + n * interval '10 min' FROM generate_series(1, 24) g, nullif(g * g % 11, 3) n

UPDATE framed SET f = v::real, d = v::numeric FROM (VALUES (1, 'NaN'), (3, 'Infinity'), (5, '-Infinity')) s (k, v) WHERE id = k

SELECT id, sum(id) OVER w, first_value(n) OVER w, nth_value(n, 2) OVER w, last_value(n) OVER w FROM framed WINDOW w AS (PARTITION BY part ORDER BY n GROUPS BETWEEN 1 PRECEDING AND 1 FOLLOWING) ORDER BY id

SELECT id, sum(id) OVER w, first_value(n) OVER w, nth_value(n, 2) OVER w, last_value(n) OVER w FROM framed WINDOW w AS (PARTITION BY part ORDER BY n DESC GROUPS BETWEEN 3 PRECEDING AND 2 PRECEDING) ORDER BY id

SELECT id, sum(id) OVER w, first_value(n) OVER w, nth_value(n, 2) OVER w, last_value(n) OVER w FROM framed WINDOW w AS (PARTITION BY part ORDER BY n GROUPS BETWEEN 1 FOLLOWING AND 9223372036854775 FOLLOWING) ORDER BY id

SELECT id, sum(id) OVER w, first_value(n) OVER w, nth_value(n, 2) OVER w, last_value(n) OVER w FROM framed WINDOW w AS (PARTITION BY part ORDER BY n RANGE BETWEEN 1 PRECEDING AND 3 FOLLOWING EXCLUDE TIES) ORDER BY id

SELECT id, sum(id) OVER w, first_value(n) OVER w, nth_value(n, 2) OVER w, last_value(n) OVER w FROM framed WINDOW w AS (PARTITION BY part ORDER BY n DESC RANGE BETWEEN 1 FOLLOWING AND 4 FOLLOWING) ORDER BY id

SELECT id, sum(id) OVER w, first_value(n) OVER w, nth_value(n, 2) OVER w, last_value(n) OVER w FROM framed WINDOW w AS (PARTITION BY part ORDER BY n NULLS FIRST RANGE 4 PRECEDING EXCLUDE GROUP) ORDER BY id

SELECT id, sum(id) OVER w, first_value(n) OVER w, nth_value(n, 2) OVER w, last_value(n) OVER w FROM framed WINDOW w AS (PARTITION BY part ORDER BY n, id ROWS BETWEEN 1 PRECEDING AND 1 FOLLOWING EXCLUDE CURRENT ROW) ORDER BY id

SELECT id, sum(id) OVER w, first_value(n) OVER w, nth_value(n, 2) OVER w, last_value(n) OVER w FROM framed WINDOW w AS (PARTITION BY part ORDER BY f RANGE BETWEEN 'Infinity' PRECEDING AND 0.5 FOLLOWING) ORDER BY id

SELECT id, sum(id) OVER w, first_value(n) OVER w, nth_value(n, 2) OVER w, last_value(n) OVER w FROM framed WINDOW w AS (PARTITION BY part ORDER BY d DESC RANGE BETWEEN 0.25 PRECEDING AND 'Infinity' FOLLOWING) ORDER BY id

SELECT id, sum(id) OVER w, first_value(n) OVER w, nth_value(n, 2) OVER w, last_value(n) OVER w FROM framed WINDOW w AS (PARTITION BY part ORDER BY day RANGE '3 days' PRECEDING) ORDER BY id

SELECT id, sum(id) OVER w, first_value(n) OVER w, nth_value(n, 2) OVER w, last_value(n) OVER w FROM framed WINDOW w AS (PARTITION BY part ORDER BY day::timestamptz RANGE BETWEEN '1 day' FOLLOWING AND '1 month' FOLLOWING) ORDER BY id

SELECT id, sum(id) OVER w, first_value(n) OVER w, nth_value(n, 2) OVER w, last_value(n) OVER w FROM framed WINDOW w AS (PARTITION BY part ORDER BY at RANGE BETWEEN '1 hour' PRECEDING AND '1 hour' FOLLOWING) ORDER BY id

SELECT id, sum(id) OVER w, first_value(n) OVER w, nth_value(n, 2) OVER w, last_value(n) OVER w FROM framed WINDOW w AS (PARTITION BY part ORDER BY n RANGE -1 PRECEDING) ORDER BY id

SELECT id, sum(id) OVER w, first_value(n) OVER w, nth_value(n, 2) OVER w, last_value(n) OVER w FROM framed WINDOW w AS (PARTITION BY part ORDER BY n RANGE NULL PRECEDING) ORDER BY id

SELECT id, sum(id) OVER w, first_value(n) OVER w, nth_value(n, 2) OVER w, last_value(n) OVER w FROM framed WINDOW w AS (PARTITION BY part ORDER BY n RANGE 1.5 PRECEDING) ORDER BY id

SELECT id, sum(id) OVER w, first_value(n) OVER w, nth_value(n, 2) OVER w, last_value(n) OVER w FROM framed WINDOW w AS (PARTITION BY part ORDER BY n, id RANGE 1 PRECEDING) ORDER BY id

SELECT id, sum(id) OVER w, first_value(n) OVER w, nth_value(n, 2) OVER w, last_value(n) OVER w FROM framed WINDOW w AS (PARTITION BY part ORDER BY n::text RANGE 1 PRECEDING) ORDER BY id

SELECT count(*) OVER (GROUPS 1 PRECEDING) FROM framed
