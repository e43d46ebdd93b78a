// What applications do with node-postgres, on the tables of application.sql. What it gets is printed.
// Argument: a port.
const { Pool } = require("pg");

const port = Number(process.argv[2]);
const pool = new Pool({ host: "127.0.0.1", port, user: "postgres", database: "application" });
const FIELDS = ["code", "message", "detail", "position", "schema", "table", "column", "constraint"];

async function conflicts(tell) {
  const read = "SELECT balance FROM accounts WHERE id = $1";
  const write = "UPDATE accounts SET balance = balance + 1 WHERE id = $1";
  for (const level of ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"]) {
    await tell(`BEGIN ISOLATION LEVEL ${level}`);
    await tell(read, [1]);
    await pool.query(write, [1]);
    await tell(read, [1]);
    await tell(write, [1]);
    await tell("COMMIT");
    await tell(read, [1]);
  }
}

async function savepoints(tell) {
  const insert = "INSERT INTO accounts VALUES ($1, $2)";
  await tell("BEGIN");
  await tell(insert, [10, "kept"]);
  await tell("SAVEPOINT before");
  await tell(insert, [11, "undone"]);
  await tell(insert, [12, "ann"]);
  await tell("ROLLBACK TO before; COMMIT; SELECT name FROM accounts ORDER BY id");
}

// The driver has none: people send arrays, JSON, or several statements in one text.
async function batches(tell) {
  const into = "INSERT INTO entries (account, note)";
  const arrays = "unnest($1::int[], $2::text[])";
  await tell(`${into} SELECT * FROM ${arrays} RETURNING *`, [[1, 2, 1], ["a", null, "c"]]);
  const records = "jsonb_to_recordset($1) AS given (account int, note text)";
  await tell(`SELECT * FROM ${records}`, [JSON.stringify([{ account: 2, note: "d" }])]);
  await tell(`${into} VALUES (1, 'undone'); ${into} VALUES (99, 'of nobody')`);
  await tell("SELECT json_agg(e ORDER BY id) FROM entries e WHERE account = ANY ($1)", [[1, 2]]);
}

async function portals(tell) {
  await tell({ text: "SELECT * FROM entries WHERE id > $1 ORDER BY id", rows: 2 }, [0]);
  await tell({ text: "UPDATE accounts SET balance = 7 RETURNING balance", rows: 2 });
}

async function types(tell) {
  const moment = new Date("2020-02-29T01:02:03.456Z");
  const values = [
    "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11", { b: [1, null], a: "ä" }, [1, null], ['a,"b', ""],
    moment, moment, moment, Buffer.from([0, 255]), "-12345678901234567890.10", true, 0.1,
    "1 day 02:03:04", "ok",
  ];
  const places = values.map((_, at) => `$${at + 1}`);
  await tell(`INSERT INTO things VALUES (${places}) RETURNING *`, values);
  await tell({ name: "kept", text: "SELECT * FROM things WHERE data @> $1" }, [{ b: [1] }]);
}

async function errors(tell) {
  for (const values of [[null, 0], ["poor", -1], ["x".repeat(21), 0], ["odd", "one"], ["few"]]) {
    await tell("INSERT INTO accounts VALUES (30, $1, $2)", values);
  }
  await tell("SELECT nowhere FROM accounts");
}

function shown({ command, rowCount, rows, fields }) {
  return [command, rowCount, rows, fields.map((it) => [it.columnID, it.dataTypeModifier])];
}

async function main() {
  for (const step of [conflicts, savepoints, batches, portals, types, errors]) {
    const client = await pool.connect();
    await step(async (query, values) => {
      const told = await client.query(query, values).then(
        (results) => [results].flat().map(shown),
        (error) => FIELDS.map((name) => error[name]),
      );
      console.log(`${step.name}:`, JSON.stringify(told));
    });
    client.release();
  }
  await pool.end();
}

main().catch((error) => {
  console.error(error);
  process.exit(1);
});
