\set tenant random(1, 1000)
SELECT e.id, p.name FROM events e JOIN products p ON p.id = e.product
WHERE e.tenant = :tenant ORDER BY e.id DESC LIMIT 10;
