-- From the first comment on, queries of pg_description read this view.
SELECT pg_advisory_xact_lock(2613, 2995);
CREATE OR REPLACE VIEW pg_large_objects.pg_description AS
    SELECT * FROM pg_catalog.pg_description
    UNION ALL SELECT oid, 2613::oid, 0, comment FROM pg_large_objects.comments;
GRANT SELECT ON pg_large_objects.pg_description TO PUBLIC;
