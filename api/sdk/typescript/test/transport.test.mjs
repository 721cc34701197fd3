import assert from "node:assert/strict";
import { getEventListeners, once } from "node:events";
import { createServer } from "node:http";
import { test } from "node:test";
import { inspect } from "node:util";
import * as chronik from "../dist/index.js";
import { collect, hang, problem, problemBody, range, until } from "./kit.mjs";

const { Client } = chronik;
const stored = () => Response.json({ partition: 0, offset: 7, timestamp: 1, duplicate: false });
const lost = () => Promise.reject(new TypeError("fetch failed", { cause: { code: "ECONNRESET" } }));
const refused = () => Promise.reject(new TypeError("fetch failed", { cause: { code: "ECONNREFUSED" } }));

/** Returns a client whose requests get the scripted responses. The last one repeats. */
function scripted(responses, options) {
  const requests = [];
  const client = new Client("http://a.invalid, http://b.invalid/prefix/", {
    ...options,
    async fetch(url, init) {
      assert.equal(this, undefined);
      if (url.endsWith("/readyz")) return new Response("ok");
      requests.push({ url, ...init });
      return responses[Math.min(requests.length, responses.length) - 1](url, init);
    },
  });
  return { client, topic: client.topic("t"), requests };
}

test("a write fails over with the same key and bytes, and a new token", async () => {
  let tokens = 0;
  const { topic, requests } = scripted([lost, () => new Response("<h1>Bad Gateway</h1>", { status: 502 }), stored], { token: async () => ` t${tokens++}\n` });
  const value = Buffer.from([1, 2]);
  const writing = topic.write(value, { traceparent: () => "trace" });
  value.fill(9);
  assert.equal((await writing).offset, 7);
  assert.deepEqual(requests.map(({ url }) => url), ["a.invalid", "b.invalid/prefix", "a.invalid"].map((base) => `http://${base}/v1/topics/t/records`));
  assert.deepEqual(requests.map(({ headers, body }) => [headers.authorization, headers.traceparent, headers["idempotency-key"], ...body]),
    range(3).map((i) => [`Bearer t${i}`, "trace", requests[0].headers["idempotency-key"], 1, 2]));
});

test("the warnings of each change are printed, and those of a read once", async (t) => {
  const { mock } = t.mock.method(console, "warn", () => {});
  const { client, topic } = scripted([() => Response.json({ records: [], warnings: ["careful"] })]);
  for (const method of ["PATCH", "PATCH", "GET"]) await client.request(method, "/v1/topics/t");
  await Promise.all([collect(topic.read()), collect(topic.read())]);
  assert.deepEqual(mock.calls.map((call) => call.arguments[0]), ["chronik: careful", "chronik: careful", "chronik: reading topic t: careful"]);
});

test("a key that may have lost a newer record causes one warning", async (t) => {
  const { mock } = t.mock.method(console, "warn", () => {});
  const missing = () => {
    const response = problem(404, "unknown_key");
    response.headers.set("log-missed", "the range");
    return response;
  };
  const { topic } = scripted([missing]);
  for (const key of ["a", "b"]) assert.equal(await topic.keys.get(key), null);
  assert.deepEqual(mock.calls.map((call) => call.arguments[0]), [
    "chronik: keys of /v1/topics/t may have outdated values, because newer records were lost to damage: the range",
  ]);
});

test("each status has its class, and a permanent error is not retried", async () => {
  const classes = {
    400: "InvalidRequestError", 401: "AuthenticationError", 403: "PermissionDeniedError", 409: "ConflictError", 410: "NotFoundError",
    412: "PreconditionFailedError", 416: "ChronikError", 429: "RateLimitError", 500: "UnavailableError",
  };
  for (const [status, name] of Object.entries(classes)) {
    const { topic, requests } = scripted([() => problem(Number(status), "some_code", { retryable: false })]);
    const error = await topic.write("x").catch((error) => error);
    assert.equal(error.constructor, chronik[name]);
    assert.deepEqual([error.name, error.code, error.status, error.traceId, requests.length], [name, "some_code", Number(status), "t1", 1]);
  }
  await assert.rejects(scripted([() => new Response("<b>Too Large</b>", { status: 413 })]).topic.write("x"), { code: "http_413", detail: /: Too Large$/ });
  await assert.rejects(scripted([() => new Response("a web page")]).topic.describe(), { code: "invalid_response" });
});

test("the outcome is unknown if that of any attempt was", async () => {
  const denied = () => problem(403, "forbidden");
  await assert.rejects(scripted([lost, denied]).topic.write("x"), { code: "forbidden", outcome: "unknown" });
  await assert.rejects(scripted([refused, denied]).topic.write("x"), { code: "forbidden", outcome: "not_applied" });
  await assert.rejects(scripted([lost, denied]).topic.describe(), { code: "forbidden", outcome: "not_applied" });
  await assert.rejects(scripted([lost], { retryForMs: 60 }).topic.write("x"), { name: "NetworkError", retryable: true, outcome: "unknown" });
});

test("a request that is not idempotent is repeated only if it was not applied", async () => {
  const { client, requests } = scripted([refused, () => problem(503, "no_leader"), lost, stored]);
  await assert.rejects(client.request("POST", "/v1/tokens", { body: {} }), { outcome: "unknown" });
  assert.equal(requests.length, 3);
});

