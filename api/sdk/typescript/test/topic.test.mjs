import assert from "node:assert/strict";
import { after, test } from "node:test";
import { inspect } from "node:util";
import { BatchError, Client } from "../dist/index.js";
import { stringifyJson } from "../dist/json.js";
import { collect, lossy, numbered, randomDocument, randomText, range, runProgram, seeded, unique, until, values } from "./kit.mjs";
import { startNode } from "./node.mjs";

const node = await startNode();
after(() => node.stop());
const client = new Client(node.url);
const bytesOf = (data) => (data === null ? null : new Uint8Array(Buffer.from(data)));

test("all ways to write store the same bytes", async () => {
  const random = seeded(53);
  const data = () => [() => randomText(random), () => Uint8Array.from(range(random(9) + 2), () => random(256)).subarray(1), () => null][random(3)]();
  const messages = range(60).map(() => ({
    value: random(3) ? data() : [randomDocument(random)], key: data(), headers: range(random(3)).map(() => [`h${randomText(random)}`, data()]),
  }));
  messages.push({ value: "", key: "", headers: [["", ""]] }, { value: "\ufeffx", key: ":AA==:", headers: [["big", "é".repeat(9000)]] }, { value: "x", key: "é".repeat(16_000), headers: [] });
  const expected = messages.map(({ value, key, headers }) =>
    [bytesOf(Array.isArray(value) ? stringifyJson(value) : value), bytesOf(key), headers.map(([name, data]) => [name, bytesOf(data)])]);
  const ways = {
    async write(topic) {
      for (const { value, ...options } of messages) await topic.write(value, options);
    },
    batch: (topic) => topic.writeBatch(messages),
    transaction: (topic) => client.transaction(messages.map((message) => ({ ...message, topic: topic.name }))),
    async producer(topic) {
      const producer = topic.producer();
      for (const { value, ...options } of messages) await producer.send(value, options);
      await producer.close();
    },
  };
  for (const [way, write] of Object.entries(ways)) {
    const topic = client.topic(unique());
    await write(topic);
    for (const records of [topic.read(), topic.follow({ start: "earliest", limit: messages.length })]) {
      const stored = (await records.toArray()).map(({ value, key, headers }) => [value, key, headers.filter(([name]) => name !== "content-type")]);
      assert.deepEqual(stored, expected, way);
    }
  }
});

test("a record has its text, headers, trace context and exact timestamp", async () => {
  const topic = client.topic(unique());
  await topic.create({ configs: { "message.timestamp.after.max.ms": 2n ** 63n - 1n } });
  const traceparent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
  const { partition, offset } = await topic.write({ id: 2n ** 63n - 1n }, { key: "k", headers: [["a", "1"], ["a", "2"]], traceparent });
  const record = await topic.getRecord(partition, offset);
  assert.deepEqual([record.topic, record.json(), record.keyText(), record.header("a"), record.header("b"), record.header("content-type")],
    [topic.name, { id: 2n ** 63n - 1n }, "k", "2", null, "application/json"]);
  assert.equal(record.traceparent.slice(0, 35), traceparent.slice(0, 35));
  for (const timestamp of [0, -5, 1_700_000_000_123, 2n ** 62n + 1n]) {
    const results = [await topic.write("x", { timestamp }), ...(await topic.writeBatch([{ value: "x", timestamp }]))];
    for (const result of results) assert.deepEqual([result.timestamp, (await topic.getRecord(0, result.offset)).timestamp], [timestamp, timestamp]);
  }
  const binary = await topic.getRecord(0, (await topic.write(Uint8Array.of(255))).offset);
  assert.throws(() => binary.text(), TypeError);
});

test("logging a record shows its contents", async () => {
  const topic = client.topic(unique());
  await topic.writeBatch([{ value: "hello", key: Uint8Array.of(255), headers: { a: null }, timestamp: 5 }]);
  const record = await topic.getRecord(0, 0);
  const shown = { topic: topic.name, partition: 0, offset: 0, timestamp: 5, key: { base64: "/w==" }, value: "hello", headers: [["a", null]] };
  assert.deepEqual([JSON.parse(JSON.stringify(record)), inspect(record)], [shown, inspect(shown)]);
});

