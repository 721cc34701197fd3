// The client matrix's driver for KafkaJS. ../README.md describes the protocol.
const readline = require("node:readline");
const { Kafka, logLevel } = require("kafkajs");

/** @param {string} topic */
function client(topic) {
  return new Kafka({ brokers: process.argv.slice(2), clientId: topic, logLevel: logLevel.WARN });
}

/** @param {string} topic @param {unknown} error */
function fail(topic, error) {
  console.log(`${topic} error ${JSON.stringify(String(error))}`);
}

/** KafkaJS reads committed records by default. @param {string} topic */
async function subscribe(topic) {
  const consumer = client(topic).consumer({ groupId: topic });
  consumer.on(consumer.events.CRASH, ({ payload }) => {
    if (!payload.restart) fail(topic, payload.error);
  });
  await consumer.connect();
  await consumer.subscribe({ topic, fromBeginning: true });
  return consumer;
}

/** @param {string} topic */
async function read(topic) {
  const consumer = await subscribe(topic);
  await consumer.run({
    eachMessage: async ({ message: { offset, key, value } }) => {
      console.log(`${topic} record ${offset} ${key?.toString("hex") ?? ""} ${value?.toString("hex") ?? ""}`);
    },
  });
}

/**
 * Copies with a new consumer, and resolves after an abort.
 * @param {import("kafkajs").Producer} producer @param {string} topic @param {string} output @param {boolean} abort
 */
async function transact(producer, topic, output, abort) {
  const consumer = await subscribe(topic);
  await new Promise((resolve, reject) => {
    /** @param {import("kafkajs").EachMessagePayload} payload */
    async function copyMessage({ partition, message: { offset, key, value }, pause }) {
      const transaction = await producer.transaction();
      await transaction.send({ topic: output, messages: [{ key, value }] });
      const partitions = [{ partition, offset: String(BigInt(offset) + 1n) }];
      await transaction.sendOffsets({ consumerGroupId: topic, topics: [{ topic, partitions }] });
      if (!abort || String(key) !== "abort") return transaction.commit();
      await transaction.abort();
      pause();
      resolve(undefined);
    }
    consumer.run({ autoCommit: false, eachMessage: (payload) => copyMessage(payload).catch(reject) }).catch(reject);
  });
  await consumer.disconnect();
}

/** @param {string} topic @param {string} output */
async function copy(topic, output) {
  const producer = client(topic).producer({ transactionalId: topic, idempotent: true, maxInFlightRequests: 1 });
  await producer.connect();
  await transact(producer, topic, output, true);
  await transact(producer, topic, output, false);
}

readline
  .createInterface({ input: process.stdin })
  .on("line", (line) => {
    const [verb, topic, output] = line.split(" ");
    (verb === "copy" ? copy(topic, output) : read(topic)).catch((error) => fail(topic, error));
  })
  .on("close", () => process.exit(0));
