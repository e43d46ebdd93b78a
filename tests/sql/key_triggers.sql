# The internal triggers that stand for the checks of keys.
CREATE TABLE shelf (id int PRIMARY KEY, code int CONSTRAINT one_code UNIQUE DEFERRABLE)

CREATE TABLE jar (id int PRIMARY KEY, shelf int REFERENCES shelf ON DELETE SET NULL INITIALLY DEFERRED, above int REFERENCES jar ON UPDATE RESTRICT)

ALTER TABLE jar DISABLE TRIGGER ALL

SELECT conname, tgrelid::regclass::text, tgfoid::regproc::text, tgtype, tgenabled, tgisinternal, tgconstrrelid::regclass::text, tgconstrindid::regclass::text, tgdeferrable, tginitdeferred FROM pg_trigger JOIN pg_constraint c ON c.oid = tgconstraint WHERE tgrelid IN ('shelf'::regclass, 'jar'::regclass)

SELECT regexp_replace(pg_get_triggerdef(oid, true), '\d+', ''), (SELECT count(*) FROM pg_trigger o WHERE o.oid = t.oid) FROM pg_trigger t WHERE tgrelid IN ('shelf'::regclass, 'jar'::regclass)

SELECT count(*) FROM information_schema.triggers WHERE event_object_table IN ('shelf', 'jar')

DROP TABLE jar, shelf

# The triggers and key constraints of partitions.
CREATE TABLE aisle (id int PRIMARY KEY) PARTITION BY RANGE (id)

CREATE TABLE aisle_low PARTITION OF aisle FOR VALUES FROM (0) TO (10) PARTITION BY RANGE (id)

CREATE TABLE aisle_lowest PARTITION OF aisle_low DEFAULT

CREATE TABLE tin (id int PRIMARY KEY, aisle int REFERENCES aisle, UNIQUE (id, aisle) DEFERRABLE) PARTITION BY RANGE (id)

CREATE TABLE tin_low PARTITION OF tin FOR VALUES FROM (0) TO (10)

CREATE TABLE tin_rest (id int PRIMARY KEY, aisle int)

ALTER TABLE tin ATTACH PARTITION tin_rest DEFAULT

SELECT t.tgrelid::regclass::text, t.tgfoid::regproc::text, t.tgparentid <> 0, p.tgrelid::regclass::text, p.tgfoid::regproc::text FROM pg_trigger t LEFT JOIN pg_trigger p ON p.oid = t.tgparentid WHERE t.tgrelid::regclass::text ~ '^(aisle|tin)'

ALTER TABLE tin DETACH PARTITION tin_low

SELECT conname, conislocal, connoinherit FROM pg_constraint WHERE conrelid::regclass::text ~ '^(aisle|tin)' AND contype IN ('p', 'u')

DROP TABLE tin, tin_low, aisle
