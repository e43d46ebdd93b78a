// drizzle-kit generates and runs two migrations, pushes a third change, and pulls the schema back.
// Takes the URL of an empty database.
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const { count, eq } = require("drizzle-orm");
const { drizzle } = require("drizzle-orm/node-postgres");

const url = process.argv[2];
const folder = fs.mkdtempSync("drizzle-");

function kit(command, step, out = "migrations") {
  const config = { dialect: "postgresql", schema: "drizzle_schema.js", out: `${folder}/${out}`, dbCredentials: { url } };
  fs.writeFileSync(`${folder}/config.json`, JSON.stringify(config));
  const options = { env: { ...process.env, STEP: step }, encoding: "utf8", timeout: 200000 };
  return execFileSync("node_modules/.bin/drizzle-kit", [command, `--config=${folder}/config.json`], options);
}

async function main() {
  process.env.STEP = 3;
  const { authors, books } = require("./drizzle_schema.js");
  const db = drizzle(url);
  kit("generate", 1);
  kit("migrate", 1);
  await db.execute("INSERT INTO authors (name) VALUES ('Ann'); INSERT INTO books (author, title) VALUES (1, 'Tides')");
  kit("generate", 2);
  kit("migrate", 2);
  assert.match(kit("push", 3), /Changes applied/);

  await db.insert(authors).values({ id: 2 ** 40, name: "Bo", mood: "away" });
  await db.insert(books).values({ author: 2 ** 40, title: "Dunes", facts: { dry: true } });
  const email = "ann@example.com";
  await db.insert(authors).values({ name: "Ann" }).onConflictDoUpdate({ target: authors.name, set: { email } });
  const columns = { email: authors.email, title: books.title, pages: books.pages };
  const found = await db.select(columns).from(books).innerJoin(authors, eq(books.author, authors.id)).orderBy(books.id);
  assert.deepEqual(found, [{ email, title: "Tides", pages: 100 }, { email: null, title: "Dunes", pages: 100 }]);
  await db.transaction((tx) => tx.delete(authors).where(eq(authors.name, "Bo")));
  assert.deepEqual(await db.select({ n: count() }).from(books), [{ n: 1 }]);
  await db.$client.end();

  kit("pull", 3, "pulled");
  const { tables, enums, views } = JSON.parse(fs.readFileSync(`${folder}/pulled/meta/0000_snapshot.json`));
  const sorted = (_, it) => (it?.constructor === Object ? Object.fromEntries(Object.entries(it).sort()) : it);
  console.log(JSON.stringify({ tables, enums, views: Object.keys(views) }, sorted, 1));
}

main();
