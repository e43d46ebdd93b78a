// winston-elasticsearch ships 500 log lines into its daily index, which a template shapes.
const assert = require("node:assert");
const winston = require("winston");
const { ElasticsearchTransport } = require("winston-elasticsearch");

async function main() {
  const transport = new ElasticsearchTransport({
    clientOpts: { node: process.argv[2], requestTimeout: 60_000 },
    indexPrefix: "app",
    flushInterval: 200,
    healthCheckWaitForStatus: "yellow",
  });
  const { client } = transport;
  // Its own template, for daily indexes instead of a data stream.
  const { data_stream, ...template } = require("winston-elasticsearch/index-template-mapping.json");
  await client.indices.putIndexTemplate({ name: "app", ...template, index_patterns: ["app-*"] });

  const logger = winston.createLogger({ transports: [transport] });
  for (const source of [logger, transport]) {
    for (const event of ["error", "warning"]) source.on(event, (error) => assert.ifError(error));
  }
  for (let n = 0; n < 500; n++) {
    logger.log(n % 50 ? "info" : "error", `order ${n} was handled`, { order: n, shop: { id: n % 3 } });
  }
  const count = async (q) => (await client.count({ index: "app-*", q })).count;
  while ((await count("*")) < 500) await new Promise((resume) => setTimeout(resume, 200));

  assert.equal(await count("*"), 500);
  assert.equal(await count("severity:error AND fields.order:>=250 AND message:handled"), 5);
  const [index] = Object.values(await client.indices.getMapping({ index: "app-*" }));
  assert.equal(index.mappings.properties.severity.type, "keyword");
  process.exit(0);
}

main();