test("decode keeps the text of a document, however it is read", async () => {
  const topic = client.topic(unique());
  const texts = ['{"price":0.1234567890123456789012, "json":[1e400,"\\"]"]}', "1.0", "null", '"a,\\"json\\":"', "not JSON"];
  for (const [i, text] of texts.entries()) await topic.keys.put(String(i), text);
  const decode = true;
  const batches = client.group(`g${topic.name}`).batches(topic.name, { decode });
  for (const records of [
    await topic.read({ decode }).toArray(), await topic.follow({ decode, start: "earliest", limit: 5 }).toArray(), await topic.keys.list({ decode }).toArray(),
    await Promise.all(range(5).map((i) => topic.getRecord(0, i, { decode }))), await Promise.all(range(5).map((i) => topic.keys.get(String(i), { decode }))),
    (await batches.next()).value.records, await client.queue(topic.name).receive({ decode, topics: topic.name, limit: 5, waitMs: 60_000 }),
  ]) assert.deepEqual(records.map((record) => [record.text(), record.value]), texts.map((text) => [text, bytesOf(text)]));
  await batches.return();
});

test("the cursor of a stream passes the last record of its limit", async () => {
  const topic = client.topic(unique());
  await topic.writeBatch(numbered(4));
  const first = topic.follow({ start: "earliest", limit: 2 });
  assert.deepEqual([await values(first), await values(topic.follow({ cursor: first.cursor, limit: 2 }))], [[0, 1], [2, 3]]);
});

test("conditions, acks and partial failures", async () => {
  const topic = client.topic(unique());
  const first = await topic.write("a", { idempotencyKey: "k" });
  assert.deepEqual(await topic.write("a", { idempotencyKey: "k" }), { ...first, duplicate: true });
  await assert.rejects(topic.write("b", { partition: 0, expectOffset: 0 }), (error) => error.problem.current_offset === 1);
  assert.equal((await topic.write("b", { acks: "none" })).offset, -1);
  const error = await topic.writeBatch([{ value: 1 }, { value: 2, timestamp: new Date("2999-01-01") }]).catch((error) => error);
  assert.ok(error instanceof BatchError);
  assert.deepEqual(error.results.map((result) => result.offset ?? result.status), [2, 400]);
  assert.deepEqual(await topic.writeBatch([]), []);
});

test("lost responses duplicate nothing", async () => {
  const unlucky = new Client(node.url, { fetch: lossy((_url, { method }) => method !== "GET") });
  const topic = unlucky.topic(unique());
  await assert.rejects(topic.create(), { code: "topic_exists", outcome: "unknown" });
  assert.equal((await topic.write(0)).duplicate, true);
  await topic.writeBatch([{ value: 1 }, { value: 2 }]);
  await unlucky.transaction([{ topic: topic.name, value: 3 }]);
  assert.deepEqual(await values(topic.read()), range(4));
  await topic.delete();
  await assert.rejects(client.topic(topic.name).delete(), { name: "NotFoundError", outcome: "not_applied" });

  const { keys } = unlucky.topic(unique());
  for (const expected of [1, 2, 3]) {
    await keys.update("n", (record) => (record?.json() ?? 0) + 1);
    assert.equal((await keys.get("n")).json(), expected);
  }
});

test("a delete whose response is lost removes no later value", async () => {
  const topic = client.topic(unique());
  const { keys } = topic;
  for (const [conditional, later] of [[false, false], [false, true], [true, false], [true, true]]) {
    const { offset } = await keys.put("k", "first");
    const lose = lossy((_url, { method }) => method === "DELETE");
    const fetch = (url, init) => lose(url, init).catch(async (error) => {
      if (later) await keys.put("k", "later");
      throw error;
    });
    const deleting = new Client(node.url, { fetch }).topic(topic.name).keys.delete("k", { ifOffset: conditional ? offset : undefined });
    await (later ? assert.rejects(deleting, { outcome: "unknown" }) : deleting);
    assert.equal((await keys.get("k"))?.text(), later ? "later" : undefined);
  }
});

