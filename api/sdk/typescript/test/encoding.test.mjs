import assert from "node:assert/strict";
import { createHmac } from "node:crypto";
import { test } from "node:test";
import { verifyWebhook, WebhookVerificationError } from "../dist/index.js";
import { parseJson, parseResponse, stringifyJson } from "../dist/json.js";
import { scanRecords } from "../dist/scan.js";
import { EventParser } from "../dist/sse.js";
import { formatTime } from "../dist/time.js";
import { parseServers } from "../dist/url.js";
import { randomDocument, randomText, range, seeded } from "./kit.mjs";

test("JSON documents with 64-bit integers survive a round trip", () => {
  for (const seed of range(800)) {
    const document = randomDocument(seeded(seed * 7919));
    const text = stringifyJson(document);
    assert.deepEqual(parseJson(text), document, `seed ${seed}`);
    const nested = `{"a":1,"json":${text}}`;
    const response = `{"records":[{"timestamp":1,"json":\n${text}},{"timestamp":1,"key_json":${nested},"json":${nested},"headers":[]}]}`;
    assert.deepEqual(parseResponse(response, true).records.map(({ json }) => json), [`\n${text}`, nested], `seed ${seed}`);
    assert.throws(() => parseResponse(response.slice(0, seed % response.length), true), SyntaxError, `seed ${seed}`);
  }
});

test("only unsafe integers become bigint", () => {
  assert.deepEqual(parseJson('[9007199254740991, 9007199254740992,-9223372036854775808,12345678901234567890.0,1e-12345678901234567,"\\\\",18446744073709551615]'),
    [9007199254740991, 9007199254740992n, -9223372036854775808n, Number("12345678901234567890"), 0, "\\", 18446744073709551615n]);
  assert.equal(parseResponse('{"results":[{"timestamp":9223372036854775807}]}').results[0].timestamp, 9223372036854775807n);
  assert.equal(parseJson(`${"[".repeat(50_000)}9007199254740993${"]".repeat(50_000)}`).length, 1);
  assert.throws(() => parseJson("{9007199254740993: 1}"), SyntaxError);
});

test("JSON refuses what it cannot represent", () => {
  for (const value of [NaN, { a: [Infinity] }, { a: 1n, b: -Infinity }]) assert.throws(() => stringifyJson(value), RangeError);
  const cycle = {};
  cycle.self = cycle;
  for (const value of [undefined, () => 1, cycle]) assert.throws(() => stringifyJson(value), TypeError);
});

test("the event parser returns the complete events, however the stream is split or cut", () => {
  for (const seed of range(400)) {
    const random = seeded(seed * 104729);
    const newline = random(2) ? "\n" : "\r\n";
    const events = range(1 + random(5)).map((i) => ({ type: `type${i}`, data: randomText(random), id: random(2) ? `id${i}` : undefined }));
    const encoded = events.map(({ type, data, id }) => Buffer.from([
      ": comment", "retry: 5", "", `event: ${type}`, ...data.split("\n").map((line) => `data: ${line}`), ...(id ? [`id:${id}`] : []), "", "",
    ].join(newline)));
    const whole = Buffer.concat(encoded);
    const stream = whole.subarray(0, random(2) ? whole.length : random(whole.length));
    const parser = new EventParser();
    const parsed = [];
    for (let at = 0; at < stream.length; ) parsed.push(...parser.push(stream.subarray(at, (at += random(1 + (seed % 80)) + 1))));
    const complete = events.filter((_, i) => Buffer.concat(encoded.slice(0, i + 1)).length <= stream.length);
    assert.deepEqual(parsed.map((event) => ({ ...event, data: Buffer.from(event.data).toString() })), complete, `seed ${seed}`);
  }
});

