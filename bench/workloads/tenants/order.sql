\set tenant random(1, 1000)
\set id random(1, 20)
\set first random(1, 100)
\set second random(1, 100)
BEGIN;
UPDATE counters SET last_order = last_order + 1 WHERE tenant = :tenant RETURNING last_order \gset
SELECT balance FROM accounts WHERE tenant = :tenant AND id = :id;
SELECT sum(price) AS price FROM products WHERE id IN (:first, :second) \gset
INSERT INTO orders VALUES (:tenant, :last_order, :id);
INSERT INTO lines VALUES (:tenant, :last_order, 1, :first);
INSERT INTO lines VALUES (:tenant, :last_order, 2, :second);
UPDATE accounts SET balance = balance - :price WHERE tenant = :tenant AND id = :id;
COMMIT;
