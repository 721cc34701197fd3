import assert from "node:assert/strict";
import { after, test } from "node:test";
import { Client, LeaseLostError, PreconditionFailedError, StreamClosedError } from "../dist/index.js";
import { lossy, unique, values } from "./kit.mjs";
import { startNode } from "./node.mjs";

const node = await startNode();
after(() => node.stop());
const client = new Client(node.url);
const ttlMs = 3_600_000;

test("a lease is exclusive, and is released once", async () => {
  const key = new Client(node.url, { fetch: lossy((url) => url.includes("expect_key_offset")) }).topic(unique()).key("k");
  const first = await key.lease("a", { ttlMs });
  await assert.rejects(key.lease("b", { ttlMs }), PreconditionFailedError);
  await first.release();
  await first[Symbol.asyncDispose]();
  const second = await key.lease("b", { ttlMs });
  assert.deepEqual([first.token, first.held, first.signal.aborted, second.token, second.held], [0, false, true, 2, true]);
  await key.put("thief");
  await assert.rejects(second.release(), LeaseLostError);
  assert.equal((await key.get()).text(), "thief");
  await assert.rejects(key.lease("a", { ttlMs: 30 }), /ttlMs/);
});

test("followers end at a closed stream", async () => {
  const topic = client.topic(unique()), key = topic.key("k");
  await key.write(1);
  await key.writeBatch([{ value: 2 }, { value: 3 }], { close: true, ttlMs });
  await topic.key("other").write(4, { close: true });
  for (const [records, want] of [[key.follow({ start: "earliest" }), [1, 2, 3]], [key.follow({ tail: 2 }), [2, 3]], [key.follow(), []], [key.read(), [1, 2, 3]]]) {
    assert.deepEqual([await values(records), records.streamClosed, records.mayBeTruncated], [want, true, false]);
  }
  const last = await key.lastOffset();
  await assert.rejects(key.write(5), (error) => error instanceof StreamClosedError && error.currentOffset === last);
  await assert.rejects(key.writeBatch([], { close: true }), TypeError);
});

test("a retried erase spares new records", async () => {
  const topic = client.topic(unique());
  await topic.key("é").write(1);
  let lost = false;
  async function through(url, init) {
    const response = await fetch(url, init);
    if (lost) return response;
    lost = true;
    await topic.key("é").write(2);
    throw new TypeError("the response was lost");
  }
  const { id } = await new Client(node.url, { fetch: through }).topic(topic.name).key("é").erase({ purge: true });
  assert.equal((await topic.waitForErasure(id)).state, "done");
  assert.deepEqual(await values(topic.read()), [2]);
});

test("a cut history is reported", async (t) => {
  const warn = t.mock.method(console, "warn", () => {});
  const topic = client.topic(unique()), key = topic.key("k");
  await topic.create({ partitions: 1 });
  await key.write(1, { expectKeyOffset: -1 });
  await topic.key("other").write(2, { expectKeyOffset: -1 });
  await key.write(3, { expectKeyOffset: 0 });
  await topic.trim(0, 1);
  for (const records of [key.read(), key.follow({ start: "earliest", limit: 1 })]) {
    assert.deepEqual([await values(records), records.mayBeTruncated], [[3], true]);
  }
  assert.deepEqual(warn.mock.calls.map((call) => call.arguments[0].includes("may have been deleted")), [false, true]);
  for (const method of ["read", "follow"]) await assert.rejects(key[method]({ start: "earliest", requireComplete: true }).next(), { code: "history_truncated" });
});
