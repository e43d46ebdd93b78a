// pg-boss installs its schema, works off jobs and archives them. Takes the URL of an empty database.
// Each queue is a partition, which a PL/pgSQL function creates and attaches.
const assert = require("node:assert/strict");
const { once } = require("node:events");
const { setTimeout: sleep } = require("node:timers/promises");
const PgBoss = require("pg-boss");

// Nothing listens for its "error" events, so an error in the background ends the process.
const boss = new PgBoss({ connectionString: process.argv[2], monitorStateIntervalSeconds: 1 });
const stateOf = async (queue, id) => (await boss.getJobById(queue, id)).state;

async function work() {
  await boss.createQueue("sums");
  await boss.insert(Array.from({ length: 20 }, (_, n) => ({ name: "sums", data: { n } })));
  const cancelled = await boss.send("sums", { n: 100 });
  await boss.cancel("sums", cancelled);
  const done = [];
  for (let worker = 0; worker < 3; worker++) {
    const options = { batchSize: 4, pollingIntervalSeconds: 0.5 };
    await boss.work("sums", options, async (jobs) => void done.push(...jobs.map((it) => it.data.n)));
  }
  while (await boss.getQueueSize("sums", { before: "completed" })) await sleep(200);
  await boss.offWork("sums");
  assert.deepEqual(done.sort((a, b) => a - b), [...Array(20).keys()]);
  assert.equal(await stateOf("sums", cancelled), "cancelled");
}

async function retry() {
  await boss.createQueue("dead");
  await boss.createQueue("flaky", { retryLimit: 1, deadLetter: "dead" });
  const id = await boss.send("flaky", { to: "ann" });
  for (const state of ["retry", "failed"]) {
    assert.deepEqual((await boss.fetch("flaky")).map((it) => it.id), [id]);
    await boss.fail("flaky", id, { reason: "no answer" });
    assert.equal(await stateOf("flaky", id), state);
  }
  assert.deepEqual((await boss.fetch("dead")).map((it) => it.data), [{ to: "ann" }]);
  return id;
}

async function deduplicate() {
  await boss.createQueue("short", { policy: "short" });
  await boss.subscribe("changed", "short");
  await boss.publish("changed", {});
  assert.equal(await boss.send("short", {}), null);
  assert.ok(await boss.sendThrottled("dead", {}, {}, 3600, "key"));
  await boss.schedule("short", "0 0 29 2 *");
  assert.deepEqual((await boss.getSchedules()).map((it) => it.name), ["short"]);
  await boss.purgeQueue("short");
  await boss.deleteQueue("short");
  assert.deepEqual([await boss.getQueue("short"), await boss.getSchedules()], [null, []]);
}

async function main() {
  await boss.start();
  await work();
  const failed = await retry();
  await deduplicate();
  const [{ queues }] = await once(boss, "monitor-states");
  assert.deepEqual([queues.sums.completed, queues.sums.cancelled], [20, 1]);
  await boss.getDb().executeSql("UPDATE pgboss.job SET completed_on = completed_on - interval '1 day'");
  await boss.maintain();
  assert.equal(await boss.getJobById("flaky", failed), null);
  assert.equal((await boss.getJobById("flaky", failed, { includeArchive: true })).state, "failed");
  await boss.clearStorage();
  assert.equal(await boss.getQueueSize("dead"), 0);
  await boss.stop();
}

main();
