// The schema of `drizzle_model.js`, in the version that STEP names.
const { sql } = require("drizzle-orm");
const pg = require("drizzle-orm/pg-core");

const step = Number(process.env.STEP);
const key = step > 1 ? (name) => pg.bigint(name, { mode: "number" }) : pg.integer;

const mood = pg.pgEnum("mood", ["calm", "busy", ...(step > 1 ? ["away"] : [])]);
const authors = pg.pgTable("authors", {
  id: key("id").primaryKey().generatedByDefaultAsIdentity({ maxValue: 1000000 }),
  name: pg.varchar("name", { length: step > 1 ? 80 : 40 }).notNull().unique(),
  mood: mood("mood").default("calm"),
  created: pg.timestamp("created", { withTimezone: true }).defaultNow(),
  ...(step > 2 && { email: pg.text("email") }),
});
const books = pg.pgTable(
  "books",
  {
    id: pg.serial("id").primaryKey(),
    author: key("author").references(() => authors.id, { onDelete: step > 1 ? "cascade" : "restrict" }),
    title: step > 1 ? pg.text("title").notNull() : pg.text("title"),
    facts: pg.jsonb("facts").default({}),
    ...(step > 1 && { pages: pg.integer("pages").default(100) }),
  },
  (table) => [
    pg.index("books_by_title").on(table.title),
    ...(step > 1 ? [pg.check("has_pages", sql`pages > 0`)] : []),
  ],
);
const place = { room: pg.text("room").notNull(), book: pg.integer("book").notNull() };
const shelves = pg.pgTable("shelves", place, (table) => [
  pg.primaryKey({ name: "shelves_key", columns: [table.room, table.book] }),
]);
const titles = pg.pgView("shelved", { room: pg.text("room") }).as(sql`SELECT room FROM shelves`);

module.exports = { mood, authors, books, shelves, titles };
