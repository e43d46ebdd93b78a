\set tenant random(1, 1000)
\set id random(1, 20)
SELECT balance FROM accounts WHERE email = :tenant::text || '@' || :id::text;