test("scanning an event finds the same records as parsing it, or gives up", () => {
  let plainValues = 0;
  let sharedValues = 0;
  for (const seed of range(800)) {
    const random = seeded(seed * 7919);
    const text = () => [randomText(random), ',"value":"x","encoding":"utf8"}]', "value", "]}"][random(4)];
    const data = () => ({ value: random(5) ? text() : null, encoding: random(3) ? "utf8" : "base64" });
    const records = range(1 + random(4)).map((offset) => ({
      partition: random(99), offset, timestamp: random(20) ? 10 ** 15 - 1 - random(99) : [-1, 2n ** 60n][random(2)], key: text(),
      ...(random(4) ? data() : { json: { name: randomDocument(random), ...data() } }),
      headers: range(random(3)).map(() => ({ name: text(), ...data() })),
    }));
    const list = stringifyJson(records);
    const spans = scanRecords(Buffer.from(`{"records":${list},"cursor":"c"}`));
    assert.equal(spans !== undefined, records.every(({ timestamp }) => timestamp >= 0 && timestamp < 1e15), `seed ${seed}`);
    assert.equal(scanRecords(Buffer.from(`{"records":${list.slice(0, random(list.length))}`)), undefined, `seed ${seed}`);
    if (!spans) continue;
    for (const [i, text] of spans.map((span) => span.sharedText()).entries()) {
      if (text !== undefined && ++sharedValues) assert.equal(text, records[i].value, `seed ${seed}`);
    }
    assert.deepEqual(spans.map((span) => [span.partition, span.offset, span.timestamp, span.parse(), span.plainValue() && Buffer.from(span.plainValue()).toString()]), records.map((record) => {
      const plain = record.encoding === "utf8" && record.value !== null && !record.value.includes("\0");
      plainValues += plain;
      return [record.partition, record.offset, record.timestamp, record.json ? { ...record, json: stringifyJson(record.json) } : record, plain ? record.value : undefined];
    }), `seed ${seed}`);
  }
  assert.ok(plainValues > 200 && sharedValues > 20);
});

test("the byte functions give the same results without Buffer", async (t) => {
  const { Buffer } = globalThis;
  t.after(() => (globalThis.Buffer = Buffer));
  globalThis.Buffer = undefined;
  const portable = await import("../dist/bytes.js?without-buffer");
  globalThis.Buffer = Buffer;
  for (const seed of range(200)) {
    const random = seeded(seed * 7919);
    const [bytes, text] = [Uint8Array.from(range(seed ? random(50) : 300_000), () => random(256)), randomText(random)];
    assert.equal(portable.toBase64(bytes), Buffer.from(bytes).toString("base64"));
    assert.deepEqual(portable.fromBase64(portable.toBase64(bytes)), bytes);
    assert.deepEqual([portable.strictText(portable.utf8(text)), portable.utf8Length(text)], [text, Buffer.byteLength(text)]);
  }
});

test("times become absolute", () => {
  assert.equal(formatTime(1_000_000_000), "2001-09-09T01:46:40.000Z");
  assert.equal(formatTime("earliest"), "earliest");
  const before = Date.now();
  const now = Date.parse(formatTime("-1h30m5ms")) + 5_400_005;
  assert.ok(before <= now && now <= Date.now());
  assert.throws(() => formatTime(new Date(NaN)), RangeError);
});

test("server addresses follow the rules of the CLI", () => {
  assert.deepEqual(parseServers([" a:1 , https://b/logs/ ", new URL("http://c:2")], {}), ["http://a:1", "https://b/logs", "http://c:2"]);
  assert.deepEqual(parseServers("a:1,localhost:1,[::1]:1,localhost.example:1", { credentials: true }),
    ["https://a:1", "http://localhost:1", "http://[::1]:1", "https://localhost.example:1"]);
  assert.deepEqual(parseServers("localhost:1", { ca: true }), ["https://localhost:1"]);
  for (const address of ["", "ftp://a", "http://u:hunter2@a", "http://a/?x", "http://a:port"]) {
    assert.throws(() => parseServers(address, {}), (error) => error instanceof TypeError && !error.stack.includes("hunter2"));
  }
});

test("a webhook needs a matching secret, body and time", async () => {
  const [secret, other] = ["first secret", "second secret"].map((text) => `whsec_${btoa(text)}`);
  const body = Uint8Array.of(0, 255);
  const signed = (time = Math.floor(Date.now() / 1000)) => ({
    "Webhook-Id": "m1",
    "WEBHOOK-TIMESTAMP": String(time),
    "webhook-signature": `v2,abc v1,!! v1,AAAA v1,${createHmac("sha256", "first secret").update(`m1.${time}.`).update(body).digest("base64")}`,
  });
  assert.deepEqual((await verifyWebhook([other, secret], body, signed())).value, body);
  assert.equal((await verifyWebhook(secret, body.buffer, new Headers(signed(5)), { toleranceMs: Infinity })).id, "m1");
  for (const args of [
    [other, body, signed()], [secret, "other", signed()], [secret, body, signed(5)], [secret, body, signed(2 ** 40)],
    [secret, body, { ...signed(), "Webhook-Id": "m2" }], [secret, body, {}],
  ]) await assert.rejects(verifyWebhook(...args), WebhookVerificationError);
  for (const args of [["", body], [[], body], [undefined, body], [secret, { parsed: true }]]) await assert.rejects(verifyWebhook(...args, signed()), TypeError);
});
