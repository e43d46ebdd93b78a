# time, timestamp and interval: as columns and keys, with each other, with dates and instants.

CREATE TABLE moments (t time, ts timestamp PRIMARY KEY, i interval, d date, tz timestamptz, ts0 timestamp(0), i3 interval(3), iy interval year to month)

INSERT INTO moments VALUES ('04:05:06.789', '2024-01-31 10:20:30.123456', '1 month', '2024-02-29', '2024-03-30 12:00+00', '2024-01-31 10:20:30.5', '1.23456 s', '1 year 2 mons 3 days'), ('24:00', '1999-12-31 23:59:59', '-1 day 25:00', '2000-01-01', '2024-10-26 12:00+00', 'infinity', '1 hour', '30 months'), ('00:00', '-infinity', '0', NULL, NULL, NULL, NULL, NULL)

SELECT * FROM moments ORDER BY ts

SELECT t FROM moments WHERE ts = '1999-12-31 23:59:59'

SELECT t FROM moments WHERE ts > '2000-01-01'::date ORDER BY ts

SELECT ts + i, ts - i, tz + i, tz - i, d + i, d - i, t + i, t - i, i + ts, i + tz, i + d, i + t, d + t, t + d FROM moments WHERE d IS NOT NULL ORDER BY ts

SELECT ts - ts, tz - tz, ts - '2020-02-29', tz - '2020-02-29 01:02:03+00', t - '01:00', age(ts, '2020-02-29'), age(tz, '2020-02-29 12:00+00') FROM moments WHERE d IS NOT NULL ORDER BY ts

SELECT i * 2, i * 0.5, 2 * i, i / 3, -i, i + i, i - i, i = '30 days', i < '1 month 1 day' FROM moments ORDER BY ts

SELECT ts = d, ts < tz, d < ts, tz >= ts, ts::date, ts::time, tz::timestamp, tz::time, ts::timestamptz, d::timestamp, t::interval, i::time, i::text, ts::text, t::text FROM moments ORDER BY ts

SELECT extract(epoch FROM i), extract(day FROM ts), extract(hour FROM t), date_part('month', i), date_part('second', ts), date_part('minute', t) FROM moments WHERE d IS NOT NULL ORDER BY ts

SELECT date_trunc('month', ts), date_trunc('hour', i), date_trunc('day', tz), date_bin('15 minutes', ts, '2001-01-01') FROM moments WHERE d IS NOT NULL ORDER BY ts

SELECT justify_hours('27:00'), justify_days('35 days'), justify_interval('1 mon -1 hour'), make_interval(1, 2, 3, 4, 5, 6, 7.5), make_interval(days => 10), make_interval(1, hours => 2, secs => 3.5), make_interval()

SELECT make_interval(nonsense => 10)

SELECT make_date(2024, 2, 29), make_time(8, 15, 23.5), make_timestamp(2013, 7, 15, 8, 15, 23.5), make_timestamptz(2013, 7, 15, 8, 15, 23.5)

SELECT make_date(2023, 2, 29)

SELECT min(t), max(t), min(ts), max(ts), min(i), max(i), sum(i), avg(i) FROM moments

SELECT i, count(*) FROM moments GROUP BY i ORDER BY i

SELECT count(DISTINCT i) FROM moments

SELECT '2024-07-01 12:00'::timestamp AT TIME ZONE 'America/New_York', '2024-07-01 12:00+00'::timestamptz AT TIME ZONE 'Europe/Berlin', '2024-07-01 12:00+00'::timestamptz AT TIME ZONE '-08:00'::interval

SELECT '2024-07-01 12:00'::timestamp AT TIME ZONE 'Nowhere/Land'

SELECT interval '1' year, interval '1-2' year to month, interval '1 2:03' day to minute, interval '2:03' minute to second, interval(1) '1.25 s', interval '1.25' second(1), interval '5' day

SELECT '1 fortnight'::interval

SELECT '1999-11-30'::interval

SELECT '1999-12-31'::interval

SELECT '25:00'::time

SELECT '2024-02-30'::timestamp

SELECT '1 day'::interval::int4

SELECT '12:00'::time + '12:00'::time

SELECT '12:00'::time + 1

SELECT '2024-01-01'::timestamp + 1

SELECT '2024-01-01'::timestamp - '2023-01-01'::date, '2024-01-01'::date - '2023-01-01'::timestamp, '2024-01-01'::date - '2023-01-01'::date

SELECT localtimestamp <= now(), localtime = now()::time, localtimestamp(0) = localtimestamp::timestamp(0), age('2000-01-01'::timestamp) > '20 years', now() - interval '1 hour' < now()

SELECT coalesce(NULL, '1 day'::interval), greatest('1 day'::interval, '25 hours'), nullif('1 day'::interval, '24 hours'), CASE WHEN true THEN '12:00'::time END

SET IntervalStyle = 'iso_8601'

SELECT i, i::text, 'x' || i FROM moments ORDER BY ts

SET IntervalStyle = 'sql_standard'

SELECT i, '-1 2:03:04'::interval FROM moments ORDER BY ts

SET IntervalStyle = 'postgres_verbose'

SELECT i, '-1 2:03:04'::interval FROM moments ORDER BY ts

RESET IntervalStyle

SET TimeZone = 'America/New_York'

SELECT ts, tz, tz::timestamp, ts::timestamptz, tz + '1 day', tz + '24 hours', tz::time FROM moments ORDER BY ts

SET DateStyle = 'Postgres, DMY'

SELECT ts, tz, t FROM moments ORDER BY ts

RESET DateStyle

RESET TimeZone

UPDATE moments SET i = i + '1 hour', ts0 = ts WHERE ts = '1999-12-31 23:59:59' RETURNING i, ts0

CREATE TABLE lengths (i interval PRIMARY KEY, n int)

INSERT INTO lengths VALUES ('1 month', 1), ('-1 day', 2), ('29 days 23:59:59.999999', 3), ('0', 4)

INSERT INTO lengths VALUES ('30 days', 5)

SELECT * FROM lengths ORDER BY i

SELECT n FROM lengths WHERE i = '720:00'

CREATE TABLE clocks (t time(2), ts timestamp(3), u interval second(2), v interval day to second)

SELECT * FROM clocks

# The sign of TZH, also where a separator of the template could take it.

SELECT to_timestamp('2021-06-05 10:20' || zone, 'YYYY-MM-DD HH24:MI TZH:TZM') FROM unnest(ARRAY[' -04', ' +04', '-04', ' 04', '  -04:15', ' -00:45', ' +00:45', ' - 04']) zone

SELECT to_timestamp('2021 -10', 'YYYY TZH'), to_timestamp('2021 -10', 'YYYY  TZH'), to_timestamp('2021-10', 'YYYY-TZH'), to_timestamp('2021--10', 'YYYY-TZH')

SELECT to_timestamp('-0230 2021', 'TZHTZM YYYY'), to_timestamp('2021 30 -02', 'YYYY TZM TZH'), to_timestamp('2021 30', 'YYYY TZM')
