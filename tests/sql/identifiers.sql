# macaddr8
SELECT m, trunc(m), ~m, m & 'ff00ff00ff00ff00', m | '0000000000000001', macaddr8_set7bit(m) FROM unnest('{08:00:2b:01:02:03, 0800.2B01.0203.0405, " 08002b-0102030406 "}'::macaddr8[]) m ORDER BY m

SELECT '08002b010203'::macaddr::macaddr8, '08002b010203'::macaddr8::macaddr

SELECT '08002b0102030405'::macaddr8::macaddr

SELECT '08:00-2b:01:02:03'::macaddr8::macaddr

SELECT '08002b01020304'::macaddr8::macaddr

SELECT 'é'::macaddr8::macaddr

# tid, xid and xid8
CREATE TABLE identified (id int PRIMARY KEY, t tid, x xid, y xid8, s pg_snapshot)

INSERT INTO identified VALUES (1, '(0,1)', '1', '0x10', '10:20:10,14,14,15'), (2, '(-1,65535)', '-1', '-1', '5:5:'), (3, '(256, 0)', '1', '010', NULL)

SELECT *, t < '(1,1)', x = 1, x <> y::xid, y > '9' FROM identified ORDER BY t

SELECT min(t), max(t), min(y), max(y) FROM identified

SELECT x, count(*) FROM identified GROUP BY x ORDER BY 2

SELECT x FROM identified ORDER BY x

CREATE INDEX ON identified (x)

SELECT '(1,65536)'::tid

SELECT '(4294967296,1)'::tid

SELECT '(1)'::tid

# Snapshots
SELECT pg_snapshot_xmin(s), pg_snapshot_xmax(s), ARRAY(SELECT pg_snapshot_xip(s)), pg_visible_in_snapshot(y, s) FROM identified ORDER BY id

SELECT n, txid_visible_in_snapshot(n, s), txid_snapshot_xmin(s), txid_snapshot_xmax(s), txid_snapshot_xip(s) FROM generate_series(1, 6) n, (VALUES ('2:5:3'::txid_snapshot)) v (s) ORDER BY n

SELECT DISTINCT s FROM identified

SELECT '3:2:'::txid_snapshot

SELECT '0:2:'::txid_snapshot

SELECT '1:9:5,4'::txid_snapshot

SELECT '1:9:9'::txid_snapshot

SELECT '1:9'::txid_snapshot

# pg_lsn
SELECT '0/10'::pg_lsn + 1.5, 16 + '1/0'::pg_lsn, '1/0'::pg_lsn - 1, pg_lsn(18446744073709551615)

SELECT '0/0'::pg_lsn - 1

SELECT pg_lsn('NaN'::numeric)
