// KafkaJS produces, consumes in a group and administers. The argument lists the brokers.

const assert = require("node:assert/strict");
const { CompressionTypes, Kafka, Partitioners, logLevel } = require("kafkajs");

const kafka = new Kafka({ brokers: process.argv[2].split(","), logLevel: logLevel.ERROR });
const topic = `node-${process.pid}`;

async function produce() {
  const createPartitioner = Partitioners.DefaultPartitioner;
  const plain = kafka.producer({ createPartitioner });
  await plain.connect();
  const messages = [{ key: "k", value: "plain", headers: { h: "1" } }];
  await plain.send({ topic, messages, compression: CompressionTypes.GZIP });
  const options = { createPartitioner, transactionalId: topic, idempotent: true };
  const transactional = kafka.producer(options);
  await transactional.connect();
  for (const end of ["abort", "commit"]) {
    const transaction = await transactional.transaction();
    await transaction.send({ topic, messages: [{ key: "k", value: end }] });
    await transaction[end]();
  }
  await Promise.all([plain.disconnect(), transactional.disconnect()]);
}

async function consume(count) {
  const consumer = kafka.consumer({ groupId: topic, maxWaitTimeInMs: 100 });
  const values = [];
  await consumer.subscribe({ topic, fromBeginning: true });
  await new Promise((done, failed) => {
    const eachMessage = async ({ message }) => {
      if (values.push(String(message.value)) === count) done();
    };
    consumer.run({ eachMessage }).catch(failed);
  });
  await consumer.disconnect();
  return values;
}

async function main() {
  const admin = kafka.admin();
  await admin.connect();
  assert.ok(await admin.createTopics({ topics: [{ topic, numPartitions: 2 }] }));
  await produce();
  assert.deepEqual(await consume(2), ["plain", "commit"]);
  const [{ partitions }] = await admin.fetchOffsets({ groupId: topic, topics: [topic] });
  assert.ok(partitions.some(({ offset }) => Number(offset) >= 4));
  assert.ok((await admin.listGroups()).groups.some(({ groupId }) => groupId === topic));
  await admin.deleteGroups([topic]);
  await admin.deleteTopics({ topics: [topic] });
  assert.ok(!(await admin.listTopics()).includes(topic));
  await admin.disconnect();
}

main().catch((error) => {
  console.error(error);
  process.exit(1);
});
