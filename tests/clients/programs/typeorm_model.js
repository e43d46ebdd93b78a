// TypeORM generates two migrations from its entities, runs them, and queries. Takes the URL of an empty database.
const assert = require("node:assert/strict");
const { DataSource, EntitySchema, ILike } = require("typeorm");

function entities(isSecond) {
  const author = {
    name: "Author",
    columns: {
      id: { type: "int", primary: true, generated: true },
      name: { type: "varchar", length: 40, unique: true },
      mood: { type: "enum", enum: ["calm", "busy", ...(isSecond ? ["away"] : [])], default: "calm" },
      created: { type: "timestamptz", createDate: true },
      ...(isSecond && { email: { type: "text", nullable: true, comment: "For letters" } }),
    },
    relations: { books: { type: "one-to-many", target: "Book", inverseSide: "author", cascade: true } },
  };
  const book = {
    name: "Book",
    columns: {
      id: { type: "uuid", primary: true, generated: "uuid" },
      title: { type: "text", nullable: !isSecond },
      price: { type: "numeric", precision: isSecond ? 10 : 6, scale: 2, default: isSecond ? 1 : 0 },
      facts: { type: "jsonb", default: {} },
      tags: { type: "text", array: true, default: [] },
      version: { type: "int", version: true },
      ...(!isSecond && { draft: { type: "boolean", default: false } }),
    },
    relations: {
      author: { type: "many-to-one", target: "Author", onDelete: isSecond ? "CASCADE" : "RESTRICT" },
    },
    indices: [{ columns: isSecond ? ["title", "price"] : ["title"] }],
    checks: isSecond ? [{ expression: '"price" >= 0' }] : [],
  };
  return [author, book].map((options) => new EntitySchema(options));
}

// Does what `migration:generate` and `migration:run` do.
async function migrated(isSecond) {
  const options = { type: "postgres", url: process.argv[2], entities: entities(isSecond) };
  const source = await new DataSource(options).initialize();
  const { upQueries } = await source.driver.createSchemaBuilder().log();
  for (const { query } of upQueries) console.log(query);
  source.migrations.push({
    name: `Step170000000000${Number(isSecond)}`,
    up: async (runner) => {
      for (const { query, parameters } of upQueries) await runner.query(query, parameters);
    },
  });
  assert.equal((await source.runMigrations()).length, 1);
  const left = await source.driver.createSchemaBuilder().log();
  assert.deepEqual(left.upQueries, [], "the catalog describes what the entities do");
  return source;
}

async function main() {
  let source = await migrated(false);
  const books = [{ title: "Tides", price: 12.5, tags: ["sea"] }, { title: "Dunes", facts: { pages: 9 } }];
  await source.getRepository("Author").save({ name: "Ann", mood: "busy", books });
  await assert.rejects(source.getRepository("Author").delete({ name: "Ann" }), { code: "23503" });
  await source.destroy();

  source = await migrated(true);
  const authors = source.getRepository("Author");
  await authors.upsert([{ name: "Ann", mood: "busy", email: "ann@example.com" }, { name: "Bo", mood: "away" }], ["name"]);
  const query = { where: { name: ILike("a%") }, relations: { books: true }, take: 5 };
  const [[ann], count] = await authors.findAndCount(query);
  assert.deepEqual([count, ann.mood, ann.email], [1, "busy", "ann@example.com"]);
  assert.deepEqual(ann.books.map((it) => it.price).sort(), ["0.00", "12.50"]);
  await assert.rejects(source.getRepository("Book").save({ title: "Debt", price: -1 }), { code: "23514" });
  await source.transaction("SERIALIZABLE", async (manager) => {
    await manager.findOne("Author", { where: { id: ann.id }, lock: { mode: "pessimistic_write" } });
    await manager.delete("Author", ann.id);
  });
  assert.equal(await source.getRepository("Book").count(), 0);
  await source.dropDatabase();
  assert.equal(await source.createQueryRunner().hasTable("author"), false);
  await source.destroy();
}

main();
