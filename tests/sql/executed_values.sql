# The arguments of EXECUTE keep their values under formats that print them inexactly.
PREPARE ev(float8, timestamptz) AS SELECT $1 AS a, $2 AS b

SET extra_float_digits = 0

SET DateStyle = SQL

SET TimeZone = 'Asia/Kolkata'

CREATE TABLE ev AS EXECUTE ev(pi(), timestamptz '2020-01-01 00:00+00')

RESET extra_float_digits

RESET DateStyle

RESET TimeZone

TABLE ev

DEALLOCATE ev

DROP TABLE ev

# A value of another type than its parameter takes the assignment cast.
PREPARE ev_text(text) AS SELECT $1, length($1)

PREPARE ev_int(int) AS SELECT $1

PREPARE ev_numeric(numeric) AS SELECT $1

EXECUTE ev_text(true)

EXECUTE ev_text('a '::char(3))

EXECUTE ev_text(1.50)

EXECUTE ev_text(B'101')

EXECUTE ev_text(ROW(1, true))

EXECUTE ev_text(inet '10.0.0.1')

EXECUTE ev_numeric(0.1::float8 + 0.2)

EXECUTE ev_numeric(3000000000)

EXECUTE ev_int(2.0)

EXECUTE ev_int(2.5)

EXECUTE ev_int(2.5::float8)

EXECUTE ev_int(-1.5)

EXECUTE ev_int(3000000000)

EXECUTE ev_int('2.0')

EXECUTE ev_int(NULL)

EXECUTE ev_int(true)

EXECUTE ev_int('1'::text)

EXECUTE ev_int(NULL::text)

PREPARE ev_others(bool, interval, date) AS SELECT $1, $2, $3

EXECUTE ev_others(1, '5', '20200101')

EXECUTE ev_others('1', 5, '20200101')

EXECUTE ev_others('1', '5', 20200101)

EXECUTE ev_others('1', time '01:02', timestamp '2020-01-01 12:00')

CREATE TYPE ev_pair AS (n int, word text)

PREPARE ev_rows(ev_pair, int[]) AS SELECT $1::text, $2

EXECUTE ev_rows(ROW(1.5, true), ARRAY[1.5, 2.5])

# The same text follows the types of a statement that was prepared anew.
EXECUTE ev_int(1)

DEALLOCATE ev_int

PREPARE ev_int(bool) AS SELECT $1

EXECUTE ev_int(1)

DEALLOCATE ev_int

PREPARE ev_int(float8) AS SELECT $1 / 2

EXECUTE ev_int(1)

# A statement without parameters ignores any values.
DEALLOCATE ev_int

PREPARE ev_int AS SELECT 7 AS n

EXECUTE ev_int(1)

CREATE TABLE ev AS EXECUTE ev_int(1)

DROP TABLE ev

DEALLOCATE ev_int

DEALLOCATE ev_text

DEALLOCATE ev_numeric

DEALLOCATE ev_others

DEALLOCATE ev_rows

DROP TYPE ev_pair
