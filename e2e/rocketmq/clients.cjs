// RocketMQ's Node client. The cluster has one topic of each type, named after it.

const assert = require("node:assert/strict");
const { setTimeout: sleep } = require("node:timers/promises");
const mq = require("rocketmq-client-nodejs");

const [COMMIT, ROLLBACK] = [1, 2];
const [first, second] = process.env.UNDERPIN_GRPC.split(",");
const options = (endpoints) => ({ endpoints, namespace: "", requestTimeout: 60000 });
const message = (topic, text, more) => ({ topic, body: Buffer.from(text), ...more });

async function started(client) {
  await client.startup();
  return client;
}

async function take(topic, count, filter = "*") {
  const subscriptions = new Map([[topic, filter]]);
  const settings = { ...options(second), consumerGroup: "simple", subscriptions };
  const consumer = await started(new mq.SimpleConsumer({ ...settings, awaitDuration: 1000 }));
  const found = [];
  while (found.length < count) {
    for (const one of await consumer.receive(8, 600000)) {
      assert(!one.corrupted);
      found.push(one.body.toString());
      await consumer.changeInvisibleDuration(one, 700000);
      await consumer.ack(one);
    }
  }
  return found;
}

async function push(topic, accepts, count) {
  const seen = [];
  const consume = async (one) => {
    if (!accepts(one)) return mq.ConsumeResult.FAILURE;
    seen.push(one.body.toString());
    return mq.ConsumeResult.SUCCESS;
  };
  const subscriptions = new Map([[topic, "*"]]);
  const settings = { ...options(second), consumerGroup: "pushed", subscriptions };
  await started(new mq.PushConsumer({ ...settings, messageListener: { consume } }));
  while (seen.length < count) await sleep(50);
  return seen;
}

async function main() {
  const topic = ["normal", "fifo", "delay", "transaction"];
  const checker = { check: async (one) => (`${one.body}` === "dropped" ? ROLLBACK : COMMIT) };
  const producer = await started(new mq.Producer({ ...options(first), topic, checker }));
  for (const tag of ["a", "b"]) await producer.send(message("normal", tag, { tag }));
  for (const text of ["1", "2", "3"]) {
    await producer.send(message("fifo", text, { messageGroup: "g" }));
  }
  const { recallHandle } = await producer.send(message("delay", "recalled", { delay: 3600000 }));
  await producer.recallMessage("delay", recallHandle);
  await producer.send(message("delay", "later", { delay: 1000 }));
  const [dropped, committed, checked] = [1, 2, 3].map(() => producer.beginTransaction());
  await producer.send(message("transaction", "dropped"), dropped);
  await dropped.rollback();
  await assert.rejects(dropped.commit());
  await producer.send(message("transaction", "committed"), committed);
  await committed.commit();
  await producer.send(message("transaction", "checked"), checked);

  const found = await Promise.all([
    take("normal", 1, "b"),
    take("fifo", 3),
    take("delay", 1),
    take("transaction", 2),
    push("normal", (one) => one.deliveryAttempt > 1, 2).then((seen) => seen.sort()),
    push("fifo", () => true, 3),
  ]);
  assert.deepEqual(found.map(String), ["b", "1,2,3", "later", "committed,checked", "a,b", "1,2,3"]);
}

sleep(180000).then(() => assert.fail("the messages did not arrive"));
main().then(() => process.exit(0));
