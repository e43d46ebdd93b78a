# EXCLUDE constraints.
CREATE EXTENSION btree_gist

CREATE TABLE stay (id int PRIMARY KEY, room int, nights int4range, EXCLUDE USING gist (nights WITH &&, room WITH =))

INSERT INTO stay VALUES (1, 1, '[1,5)'), (2, 1, '[4,6)')

INSERT INTO stay VALUES (1, 1, '[1,5)'), (2, 1, '[5,9)'), (3, 2, '[1,5)'), (4, 1, 'empty'), (5, 1, 'empty'), (6, 1, NULL), (7, NULL, '[1,5)'), (8, NULL, '[1,5)')

INSERT INTO stay VALUES (9, 1, '[1,5)')

INSERT INTO stay VALUES (9, 1, '(,2)')

INSERT INTO stay VALUES (9, 1, '[8,)')

INSERT INTO stay VALUES (9, 1, '[9,)')

UPDATE stay SET room = 1 WHERE id = 3

UPDATE stay SET nights = '[0,5)' WHERE id = 1

UPDATE stay SET id = id + 100

INSERT INTO stay VALUES (10, 1, '[2,3)'), (11, 3, '[1,9)'), (12, 3, '[2,3)'), (13, 3, '[9,10)') ON CONFLICT DO NOTHING RETURNING id

WITH first AS (INSERT INTO stay VALUES (20, 20, '[1,5)') RETURNING room) INSERT INTO stay SELECT 20 + n, room, int4range(3 * n, 3 * n + 1) FROM first, generate_series(1, 2) n ON CONFLICT DO NOTHING RETURNING id

WITH moved AS (UPDATE stay SET nights = '[10,15)' WHERE id = 20 RETURNING room) INSERT INTO stay SELECT 30 + n, room, int4range(n, n + 1) FROM moved, (VALUES (2), (12)) v (n) ON CONFLICT DO NOTHING RETURNING id

DELETE FROM stay WHERE room = 20

INSERT INTO stay VALUES (14, 1, '[2,3)') ON CONFLICT (id) DO NOTHING

INSERT INTO stay VALUES (14, 1, '[2,3)') ON CONFLICT ON CONSTRAINT stay_nights_room_excl DO NOTHING

INSERT INTO stay VALUES (14, 1, '[2,3)') ON CONFLICT ON CONSTRAINT stay_nights_room_excl DO UPDATE SET room = 9

INSERT INTO stay VALUES (14, 1, '[2,3)') ON CONFLICT (room, nights) DO NOTHING

INSERT INTO stay VALUES (13, 3, '[2,3)') ON CONFLICT (id) DO UPDATE SET nights = excluded.nights

WITH gone AS (DELETE FROM stay WHERE id = 11 RETURNING *) INSERT INTO stay SELECT 15, room, nights FROM gone ON CONFLICT DO NOTHING

SELECT * FROM stay ORDER BY id

SELECT id FROM stay WHERE room = 1 AND nights @> 6

SELECT conname, contype, conkey, conexclop, pg_get_constraintdef(oid), pg_get_indexdef(conindid) FROM pg_constraint WHERE conrelid = 'stay'::regclass AND contype = 'x'

SELECT indkey, indisunique, indisexclusion, amname FROM pg_index JOIN pg_class c ON c.oid = indexrelid JOIN pg_am a ON a.oid = relam WHERE relname = 'stay_nights_room_excl'

DROP INDEX stay_nights_room_excl

CREATE TABLE stay_copy (LIKE stay INCLUDING ALL)

INSERT INTO stay_copy VALUES (1, 1, '[1,5)'), (2, 1, '[4,6)')

# Existing rows are validated.
CREATE TABLE shift (id int PRIMARY KEY, who text, since int, until int, is_active bool)

INSERT INTO shift VALUES (1, 'a', 1, 5, true), (2, 'A', 4, 8, false), (3, 'b', 5, 6, true)

ALTER TABLE shift ADD EXCLUDE USING gist (int4range(since, until) WITH &&, lower(who) WITH =)

ALTER TABLE shift ADD EXCLUDE USING gist (int4range(since, until) WITH -|-)

ALTER TABLE shift ADD EXCLUDE (lower(who) WITH =)

ALTER TABLE shift ADD EXCLUDE USING gist (int4range(since, until) WITH &&, lower(who) WITH =) WHERE (is_active) DEFERRABLE

SELECT conname, pg_get_constraintdef(oid), pg_get_constraintdef(oid, true) FROM pg_constraint WHERE conrelid = 'shift'::regclass AND contype = 'x'

UPDATE shift SET is_active = true

BEGIN

SET CONSTRAINTS ALL DEFERRED

UPDATE shift SET is_active = true

UPDATE shift SET until = 4 WHERE id = 1

COMMIT

BEGIN

SET CONSTRAINTS ALL DEFERRED

UPDATE shift SET since = 2 WHERE id = 2

COMMIT

INSERT INTO shift VALUES (4, 'a', 1, 2, true) ON CONFLICT DO NOTHING

ALTER TABLE shift DROP CONSTRAINT shift_int4range_lower_excl

UPDATE shift SET since = 2 WHERE id = 2

# Other operators.
CREATE TABLE cage (id int PRIMARY KEY, cage int, animal text, net inet, EXCLUDE USING gist (cage WITH =, animal WITH <>), EXCLUDE USING gist (net inet_ops WITH &&))

INSERT INTO cage VALUES (1, 1, 'zebra', '10.0.0.0/8'), (2, 1, 'zebra', '11.1.1.1'), (3, 2, 'lion', '11.2.0.0/16')

INSERT INTO cage VALUES (4, 2, 'zebra')

INSERT INTO cage VALUES (4, 2, 'lion', '10.200.0.1')

INSERT INTO cage VALUES (4, 2, 'lion', '11.1.200.9/16')

CREATE TABLE tile (id int PRIMARY KEY, x int4range, y int4range, EXCLUDE USING gist (x WITH &&, y WITH &&))

INSERT INTO tile VALUES (1, '[1,99)', '[1,2)'), (2, '[2,3)', '[5,6)'), (3, '[3,4)', '[5,6)')

INSERT INTO tile VALUES (4, '[50,51)', '[1,2)')

ALTER TABLE tile ADD EXCLUDE USING gin (x WITH &&)

CREATE INDEX ON tile USING gist (id, x)

SELECT y FROM tile WHERE id = 2

DROP TABLE stay, stay_copy, shift, cage, tile

DROP EXTENSION btree_gist
