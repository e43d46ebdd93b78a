-- find_by with a default scope: 1
SELECT "users".* FROM "users" WHERE "users"."deleted_at" IS NULL AND "users"."email" = 'user7@example.com' LIMIT 1;
-- uniqueness validation: 1
SELECT 1 AS one FROM "users" WHERE "users"."email" = 'user7@example.com' AND "users"."id" != 7 LIMIT 1;
-- case-insensitive validation: 1
SELECT 1 AS one FROM "users" WHERE LOWER("users"."name") = LOWER('Name 7') LIMIT 1;
-- first of an association: 6
SELECT "orders".* FROM "orders" WHERE "orders"."user_id" = 1999 ORDER BY "orders"."id" ASC LIMIT 1;
-- last of an association: 6
SELECT "orders".* FROM "orders" WHERE "orders"."user_id" = 2 ORDER BY "orders"."id" DESC LIMIT 1;
-- first of a common scope: 10
SELECT "orders".* FROM "orders" WHERE "orders"."state" = 'paid' ORDER BY "orders"."id" ASC LIMIT 10;
-- newest of a rare scope: 20
SELECT "orders".* FROM "orders" WHERE "orders"."state" = 'open' ORDER BY "orders"."created_at" DESC LIMIT 10;
-- find_each: 1000
SELECT "items".* FROM "items" WHERE "items"."order_id" > 2000
ORDER BY "items"."order_id" ASC, "items"."line" ASC LIMIT 1000;
-- find_in_batches of 2000: 2000
SELECT "items".* FROM "items" WHERE "items"."order_id" > 100
ORDER BY "items"."order_id" ASC, "items"."line" ASC LIMIT 2000;
-- in_batches with a range: 100
UPDATE "orders" SET "total" = 0 WHERE "orders"."id" > 3000 AND "orders"."id" <= 3100;
-- polymorphic association: 3
SELECT "comments".* FROM "comments" WHERE "comments"."owner_id" = 77 AND "comments"."owner_type" = 'Order';
-- preload of a polymorphic association: 9
SELECT "comments".* FROM "comments" WHERE "comments"."owner_type" = 'Order' AND "comments"."owner_id" IN (1, 300, 600);
-- has_many through: 30
SELECT "products".* FROM "products" INNER JOIN "items" ON "products"."id" = "items"."product_id"
INNER JOIN "orders" ON "items"."order_id" = "orders"."id" WHERE "orders"."user_id" = 77;
-- ids for eager_load: 70
SELECT DISTINCT "users"."id" FROM "users" LEFT OUTER JOIN "orders" ON "orders"."user_id" = "users"."id"
ORDER BY "users"."id" ASC LIMIT 10;
-- eager_load: 21
SELECT "users"."id" AS t0_r0, "orders"."id" AS t1_r0 FROM "users"
LEFT OUTER JOIN "orders" ON "orders"."user_id" = "users"."id" WHERE "users"."id" IN (1, 900, 1800);
-- where.missing: 20
SELECT "users"."id" FROM "users" LEFT OUTER JOIN "comments"
ON "comments"."owner_type" = 'User' AND "comments"."owner_id" = "users"."id"
WHERE "users"."team_id" = 90 AND "comments"."id" IS NULL;
-- only_deleted: 5
SELECT "users"."id" FROM "users" WHERE "users"."deleted_at" IS NOT NULL;
-- or of ranges: 20
SELECT "orders"."id" FROM "orders" WHERE ("orders"."id" BETWEEN 1 AND 10 OR "orders"."id" >= 11991);
-- where with nil in a list: 5
SELECT "orders"."id" FROM "orders" WHERE ("orders"."user_id" = 77 OR "orders"."user_id" IS NULL);
-- maximum of an association: 1
SELECT MAX("orders"."created_at") FROM "orders" WHERE "orders"."user_id" = 77;
-- cache_version: 6
SELECT COUNT(*) AS "size", MAX("orders"."created_at") AS timestamp FROM "orders" WHERE "orders"."user_id" = 77;
-- count with a limit: 25
SELECT COUNT(*) FROM (SELECT 1 AS one FROM "orders" LIMIT 25) subquery_for_count;
-- group count of some parents: 18
SELECT COUNT(*) AS "count_all", "orders"."user_id" FROM "orders"
WHERE "orders"."user_id" IN (3, 700, 1200) GROUP BY "orders"."user_id";
-- mixed order: 10
SELECT "products".* FROM "products" ORDER BY "products"."price" DESC, "products"."id" ASC LIMIT 10;
-- reverse_order: 10
SELECT "products".* FROM "products" ORDER BY "products"."price" ASC, "products"."id" DESC LIMIT 10;
-- delete_all with a limit: 20
DELETE FROM "orders" WHERE ("orders"."id") IN (
    SELECT "orders"."id" FROM "orders" ORDER BY "orders"."created_at" ASC LIMIT 10
);
-- counter cache: 1
UPDATE "orders" SET "total" = COALESCE("total", 0) + 1 WHERE "orders"."id" = 77;
