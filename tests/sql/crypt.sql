# Password hashes of pgcrypto.

CREATE EXTENSION pgcrypto

SELECT crypt(p, '$2a$04$abcdefghijklmnopqrstuu') FROM unnest(ARRAY['', 'secret', 'pässword', repeat('x', 72), repeat('x', 99), NULL]) p

SELECT crypt('a', '$2a$04$abcdefghijklmnopqrstuv')

WITH made AS MATERIALIZED (SELECT crypt('right', gen_salt('bf', 4)) AS hash) SELECT crypt('right', hash) = hash, crypt('wrong', hash) = hash FROM made

SELECT left(gen_salt('bf'), 7), count(DISTINCT gen_salt('bf')) FROM generate_series(1, 5)

SELECT gen_salt('bf', 3)

SELECT gen_salt('other')

SELECT crypt('a', '$2a$04$short')

DROP EXTENSION pgcrypto
