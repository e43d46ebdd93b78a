SET lc_monetary = 'C'

SELECT t::money FROM unnest(ARRAY['', '12', ' $1,234.5', '-$0.015', '($12)', '$ -3', '4-', '.994', '1.99999', '92233720368547758.07', '-92233720368547758.08']) t

SELECT '1x'::money

SELECT '1.2.3'::money

SELECT '92233720368547758.075'::money

SELECT '1000000000000000000000000000000000000000000000'::money

CREATE TABLE prices (id int PRIMARY KEY, m money DEFAULT 1.5)

INSERT INTO prices VALUES (1, '0'), (2, '-115.21'), (3, 1000), (4, 1.005), (5, NULL), (6, DEFAULT), (7, 2000120::int8)

SELECT m, m + m, m - '1', m * 2, 3::int2 * m, m * 0.5::float4, 1.5 * m, m / 7, m / 7.0, m / '3'::money, m::numeric, cash_words(m), to_json(m), cashlarger(m, '1') FROM prices ORDER BY m

SELECT id % 2, sum(m), min(m), max(m) FROM prices GROUP BY 1 ORDER BY 1

SELECT sum(m) OVER (ORDER BY id ROWS 1 PRECEDING) FROM prices ORDER BY id

CREATE INDEX ON prices (m)

SELECT id FROM prices WHERE m BETWEEN '-200' AND '1.01' ORDER BY m

SELECT '92233720368547758'::money + '1'

SELECT '92233720368547758'::money * 2

SELECT '92233720368547758'::money * 'NaN'::float8

SELECT '92233720368547758'::money / 0

SELECT '92233720368547758'::money / 0.0

SELECT '92233720368547758'::money / '0'::money

SELECT '92233720368547758'::money + 1

SELECT sum('92233720368547758'::money) FROM prices

SELECT 'NaN'::numeric::money

SELECT 9223372036854775807::money

SELECT 1::float8::money
