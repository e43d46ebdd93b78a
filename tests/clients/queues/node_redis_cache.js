// node-redis serves reads from its client-side cache, which follows its own and another's writes.
const assert = require("node:assert");
const { setTimeout: sleep } = require("node:timers/promises");
const { BasicClientSideCache, createClient } = require("redis");

const socket = { host: "127.0.0.1", port: Number(process.env.REDIS_PORT) };

// A write whose outcome a failover has left open can be repeated, since it is a SET.
async function set(client, key, value) {
  try {
    await client.set(key, value);
  } catch (error) {
    assert.match(error.message, /^(UNKNOWN|CLUSTERDOWN|TRYAGAIN)/);
    await client.set(key, value);
  }
}

async function main() {
  const cache = new BasicClientSideCache();
  const reader = await createClient({ socket, RESP: 3, clientSideCache: cache }).connect();
  const writer = await createClient({ socket }).connect();
  let count = 0;

  async function round() {
    for (const end = count + 8; count < end; count++) {
      await set(reader, "own", `${count}`);
      assert.equal(await reader.get("own"), count);
      await set(writer, "other", `${count}`);
      while ((await reader.get("other")) !== `${count}`) await sleep(5);
      assert.equal(await reader.get("own"), count);
    }
  }

  let isKilled = false;
  process.stdin.once("data", () => (isKilled = true));
  await round();
  console.log("working");
  while (!isKilled) await round();
  await round();
  assert(cache.stats().hitCount >= count / 2);
  console.log("finished", count);
  process.exit(0);
}

main();
