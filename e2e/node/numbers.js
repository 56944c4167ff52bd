// Clients in Node.js read integers into doubles. Nothing that they must hand on exactly is rounded there.
//
//     node numbers.js node-redis|ioredis HOST:PORT

const assert = require("node:assert/strict");

const KEYS = 20_000;
const IDS = 2_000;

/** Each library as it comes, with its own way through SCAN. */
const LIBRARIES = {
  async "node-redis"(url) {
    const client = await require("redis").createClient({ url }).connect();
    return { client, call: (...words) => client.sendCommand(words.map(String)), scan: (MATCH) => client.scanIterator({ MATCH }) };
  },
  async ioredis(url) {
    const client = new (require("ioredis"))(url);
    return { client, call: (...words) => client.call(...words), scan: (match) => client.scanStream({ match }) };
  },
};

const exact = (number) => assert(typeof number === "string" || Number.isSafeInteger(number), `${number} may be rounded`);

async function ids({ call }) {
  const singly = await Promise.all(Array.from({ length: IDS }, () => call("ID.NEXT")));
  const all = [...singly, ...(await call("ID.NEXT", "default", "COUNT", IDS))];
  all.forEach(exact);
  assert(BigInt(all[0]) > 2n ** 53n, `${all[0]} is too small to prove anything`);
  assert.equal(new Set(all).size, 2 * IDS);
  await call("ID.CREATE", "high", "RANGES", "FIRST", "9007199254740993", "STRICT");
  assert.equal(await call("ID.NEXT", "high"), "9007199254740993");
}

async function cursors({ call, scan }) {
  const keys = Array.from({ length: KEYS }, (_, at) => `key:${at}`);
  await call("MSET", ...keys.flatMap((key) => [key, "v"]));
  const seen = [];
  for await (const found of scan("key:*")) seen.push(found);
  assert.deepEqual(seen.flat().sort(), keys.sort());
}

async function versions({ call }) {
  await call("SET", "config", 0);
  for (let value = 1; value <= 20; value++) {
    const [version] = await call("UNDERPIN.GET", "config");
    exact(version);
    await call("UNDERPIN.CAS", "config", version, "SET", value);
    await assert.rejects(call("UNDERPIN.CAS", "config", version, "SET", "late"));
    assert.equal(await call("GET", "config"), `${value}`);
  }
}

async function sessions({ call }) {
  const session = await call("UNDERPIN.SESSION", "OPEN", 60_000);
  exact(session);
  const once = () => call("UNDERPIN.ONCE", session, 1, "INCR", "visits");
  assert.deepEqual([await once(), await once()], [1, 1]);
}

async function main(name, address) {
  const library = await LIBRARIES[name](`redis://${address}`);
  for (const part of [ids, cursors, versions, sessions]) {
    await part(library);
    console.log(part.name);
  }
  await library.client.quit();
}

main(...process.argv.slice(2));
