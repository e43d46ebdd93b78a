// graphile-worker runs its migrations and works off jobs. Takes the URL of an empty database.
// Its tables have row security, and its functions take arrays of a composite type.
const assert = require("node:assert/strict");
const { EventEmitter, once } = require("node:events");
const { Logger, makeWorkerUtils, run, runOnce } = require("graphile-worker");
const { Pool } = require("pg");

// It logs the errors of its background work, and goes on.
const errors = [];
const logger = new Logger(() => (level, message) => {
  if (level === "error" && !message.includes("the first attempt fails")) errors.push(message);
});
const done = [];
const ran = new EventEmitter();
const taskList = {
  note: async (payload) => void done.push(payload),
  flaky: async (_, { job }) => assert.ok(job.attempts > 1, "the first attempt fails"),
  tick: async () => void ran.emit("tick"),
  wake: async () => void ran.emit("wake"),
};
const options = { connectionString: process.argv[2], logger, taskList, concurrency: 4, noHandleSignals: true };

// runOnce may return before a job's outcome is stored. The end of its pool waits for that.
async function workOff() {
  const { connectionString, ...others } = options;
  const pgPool = new Pool({ connectionString });
  const note = (error) => errors.push(error.message);
  pgPool.on("error", note).on("connect", (client) => client.on("error", note));
  await runOnce({ ...others, pgPool });
  await pgPool.end();
}

async function main() {
  const utils = await makeWorkerUtils(options);
  const rows = async (text) => (await utils.withPgClient((db) => db.query(text))).rows;
  const left = () => rows("SELECT attempts, last_error FROM graphile_worker.jobs");
  await utils.migrate();

  const numbers = [...Array(20).keys()];
  await utils.addJobs(numbers.map((n) => ({ identifier: "note", payload: { n } })));
  await workOff();
  assert.deepEqual(done.splice(0).map((it) => it.n).sort((a, b) => a - b), numbers);

  // A named queue runs one job at a time, and jobs with one key merge their arrays.
  for (const n of [1, 2]) await utils.addJob("note", [n], { queueName: "serial", jobKey: "merged", priority: 2 });
  await rows("SELECT graphile_worker.add_job('note', json_build_array(0), queue_name := 'serial', priority := 1)");
  await utils.addJob("note", [9], { jobKey: "removed", flags: ["large"] });
  await rows("SELECT graphile_worker.remove_job('removed')");
  // A worker asks for its next job without awaiting the last one's completion, which unlocks the
  // queue. A run is therefore sure to do only one of the queue's two jobs.
  await workOff();
  await workOff();
  assert.deepEqual(done, [[0], [1, 2]]);

  const flaky = await utils.addJob("flaky", {});
  await workOff();
  assert.deepEqual(await left(), [{ attempts: 1, last_error: "the first attempt fails" }]);
  await utils.rescheduleJobs([flaky.id], { runAt: new Date(0) });
  await workOff();
  assert.deepEqual(await left(), []);

  const [completed, failed] = [await utils.addJob("note", {}), await utils.addJob("note", {})];
  await utils.completeJobs([completed.id]);
  await utils.permanentlyFailJobs([failed.id], "given up");
  assert.deepEqual(await left(), [{ attempts: 25, last_error: "given up" }]);
  await utils.forceUnlockWorkers(["lost"]);
  await utils.cleanup({ tasks: ["DELETE_PERMAFAILED_JOBS", "GC_JOB_QUEUES", "GC_TASK_IDENTIFIERS"] });
  assert.deepEqual(await left(), []);

  // This runner fills in a missed tick of its schedule. It polls once an hour, so NOTIFY must wake it.
  await rows("INSERT INTO graphile_worker._private_known_crontabs VALUES ('tick', now() - interval '1 hour')");
  const events = new EventEmitter();
  const [listens, ...tasks] = [once(events, "pool:listen:success"), once(ran, "tick"), once(ran, "wake")];
  const runner = await run({ ...options, events, pollInterval: 3600_000, crontab: "* * * * * tick ?fill=2m" });
  await listens;
  await utils.addJob("wake", {});
  await Promise.all(tasks);
  await runner.stop();
  await utils.release();
}

process.on("exit", () => assert.deepEqual(errors, []));
main();
