-- A shop with a job queue. Each user has 6 orders, and each order 2 items.
CREATE TABLE users (
    id bigint PRIMARY KEY, email varchar(254) NOT NULL UNIQUE, name text, team_id int,
    is_active boolean NOT NULL, joined_at timestamptz NOT NULL, deleted_at timestamptz
);
CREATE TABLE products (id int PRIMARY KEY, sku text UNIQUE, price numeric(9, 2), shelf int);
CREATE TABLE orders (
    id bigint PRIMARY KEY, user_id bigint NOT NULL, state varchar(20) NOT NULL, total int,
    coupon_id int, created_at timestamptz NOT NULL
);
CREATE TABLE items (
    order_id bigint, line int, product_id int NOT NULL, quantity int, PRIMARY KEY (order_id, line)
);
CREATE TABLE comments (id bigint PRIMARY KEY, owner_type text, owner_id bigint, body text);
CREATE TABLE jobs (
    id bigint PRIMARY KEY, queue text NOT NULL, state text NOT NULL, priority int NOT NULL,
    run_at timestamptz NOT NULL, locked_by text, unique_key text
);
CREATE TABLE outbox (id bigint PRIMARY KEY, topic text);

INSERT INTO users
    SELECT n, 'user' || n || '@example.com', 'Name ' || n, n / 10, n % 20 > 0,
        timestamptz '2024-01-01 00:00+00' + n * interval '1 hour',
        CASE WHEN n % 400 = 0 THEN timestamptz '2025-01-01 00:00+00' END
    FROM generate_series(1, 2000) n;
INSERT INTO products SELECT n, 'SKU-' || n, n % 500 + 0.99, n / 8 FROM generate_series(1, 2000) n;
INSERT INTO orders
    SELECT n, n % 2000 + 1, CASE WHEN n % 600 = 0 THEN 'open' ELSE 'paid' END, n * 7 % 1000,
        CASE WHEN n % 10 = 0 THEN n / 50 END, timestamptz '2025-01-01 00:00+00' + n * interval '1 min'
    FROM generate_series(1, 12000) n;
INSERT INTO items SELECT n / 2, n % 2 + 1, n % 2000 + 1, n % 5 FROM generate_series(2, 24001) n;
INSERT INTO comments
    SELECT n, (ARRAY['Order', 'User'])[n % 2 + 1], n / 6, 'text' FROM generate_series(1, 4000) n;
INSERT INTO jobs
    SELECT n, (ARRAY['mail', 'default', 'reports'])[n % 3 + 1],
        CASE WHEN n <= 4000 THEN 'done' WHEN n % 400 = 0 THEN 'running' ELSE 'ready' END, n % 4,
        timestamptz '2025-01-01 00:00+00' + n * interval '1 s',
        CASE WHEN n > 4000 AND n % 400 = 0 THEN 'worker' || n % 3 END, 'key' || n
    FROM generate_series(1, 8000) n;
INSERT INTO outbox SELECT n, 'mail' FROM generate_series(1, 6000) n;

CREATE INDEX ON users (team_id);
CREATE INDEX ON users (joined_at);
CREATE INDEX ON users (is_active);
CREATE INDEX ON users (lower(name));
CREATE INDEX ON users (deleted_at) WHERE deleted_at IS NOT NULL;
CREATE INDEX ON products (price DESC, id);
CREATE INDEX ON products (shelf);
CREATE INDEX ON orders (state);
CREATE INDEX ON orders (user_id, created_at DESC);
CREATE INDEX ON orders (created_at);
CREATE INDEX ON orders (coupon_id);
CREATE INDEX ON items (product_id);
CREATE INDEX ON comments (owner_type, owner_id);
CREATE INDEX ON jobs (state, queue, priority, run_at, id);
CREATE INDEX ON jobs (priority DESC, run_at) WHERE state = 'ready';
CREATE INDEX ON jobs (locked_by) WHERE locked_by IS NOT NULL;
CREATE INDEX ON jobs (unique_key) WHERE state <> 'done';
CREATE VIEW spending AS SELECT user_id, count(*) AS n, sum(total) FROM orders GROUP BY user_id;
