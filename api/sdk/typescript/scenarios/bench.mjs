// One measurement of "make bench-sdk": bench.mjs chronik|kafka produce|read ADDRESS TOPIC COUNT prints records per second.
import { Buffer } from "node:buffer";
import { createRequire } from "node:module";
import { performance } from "node:perf_hooks";
import process from "node:process";

import { Client } from "chronik";

const [library, workload, address, topic, countText] = process.argv.slice(2);
const count = Number(countText);
const value = Buffer.from("0123456789".repeat(10));

// Each measurement starts its clock after the first record, when the client has connected.
const rateSince = (start) => ((count - 1) * 1000) / (performance.now() - start);

/** Returns a function that takes each record, and returns the rate after the last one. */
function reader() {
  let remaining = count * value.length;
  let start;
  return (record) => {
    start ??= performance.now();
    remaining -= record.value.length;
    return remaining === 0 ? rateSince(start) : undefined;
  };
}

function kafka() {
  const { Kafka, logLevel } = createRequire(import.meta.url)("kafkajs"); // installed only for the benchmark
  return new Kafka({ brokers: [address], logLevel: logLevel.ERROR });
}

const measurements = {
  async "chronik produce"() {
    const producer = new Client(address).topic(topic).producer({ acks: "all" });
    await producer.send(value);
    await producer.flush();
    const start = performance.now();
    for (let sent = 1; sent < count; sent++) await producer.send(value);
    await producer.flush();
    return rateSince(start);
  },

  // KafkaJS has no linger: the application forms the batches. Larger ones make it slower.
  async "kafka produce"() {
    const batchRecords = 1000;
    const producer = kafka().producer({ idempotent: true });
    await producer.connect();
    await producer.send({ topic, acks: -1, messages: [{ value }] });
    const start = performance.now();
    for (let sent = 1; sent < count; sent += batchRecords) {
      const messages = Array.from({ length: Math.min(batchRecords, count - sent) }, () => ({ value }));
      await producer.send({ topic, acks: -1, messages });
    }
    return rateSince(start);
  },

  async "chronik read"() {
    const take = reader();
    for await (const record of new Client(address).topic(topic).follow({ start: "earliest" })) {
      const rate = take(record);
      if (rate) return rate;
    }
  },

  async "kafka read"() {
    const take = reader();
    const consumer = kafka().consumer({ groupId: topic });
    await consumer.connect();
    await consumer.subscribe({ topic, fromBeginning: true });
    return new Promise((resolve, reject) => {
      const eachBatch = async ({ batch }) => {
        for (const record of batch.messages) {
          const rate = take(record);
          if (rate) resolve(rate);
        }
      };
      consumer.run({ autoCommit: false, eachBatch }).catch(reject);
    });
  },
};

const rate = await measurements[`${library} ${workload}`]();
process.stdout.write(`${rate}\n`, () => process.exit());
