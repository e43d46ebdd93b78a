# Settings, hints and estimates, which change no result.
SET vacuum_cost_delay = '1500us'

SELECT current_setting('vacuum_cost_delay'), setting, unit, vartype FROM pg_settings WHERE name = 'vacuum_cost_delay'

SET vacuum_cost_delay = 20

SHOW vacuum_cost_delay

SET vacuum_cost_delay = '1s'

SET vacuum_cost_delay = '1kB'

RESET vacuum_cost_delay

CREATE TABLE tuned (k int PRIMARY KEY, t text COMPRESSION lz4, u text COMPRESSION default)

ALTER TABLE tuned ADD v bytea COMPRESSION pglz

SELECT attname, attcompression FROM pg_attribute WHERE attrelid = 'tuned'::regclass AND attnum > 0

ALTER TABLE tuned ADD w int COMPRESSION pglz

ALTER TABLE tuned ADD w text COMPRESSION zip

BEGIN

CREATE TABLE tuned_later (k int)

SELECT pg_relation_size('tuned_later'), pg_relation_size(1)

ROLLBACK
