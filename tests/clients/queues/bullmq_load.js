// Adds COUNT jobs to a BullMQ queue, 20 at a time, while a worker finishes 20 at a time.
const assert = require("node:assert");
const { Queue, Worker } = require("bullmq");

const [port, count] = process.argv.slice(2).map(Number);
const connection = { host: "127.0.0.1", port };
const concurrency = 20;

async function main() {
  const queue = new Queue("load", { connection });
  const worker = new Worker("load", async (job) => job.data.number, { connection, concurrency });
  const results = new Set();
  const finished = new Promise((resolve) =>
    worker.on("completed", (_, number) => results.add(number).size === count && resolve()),
  );
  let added = 0;
  const add = async () => {
    while (added < count) await queue.add("echo", { number: added++ });
  };
  await Promise.all([finished, ...Array.from({ length: concurrency }, add)]);
  assert.strictEqual(await queue.getJobCountByTypes("waiting", "active", "failed"), 0);
}

main().then(() => process.exit(0));
