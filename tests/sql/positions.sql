# Places in a log: the type `pg_lsn`, and what monitors ask with it.

SELECT '16/b374d848'::pg_lsn, '0/0'::pg_lsn, 'FFFFFFFF/FFFFFFFF'::pg_lsn, ARRAY['0/1'::pg_lsn, NULL]

SELECT '1/0'::pg_lsn - '0/FF', pg_wal_lsn_diff('0/0', 'FFFFFFFF/FFFFFFFF'), '1/0'::pg_lsn > '0/FF', '0/A'::pg_lsn::text

SELECT x, pg_size_pretty(x) FROM (VALUES (0.0), (-10239.99), (10240.5), (-10240), (10485247.9), (10485248), (1e3), (1e30), (-1e37)) v (x)

SELECT pg_size_pretty(1)

SELECT '1'::pg_lsn

SELECT '+1/0'::pg_lsn

SELECT '123456789/0'::pg_lsn

CREATE TABLE positions (at pg_lsn PRIMARY KEY, other pg_lsn)

INSERT INTO positions VALUES ('80000000/0', '0/1'), ('0/10', NULL), ('0/9', '0/1'), ('FFFFFFFF/0', '2/2')

SELECT *, to_json(at) FROM positions WHERE at > '0/9' ORDER BY at

SELECT other, count(*) FROM positions GROUP BY other ORDER BY 1

SELECT min(at), max(at), max(other), pg_size_pretty(max(at) - min(at)) FROM positions

ANALYZE positions

DROP TABLE positions

SELECT pg_current_wal_lsn() > '0/0', pg_typeof(pg_last_wal_replay_lsn()), pg_typeof(pg_is_in_recovery())

SELECT datname, numbackends > 0 FROM pg_stat_database WHERE datname = current_database()
