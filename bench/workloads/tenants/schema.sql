-- A shop with 1,000 tenants, each with 20 accounts, and 100 products that they share.
CREATE TABLE products (id int PRIMARY KEY, name text NOT NULL, price int NOT NULL);
CREATE TABLE accounts (
    tenant int, id int, balance bigint NOT NULL, email text NOT NULL, PRIMARY KEY (tenant, id)
);
CREATE INDEX ON accounts (email);
CREATE TABLE events (tenant int, id bigserial, product int NOT NULL, PRIMARY KEY (tenant, id));
CREATE TABLE counters (tenant int PRIMARY KEY, last_order int NOT NULL);
CREATE TABLE orders (tenant int, id int, account int NOT NULL, PRIMARY KEY (tenant, id));
CREATE TABLE lines (
    tenant int, order_id int, number int, product int NOT NULL REFERENCES products,
    PRIMARY KEY (tenant, order_id, number), FOREIGN KEY (tenant, order_id) REFERENCES orders
);
