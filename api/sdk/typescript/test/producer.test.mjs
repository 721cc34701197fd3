import assert from "node:assert/strict";
import { after, test } from "node:test";
import { setImmediate as turn } from "node:timers/promises";
import { Client, ClosedError } from "../dist/index.js";
import { gate, ignore, lossy, problem, range, unique, values } from "./kit.mjs";
import { startNode } from "./node.mjs";

const node = await startNode();
after(() => node.stop());
const isBatch = (url) => url.includes("/batches");
const topicWith = (fetch, options) => new Client(node.url, { fetch, onError: ignore, ...options }).topic(unique());

test("records are stored once and in order per key, through lost responses and without awaiting", async () => {
  const topic = topicWith(lossy(isBatch));
  await topic.create({ partitions: 3 });
  const producer = topic.producer({ maxBatchRecords: 100, maxBufferBytes: 5000 });
  const sends = range(600).map((n) => producer.send(n, { key: `k${n % 7}` }));
  await producer.close();
  const records = await topic.read().toArray();
  for (const key of range(7)) {
    assert.deepEqual(records.filter((record) => record.keyText() === `k${key}`).map((record) => record.json()), range(600).filter((n) => n % 7 === key));
  }
  const { partition, offset } = await (await sends[321]).result();
  assert.equal((await topic.getRecord(partition, offset)).json(), 321);
  await assert.rejects(producer.send(1), ClosedError);
});

test("an invalid record fails alone, also after a lost response", async () => {
  for (const fetch of [undefined, lossy(isBatch)]) {
    const topic = topicWith(fetch);
    const producer = topic.producer({ maxBatchBytes: 4 << 20 });
    const messages = [[0], [1, { partition: 9 }], [2], ["x".repeat(1_100_000)], [4, { key: "k".repeat(40_000) }], [5, { timestamp: 2 ** 52 }], [6]];
    const deliveries = await Promise.all(messages.map((message) => producer.send(...message)));
    const results = await Promise.all(deliveries.map((delivery) => delivery.result().then(({ offset }) => offset, ({ code }) => code)));
    assert.deepEqual(results, [0, "unknown_partition", 1, "record_too_large", "record_too_large", "bad_request", 2]);
    await producer.close();
    assert.deepEqual(await values(topic.read()), [0, 2, 6]);
  }
});

test("each record has the trace context of its send", async () => {
  let current;
  const topic = topicWith(undefined, { traceparent: () => current });
  const traces = [1, 2, 3].map((n) => `00-${String(n).repeat(32)}-b7ad6b7169203331-01`);
  const producer = topic.producer({ lingerMs: 60_000 });
  await producer.send(0);
  for (current of traces.slice(0, 2)) await producer.send(0);
  await producer.send(0, { traceparent: traces[2] });
  await producer.close();
  assert.deepEqual((await topic.read().toArray()).map((record) => record.traceparent), [null, ...traces]);
});

test("requests stay below the limits of the topic and of a proxy", async () => {
  const sizes = [];
  const topic = topicWith(async (url, init) => {
    if (isBatch(url) && sizes.push(init.body.length) && init.body.length > 1500) return new Response("Too Large", { status: 413 });
    return fetch(url, init);
  });
  await topic.create({ configs: { "max.message.bytes": 4096 } });
  const producer = topic.producer();
  const sent = range(60).map((n) => [n, "x".repeat(200)]);
  for (const value of sent) await producer.send(value);
  await producer.close();
  assert.ok(Math.max(...sizes) > 1500 && Math.max(...sizes) < 4096, String(sizes));
  assert.deepEqual(await values(topic.read()), sent);
});

