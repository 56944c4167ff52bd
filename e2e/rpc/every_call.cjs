// Uses every call with grpc-js before and after the leader's death, and writes during it.

const assert = require("node:assert/strict");
const { randomUUID } = require("node:crypto");
const path = require("node:path");
const { setTimeout: sleep } = require("node:timers/promises");
const grpc = require("@grpc/grpc-js");
const loader = require("@grpc/proto-loader");

const PATIENCE_MS = 120_000;
const LEASE_MS = 600_000;
const LIBRARY = `#!lua name=shop
redis.register_function('sell', function(keys, args)
  return redis.call('INCRBY', keys[1], args[1])
end)`;

const file = path.join(__dirname, "../../api/underpin/v1/underpin.proto");
const definition = loader.loadSync(file, { longs: String, defaults: true });
const { Underpin } = grpc.loadPackageDefinition(definition).underpin.v1;
const nodes = process.env.UNDERPIN_GRPC.split(",")
  .map((address) => new Underpin(address, grpc.credentials.createInsecure()));
const bytes = (text) => Buffer.from(text);
const options = () => ({ deadline: Date.now() + PATIENCE_MS });

/** Retries UNAVAILABLE on the next node, and records the methods that it used. */
class Client {
  used = new Set();
  #node = 0;
  #id = randomUUID();
  #sequence = 0;

  call(method, request) {
    return this.#retry(method, (node) => new Promise((resolve, reject) => {
      node[method](request, options(), (error, reply) => error ? reject(error) : resolve(reply));
    }));
  }

  write(method, request) {
    const requestId = { id: this.#id, sequence: ++this.#sequence };
    return this.call(method, { ...request, requestId });
  }

  /** Returns the first response, and a function that returns the next one. */
  stream(method, request) {
    return this.#retry(method, async (node) => {
      const responses = node[method](request, options())[Symbol.asyncIterator]();
      const next = async () => (await responses.next()).value;
      return [await next(), next];
    });
  }

  async #retry(method, attempt) {
    this.used.add(method);
    for (const { deadline } = options(); ; await sleep(50)) {
      try {
        return await attempt(nodes[this.#node]);
      } catch (error) {
        // Nothing here cancels a call, so CANCELLED also means that the connection broke.
        const retryable = [grpc.status.UNAVAILABLE, grpc.status.CANCELLED].includes(error.code);
        if (!retryable || Date.now() > deadline) throw error;
        this.#node = (this.#node + 1) % nodes.length;
      }
    }
  }
}

async function keys(rpc, name) {
  const [a, b] = [bytes(`${name}a`), bytes(`${name}b`)];
  const [, change] = await rpc.stream("Watch", { key: a });
  assert.ok((await rpc.write("Put", { key: a, value: bytes("1"), expectedVersion: 0 })).written);
  assert.deepEqual((await change()).events[0].value, bytes("1"));
  const { version } = (await rpc.call("Get", { key: a })).entry;
  const move = { conditions: [{ key: a, version }], writes: [{ key: b, value: bytes("5") }] };
  assert.ok((await rpc.write("Transact", move)).committed);
  assert.equal((await rpc.write("Increment", { key: b, delta: 2 })).value, "7");
  const { entries } = await rpc.call("Range", { prefix: bytes(name) });
  assert.deepEqual(entries.map((entry) => `${entry.value}`), ["1", "7"]);
  assert.equal((await rpc.write("Delete", { keys: [a, b] })).deleted, "2");
}

async function collections(rpc, name) {
  const [key, field] = [bytes(name), { name: bytes("n"), value: bytes("v") }];
  assert.equal((await rpc.write("MapPut", { key, fields: [field] })).added, "1");
  assert.deepEqual((await rpc.call("MapGet", { key, name: field.name })).value, field.value);
  assert.deepEqual((await rpc.call("MapScan", { key })).fields, [field]);
  assert.equal((await rpc.call("MapSize", { key })).size, "1");
  assert.equal((await rpc.write("MapDelete", { key, names: [field.name] })).deleted, "1");
  assert.equal((await rpc.write("QueuePush", { key, items: [bytes("1"), bytes("2")] })).size, "2");
  assert.deepEqual((await rpc.write("QueuePop", { key })).item, bytes("1"));
  assert.equal((await rpc.call("QueueSize", { key })).size, "1");
}

async function locks(rpc, name) {
  const lock = { name, owner: "a", leaseMs: LEASE_MS };
  const { fence } = await rpc.call("AcquireLock", lock);
  assert.equal((await rpc.call("DescribeLock", { name })).holders[0].fence, fence);
  assert.ok((await rpc.call("RenewLock", lock)).renewed);
  assert.ok((await rpc.write("ReleaseLock", lock)).released);
  const fenced = { conditions: [{ key: bytes(name), fence }] };
  assert.equal((await rpc.call("Transact", fenced)).committed, false);
}

async function elections(rpc, election) {
  const claim = { election, candidate: "a", leaseMs: LEASE_MS };
  const [first, next] = await rpc.stream("ObserveLeader", { election });
  assert.equal(first.leader, null);
  const { term } = await rpc.call("Campaign", claim);
  // The stream ends with UNAVAILABLE if the cluster happens to be electing its own leader.
  const observed = await next().catch(async () => (await rpc.stream("ObserveLeader", claim))[0]);
  assert.deepEqual(observed.leader, { candidate: "a", term });
  assert.ok((await rpc.call("RenewLeadership", claim)).renewed);
  assert.ok((await rpc.write("Resign", claim)).released);
  assert.equal((await rpc.call("GetLeader", { election })).leader, null);
}

async function messages(rpc, channel) {
  const [, next] = await rpc.stream("Subscribe", { channels: [channel] });
  await rpc.write("Publish", { channel, payload: bytes("hello") });
  assert.deepEqual((await next()).messages, [{ channel, payload: bytes("hello"), pattern: "" }]);
}

async function functions(rpc, name) {
  assert.equal((await rpc.write("DeployLibrary", { source: LIBRARY })).name, "shop");
  assert.equal((await rpc.call("ListLibraries", {})).libraries[0].functions[0].name, "sell");
  const sell = { name: "sell", keys: [bytes(name)], arguments: [bytes("3")] };
  assert.equal((await rpc.write("CallFunction", sell)).result.integer, "3");
  assert.ok((await rpc.write("DeleteLibrary", { name: "shop" })).deleted);
}

async function everyCall(name) {
  const rpc = new Client();
  for (const part of [keys, collections, locks, elections, messages, functions]) {
    await part(rpc, `${name}/${part.name}/`);
  }
  assert.equal(new Set((await rpc.call("NextIds", { count: 3 })).ids).size, 3);
  assert.deepEqual(rpc.used, new Set(Object.keys(Underpin.service)));
}

/** The leader dies at the 40th increment, while seven others are under way. */
async function writesTakeEffectOnce() {
  const values = [];
  await Promise.all(Array.from({ length: 8 }, async () => {
    const rpc = new Client();
    for (let count = 0; count < 10; count++) {
      values.push(Number((await rpc.write("Increment", { key: bytes("count"), delta: 1 })).value));
      if (values.length === 40) process.kill(Number(process.env.UNDERPIN_LEADER_PID), "SIGKILL");
    }
  }));
  assert.deepEqual(values.sort((a, b) => a - b), Array.from({ length: 80 }, (_, at) => at + 1));
}

// A promise that never settles must not pass for success.
process.exitCode = 1;
everyCall("before")
  .then(writesTakeEffectOnce)
  .then(() => everyCall("after"))
  .then(() => process.exit(0));
