# Input and output.
SET TimeZone = 'Asia/Kolkata'

SELECT t::timetz FROM unnest(ARRAY['04:05:06.789-8', '04:05-08:30:15', '040506+0730', '04:05 PM PST', '24:00+15:59', '23:59:60z', 'allballs', '04:05', '04:05 MSK', '04:05 Etc/GMT+3', '04:05 UTC+3', '2003-04-12 04:05 America/New_York', '2003-01-12 04:05 America/New_York', '1900-01-01 04:05']) t

SELECT '04:05 Etc/GMT+3'::time

SELECT '04:05 America/New_York'::timetz

SELECT '04:05+16'::timetz

SELECT '24:00:01+00'::timetz

SELECT 'noon'::timetz

SELECT '23:59:59.5+01'::timetz(0), time(2) with time zone '01:02:03.456-01', '{01:02:03.45+01,NULL}'::timetz(1)[]

SELECT '01:00'::timetz(-1)

# Casts and functions.
SELECT time '01:02'::timetz, timetz '01:02+03'::time, timestamptz '2024-01-01 22:00+00'::timetz, timestamptz 'infinity'::timetz, timetz '01:02+03'::text

SELECT timetz '23:00+02' + interval '1 day 2 hours', interval '-24:00:01' + timetz '00:00+02', timetz '01:00-02' - interval '2 hours'

SELECT date '2024-01-01' + timetz '01:00+02', timetz '24:00-02' + date '2024-01-01', timestamptz(date 'infinity', timetz '01:00+02')

SELECT date '294276-12-31' + timetz '23:00-02'

SELECT t AT TIME ZONE 'UTC', t AT TIME ZONE 'Asia/Tokyo', t AT TIME ZONE 'PST', t AT TIME ZONE interval '-03:30', time '01:00' AT TIME ZONE 'UTC' FROM (VALUES (timetz '01:00+02'), ('24:00+00')) v (t)

SELECT timetz '01:00+02' AT TIME ZONE interval '1 day'

SELECT timetz '01:00+02' AT TIME ZONE 'Nowhere'

SELECT date_part(u, timetz '01:02:03.5-04:30'), pg_catalog.extract(u, timetz '01:02:03.5+04:30') FROM unnest('{epoch,hour,minute,second,milliseconds,microseconds,timezone,timezone_hour,timezone_minute}'::text[]) u

SELECT extract(day FROM timetz '01:00+02')

SELECT timetz_larger('01:00+02', '01:00+01'), timetz_smaller('01:00+02', NULL), (timetz '01:00+00', timetz '03:00+00') OVERLAPS ('04:00+02', '07:00+02')

SELECT to_json(timetz '01:00+02'), to_jsonb(ARRAY[timetz '01:00-02:30']), ROW(timetz '01:00+02')::text

# Keys. The same moment in two zones is two values.
CREATE TABLE openings (t timetz PRIMARY KEY, rounded timetz(0) DEFAULT '08:00:00.7')

CREATE INDEX ON openings (rounded DESC)

INSERT INTO openings VALUES ('12:00+00'), ('13:00+01'), ('11:00-01'), ('00:00+15'), ('24:00-15'), ('17:30')

INSERT INTO openings VALUES ('13:00+01')

CREATE VIEW late_openings AS SELECT t, timetz '01:00' FROM openings WHERE t > '17:00'

SET TimeZone = 'UTC'

SELECT * FROM late_openings ORDER BY t

DROP VIEW late_openings

INSERT INTO openings VALUES ('05:00')

SELECT * FROM openings ORDER BY t

SELECT t FROM openings WHERE t > '13:00+01' AND rounded = '08:00:01+05:30' ORDER BY t DESC

SELECT t FROM openings WHERE t = time '12:00'

SELECT rounded, min(t), max(t), count(DISTINCT t) FROM openings GROUP BY rounded

ALTER TABLE openings ALTER rounded TYPE timetz(3)

SELECT format_type(atttypid, atttypmod), attlen FROM pg_attribute WHERE attrelid = 'openings'::regclass AND attnum > 0 ORDER BY attnum

SELECT typname, typlen, typcategory, typarray, typinput::text, typmodout::text, typalign FROM pg_type WHERE oid IN ('timetz'::regtype, 'time with time zone[]'::regtype) ORDER BY oid

CREATE INDEX ON openings ((t::text))

SELECT current_time, current_time(2) LIMIT 0