test("send waits for room, and a signal withdraws its record", async () => {
  const slow = gate();
  const topic = topicWith(async (url, init) => (await slow, fetch(url, init)));
  const producer = topic.producer({ maxBufferBytes: 20, lingerMs: 60_000 });
  await producer.send(0);
  const controller = new AbortController();
  const withdrawn = producer.send(1, { signal: controller.signal });
  const waiting = producer.send(2);
  assert.equal(await Promise.race([withdrawn, waiting, turn("waits")]), "waits");
  controller.abort();
  await assert.rejects(withdrawn, { name: "AbortError" });
  await assert.rejects(producer.flush({ signal: AbortSignal.timeout(1) }), { name: "TimeoutError" });
  const flushed = producer.flush();
  slow.open();
  await flushed;
  assert.deepEqual(await values(topic.read()), [0, 2]);
});

test("a failure that nobody has seen is reported, and thrown once", async () => {
  const reported = [];
  const client = new Client(node.url, { onError: (error) => reported.push(error.code) });
  const topic = client.topic(unique());
  const producer = topic.producer({ lingerMs: 60_000 });
  await producer.send(0, { partition: 9 });
  await assert.rejects(producer.flush(), { code: "unknown_partition" });
  await producer.flush();
  await producer.send(1);
  await producer.send(2, { partition: 9 });
  await assert.rejects(client.close(), { code: "unknown_partition" });
  assert.deepEqual(reported, ["unknown_partition", "unknown_partition"]);
  assert.deepEqual(await values(new Client(node.url).topic(topic.name).read()), [1]);
  assert.throws(() => topic.producer(), ClosedError);
});

test("when a batch gives up, no record overtakes it until flush", async (t) => {
  t.mock.method(console, "warn", ignore);
  for (const [code, outcome, fail] of [
    ["outcome_unknown", "unknown", () => problem(504, "outcome_unknown", { outcome: "unknown" })],
    ["forbidden", "not_applied", () => problem(403, "forbidden")],
  ]) {
    let failures = 1;
    const topic = topicWith(async (url, init) => (isBatch(url) && failures-- > 0 ? fail() : fetch(url, init)), { retryForMs: 0, onError: undefined });
    // Some of the records wait for room.
    const producer = topic.producer({ maxBatchRecords: 1, maxBufferBytes: 100 });
    const deliveries = await Promise.all(range(40).map((n) => producer.send(n)));
    await assert.rejects(deliveries[0].result(), { code, outcome });
    await assert.rejects(deliveries[39].result(), { code, outcome: "not_applied" });
    await assert.rejects(producer.send(40), { code, outcome: "not_applied", message: /call flush/ });
    await assert.rejects(producer.flush(), { code });
    await producer.send(41);
    await producer.close();
    assert.deepEqual(await values(topic.read()), [41]);
  }
});

test("with onError, a producer reports a loss and continues without a flush", async () => {
  for (const own of [true, false]) {
    let down = true;
    const sent = gate();
    const onError = () => {
      if (down) sent.open(producer.send("from the listener"));
      down = false;
    };
    const topic = topicWith(async (url, init) => (down ? problem(503, "no_leader") : fetch(url, init)), { retryForMs: 0, onError: own ? undefined : onError });
    await new Client(node.url).topic(topic.name).write("before");
    const producer = topic.producer({ maxBatchRecords: 1, maxBufferBytes: 100, onError: own ? onError : undefined });
    await Promise.all([...range(40).map((n) => producer.send(n)), sent]);
    await (await producer.send("later")).result();
    assert.deepEqual((await topic.read().toArray()).map((record) => record.text()), ["before", "from the listener", "later"]);
    await assert.rejects(producer.close(), { code: "no_leader" });
  }
});

