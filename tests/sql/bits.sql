# Bit strings.

SELECT B'101', X'1f', B'', '101'::bit, '101'::bit(5), '101'::varbit(2), 'x0A'::varbit, B'1'::varbit(3), '{1,01}'::varbit[], '{1,01}'::bit(2)[]

SELECT B'12'

SELECT X'g'

SELECT '1'::bit(0)

CREATE TABLE masks (v varbit(20) PRIMARY KEY, b bit(4) DEFAULT B'0101' CHECK (b <> B'1111'))

INSERT INTO masks (v) SELECT unnest('{"",0,1,10,01,1000000,10000000,1111111,11111110,101100111000111}'::varbit[])

INSERT INTO masks VALUES ('11', '101')

INSERT INTO masks VALUES (repeat('1', 21)::varbit)

SELECT format_type(atttypid, atttypmod) FROM pg_attribute WHERE attrelid = 'masks'::regclass AND attnum > 0 ORDER BY attnum

SELECT column_name, data_type, character_maximum_length FROM information_schema.columns WHERE table_name = 'masks' ORDER BY 1

SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = 'masks'::regclass AND contype = 'c'

SELECT v, ~ v, v << 2, v >> 3, v << -1, v >> 99, v || b, length(v), octet_length(v), bit_length(v), bit_count(v), v::text, v::bit(9)::int, v::bit(40)::bigint FROM masks ORDER BY v

SELECT v, substring(v FROM 2 FOR 3), substring(v FROM -1 FOR 4), substring(v FROM 8), position(B'11' IN v), position(B'' IN v), overlay(v PLACING B'00' FROM 2), overlay(v PLACING B'1' FROM 3 FOR 4) FROM masks

SELECT x.v, y.v, x.v < y.v, x.v = y.v FROM masks x, masks y

SELECT b & B'0011', b | B'0011', b # B'0011', get_bit(b, 1), set_bit(b, 0, 1) FROM masks WHERE v = B'10'

SELECT B'1' & B'10'

SELECT get_bit(B'1', 1)

SELECT set_bit(B'1', 0, 2)

SELECT substring(B'1' FROM 1 FOR -1)

SELECT 5::bit(4), 5::bit, (-2)::bit(36), 258::bigint::bit(8), X'ffffffff'::int, ('x' || left(md5('a'), 16))::bit(64)::bigint

SELECT X'1ffffffff'::int
