// ioredis and BullMQ in Sentinel or Cluster mode. They print a line for each write that was read back, or
// for each job. The environment is that of with_redis_py.py.
//
//     node with_node.js sentinel|shop|cluster|bullmq

const { readFileSync } = require("node:fs");
const Redis = require("ioredis");

const nodes = process.env.UNDERPIN_NODES.split(",").map((address) => {
  const [host, port] = address.split(":");
  return { host, port: Number(port) };
});
const tls = process.env.UNDERPIN_CA ? { ca: readFileSync(process.env.UNDERPIN_CA) } : undefined;
const sentinel = {
  sentinels: nodes,
  name: "mymaster",
  connectTimeout: 1000,
  sentinelCommandTimeout: 1000,
  socketTimeout: 1000,
  tls,
  sentinelTLS: tls,
  enableTLSForSentinelMode: Boolean(tls),
};
const report = (error) => console.error(error.message);

async function repeat(pauseMs, step) {
  for (let number = 0; ; number++) {
    await step(number).catch(report);
    await new Promise((resolve) => setTimeout(resolve, pauseMs));
  }
}

function writeAndRead(writer, reader) {
  writer.on("error", report);
  reader.on("error", report);
  repeat(10, async (number) => {
    await writer.set("shop:ioredis", number);
    if (Number(await reader.get("shop:ioredis")) >= number) console.log("done");
  });
}

if (process.argv[2] === "sentinel") {
  writeAndRead(new Redis(sentinel), new Redis({ ...sentinel, role: "slave" }));
} else if (process.argv[2] === "shop") {
  const shop = { ...sentinel, username: "shop", password: "secret", sentinelUsername: "shop", sentinelPassword: "secret" };
  writeAndRead(new Redis(shop), new Redis({ ...shop, role: "slave" }));
} else if (process.argv[2] === "cluster") {
  const cluster = new Redis.Cluster(nodes, { redisOptions: { tls, connectTimeout: 1000, socketTimeout: 1000 } });
  writeAndRead(cluster, cluster);
} else {
  const { Queue, Worker } = require("bullmq");
  // A worker blocks for five seconds at a time.
  const connection = { ...sentinel, socketTimeout: 7000, maxRetriesPerRequest: null };
  const queue = new Queue("jobs", { connection }).on("error", report);
  new Worker("jobs", async () => console.log("done"), { connection }).on("error", report);
  repeat(100, () => queue.add("job", {}));
}
