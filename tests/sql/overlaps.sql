# OVERLAPS, whose functions are defined in SQL.
CREATE TABLE period_ends (k int PRIMARY KEY, t timestamp)

INSERT INTO period_ends VALUES (0, NULL), (1, '2024-01-01 01:00'), (2, '2024-01-01 02:00'), (3, '2024-01-01 03:00'), (4, '2024-01-01 04:00')

SELECT (a.t, b.t) OVERLAPS (c.t, d.t), (a.t::time, b.t - a.t) OVERLAPS (c.t::time, d.t::time), (a.t::timestamptz, b.t) OVERLAPS (c.t, d.t - c.t), (a.t, b.t - a.t) OVERLAPS (c.t, d.t - c.t) FROM period_ends a, period_ends b, period_ends c, period_ends d ORDER BY a.k, b.k, c.k, d.k

SELECT (date '2024-01-01', date '2024-02-01') OVERLAPS (date '2024-01-31', interval '1 day')

SELECT (min(t), max(t)) OVERLAPS ((SELECT t FROM period_ends WHERE k = 2), interval '1 day') FROM period_ends

SELECT (1, 2) OVERLAPS (3, 4)

# An argument is evaluated once.
CREATE SEQUENCE period_days

SELECT (date '2024-01-01' + nextval('period_days')::int, interval '1 day') OVERLAPS (date '2024-01-02', date '2024-01-03')

SELECT nextval('period_days')

DROP SEQUENCE period_days

# A user's function does not replace one that the body calls.
CREATE FUNCTION num_nulls(time, time, time, time) RETURNS int LANGUAGE sql AS 'SELECT 1'

SELECT (time '01:00', time '02:00') OVERLAPS (time '03:00', time '04:00')

DROP FUNCTION num_nulls(time, time, time, time)

# Stored calls.
ALTER TABLE period_ends ADD CONSTRAINT is_open CHECK (NOT (t, interval '1 day') OVERLAPS (timestamp '2025-01-01', timestamp '2026-01-01'))

INSERT INTO period_ends VALUES (5, '2024-12-31 12:00')

CREATE INDEX ON period_ends (k) WHERE (t, t) OVERLAPS (timestamp '2024-01-01', interval '3 hours')

CREATE VIEW early_ends AS SELECT k FROM period_ends WHERE (t, t) OVERLAPS (timestamp '2024-01-01', interval '3 hours')

SELECT * FROM early_ends ORDER BY k

DROP VIEW early_ends
