INSERT INTO products SELECT id, 'product ' || id, id FROM generate_series(1, 100) id;
INSERT INTO counters SELECT tenant, 0 FROM generate_series(1, 1000) tenant;
INSERT INTO accounts
SELECT tenant, id, 0, tenant || '@' || id FROM counters, generate_series(1, 20) id;
INSERT INTO events (tenant, product) SELECT tenant, 1 + (tenant * id) % 100 FROM accounts;
