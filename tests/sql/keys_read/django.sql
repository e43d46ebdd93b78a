-- get by primary key: 1
SELECT "users"."id", "users"."email" FROM "users" WHERE "users"."id" = 77 LIMIT 21;
-- get by a unique column: 1
SELECT "users"."id" FROM "users" WHERE "users"."email" = 'user77@example.com' LIMIT 21;
-- first: 1
SELECT "orders"."id", "orders"."total" FROM "orders" ORDER BY "orders"."id" ASC LIMIT 1;
-- last: 1
SELECT "orders"."id", "orders"."total" FROM "orders" ORDER BY "orders"."id" DESC LIMIT 1;
-- latest: 1
SELECT "orders"."id" FROM "orders" ORDER BY "orders"."created_at" DESC LIMIT 1;
-- exists: 1
SELECT 1 AS "a" FROM "orders" WHERE "orders"."state" = 'paid' LIMIT 1;
-- count of a relation: 6
SELECT COUNT(*) AS "__count" FROM "orders" WHERE "orders"."user_id" = 77;
-- filter by a common and a rare value: 6
SELECT "orders"."id" FROM "orders" WHERE ("orders"."state" = 'paid' AND "orders"."user_id" = 77);
-- filter by a flag and a foreign key: 10
SELECT "users"."id" FROM "users" WHERE ("users"."is_active" AND "users"."team_id" = 7);
-- in_bulk: 4
SELECT "users"."id", "users"."name" FROM "users" WHERE "users"."id" IN (3, 700, 1200, 1999);
-- prefetch_related: 24
SELECT "orders"."id" FROM "orders" WHERE "orders"."user_id" IN (3, 700, 1200, 1999);
-- select_related in the admin's list: 200
SELECT "orders"."id", "users"."email" FROM "orders"
INNER JOIN "users" ON ("orders"."user_id" = "users"."id") ORDER BY "orders"."id" DESC LIMIT 100;
-- select_related of a nullable key: 40
SELECT "orders"."id", "products"."sku" FROM "orders"
LEFT OUTER JOIN "products" ON ("orders"."coupon_id" = "products"."id")
ORDER BY "orders"."created_at" DESC LIMIT 20;
-- select_related over two levels: 60
SELECT "items"."order_id", "items"."line", "users"."email" FROM "items"
INNER JOIN "orders" ON ("items"."order_id" = "orders"."id")
INNER JOIN "users" ON ("orders"."user_id" = "users"."id")
ORDER BY "items"."order_id" DESC, "items"."line" DESC LIMIT 20;
-- third page: 120
SELECT "orders"."id", "users"."email" FROM "orders"
INNER JOIN "users" ON ("orders"."user_id" = "users"."id")
ORDER BY "orders"."created_at" DESC, "orders"."id" DESC LIMIT 20 OFFSET 40;
-- filter across a relation: 7
SELECT "orders"."id" FROM "orders" INNER JOIN "users" ON ("orders"."user_id" = "users"."id")
WHERE "users"."email" = 'user77@example.com';
-- many-to-many: 4
SELECT "products"."sku" FROM "products"
INNER JOIN "items" ON ("products"."id" = "items"."product_id") WHERE "items"."order_id" = 77;
-- reverse filter with distinct: 36
SELECT DISTINCT "users"."id" FROM "users"
INNER JOIN "orders" ON ("users"."id" = "orders"."user_id")
INNER JOIN "items" ON ("orders"."id" = "items"."order_id") WHERE "items"."product_id" = 77;
-- Q objects with OR: 11
SELECT "orders"."id" FROM "orders" WHERE ("orders"."user_id" = 77 OR "orders"."coupon_id" = 9);
-- login by id or email: 2
SELECT "users"."id" FROM "users" WHERE ("users"."id" = 5 OR "users"."email" = 'user9@example.com');
-- aggregate Max: 1
SELECT MAX("orders"."id") AS "id__max" FROM "orders";
-- date_hierarchy: 2
SELECT MIN("orders"."created_at") AS "first", MAX("orders"."created_at") AS "last" FROM "orders";
-- range lookup: 31
SELECT "orders"."id" FROM "orders" WHERE "orders"."created_at"
BETWEEN '2025-01-03 00:00+00'::timestamptz AND '2025-01-03 00:30+00'::timestamptz;
-- annotate with Subquery: 20
SELECT "users"."id", (
    SELECT U0."total" FROM "orders" U0 WHERE U0."user_id" = ("users"."id")
    ORDER BY U0."created_at" DESC LIMIT 1
) AS "last_total" FROM "users" WHERE "users"."team_id" = 7;
-- filter with Exists: 20
SELECT "users"."id" FROM "users" WHERE ("users"."team_id" = 7 AND EXISTS(
    SELECT 1 AS "a" FROM "orders" U0 WHERE U0."user_id" = ("users"."id") LIMIT 1
));
-- exclude across a relation: 70
SELECT "users"."id" FROM "users" WHERE ("users"."team_id" = 7 AND NOT (EXISTS(
    SELECT 1 AS "a" FROM "orders" U1 WHERE (U1."total" > 990 AND U1."user_id" = ("users"."id")) LIMIT 1
)));
-- filter by a queryset: 70
SELECT "orders"."id" FROM "orders"
WHERE "orders"."user_id" IN (SELECT U0."id" FROM "users" U0 WHERE U0."team_id" = 7);
-- a page with Count: 140
SELECT "users"."id", COUNT("orders"."id") AS "n" FROM "users"
LEFT OUTER JOIN "orders" ON ("users"."id" = "orders"."user_id")
GROUP BY "users"."id" ORDER BY "users"."id" ASC LIMIT 20;
-- sliced prefetch: 18
SELECT * FROM (
    SELECT "orders"."id" AS "col1", ROW_NUMBER() OVER (
        PARTITION BY "orders"."user_id" ORDER BY "orders"."created_at" DESC
    ) AS "qual0" FROM "orders" WHERE "orders"."user_id" IN (3, 700, 1200)
) "qualify" WHERE "qual0" <= 2;
-- get_next_by: 2
SELECT "orders"."id" FROM "orders" WHERE ("orders"."created_at" > '2025-01-05 00:00+00'::timestamptz
    OR ("orders"."created_at" = '2025-01-05 00:00+00'::timestamptz AND "orders"."id" > 5760))
ORDER BY "orders"."created_at" ASC, "orders"."id" ASC LIMIT 1;
-- select_for_update: 1
SELECT "orders"."total" FROM "orders" WHERE "orders"."id" = 77 LIMIT 21 FOR UPDATE;
-- update with F: 6
UPDATE "orders" SET "total" = ("orders"."total" + 1) WHERE "orders"."user_id" = 77;
-- bulk_update: 3
UPDATE "users" SET "name" = (CASE WHEN ("users"."id" = 1) THEN 'a' WHEN ("users"."id" = 900) THEN 'b'
    ELSE NULL END)::text WHERE "users"."id" IN (1, 900, 1800);
-- update across a relation: 13
UPDATE "orders" SET "state" = 'void' WHERE "orders"."id" IN (
    SELECT U0."id" FROM "orders" U0 INNER JOIN "users" U1 ON (U0."user_id" = U1."id")
    WHERE U1."email" = 'user77@example.com'
);
-- cascade of delete: 6
DELETE FROM "items" WHERE "items"."order_id" IN (5, 6000, 11000);
-- composite primary keys in a list: 3
SELECT "items"."quantity" FROM "items"
WHERE ("items"."order_id", "items"."line") IN ((5, 1), (6000, 2), (11000, 1));
