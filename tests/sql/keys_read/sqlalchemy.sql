-- lazy load: 2
SELECT items.line AS items_line FROM items WHERE 77::INTEGER = items.order_id;
-- get by a composite key: 1
SELECT items.quantity FROM items WHERE items.order_id = 77::BIGINT AND items.line = 2::INTEGER;
-- selectinload: 6
SELECT items.order_id AS items_order_id, items.line AS items_line FROM items
WHERE items.order_id IN (5::BIGINT, 6000::BIGINT, 11000::BIGINT);
-- any_ over an array: 3
SELECT orders.total FROM orders WHERE orders.id = ANY ('{5,6000,11000}'::BIGINT[]);
-- tuple_ in_: 6
SELECT comments.id FROM comments
WHERE (comments.owner_type, comments.owner_id) IN (('Order', 5), ('User', 600));
-- or_ of composite keys: 2
SELECT items.quantity FROM items
WHERE items.order_id = 5 AND items.line = 1 OR items.order_id = 11000 AND items.line = 2;
-- joinedload of a collection with a limit: 70
SELECT anon_1.users_id, orders_1.id FROM (
    SELECT users.id AS users_id FROM users ORDER BY users.id LIMIT 10
) AS anon_1 LEFT OUTER JOIN orders AS orders_1 ON anon_1.users_id = orders_1.user_id
ORDER BY anon_1.users_id, orders_1.id;
-- joinedload of a parent: 20
SELECT orders.id, users_1.email FROM orders
LEFT OUTER JOIN users AS users_1 ON users_1.id = orders.user_id ORDER BY orders.id DESC LIMIT 10;
-- joinedload through an association: 5
SELECT orders.id, products_1.sku FROM orders LEFT OUTER JOIN (
    items AS items_1 JOIN products AS products_1 ON products_1.id = items_1.product_id
) ON orders.id = items_1.order_id WHERE orders.id = 77;
-- subqueryload: 70
SELECT orders.id, anon_1.users_id FROM (
    SELECT users.id AS users_id FROM users WHERE users.team_id = 7
) AS anon_1 JOIN orders ON anon_1.users_id = orders.user_id;
-- count of a query: 6
SELECT count(*) AS count_1 FROM (SELECT orders.id AS orders_id FROM orders WHERE orders.user_id = 77) AS anon_1;
-- exists: 1
SELECT EXISTS (SELECT 1 FROM orders WHERE orders.state = 'paid') AS anon_1;
-- has: 7
SELECT orders.id FROM orders WHERE EXISTS (
    SELECT 1 FROM users WHERE users.id = orders.user_id AND users.email = 'user77@example.com'
);
-- any: 24
SELECT orders.id FROM orders WHERE EXISTS (
    SELECT 1 FROM items WHERE orders.id = items.order_id AND items.product_id = 77
);
-- column_property: 70
SELECT users.id, (SELECT count(orders.id) FROM orders WHERE orders.user_id = users.id) AS anon_1
FROM users ORDER BY users.id DESC LIMIT 10;
-- scalar subquery as a key: 2
SELECT orders.total FROM orders WHERE orders.id = (SELECT max(orders.id) AS max_1 FROM orders);
-- scalar subquery as a bound: 11
SELECT orders.id FROM orders WHERE orders.id > (SELECT max(orders.id) - 10 FROM orders);
-- next number of a parent: 1
SELECT coalesce(max(items.line), 0) + 1 AS anon_1 FROM items WHERE items.order_id = 77;
-- keyset page: 20
SELECT items.order_id, items.line FROM items WHERE (items.order_id, items.line) > (6000, 1)
ORDER BY items.order_id, items.line LIMIT 20;
-- keyset page backward: 20
SELECT orders.id FROM orders WHERE (orders.created_at, orders.id) < ('2025-01-05 00:00+00', 5760)
ORDER BY orders.created_at DESC, orders.id DESC LIMIT 20;
-- join with a grouped subquery: 7
SELECT users.email, anon_1.n FROM users JOIN (
    SELECT orders.user_id AS user_id, count(*) AS n FROM orders GROUP BY orders.user_id
) AS anon_1 ON anon_1.user_id = users.id WHERE users.id = 77;
-- filter on a grouping view: 12
SELECT spending.n FROM spending WHERE spending.user_id IN (77, 1500);
-- filter on a window's partition: 6
SELECT anon_1.id FROM (
    SELECT orders.id AS id, orders.user_id AS user_id,
        rank() OVER (PARTITION BY orders.user_id ORDER BY orders.total) AS place FROM orders
) AS anon_1 WHERE anon_1.user_id = 77 AND anon_1.place = 1;
-- polymorphic union: 2
SELECT pjoin.id, pjoin.type FROM (
    SELECT orders.id AS id, 'order' AS type FROM orders
    UNION ALL SELECT comments.id AS id, 'comment' AS type FROM comments
) AS pjoin WHERE pjoin.id = 77;
-- first rows of a union: 20
SELECT anon_1.at FROM (
    SELECT orders.created_at AS at FROM orders UNION ALL SELECT users.joined_at AS at FROM users
) AS anon_1 ORDER BY anon_1.at DESC LIMIT 10;
-- cte: 18
WITH recent AS (SELECT orders.id AS id FROM orders WHERE orders.user_id = 77)
SELECT sum(items.quantity) AS sum_1 FROM items JOIN recent ON recent.id = items.order_id;
-- lateral: 30
SELECT users.id, anon_1.id FROM users JOIN LATERAL (
    SELECT orders.id AS id FROM orders WHERE orders.user_id = users.id
    ORDER BY orders.created_at DESC LIMIT 2
) AS anon_1 ON true WHERE users.team_id = 7;
-- distinct on: 18
SELECT DISTINCT ON (orders.user_id) orders.id FROM orders WHERE orders.user_id IN (3, 700, 1200)
ORDER BY orders.user_id, orders.created_at DESC;
-- func.lower: 1
SELECT users.id FROM users WHERE lower(users.name) = lower('NAME 77');
-- update from values: 2
UPDATE orders SET total = v.total FROM (VALUES (5, 1), (11000, 2)) AS v (id, total)
WHERE orders.id = v.id;
-- delete using: 18
DELETE FROM items USING orders WHERE items.order_id = orders.id AND orders.user_id = 77;
-- key with a default: 1
SELECT orders.total FROM orders WHERE orders.id = coalesce(NULL::BIGINT, 77::BIGINT);
