SELECT pg_advisory_xact_lock(2613, 2995);
CREATE SCHEMA IF NOT EXISTS pg_large_objects;
CREATE TABLE IF NOT EXISTS pg_large_objects.objects (
    oid oid PRIMARY KEY, owner oid NOT NULL, size bigint NOT NULL, version uuid NOT NULL,
    grantees oid[], rights integer[]);
CREATE TABLE IF NOT EXISTS pg_large_objects.comments (oid oid PRIMARY KEY, comment text NOT NULL);
CREATE TABLE IF NOT EXISTS pg_large_objects.pg_largeobject (
    loid oid, pageno integer, data bytea NOT NULL, PRIMARY KEY (loid, pageno));
CREATE OR REPLACE VIEW pg_large_objects.pg_largeobject_metadata AS
    SELECT oid, owner AS lomowner, CASE WHEN grantees IS NOT NULL THEN ARRAY(
        SELECT concat(nullif(grantees[n], 0::oid)::regrole, '=',
            CASE rights[n] WHEN 2 THEN 'r' WHEN 4 THEN 'w' ELSE 'rw' END, '/', owner::regrole)
        FROM generate_subscripts(grantees, 1) n ORDER BY n) END AS lomacl
    FROM pg_large_objects.objects;
GRANT USAGE ON SCHEMA pg_large_objects TO PUBLIC;
GRANT SELECT ON pg_large_objects.pg_largeobject_metadata TO PUBLIC;
