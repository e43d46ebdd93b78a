# The internal triggers that stand for the checks of keys.
CREATE TABLE shelf (id int PRIMARY KEY, code int CONSTRAINT one_code UNIQUE DEFERRABLE)

CREATE TABLE jar (id int PRIMARY KEY, shelf int REFERENCES shelf ON DELETE SET NULL INITIALLY DEFERRED, above int REFERENCES jar ON UPDATE RESTRICT)

ALTER TABLE jar DISABLE TRIGGER ALL

SELECT conname, tgrelid::regclass::text, tgfoid::regproc::text, tgtype, tgenabled, tgisinternal, tgconstrrelid::regclass::text, tgconstrindid::regclass::text, tgdeferrable, tginitdeferred FROM pg_trigger JOIN pg_constraint c ON c.oid = tgconstraint WHERE tgrelid IN ('shelf'::regclass, 'jar'::regclass)

SELECT regexp_replace(pg_get_triggerdef(oid, true), '\d+', ''), (SELECT count(*) FROM pg_trigger o WHERE o.oid = t.oid) FROM pg_trigger t WHERE tgrelid IN ('shelf'::regclass, 'jar'::regclass)

SELECT count(*) FROM information_schema.triggers WHERE event_object_table IN ('shelf', 'jar')

DROP TABLE jar, shelf
