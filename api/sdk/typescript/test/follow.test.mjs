import assert from "node:assert/strict";
import { test } from "node:test";
import { Client } from "../dist/index.js";
import { simulated } from "./clock.mjs";
import { gate, hang, ignore, problemBody, range, values } from "./kit.mjs";

const record = (offset) => ({ partition: 0, offset, timestamp: 1, key: null, value: `"é${offset}😀"`, encoding: "utf8", headers: [] });
const event = (type, body, id) => `event: ${type}\ndata: ${JSON.stringify(body)}\n${id === undefined ? "" : `id: ${id}\n`}\n`;

/** The stream of a topic that has grown from offset 10 to 14 since the client asked for its end. */
function streamFrom(url) {
  const start = Number(new URL(url).searchParams.get("cursor") ?? 14);
  const pairs = [10, 12].filter((offset) => offset >= start);
  return Buffer.from(event("heartbeat", {}, start) + pairs.map((offset) => event("records", { records: [record(offset), record(offset + 1)] }, offset + 2)).join(""));
}

/** A response that sends bytes, and then closes, breaks or stalls. */
function respond(bytes, ending, signal) {
  const chunks = bytes.length > 0 ? [bytes] : [];
  return new Response(new ReadableStream({
    start: (controller) => signal.addEventListener("abort", () => controller.error(signal.reason)),
    pull(controller) {
      if (chunks.length > 0) controller.enqueue(chunks.pop());
      else if (ending === "close") controller.close();
      else if (ending === "break") controller.error(new TypeError("terminated"));
    },
  }, { highWaterMark: 0 }), { headers: { "content-type": "text/event-stream" } });
}

/** Returns a topic whose first connection gets the result of `first`, and whose later ones are intact. */
function topicWith(first, ending) {
  const urls = [];
  const fetch = async (url, { signal }) => {
    if (!url.includes("format=sse")) return Response.json({ records: [], cursor: "10" });
    return urls.push(url) === 1 ? respond(first(streamFrom(url)), ending, signal) : respond(streamFrom(url), "stall", signal);
  };
  return { urls, topic: new Client("a.invalid,b.invalid", { fetch, onError: ignore }).topic("t") };
}

const all = [10, 11, 12, 13].map((offset) => `é${offset}😀`);

// The endings share the positions of the cut.
const endings = ["close", "break", "stall"];
for (const [index, ending] of endings.entries()) {
  test(`a stream resumes exactly after a ${ending} at any byte`, simulated(async () => {
    const cuts = range(streamFrom("http://a.invalid?cursor=10").length);
    await Promise.all(cuts.filter((cut) => cut % endings.length === index).map(async (cut) => {
      const { topic, urls } = topicWith((bytes) => bytes.subarray(0, cut), ending);
      assert.deepEqual(await values(topic.follow({ limit: 4, timeoutMs: 50 })), all, `cut at ${cut}`);
      assert.notEqual(new URL(urls[1]).host, new URL(urls[0]).host);
    }));
  }));
}

test("a stream leaves a silent node early if there is another, and becomes more patient if all are slow", simulated(async () => {
  const silentBody = (_url, { signal }) => respond(Buffer.of(), "stall", signal);
  for (const [servers, start, silent, expected] of [
    ["a.invalid,b.invalid", "latest", hang, [5, 5, 10]], ["a.invalid,b.invalid", "earliest", hang, [5, 5, 10]],
    ["a.invalid,b.invalid", "earliest", silentBody, [5, 5, 10]], ["a.invalid", "earliest", hang, [30, 30, 30]],
  ]) {
    const waits = [];
    let began;
    const fetch = async (url, init) => {
      if (url.endsWith("/readyz")) return new Response("ok");
      began = performance.now();
      if (waits.length < 3) return silent(url, init);
      return url.includes("format=sse") ? respond(streamFrom("http://a.invalid?cursor=10"), "stall", init.signal) : Response.json({ records: [], cursor: "10" });
    };
    const onError = () => waits.push(Math.round((performance.now() - began) / 1000));
    assert.deepEqual([await values(new Client(servers, { fetch }).topic("t").follow({ start, limit: 4, onError })), waits], [all, expected]);
  }
}));

test("a stream continues with a new token when the old one expires", async () => {
  const tokens = ["old", "new"];
  const expired = Buffer.from(event("heartbeat", {}, 10) + event("error", problemBody(401, "credentials_expired")));
  const fetch = async (url, { headers, signal }) => respond(headers.authorization === "Bearer old" ? expired : streamFrom(url), "stall", signal);
  const client = new Client("a.invalid", { fetch, token: () => tokens.shift(), onError: ignore });
  assert.deepEqual([await values(client.topic("t").follow({ start: "earliest", limit: 4 })), tokens], [all, []]);
});

test("a stream continues after a temporary error or an early end, and throws a permanent error", async () => {
  const ending = (last) => topicWith(() => Buffer.from(event("heartbeat", {}, 10) + last), "stall").topic;
  for (const last of [
    event("error", problemBody(503, "no_leader")), event("error", problemBody(401, "credentials_expired")),
    event("end", { reason: "shutdown" }, 10), event("end", { reason: "slow_reader" }, 10),
  ]) assert.deepEqual(await values(ending(last).follow({ limit: 4 })), all);
  assert.deepEqual(await values(ending(event("end", { reason: "end" }, 10)).follow()), []);
  await assert.rejects(values(ending(event("error", problemBody(403, "forbidden"))).follow()), { name: "PermissionDeniedError" });
});

test("the cursor never passes a record that was not returned", async () => {
  const records = topicWith((bytes) => bytes, "stall").topic.follow({ limit: 3 });
  const cursors = [];
  for await (const { offset } of records) cursors.push([offset, records.cursor]);
  assert.deepEqual([...cursors, records.cursor], [[10, "10"], [11, "12"], [12, "12"], "12"]);
});

test("concurrent calls of next keep their order, and close ends a pending one", async () => {
  const records = topicWith((bytes) => bytes, "stall").topic.follow();
  const steps = range(5).map(() => records.next());
  assert.deepEqual((await Promise.all(steps.slice(0, 4))).map(({ value }) => value.json()), all);
  await records.close();
  assert.equal((await steps[4]).done, true);
});

test("a signal ends a stream, even with buffered records or during a retry", async () => {
  const buffered = new AbortController();
  const records = topicWith((bytes) => bytes, "stall").topic.follow({ signal: buffered.signal });
  await records.next();
  buffered.abort();
  await assert.rejects(records.next(), { name: "AbortError" });

  const retrying = new AbortController();
  const failed = gate();
  const topic = new Client("a.invalid", { fetch: () => Promise.reject(new TypeError("down")), retryForMs: 0 }).topic("t");
  const next = topic.follow({ signal: retrying.signal, onError: failed.open }).next();
  assert.equal((await failed).code, "network_error");
  retrying.abort();
  await assert.rejects(next, { name: "AbortError" });
});