test("a retry waits as long as the server asks, unless that exceeds the deadline", async () => {
  const began = performance.now();
  await scripted([() => problem(429, "throttled", { retry_after_ms: 150 }), stored]).topic.write("x");
  assert.ok(performance.now() - began >= 150);
  const { topic, requests } = scripted([() => new Response("", { status: 429, headers: { "retry-after": "3600" } })]);
  await assert.rejects(topic.write("x"), { name: "RateLimitError", retryAfterMs: 3_600_000 });
  assert.equal(requests.length, 1);
});

test("a timeout, a signal and close end a call", async () => {
  assert.equal((await scripted([hang, stored], { timeoutMs: 20 }).topic.write("x")).offset, 7);
  await assert.rejects(scripted([hang], { timeoutMs: 20, retryForMs: 0 }).topic.write("x"), { name: "RequestTimeoutError", outcome: "unknown" });

  for (const response of [hang, () => problem(503, "no_leader", { retry_after_ms: 50_000 })]) {
    const { client, topic, requests } = scripted([response], { timeoutMs: Infinity });
    const controller = new AbortController();
    const calls = range(20).map(() => topic.write("x", { signal: controller.signal }).catch((error) => error));
    const other = topic.write("x").catch((error) => error);
    await until(() => requests.length === 21);
    assert.equal(getEventListeners(controller.signal, "abort").length, 1);
    controller.abort("enough");
    assert.deepEqual(await Promise.all(calls), range(20).map(() => "enough"));
    await client.close();
    assert.ok((await other) instanceof chronik.ClosedError);
    await assert.rejects(topic.describe(), chronik.ClosedError);
  }
});

test("a finished call leaves no listener on its signal", async () => {
  const { signal } = new AbortController();
  await scripted([lost, stored]).topic.write("x", { signal });
  assert.deepEqual(getEventListeners(signal, "abort"), []);
});

test("a batch retries its temporary failures, and reports each record", async () => {
  const at = (offset, duplicate = false) => ({ topic: "t", partition: 0, offset, timestamp: 1, duplicate });
  const results = (...items) => () => Response.json({ results: items }, { status: 207 });
  const [invalid, unsure] = [{ error: problemBody(400, "invalid_field") }, { error: problemBody(504, "outcome_unknown", { outcome: "unknown" }) }];
  const { topic, requests } = scripted([results(at(0), unsure, invalid, unsure), results(unsure, at(1), invalid, invalid)]);
  const error = await topic.writeBatch(range(4).map((value) => ({ value }))).catch((error) => error);
  assert.ok(error instanceof chronik.BatchError);
  assert.deepEqual(error.results.map((result) => result.outcome ?? result), [at(0), at(1), "not_applied", "unknown"]);
  assert.equal(requests.length, 2);
  assert.deepEqual([requests[1].body, requests[1].headers], [requests[0].body, requests[0].headers]);
});

test("credentials appear in no output, and follow no redirect", async (t) => {
  const paths = [];
  const server = createServer((request, response) => {
    paths.push(request.url);
    response.writeHead(307, { location: "/elsewhere" }).end();
  }).listen(0, "127.0.0.1");
  t.after(() => server.close().closeAllConnections());
  await once(server, "listening");
  const client = new Client(`127.0.0.1:${server.address().port}`, { token: "hunter2" });
  const error = await client.topic("t").describe().catch((error) => error);
  assert.match(error.message, /redirect/);
  assert.deepEqual(paths, ["/v1/topics/t"]);
  assert.doesNotMatch(inspect([error, client, client.topic("t")], { depth: null, showHidden: true }), /hunter2/);
  assert.throws(() => new Client("a.invalid", { token: "hunter2\nx" }), (error) => error instanceof TypeError && !error.stack.includes("hunter2"));
});

test("wrong arguments are rejected before any request", async () => {
  const { client, topic, requests } = scripted([stored]);
  for (const name of ["", ".", ".."]) {
    assert.throws(() => client.topic(name), RangeError);
    await assert.rejects(topic.keys.delete(name), RangeError);
    await assert.rejects(topic.keys.get(Buffer.from(name)), RangeError);
  }
  for (const value of [undefined, "\ud800", new Map(), Promise.resolve(1)]) await assert.rejects(topic.write(value), TypeError);
  for (const options of [{ key: 17 }, { key: "\udc00" }, { headers: { a: 1 } }, { idempotencyKey: "" }]) await assert.rejects(topic.write("x", options), TypeError);
  await assert.rejects(topic.write("x", { timestamp: new Date("1970-02-01") }), RangeError);
  await assert.rejects(client.request("GET", ".other.invalid/"), TypeError);
  await assert.rejects(topic.writeBatch([{ topic: "other", value: 1 }]), TypeError);
  assert.throws(() => topic.read({ offset: 1 }), TypeError);
  assert.throws(() => new Client({ token: "t" }), TypeError);
  assert.throws(() => new Client("a.invalid", { user: "alice" }), TypeError);
  assert.throws(() => new Client("a.invalid", { timeoutMs: NaN }), RangeError);
  assert.deepEqual(requests, []);
});
