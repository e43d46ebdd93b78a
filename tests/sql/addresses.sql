# inet, cidr and macaddr.

CREATE TABLE hosts (a inet PRIMARY KEY, n cidr, m macaddr)

INSERT INTO hosts (a) SELECT unnest('{10.1.2.3,10.1.2.3/8,10.0.0.0/8,10.1/16,9.255.255.255,0.0.0.0/0,255.255.255.255,192.168.001.5/31,::,::1,::1.2.3.4,::ffff:1.2.3.4/120,2001:DB8:0:0:1::1/64,2001:db8::/32,1:0:2::/48,ffff::/1}'::inet[])

UPDATE hosts SET n = a

SELECT a, n, a::text, n::text, a::char(9), n::varchar, n::inet, host(a), abbrev(a), abbrev(n), masklen(a), family(n) FROM hosts ORDER BY a

SELECT a, network(a), broadcast(a), netmask(a), hostmask(a), ~ a, set_masklen(a, 7), set_masklen(n, 7), set_masklen(a, -1) FROM hosts

SELECT x.a, y.a, x.a < y.a, x.a = y.n, x.a << y.a, x.a <<= y.n, x.a >> y.a, x.n >>= y.a, x.a && y.a, inet_same_family(x.a, y.a) FROM hosts x, hosts y

SELECT x.a, y.a, x.a & y.a, x.a | y.a, x.a - y.a, inet_merge(x.a, y.a) FROM hosts x, hosts y WHERE family(x.a) = 4 AND family(y.a) = 4

SELECT min(a), max(n), count(DISTINCT n), array_agg(n ORDER BY a)::inet[], to_jsonb(min(a)) FROM hosts

SELECT x.a, y.a FROM hosts x JOIN hosts y ON x.a = y.n

SELECT '1.2.3.4/8'::inet + 256, 1 + '::ffff'::inet, '1.0.0.0'::inet - 1, '::2'::inet - '::5'::inet

SELECT '255.255.255.255'::inet + 1

SELECT 'f::'::inet - '::'::inet

SELECT '::'::inet & '1.2.3.4'

SELECT inet_merge('::', '1.2.3.4')

SELECT set_masklen('1.2.3.4'::inet, 33)

SELECT t::cidr FROM unnest('{10,10.1,128,192.5,224,224.1,240,10.1.2.3,10/8,10/16,0x0a01}'::text[]) t

SELECT ''::inet

SELECT '1.2.3'::inet

SELECT '1.2.3.256'::inet

SELECT '1.2.3.4/33'::inet

SELECT '1/16'::inet

SELECT '1.2.3.4.5'::inet

SELECT ' 1.2.3.4'::inet

SELECT '::g'::inet

SELECT '::/129'::inet

SELECT '1::2::3'::inet

SELECT '10.1.2.3/8'::cidr

CREATE INDEX ON hosts USING gist (n inet_ops)

CREATE INDEX ON hosts USING gist (a)

CREATE INDEX ON hosts (m)

SELECT indexdef FROM pg_indexes WHERE tablename = 'hosts' ORDER BY 1

SELECT x.a, array(SELECT a FROM hosts WHERE n << x.a ORDER BY a), array(SELECT a FROM hosts WHERE n >>= x.a ORDER BY a), array(SELECT a FROM hosts WHERE x.a && n ORDER BY a), array(SELECT a FROM hosts WHERE n = x.n ORDER BY a) FROM hosts x ORDER BY 1

SELECT t::macaddr, trunc(t::macaddr), ~ t::macaddr, t::macaddr & 'ff:0:0:0:0:f', t::macaddr | '1:0:0:0:0:0', t::macaddr < '08:00:2b:01:02:04' FROM unnest('{08:00:2B:01:02:03,8-0-2b-1-2-4,08002b:010203,08002b-010203,0800.2b01.0203,0800-2b01-0203,08002b010203}'::text[]) t

SELECT ''::macaddr

SELECT '08:00:2b:01:02'::macaddr

SELECT '08:00:2b:01:02:100'::macaddr

SELECT '0800:2b01:0203'::macaddr

UPDATE hosts SET m = '08:00:2b:01:02:03' WHERE a = '::1'

SELECT a FROM hosts WHERE m = '08002b010203'
