// Writes numbers to a stream and follows it, with default settings: node client.mjs URL COUNT producer|append
// It prints each number that it reads. It writes slowly until its input ends, and only then writes the last message.
import { once } from "node:events";
import { setTimeout } from "node:timers/promises";
import { DurableStream, IdempotentProducer, stream } from "@durable-streams/client";

const [url, count, mode] = process.argv.slice(2);
const together = 10;
let slow = true;
const inputEnded = once(process.stdin.resume(), "end").then(() => (slow = false));

async function write(handle) {
  const onError = (error) => {
    console.error(error);
    process.exit(1);
  };
  const writer = mode === "producer" ? new IdempotentProducer(handle, "writer", { onError }) : handle;
  for (let first = 0; first < Number(count); first += together) {
    if (first + together >= Number(count)) await inputEnded;
    await Promise.all(Array.from({ length: together }, (_, i) => writer.append(JSON.stringify(first + i))));
    await setTimeout(slow ? 50 : 1);
  }
  await writer.close();
}

async function follow() {
  const response = await stream(mode === "producer" ? { url, live: "sse" } : { url });
  for await (const number of response.jsonStream()) console.log(number);
}

const handle = await DurableStream.create({ url, contentType: "application/json" });
await Promise.all([write(handle), follow()]);
