-- The lower tenant is locked first, so no transfers deadlock.
\set tenant random(1, 500)
\set other random(501, 1000)
\set id random(1, 20)
BEGIN;
UPDATE accounts SET balance = balance - 1 WHERE tenant = :tenant AND id = :id;
UPDATE accounts SET balance = balance + 1 WHERE tenant = :other AND id = :id;
COMMIT;
