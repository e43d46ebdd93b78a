\set owner random(1, 1000)
BEGIN;
UPDATE wallets SET balance = balance - 1 WHERE owner = :owner AND kind = 1;
UPDATE wallets SET balance = balance + 1 WHERE owner = :owner AND kind = 2;
COMMIT;
