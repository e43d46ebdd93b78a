// PostGraphile derives a GraphQL API from the catalogs, and serves queries and mutations.
// Takes the URL of an empty database, and prints the API's schema.
const assert = require("node:assert/strict");
const { readFileSync } = require("node:fs");
const { graphql, lexicographicSortSchema, printSchema } = require("graphql");
const { Pool } = require("pg");
const { createPostGraphileSchema, withPostGraphileContext } = require("postgraphile");

async function queries(ask) {
  assert.deepEqual(
    await ask(`{ authorByName(name: "Austen") {
      initial born home { city }
      books: booksByAuthorId(orderBy: PRICE_DESC) { totalCount nodes { price tags details } }
    } }`),
    {
      initial: "A",
      born: "1775-12-16",
      home: { city: "Chawton" },
      books: {
        totalCount: 2,
        nodes: [
          { price: "12.50", tags: ["love", "wit"], details: { pages: 474 } },
          { price: "8.00", tags: ["love"], details: null },
        ],
      },
    },
  );

  const page = (field) => ask(`{ ${field} { nodes { title } pageInfo { hasNextPage endCursor } } }`);
  const titles = async (field) => (await page(field)).nodes.map((it) => it.title);
  const { pageInfo } = await page("allBooks(first: 2, orderBy: TITLE_ASC)");
  assert.ok(pageInfo.hasNextPage);
  assert.deepEqual(await titles(`allBooks(after: "${pageInfo.endCursor}", orderBy: TITLE_ASC)`), ["Persuasion"]);
  assert.deepEqual(await titles("allBooks(last: 2)"), ["Persuasion", "Milton"]);
  assert.deepEqual(await titles("allBooks(condition: { genre: POETRY })"), ["Milton"]);
  assert.deepEqual(await titles("allCheapBooks"), ["Persuasion"]);
  assert.deepEqual(await titles('searchBooks(word: "on$")'), ["Persuasion", "Milton"]);
}

async function mutations(ask) {
  const change = async (name, input, fields) =>
    (await ask(`mutation { ${name}(input: { ${input} }) { book { ${fields} } } }`)).book;

  assert.deepEqual(
    await change("createBook", 'book: { authorId: 2, title: " Tiriel " }', "id title authorByAuthorId { name }"),
    { id: 4, title: "Tiriel", authorByAuthorId: { name: "Blake" } },
  );
  assert.deepEqual(await change("updateBookById", 'id: 4, bookPatch: { price: "30" }', "price"), { price: "30.00" });
  assert.deepEqual(await change("discount", "bookId: 4", "price"), { price: "27.00" });
  await assert.rejects(change("updateBookById", 'id: 4, bookPatch: { isbn: "1" }', "id"), /isbn_check/);
  assert.deepEqual(await change("deleteBookById", "id: 1", "title"), { title: "Emma" });
  assert.deepEqual(await ask("{ allBooks { totalCount } }"), { totalCount: 3 });
}

async function main() {
  const pgPool = new Pool({ connectionString: process.argv[2] });
  await pgPool.query(readFileSync("library.sql", "utf8"));
  const schema = await createPostGraphileSchema(pgPool, "public", { dynamicJson: true, ignoreRBAC: false });
  console.log(printSchema(lexicographicSortSchema(schema)));

  // Returns the value of a request's only field.
  async function ask(source) {
    const execute = (contextValue) => graphql({ schema, source, contextValue });
    const { data, errors } = await withPostGraphileContext({ pgPool }, execute);
    if (errors) throw errors[0];
    return structuredClone(Object.values(data)[0]);
  }
  await queries(ask);
  await mutations(ask);
  await pgPool.end();
}

main();