test("with stopOnFailure, no record follows a failed batch, even with onError or after a flush", async () => {
  for (const [status, code] of [[403, "forbidden"], [503, "no_leader"], [422, "invalid_schema"]]) {
    const [inFlight, release] = [gate(), gate()];
    let [requests, reported] = [0, 0];
    const fail = async () => (inFlight.open(), await release, problem(status, code));
    const topic = topicWith(async (url, init) => (isBatch(url) && ++requests === 2 ? fail() : fetch(url, init)), { retryForMs: 0 });
    const onError = (error) => (reported += error.failedRecords ?? 0);
    const producer = topic.producer({ stopOnFailure: true, onError, maxBatchRecords: 1, maxBufferBytes: 100 });
    await Promise.all([producer.send(0), producer.send(1), inFlight]);
    const behind = range(40).map((n) => producer.send(2 + n)); // Some of them wait for room.
    release.open();
    await assert.rejects(producer.flush(), { code });
    const notSent = { code, outcome: "not_applied", message: /has stopped/ };
    for (const delivery of await Promise.all(behind)) await assert.rejects(delivery.result(), notSent);
    await assert.rejects(producer.send(42), notSent);
    await producer.close();
    assert.deepEqual([await values(topic.read()), reported], [[0], 41]);
  }
});

test("with stopOnFailure, a batch is not continued behind an invalid record", async () => {
  const topic = topicWith();
  const producer = topic.producer({ stopOnFailure: true, lingerMs: 60_000 });
  const [, , last] = await Promise.all([producer.send(0), producer.send(1, { partition: 9 }), producer.send(2)]);
  await assert.rejects(producer.close(), { code: "unknown_partition" });
  await assert.rejects(last.result(), { outcome: "not_applied", message: /not sent/ });
  assert.deepEqual(await values(topic.read()), [0]);
});

test("the reports of a loss count its records", async () => {
  const counts = [];
  const topic = topicWith(async () => problem(503, "no_leader"), { retryForMs: 0, onError: (error) => counts.push(error.failedRecords) });
  const producer = topic.producer({ maxBatchRecords: 2 });
  await Promise.all(range(5).map((n) => producer.send(n)));
  await assert.rejects(producer.close());
  assert.deepEqual(counts.filter(Boolean), [2, 2, 1]);
});

test("a token function that throws ends the batches behind too, and its error has the outcome", async () => {
  for (const [failAt, code, outcome] of [[1, "producer_failed", "not_applied"], [2, "callback_failed", "unknown"]]) {
    const cause = new Error("the vault is down");
    let calls = 0;
    const topic = topicWith(() => Promise.reject(new TypeError("lost")), { token: () => (++calls === failAt ? Promise.reject(cause) : "t") });
    const producer = topic.producer({ maxBatchRecords: 1 });
    const [, behind] = await Promise.all([producer.send(0), producer.send(1)]);
    await assert.rejects(producer.close(), { code, outcome, cause });
    await assert.rejects(behind.result(), { outcome: "not_applied" });
    assert.equal(calls, failAt);
  }
});

test("invalid records cost linear work, also after a lost response", async () => {
  for (const [every, lose] of [[1, false], [2, false], [37, false], [1, true]]) {
    const stored = [];
    let sent = 0;
    const topic = topicWith(async (url, init) => {
      if (!isBatch(url)) return Response.json({});
      const records = JSON.parse(Buffer.from(init.body)).records.map(({ value }) => JSON.parse(value));
      if ((sent += records.length) === records.length && lose) throw new TypeError("lost");
      const index = records.findIndex((n) => n !== null && n % every === 0);
      if (index >= 0) return problem(422, "invalid_schema", { field: `records[${index}].value` });
      return Response.json({ results: records.map((n) => ({ partition: 0, offset: stored.push(n), timestamp: 1 })) });
    });
    const producer = topic.producer();
    const deliveries = await Promise.all(range(100).map((n) => producer.send(n)));
    const outcomes = await Promise.all(deliveries.map((delivery) => delivery.result().then(() => "stored", (error) => error.outcome)));
    assert.deepEqual(outcomes, range(100).map((n) => (n % every ? "stored" : lose ? "unknown" : "not_applied")));
    assert.deepEqual(stored, range(100).filter((n) => n % every));
    assert.ok(sent <= 100 * 12, `${sent} records were sent`);
  }
});
