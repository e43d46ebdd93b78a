\set tenant random(1, 1000)
\set id random(1, 20)
UPDATE accounts SET balance = balance + 1 WHERE tenant = :tenant AND id = :id;
