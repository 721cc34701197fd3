import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { hostname } from "node:os";
import { buffer } from "node:stream/consumers";
import { after, describe, test } from "node:test";
import { Client, verifyWebhook } from "../dist/index.js";
import { collect, lossy, problem, range, unique, until } from "./kit.mjs";
import { startNode } from "./node.mjs";

const node = await startNode("--push-allow", "127.0.0.1");
after(() => node.stop());
const client = new Client(node.url);
const stateOf = async (job) => (await job).state;

async function setUp(settings) {
  const topic = client.topic(unique());
  const queue = client.queue(topic.name);
  await queue.create(topic.name, { lock_ms: 600_000, ...settings });
  return { topic, queue };
}

/** Returns a queue whose requests get the responses in order. */
function scripted(...responses) {
  const requests = [];
  const fetch = async (url, { body }) => responses[requests.push({ url, body }) - 1];
  return { queue: new Client(node.url, { fetch }).queue("q"), requests };
}

describe("jobs", { concurrency: true }, () => {
  test("a written job is inspected and changed", async () => {
    const { topic, queue } = await setUp();
    const job = queue.job(await topic.write("later", { delayMs: 3_600_000 }));
    assert.deepEqual([await stateOf(job.describe()), await stateOf(job.deliverNow())], ["delayed", "waiting"]);
    const [received] = await queue.receive({ waitMs: 20_000 });
    assert.equal(await stateOf(queue.job(received).describe()), "locked");
    await received.accept();
    await assert.rejects(job.cancel(), { name: "ConflictError", code: "job_state" });
    const resent = await queue.job(topic.name, 0, 0).resend();
    assert.deepEqual([resent.state, resent.redrives, await stateOf(queue.job(resent).cancel())], ["waiting", 1, "canceled"]);
    await assert.rejects(queue.job(topic.name, 0, Number.MAX_SAFE_INTEGER).describe(), { message: /9007199254740991/ });
  });

  test("every write names its job, and a wrong position is rejected", async () => {
    const [topic, queue] = [client.topic(unique()), client.queue("q")];
    const put = await topic.keys.put("k", "a");
    const producer = topic.producer();
    const delivery = await producer.send("b", { key: "k" });
    await producer.close();
    const results = [put, await delivery.result(), await topic.write(null, { key: "k" }), ...(await topic.writeBatch([{ value: "c", key: "k" }]))];
    assert.deepEqual(results.map((result) => ({ ...queue.job(result) })), range(4).map((offset) => ({ topic: topic.name, partition: 0, offset })));
    for (const position of [[], ["t"], ["t", 0, -1], ["t", 0, 1.5], ["t", 0, 2 ** 53], ["t", "0/..", 1], ["..", 0, 1], [{ test: true }]]) {
      assert.throws(() => queue.job(...position), { name: /TypeError|RangeError/ });
    }
  });

  test("jobs are listed by state, with their workers", async () => {
    const { topic, queue } = await setUp();
    await topic.writeBatch(range(6).map((n) => ({ value: { n }, delayMs: n > 2 ? 3_600_000 : undefined })));
    const progress = { step: 1, json: [2] };
    await (await queue.receive({ waitMs: 60_000 }))[0].progress(progress);
    await queue.receive({ waitMs: 60_000, workerName: " wörker\r\n1 " });
    const list = async (options, pick) => (await collect(queue.jobs(options))).map(pick);
    const host = `${hostname()}:${process.pid}`;
    assert.deepEqual(await list({ pageSize: 2 }, (job) => job.record.json().n), range(6));
    assert.deepEqual(await list({ state: "locked", decode: true }, (job) => [job.worker, job.progress]), [[host, progress], ["w_rker__1", undefined]]);
    assert.deepEqual(await list({ state: "delayed", where: "json.n != 4" }, (job) => job.offset), [3, 5]);
    assert.deepEqual((await queue.activity()).workers.map(({ name }) => name).sort(), [host, "w_rker__1"].sort());
    await assert.rejects(queue.receive({ workerName: " " }), TypeError);
  });

  test("selected jobs are canceled and made due", async () => {
    const { topic, queue } = await setUp();
    const written = await topic.writeBatch(range(6).map((n) => ({ value: { n }, delayMs: 3_600_000 })));
    const mistakes = [undefined, {}, written, { jobs: undefined }, { where: undefined }, { where: " " }, { state: undefined, where: "true" }, { status: "delayed" }];
    for (const change of ["cancel", "deliverNow"]) {
      assert.deepEqual(await queue[change]({ jobs: [] }), { changed: 0 });
      for (const mistake of [...mistakes, { jobs: [], state: "delayed" }]) await assert.rejects(queue[change](mistake), TypeError);
    }
    assert.deepEqual(await queue.cancel({ jobs: [written[0]] }), { changed: 1 });
    assert.deepEqual(await queue.deliverNow({ where: "json.n <= 2" }), { changed: 2 });
    assert.deepEqual(await queue.cancel({ state: "delayed", where: "json.n != 5" }), { changed: 2 });
    assert.deepEqual((await collect(queue.jobs())).map(({ offset, state }) => [offset, state]), [[1, "waiting"], [2, "waiting"], [5, "delayed"]]);
  });

  test("a change of jobs follows its page tokens", async () => {
    const pages = [{ changed: 2, next_page_token: "a" }, { changed: 0, next_page_token: "b", failed: 1, first_failure: "why" }, { changed: 1 }];
    const { queue, requests } = scripted(...pages.map((page) => Response.json(page)));
    assert.deepEqual(await queue.cancel({ state: "waiting" }), { changed: 3, failed: 1, first_failure: "why" });
    assert.deepEqual(requests.map(({ body }) => JSON.parse(body)), [{ state: "waiting" }, { state: "waiting", page_token: "a" }, { state: "waiting", page_token: "b" }]);
  });

  test("topics keep the order of their priority", async () => {
    const name = unique();
    const topics = [`${name}-urgent`, `${name}-bulk`];
    assert.deepEqual((await client.queue(name).ensure(topics, { priority: "topics" })).topics, topics);
  });

  test("a canceled job loses its lock, and the worker continues", async () => {
    const { topic, queue } = await setUp();
    const written = await topic.writeBatch([{ value: "canceled" }, { value: "next" }]);
    const [stop, errors] = [new AbortController(), []];
    await queue.work(async (job) => {
      if (job.text() === "next") return stop.abort();
      await queue.job(job).cancel();
      await assert.rejects(job.renew(), { code: "lock_expired" });
      assert.equal(job.signal.reason.code, "lock_expired");
    }, { signal: stop.signal, onError: (error) => errors.push(error.code) });
    assert.deepEqual(await Promise.all(written.map((result) => stateOf(queue.job(result).describe()))), ["canceled", "accepted"]);
    assert.deepEqual(errors, ["lock_expired"]);
  });

  test("dead letters are listed, searched and redriven", async () => {
    const { topic, queue } = await setUp();
    for (const value of [{ n: 0 }, { n: 1 }, { n: 2n ** 62n + 1n }, Uint8Array.of(255), { n: 4 }]) {
      await topic.write(value);
      const [job] = await queue.receive({ waitMs: 20_000 });
      await job.reject({ reason: `bad ${job.offset}` });
    }
    const letters = await collect(queue.deadLetters({ pageSize: 2 }));
    assert.deepEqual(letters.map((letter) => [letter.offset, letter.deliveries, letter.last_error]), [4, 3, 2, 1, 0].map((n) => [n, 1, `bad ${n}`]));
    assert.deepEqual([[...letters[1].record.value], letters[1].record.topic], [[255], topic.name]);
    const search = queue.deadLetters({ where: "json.n > 1", decode: true, pageSize: 1 });
    assert.deepEqual((await collect(search)).map(({ record }) => record.json().n), [4, 2n ** 62n + 1n]);
    assert.deepEqual([search.failed, typeof search.firstFailure], [1, "string"]);
    await assert.rejects(queue.redrive({ where: "json.n >" }), { name: "InvalidRequestError" });
    assert.deepEqual(await queue.redrive({ jobs: [letters[1], queue.job(topic.name, 0, 0)] }), { redriven: 2 });
    assert.deepEqual(await queue.redrive({ where: "json.n > 1" }), { redriven: 2 });
    assert.deepEqual((await collect(queue.deadLetters())).map(({ offset }) => offset), [1]);
    assert.deepEqual([await queue.purge(), await queue.purge({ includeDead: true })], [{ purged: 4 }, { purged: 1 }]);
  });

  test("an empty or misplaced selection redrives nothing", async () => {
    const { queue, requests } = scripted();
    assert.deepEqual(await queue.redrive({ jobs: [] }), { redriven: 0 });
    const wrong = [{ where: "" }, { where: " \n" }, { where: undefined }, { jobs: undefined }, { jobs: null }, { jobs: "" }, { jobs: [], where: "true" },
      { filter: "true" }, [], new Set(), "true", null, queue.job("t", 0, 0), queue.deadLetters(), Promise.resolve([])];
    for (const selection of wrong) await assert.rejects(queue.redrive(selection), TypeError);
    assert.deepEqual(requests, []);
  });

  test("misspelled and misplaced options are rejected", async () => {
    const { queue, requests } = scripted();
    await assert.rejects(queue.purge({ include_dead: true }), /purge has no option include_dead; use includeDead/);
    await assert.rejects(queue.purge(true), /purge takes an object/);
    await assert.rejects(client.schedule("s").run({ idempotency_key: "k" }), /run has no option idempotency_key/);
    assert.throws(() => queue.deadLetters("json.n == 1"), /deadLetters takes an object; its options are where/);
    assert.throws(() => queue.attempts("failed"), /attempts takes an object/);
    assert.throws(() => queue.job("t", 0, 0).attempts({ failed: true }), /attempts has no option failed/);
    assert.deepEqual(requests, []);
  });

  test("a job is found by its name", async () => {
    const { queue, requests } = scripted(Response.json({ redriven: 1 }));
    const job = { topic: "orders", partition: 1, offset: 17 };
    assert.deepEqual({ ...queue.job(" orders/1/17\n") }, job);
    await queue.redrive({ jobs: ["orders/1/17"] });
    assert.deepEqual(JSON.parse(requests[0].body), { jobs: [job] });
    for (const name of ["orders", "orders/1", "orders/1/-17", "/1/17", "orders/1/17/0"]) assert.throws(() => queue.job(name), /TOPIC\/PARTITION\/OFFSET/);
    assert.throws(() => queue.job("orders/1/9007199254740993"), RangeError);
  });

  test("a redrive sums the failures of its pages", async () => {
    const first = Response.json({ redriven: 1, failed: 2, first_failure: "first", next_page_token: "a" });
    const { queue } = scripted(first, Response.json({ redriven: 0, failed: 3, first_failure: "later" }));
    assert.deepEqual(await queue.redrive({ where: "json.typo" }), { redriven: 1, failed: 5, first_failure: "first" });
  });

  test("searches continue after an empty page", async () => {
    const unreadable = { topic: "t", partition: 0, offset: Number.MAX_SAFE_INTEGER, state: "dead" };
    const list = scripted(Response.json({ jobs: [], next_page_token: "a" }), Response.json({ jobs: [unreadable] }));
    assert.deepEqual(await collect(list.queue.deadLetters({ where: "true" })), [{ ...unreadable, record: null }]);
    assert.match(list.requests[1].url, /\?where=true&page_token=a$/);

    const page = (redriven, next_page_token) => Response.json({ redriven, next_page_token });
    const { queue, requests } = scripted(page(2, "a"), page(0, "b"), page(3), page(2, "a"), problem(403, "forbidden"));
    assert.deepEqual(await queue.redrive({ where: "true" }), { redriven: 5 });
    assert.deepEqual(requests.map(({ body }) => JSON.parse(body)), [{ where: "true" }, { where: "true", page_token: "a" }, { where: "true", page_token: "b" }]);
    await assert.rejects(queue.redrive({ where: "true" }), { code: "forbidden", outcome: "unknown" });
  });

  test("only safe changes are repeated after a lost response", async () => {
    const { topic } = await setUp();
    const written = await topic.write("x", { delayMs: 3_600_000 });
    const queue = () => new Client(node.url, { fetch: lossy() }).queue(topic.name);
    assert.deepEqual([await stateOf(queue().job(written).deliverNow()), await stateOf(queue().job(written).cancel())], ["waiting", "canceled"]);
    for (const call of [() => queue().job(written).resend(), () => queue().purge(), () => queue().test(), () => queue().redrive()]) {
      await assert.rejects(call, { code: "network_error", outcome: "unknown" });
    }
  });

  test("webhook settings, a test request and the history", async (t) => {
    const { topic, queue } = await setUp({ where: "json.send", rate_limit: { deliveries: 1000 } });
    await assert.rejects(queue.test(), { name: "ConflictError", code: "push_not_configured" });
    const requests = [];
    const server = createServer(async (request, response) => {
      if (requests.push([await buffer(request), request.headers]) === 1) response.writeHead(500).end("<b>broken</b>");
      else response.end();
    }).listen(0, "127.0.0.1");
    t.after(() => server.close().closeAllConnections());
    await once(server, "listening");
    const secret = `whsec_${btoa("s".repeat(32))}`;
    const state = await queue.alter({ push: { url: `http://127.0.0.1:${server.address().port}/`, secret, headers: { "X-Tenant": "north" } } });
    assert.deepEqual([state.where, state.rate_limit.deliveries, state.push.header_names], ["json.send", 1000, ["X-Tenant"]]);
    assert.equal(state.push.content_type, "auto");
    const attempt = await queue.test();
    assert.deepEqual([attempt.result, attempt.status, attempt.response], ["failed", 500, "<b>broken</b>"]);
    const [skipped, sent] = await topic.writeBatch(range(61).map((n) => ({ value: { send: n > 0 } })));
    // More than one page.
    await until(async () => new Set((await collect(queue.attempts())).map((attempt) => attempt.webhook_id)).size === 61);
    const hooks = await Promise.all(requests.map((request) => verifyWebhook(secret, ...request)));
    assert.deepEqual(new Map(hooks.map((hook) => [hook.offset, hook.test])), new Map(range(61).map((n) => [n || -1, n === 0])));
    assert.deepEqual([requests[1][1]["x-tenant"], await stateOf(queue.job(skipped).describe())], ["north", "skipped"]);
    assert.deepEqual((await collect(queue.attempts({ result: "failed" }))).map((attempt) => attempt.test), [true]);
    assert.deepEqual((await collect(queue.job(hooks[1]).attempts())).map((attempt) => attempt.webhook_id), [hooks[1].id]);
    assert.deepEqual(await collect(queue.job(sent).attempts({ result: "failed" })), []);
  });
});