test("reads page, filter, search and resume", async () => {
  const topic = client.topic(unique());
  const hourAgo = Date.now() - 3_600_000;
  await topic.writeBatch(range(25).map((n) => ({ value: { n }, key: Uint8Array.of(255, n % 2), timestamp: hourAgo + n })));
  const read = async (records) => (await values(records)).map(({ n }) => n);
  assert.deepEqual(await read(topic.read({ pageSize: 4 })), range(25));
  assert.deepEqual(await read(topic.read({ pageSize: 2, limit: 3, key: Uint8Array.of(255, 1) })), [1, 3, 5]);
  assert.deepEqual(await read(topic.read({ start: hourAgo + 2, until: new Date(hourAgo + 5), pageSize: 1 })), [2, 3, 4]);
  assert.deepEqual(await read(topic.read({ order: "newest", limit: 3, pageSize: 2, start: "-2h" })), [24, 23, 22]);
  assert.deepEqual(await read(topic.read({ tail: 1 })), [24]);
  assert.deepEqual(await read(topic.follow({ partition: 0, offset: 20, until: hourAgo + 22 })), [20, 21]);
  const pages = await collect(topic.pages({ pageSize: 10 }));
  assert.deepEqual(pages.map(({ records, more }) => [records.length, more]), [[10, true], [10, true], [5, false]]);
  assert.deepEqual(await read(topic.follow({ cursor: pages[1].cursor, limit: 1 })), [20]);
  assert.deepEqual(await read(topic.search("json.n % 10 == 0", { pageSize: 1 })), [0, 10, 20]);
  const typo = topic.search("json.m > 0");
  assert.deepEqual([await read(typo), typo.stats.failed], [[], 25]);
});

test("a stream's cursor resumes it, and deleted records are an error without clamp", async () => {
  for (const partition of [undefined, 0]) {
    const topic = client.topic(unique());
    await topic.write("old");
    const live = topic.follow({ partition, limit: 2 });
    const received = values(live);
    await until(() => live.cursor);
    await topic.writeBatch(numbered(2));
    assert.deepEqual(await received, [0, 1]);
    await topic.writeBatch([{ value: 2 }, { value: 3 }]);
    const resume = { partition, cursor: live.cursor, limit: 1 };
    assert.deepEqual([await values(topic.follow(resume)), await values(topic.read(resume))], [[2], [2]]);
    await topic.trim(0, 4);
    await assert.rejects(values(topic.follow(resume)), { code: "offset_trimmed" });
    assert.deepEqual(await values(topic.follow({ ...resume, clamp: true })), [3]);
  }
});

test("keys", async () => {
  const { keys } = client.topic(unique());
  await assert.rejects(keys.get("a"), { code: "unknown_topic" });
  const names = ["a/b", "a/../b", "%", "%2e", "...", "a b+c?d#e\\", "日本", Uint8Array.of(0, 255)];
  for (const [i, name] of names.entries()) await keys.put(name, i, { ifAbsent: true });
  for (const [i, name] of names.entries()) assert.deepEqual([(await keys.get(name)).json(), (await keys.get(name)).key], [i, bytesOf(name)]);
  assert.deepEqual(await values(keys.list({ prefix: "a/", pageSize: 1 })), [0, 1]);
  await assert.rejects(keys.put("%", 0, { ifAbsent: true }), { code: "key_precondition" });
  await assert.rejects(keys.delete("%", { ifOffset: 0 }), { code: "key_precondition" });
  await keys.delete("a/b", { ifOffset: 0 });
  await keys.delete("a/b");
  await assert.rejects(keys.delete("a/b", { ifOffset: 0 }), { code: "key_precondition" });
  assert.equal(await keys.update("%", () => null), null);
  assert.deepEqual([await keys.get("a/b"), await keys.get("%")], [null, null]);
  await Promise.all(range(10).map(() => keys.update("n", async (record) => (record?.json() ?? 0) + 1)));
  assert.equal((await keys.get("n")).json(), 10);
});

