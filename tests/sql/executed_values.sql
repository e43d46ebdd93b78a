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
