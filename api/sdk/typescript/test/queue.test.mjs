import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { buffer } from "node:stream/consumers";
import { after, describe, test } from "node:test";
import { setImmediate as turn } from "node:timers/promises";
import { Client, Postpone, Reject, Release, verifyWebhook } from "../dist/index.js";
import { collect, gate, hang, ignore, lossy, numbered, problemBody, range, unique, until } from "./kit.mjs";
import { startNode } from "./node.mjs";

const node = await startNode("--push-allow", "127.0.0.1");
after(() => node.stop());
const client = new Client(node.url);
const isAck = (url) => url.endsWith("/ack");

async function setUp(count, settings, fetch) {
  const topic = client.topic(unique());
  await client.queue(topic.name).create(topic.name, { backoff_ms: [], lock_ms: 600_000, ...settings });
  await topic.writeBatch(numbered(count));
  const errors = [];
  const queue = new Client(node.url, { fetch, onError: (error) => errors.push(error) }).queue(topic.name);
  const counts = async () => {
    const { waiting, locked, delayed, dead } = await queue.describe();
    return Object.fromEntries(Object.entries({ waiting, locked, delayed, dead }).filter(([, count]) => count > 0));
  };
  return { topic, queue, counts, errors, stop: new AbortController(), seen: [] };
}

