# uuid-ossp, the digests and random values of pgcrypto, and PostgreSQL's hashes of texts.

CREATE EXTENSION "uuid-ossp"

CREATE EXTENSION IF NOT EXISTS pgcrypto WITH SCHEMA public

CREATE EXTENSION pgcrypto

SELECT extname, extversion, extnamespace::regnamespace::text FROM pg_extension WHERE extname IN ('uuid-ossp', 'pgcrypto')

SELECT uuid_nil(), uuid_ns_dns(), uuid_ns_url(), uuid_ns_oid(), uuid_ns_x500()

SELECT uuid_generate_v3(uuid_ns_dns(), 'example.com'), public.uuid_generate_v5(uuid_ns_url(), 'größe'), uuid_generate_v5(NULL, '')

SELECT substr(uuid_generate_v1()::text, 15, 1), substr(uuid_generate_v1mc()::text, 15, 1), substr(uuid_generate_v4()::text, 15, 1), substr(public.gen_random_uuid()::text, 15, 1)

SELECT count(DISTINCT uuid_generate_v1()), count(DISTINCT uuid_generate_v4()), count(DISTINCT gen_random_bytes(16)) FROM generate_series(1, 300)

SELECT a, digest('abc', a), digest('\x00ff'::bytea, a), hmac('data', 'key', a), hmac('data'::bytea, repeat('k', 200)::bytea, a) FROM unnest(ARRAY['md5', 'sha1', 'sha224', 'SHA256', 'sha384', 'sha512']) a

SELECT digest('abc', 'absent')

SELECT length(gen_random_bytes(1024)), digest(NULL::text, 'md5')

SELECT length(gen_salt('bf'))

SELECT gen_random_bytes(0)

SELECT gen_random_bytes(1025)

CREATE TABLE tokens (id uuid PRIMARY KEY DEFAULT uuid_generate_v4(), body text, sum text GENERATED ALWAYS AS (encode(digest(body, 'sha1'), 'hex')) STORED)

INSERT INTO tokens (body) VALUES ('a'), ('b') RETURNING sum

DROP TABLE tokens

DROP EXTENSION "uuid-ossp"

DROP EXTENSION pgcrypto

SELECT k, hashtext(t), hashtextextended(t, 0), hashtextextended(t, -k * 5000000000) FROM generate_series(0, 26) k, left('größer than the quick brown fox', k) t

SELECT hashtext(NULL), hashtext('a'::varchar), pg_try_advisory_xact_lock(hashtext('job'))
