# The polymorphic types anycompatiblerange, anycompatiblemultirange and anycompatiblenonarray.

CREATE FUNCTION clamp(anycompatible, anycompatiblerange) RETURNS anycompatible LANGUAGE sql AS 'SELECT least(greatest($1, lower($2)), upper($2))'

SELECT clamp(9, numrange(1, 2.5)), pg_typeof(clamp(1::int2, int8range(3, 4))), clamp('5', int4range(1, 9))

SELECT clamp(1.5, int4range(1, 9))

SELECT clamp(1, '[1,9)')

SELECT clamp(1, 2)

CREATE FUNCTION widened(a anycompatiblemultirange, b anycompatiblerange) RETURNS anycompatiblemultirange LANGUAGE sql AS 'SELECT a + multirange(b)'

SELECT widened('{[1,2)}', int4range(i, 9)) FROM generate_series(2, 3) i

SELECT widened('{}'::int8multirange, int4range(1, 2))

CREATE FUNCTION spanned(anycompatible, anyrange) RETURNS anycompatiblerange LANGUAGE sql AS 'SELECT $2'

CREATE FUNCTION paired(anycompatiblenonarray, anycompatible) RETURNS anycompatiblearray LANGUAGE sql AS 'SELECT ARRAY[$1, $2]'

SELECT paired(1, 2.5), paired('a', 'b')

SELECT paired(NULL, ARRAY[1])

DROP FUNCTION clamp, widened, paired
