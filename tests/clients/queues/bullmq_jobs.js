// BullMQ: plain, prioritised, delayed and retried jobs, a flow, and the stream of events.
// With SENTINEL_PORTS it finds its node through SENTINEL. It paces itself as rounds.py does.
const assert = require("node:assert");
const { FlowProducer, Queue, QueueEvents, Worker } = require("bullmq");

const host = "127.0.0.1";
const sentinels = process.env.SENTINEL_PORTS?.split(",").map((port) => ({ host, port: +port }));
const connection = sentinels ? { sentinels, name: "main" } : { host, port: +process.env.REDIS_PORT };
const payload = "x".repeat(20000);
const WAIT_MS = 90000;
const OPTIONS = [{}, { priority: 2 }, { delay: 300 }, { attempts: 2 }, { lifo: true }];

async function work(job) {
  if (job.opts.attempts === 2 && job.attemptsMade === 0) throw new Error("the first attempt fails");
  const children = Object.values(await job.getChildrenValues());
  return children.reduce((sum, it) => sum + it, job.data.number + job.data.payload.length);
}

async function main() {
  const queue = new Queue("jobs", { connection });
  const events = new QueueEvents("jobs", { connection, lastEventId: "0" });
  const flows = new FlowProducer({ connection });
  // A job whose node dies while it is handed out runs again once its lock has expired.
  const options = { connection, concurrency: 2, lockDuration: 15000, stalledInterval: 3000 };
  const workers = [0, 1].map(() => new Worker("jobs", work, options));
  const parts = [...workers, events, flows, queue];
  for (const part of parts) part.on("error", (error) => console.error(error.message));
  let [isKilled, count] = [false, 0];
  process.stdin.on("data", () => (isKilled = true));
  // Each job has an ID, so a client that sends its command again adds it once.
  const next = (opts) => {
    const number = count++;
    const data = { number, payload };
    return { name: "measure", queueName: "jobs", data, opts: { ...opts, jobId: `j${number}` } };
  };
  for (let round = 0, isLast = false; !isLast; round++) {
    isLast = isKilled;
    const jobs = await queue.addBulk(OPTIONS.map(next));
    const expected = jobs.map((job) => job.data.number + payload.length);
    const [parent, ...children] = [{}, {}, {}].map(next);
    jobs.push((await flows.add({ ...parent, children })).job);
    expected.push(3 * (parent.data.number + 1 + payload.length));
    const results = await Promise.all(jobs.map((job) => job.waitUntilFinished(events, WAIT_MS)));
    assert.deepStrictEqual(results, expected);
    if (round === 0) console.log("working");
  }
  const counts = await queue.getJobCounts("completed", "failed", "active", "delayed");
  assert.deepStrictEqual(counts, { completed: count, failed: 0, active: 0, delayed: 0 });
  for (const worker of workers) await worker.close();
  await queue.obliterate();
  console.log(`finished ${count}`);
}

main().then(
  () => process.exit(0),
  (error) => {
    console.error(error);
    process.exit(1);
  },
);
