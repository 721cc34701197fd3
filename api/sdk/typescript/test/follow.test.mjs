import assert from "node:assert/strict";
import { test } from "node:test";
import { Client } from "../dist/index.js";
import { gate, ignore, problemBody, range, values } from "./kit.mjs";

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
  const chunks = [bytes];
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

for (const ending of ["close", "break", "stall"]) {
  test(`a stream resumes exactly after a ${ending} at any byte`, async () => {
    await Promise.all(range(streamFrom("http://a.invalid?cursor=10").length).map(async (cut) => {
      const { topic, urls } = topicWith((bytes) => bytes.subarray(0, cut), ending);
      assert.deepEqual(await values(topic.follow({ limit: 4, timeoutMs: 50 })), all, `cut at ${cut}`);
      assert.notEqual(new URL(urls[1]).host, new URL(urls[0]).host);
    }));
  });
}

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