describe("queues", { concurrency: true }, () => {
  test("a worker processes each job once within its concurrency, despite lost acknowledgements", async () => {
    const { queue, counts, stop, seen } = await setUp(200, {}, lossy(isAck));
    let running = 0;
    let peak = 0;
    await queue.work(async (job) => {
      peak = Math.max(peak, ++running);
      if (seen.push(job.json()) === 200) stop.abort();
      await turn();
      running--;
    }, { concurrency: 8, signal: stop.signal });
    assert.deepEqual([seen.sort((a, b) => a - b), peak, await counts()], [range(200), 8, {}]);
  });

  test("the handler's result settles the job", async () => {
    const { topic, queue, counts, errors, stop, seen } = await setUp(4, { max_deliveries: 2 });
    await queue.work(async (job) => {
      if (seen.push(`${job.json()}.${job.delivery}`) === 5) stop.abort();
      if (job.json() === 0) throw new Error(`broken${"😀".repeat(600)}`);
      if (job.json() === 1) throw new Reject("hopeless");
      if (job.json() === 2) throw new Release("later", { delayMs: 600_000 });
      await job.release({ delayMs: 600_000 });
    }, { signal: stop.signal });
    assert.deepEqual([seen.sort(), errors.length], [["0.1", "0.2", "1.1", "2.1", "3.1"], 2]);
    const letters = await client.topic(`${topic.name}.dead`).follow({ start: "earliest", limit: 2 }).toArray();
    assert.deepEqual(letters.map((letter) => letter.header("chronik-dead-reason").slice(0, 13)).sort(), ["Error: broken", "hopeless"]);
    await until(async () => (await counts()).dead === 2);
    assert.deepEqual([await counts(), await queue.redrive()], [{ delayed: 2, dead: 2 }, { redriven: 2 }]);
  });

  test("postponing uses no delivery, and a failure keeps its traceback", async () => {
    const { topic, queue, errors, stop, seen } = await setUp(1, { max_deliveries: 1 });
    await queue.work(function sendMail(job) {
      seen.push(job.delivery);
      if (seen.length === 1) throw new Postpone(1);
      if (seen.length === 2) return new Postpone(0);
      if (seen.length === 3) return job.postpone(1);
      stop.abort();
      throw new Error("😀".repeat(5000), { cause: new RangeError("the cause") });
    }, { signal: stop.signal });
    const { last_traceback } = await queue.job(topic.name, 0, 0).describe();
    assert.deepEqual([seen, errors.length], [[1, 1, 1, 1], 1]);
    assert.match(last_traceback, /^Error: (😀)+\n\.\.\.\n.*Caused by: RangeError: the cause\n +at sendMail/s);
  });

  test("an invalid delay is reported, and does not fail the other acknowledgements", async () => {
    const { topic, queue, errors, stop } = await setUp(3);
    await topic.alter({ "retention.ms": 3_600_000 });
    await queue.work((job) => {
      stop.abort();
      if (job.offset === 0) throw new Release("later", { delayMs: 1e12 });
      if (job.offset === 1) throw new Postpone(86_400_000);
    }, { concurrency: 3, signal: stop.signal });
    assert.deepEqual(errors.map(({ name }) => name), ["InvalidRequestError", "InvalidRequestError"]);
    assert.match((await queue.job(topic.name, 0, 1).describe()).last_error, /could not be postponed/);
    assert.equal((await queue.job(topic.name, 0, 2).describe()).state, "accepted");
  });

  test("the queue's time limit ends a handler that hangs", async () => {
    const { queue, errors, stop } = await setUp(1, { timeout_ms: 100, max_age_ms: 600_000 });
    await queue.work((job) => (job.delivery === 1 ? gate() : stop.abort()), { signal: stop.signal });
    assert.equal(errors[0].detail, "the handler exceeded its time limit of 0.1s");
  });

  test("after a crash, the last deliveries run one at a time", async () => {
    const { queue, counts, errors, stop, seen } = await setUp(3, { max_deliveries: 2 });
    await queue.receive({ limit: 3, lockMs: 100, waitMs: 20_000 });
    await queue.work(async () => {
      seen.push("start");
      await turn();
      if (seen.push("end") === 6) stop.abort();
    }, { concurrency: 3, signal: stop.signal });
    assert.deepEqual([seen, errors, await counts()], [range(3).flatMap(() => ["start", "end"]), [], {}]);
  });

  test("a lock that cannot be renewed aborts the job's signal, and the job is not accepted", async () => {
    const noRenewals = (url, init) => (init.body?.includes('"renew"') ? hang(url, init) : fetch(url, init));
    const { queue, stop } = await setUp(1, {}, noRenewals);
    let reason;
    await queue.work(async (job) => {
      stop.abort();
      await once(job.signal, "abort");
      reason = job.signal.reason;
    }, { lockMs: 200, signal: stop.signal });
    assert.equal(reason.code, "lock_expired");
    assert.equal((await queue.receive({ waitMs: 20_000 }))[0].delivery, 2);
  });

  test("an acknowledgement with a temporary error is sent again", async () => {
    let failures = 0;
    const { queue, counts, stop } = await setUp(1, {}, async (url, init) => {
      if (!isAck(url) || failures++ >= 2) return fetch(url, init);
      return Response.json({ results: [{ status: "error", error: problemBody(503, "no_leader") }], failed: 1 }, { status: 207 });
    });
    await queue.work(() => stop.abort(), { signal: stop.signal });
    assert.deepEqual([failures, await counts()], [3, {}]);
  });

  test("a stop runs the jobs of a receive in flight", async () => {
    const { queue, counts, stop, seen } = await setUp(3, { max_deliveries: 1 }, async (url, init) => {
      const response = await fetch(url, init);
      if (!url.endsWith("/receive")) return response;
      const body = await response.json();
      stop.abort();
      return Response.json(body);
    });
    await queue.work((job) => seen.push(job.json()), { concurrency: 3, signal: stop.signal });
    assert.deepEqual([seen, await counts()], [range(3), {}]);
  });

  test("a permanent error or closing the client ends the worker", async () => {
    const missing = { name: "NotFoundError", code: "unknown_queue", message: /does not exist; to create it, pass the option topics/ };
    await assert.rejects(client.queue(unique()).work(ignore), missing);
    await assert.rejects(client.queue(unique()).receive(), missing);
    const { queue } = await setUp(1);
    const closing = new Client(node.url);
    await assert.rejects(closing.queue(queue.name).work(() => closing.close()), { code: "closed" });
  });

  test("receive, delays and administration", async () => {
    const { topic, queue, counts } = await setUp(2);
    await topic.write(2, { delayMs: 600_000 });
    await topic.writeBatch([{ value: 3, deliverAt: Date.now() + 600_000 }]);
    const [first, second, ...rest] = await queue.receive({ limit: 9, waitMs: 20_000 });
    await first.renew({ lockMs: 60_000 });
    await first.accept();
    await second.reject({ reason: "no" });
    await assert.rejects(second.renew(), { code: "lock_expired" });
    assert.deepEqual([rest, (await counts()).delayed], [[], 2]);
    await assert.rejects(queue.create(topic.name), { code: "queue_exists" });
    assert.equal((await queue.ensure([topic.name], { lock_ms: 5000 })).lock_ms, 5000);
    assert.equal((await queue.alter({ paused: true })).paused, true);
    assert.equal((await collect(client.queues({ prefix: queue.name }))).length, 1);
    await queue.delete();
    await assert.rejects(queue.describe(), { code: "unknown_queue" });
  });

  test("a node's webhook is verified, and has the record", async (t) => {
    const arrived = gate();
    const server = createServer(async (request, response) => {
      arrived.open([await buffer(request), request.headers]);
      response.end();
    }).listen(0, "127.0.0.1");
    t.after(() => server.close().closeAllConnections());
    await once(server, "listening");
    const topic = client.topic(unique());
    const { push } = await client.queue(topic.name).create(topic.name, { push: { url: `http://127.0.0.1:${server.address().port}/` } });
    const { timestamp } = await topic.write({ id: 2n ** 60n }, { key: "é", headers: { "a,b": "1,2", "é=": "3", none: null } });
    const hook = await verifyWebhook(push.secret, ...(await arrived));
    assert.deepEqual([hook.topic, hook.partition, hook.offset, hook.timestamp, hook.delivery, hook.keyText(), hook.json(), hook.header("a,b"), hook.header("é=")],
      [topic.name, 0, 0, timestamp, 1, "é", { id: 2n ** 60n }, "1,2", "3"]);
    assert.deepEqual(hook.headers[2], ["none", null]);
  });
});
