\set tenant random(1, 1000)
\set product random(1, 100)
INSERT INTO events (tenant, product) VALUES (:tenant, :product);
