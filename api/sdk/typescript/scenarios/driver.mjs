// The scenario driver for the TypeScript client. test/sdk/doc.go describes its input and output.
import { Buffer } from "node:buffer";
import { readFileSync } from "node:fs";
import process from "node:process";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";

import { ChronikError, Client } from "chronik";

const CONCURRENCY = 64;
const HEADER = "h";
const POLL_LIMIT = 50;

const emit = (event) => process.stdout.write(JSON.stringify(event) + "\n");
const encode = (bytes) => (bytes ? Buffer.from(bytes).toString("base64") : null);
const decode = (text) => Buffer.from(text, "base64");

function report({ partition, offset, key, value, headers }) {
  const header = new Map(headers).get(HEADER);
  emit({ record: { partition, offset, key: encode(key), value: encode(value), header: encode(header) } });
}

function message({ key, value, header }) {
  return { key: decode(key), value: decode(value), headers: header === null ? {} : { [HEADER]: decode(header) } };
}

function sigterm() {
  const controller = new globalThis.AbortController();
  process.once("SIGTERM", () => controller.abort());
  return controller.signal;
}

async function execute(client, producers, command) {
  const name = command.topic;
  const topic = client.topic(name);
  const messages = (command.records ?? []).map(message);
  const handle = async (record) => {
    report(record);
    await sleep(command.pause_ms);
  };
  switch (command.op) {
    case "write":
      for (const { value, ...options } of messages) await topic.write(value, options);
      return;
    case "batch":
      return topic.writeBatch(messages);
    case "transaction":
      return client.transaction(messages.map((m) => ({ ...m, topic: name })));
    case "send":
      if (!producers.has(name)) producers.set(name, topic.producer());
      for (const { value, ...options } of messages) await producers.get(name).send(value, options);
      return;
    case "flush":
      return producers.get(name)?.flush();
    case "increment":
      return topic.keys.update(command.key, (record) => ({ n: BigInt(record.json().n) + 1n }));
    case "read":
      for await (const record of topic.read()) report(record);
      return;
    case "follow":
      for await (const record of topic.follow({ start: "earliest" })) report(record);
      return;
    case "consume":
      return client.group(command.group).consume([name], handle, { limit: POLL_LIMIT, sessionMs: command.session_ms, signal: sigterm() });
    case "work":
      return client.queue(name).work(handle, { concurrency: CONCURRENCY, signal: sigterm() });
    default:
      throw new RangeError(`unknown command ${command.op}`);
  }
}

const { CHRONIK_SERVER, CHRONIK_TOKEN, CHRONIK_CA } = process.env;
const client = new Client(CHRONIK_SERVER, {
  token: CHRONIK_TOKEN || undefined,
  ca: CHRONIK_CA ? readFileSync(CHRONIK_CA, "utf8") : undefined,
});
const producers = new Map();
try {
  for await (const line of createInterface({ input: process.stdin })) {
    await execute(client, producers, JSON.parse(line));
    emit({ done: true });
  }
  await client.close();
} catch (error) {
  if (error instanceof ChronikError) {
    emit({ error: { status: error.status, retryable: error.retryable, message: String(error) } });
  }
  throw error;
}
