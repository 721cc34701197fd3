// One measurement of "make bench-sdk": bench.mjs chronik|kafka produce|read ADDRESS TOPIC COUNT VALUE prints records per second.
import { Buffer } from "node:buffer";
import { createRequire } from "node:module";
import { performance } from "node:perf_hooks";
import process from "node:process";

import { Client } from "chronik";

const [library, workload, address, topic, countText, text] = process.argv.slice(2);
const count = Number(countText);
const value = Buffer.from(text);
const isJson = text.startsWith("{");

// Each measurement starts its clock after the first record, when the client has connected.
const rateSince = (start) => ((count - 1) * 1000) / (performance.now() - start);

/** Returns a function that takes each record, and returns the rate after the last one. */
function reader(parse) {
  let remaining = count * (isJson ? JSON.parse(text).quantity : value.length);
  let start;
  return (record) => {
    start ??= performance.now();
    remaining -= isJson ? parse(record).quantity : record.value.length;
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
    const take = reader((record) => record.json());
    for await (const record of new Client(address).topic(topic).follow({ start: "earliest" })) {
      const rate = take(record);
      if (rate) return rate;
    }
  },

  async "kafka read"() {
    const take = reader((record) => JSON.parse(record.value));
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