test("topic administration", async () => {
  const prefix = unique();
  const topic = client.topic(`${prefix}-a`);
  await topic.create({ partitions: 2, replicationFactor: 1, configs: { "retention.ms": 60_000 } });
  assert.equal((await topic.ensure({ partitions: 2 })).configs["retention.ms"], "60000");
  assert.deepEqual((await topic.alter({ "retention.ms": null })).configs, {});
  await topic.addPartitions(3);
  assert.deepEqual([(await topic.describe()).partitions, (await topic.partitions()).length], [3, 3]);
  await client.topic(`${prefix}-b`).ensure();
  const onePerPage = new Client(node.url, { fetch: (url, init) => fetch(`${url}&limit=1`, init) });
  assert.deepEqual((await collect(onePerPage.topics({ prefix }))).map(({ name }) => name), [`${prefix}-a`, `${prefix}-b`]);
  await client.request("post", `/v1/topics/${topic.name}/records`, { query: { partition: 1 }, body: "raw" });
  assert.deepEqual(await client.request("GET", `/v1/topics/${topic.name}/partitions/1/records/0`), bytesOf("raw"));
});

test("schemas", async () => {
  const topic = client.topic(unique());
  const subject = `${topic.name}-value`;
  const schema = (type) => ({ type: "record", name: "Sale", fields: [{ name: "total", type }] });
  const { schemas } = client;
  const id = await schemas.register(subject, schema("long"));
  assert.deepEqual([(await schemas.get(subject)).id, (await schemas.getById(id)).id, await schemas.versions(subject)], [id, id, [1]]);
  assert.ok((await schemas.subjects()).includes(subject));
  const sale = { total: 2n ** 62n + 1n };
  await topic.write(sale, { schema: "latest" });
  const producer = topic.producer({ schema: 1 });
  const deliveries = [await producer.send({ total: true }), await producer.send(sale)];
  await assert.rejects(deliveries[0].result(), { code: "invalid_schema" });
  await producer.close();
  for (const records of [topic.read({ decode: true }), topic.follow({ decode: true, start: "earliest", limit: 2 })]) {
    assert.deepEqual((await records.toArray()).map((record) => [record.json(), record.schemaId]), [[sale, id], [sale, id]]);
  }
  assert.equal((await schemas.check(subject, schema("string"))).is_compatible, false);
  await assert.rejects(schemas.register(subject, schema("string")), { name: "ConflictError" });
  await schemas.setCompatibility(subject, "NONE");
  await schemas.register(subject, JSON.stringify(schema("string")));
  await new Client(node.url, { fetch: lossy((_url, { method }) => method === "DELETE") }).schemas.delete(subject, { version: "latest" });
  assert.deepEqual(await schemas.versions(subject), [1]);
  await schemas.delete(subject);
  await assert.rejects(schemas.get(subject), { name: "NotFoundError", code: "registry_40401" });
});

test("a program exits by itself, without closing anything", async () => {
  const output = await runProgram(`
    const client = new chronik.Client();
    const topic = client.topic("${unique()}");
    await topic.write("first");
    await topic.producer().send(Uint8Array.of(255));
    for await (const record of topic.follow({ start: "earliest" })) if (record.offset === 1) { console.log(record.value[0]); break; }
    await topic.follow({ start: "earliest", limit: 1 }).next();
    const stop = new AbortController();
    await client.queue(topic.name).work(() => stop.abort(), { topics: topic.name, signal: stop.signal });
    await client.group("g" + topic.name).consume(topic.name, () => { throw "done"; }).catch(console.log);
  `, { CHRONIK_SERVER: node.url });
  assert.equal(output, "255\ndone\n");
});

test("conditional writes survive lost responses", async () => {
  const topic = new Client(node.url, { fetch: lossy((_, { method }) => method === "POST") }).topic(unique());
  const order = topic.key("é");
  const first = await order.write(1, { expectKeyOffset: await order.lastOffset() });
  const [, last] = await order.writeBatch([{ value: 2 }, { value: 3 }], { expectKeyOffset: first.offset });
  assert.deepEqual([first.duplicate, last.duplicate, last.offset], [true, true, 2]);
  for (const [method, value] of [["write", 4], ["write", null], ["writeBatch", numbered(2)]]) {
    await assert.rejects(order[method](value, { expectKeyOffset: 0 }), { name: "PreconditionFailedError", currentOffset: 2 });
  }
  await assert.rejects(order.writeBatch(Array(2).fill({ value: "x".repeat(600_000) }), { expectKeyOffset: 2 }), { status: 413 });
  assert.deepEqual(await values(order.read()), [1, 2, 3]);
  assert.deepEqual([await order.lastOffset(), await topic.key("other").lastOffset()], [2, -1]);
});

test("ttlMs sets the expiry time", async () => {
  const topic = client.topic(unique());
  const [key, ttlMs, before] = [topic.key("k"), 3_600_000, Date.now()];
  await key.put(1, { ttlMs });
  await key.write(2, { ttlMs });
  await key.writeBatch(numbered(1), { ttlMs });
  await topic.keys.update("k", () => 4, { ttlMs });
  for (const { expiresAt } of [await key.get(), ...(await collect(key.read()))]) {
    assert.ok(before <= expiresAt - ttlMs && expiresAt - ttlMs <= Date.now() + 1, String(expiresAt));
  }
  await key.put(5);
  assert.equal((await key.get()).expiresAt, null);
});

test("a wrong condition or TTL stores nothing", async () => {
  const key = client.topic(unique()).key("k");
  for (const [name, wrongs] of Object.entries({ expectKeyOffset: [undefined, null, NaN, -2, "1"], expect_key_offset: [-1], ttl: [30], ttlMs: [0, null, "30s"] })) {
    for (const wrong of wrongs) {
      for (const method of ["write", "writeBatch", "put"]) await assert.rejects(key[method](numbered(1), { [name]: wrong }), new RegExp(name));
    }
  }
  for (const messages of [[], [1], [{ value: 1, key: "other" }], [{ value: 1, expectKeyOffset: 7 }]]) {
    await assert.rejects(key.writeBatch(messages, { expectKeyOffset: -1 }), TypeError);
  }
  assert.equal(await key.lastOffset(), -1);
});

test("a read reports a rewind", async () => {
  const missed = [{ partition: 0, offset: 5, log_start_offset: 5, rewound_from: 8 }];
  const errors = [];
  const fetch = () => Promise.resolve(Response.json({ records: [], cursor: "b", more: false, missed }));
  await values(new Client(node.url, { fetch, onError: (error) => errors.push(error.message) }).topic("t").read({ cursor: "a" }));
  assert.deepEqual(errors, ["log_rewound: t/0 was rewound: offsets 5 to 7 were lost after they were read, and new records get them"]);
});

test("conditions name the last known rewind", async () => {
  const sent = [];
  let rewind;
  const through = async (url, init) => {
    if (init.method !== "GET") sent.push(init.headers["log-as-of"]);
    const response = await fetch(url, init);
    return new Response(response.body, { status: response.status, headers: [...response.headers, ...(rewind ? [["log-as-of", rewind]] : [])] });
  };
  const topic = new Client(node.url, { fetch: through }).topic("rewound-key");
  const first = await topic.keys.put("k", 0);
  await topic.write(1, { key: "k", expectKeyOffset: first.offset });
  const second = await topic.keys.update("k", () => {
    rewind = "7";
    return topic.keys.get("k").then(() => 2);
  });
  await topic.keys.put("k", 3, { ifOffset: second.offset });
  assert.deepEqual(sent, [undefined, "1", "1", "7"]);
});
