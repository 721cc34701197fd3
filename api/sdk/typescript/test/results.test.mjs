// The results and the progress of jobs.
import assert from "node:assert/strict";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, test } from "node:test";
import { Client, JobResultError } from "../dist/index.js";
import { collect, gate, range, unique, until } from "./kit.mjs";
import { startNode } from "./node.mjs";

const node = await startNode();
after(() => node.stop());
const client = new Client(node.url);

async function setUp(settings, own = client) {
  const topic = own.topic(unique());
  const queue = own.queue(topic.name);
  await queue.ensure(topic.name, { lock_ms: 600_000, result_ttl_ms: 600_000, ...settings });
  return { topic, queue };
}

/** Runs one job for each of the results. Returns the jobs and the reported errors. */
async function runJobs(results, settings, own) {
  const { topic, queue } = await setUp(settings, own);
  const written = await topic.writeBatch(results.map((_, value) => ({ value })));
  const [stop, errors, runs] = [new AbortController(), [], []];
  await queue.work((job) => {
    if (runs.push(job.json()) === results.length) stop.abort();
    return results[job.json()];
  }, { concurrency: results.length, signal: stop.signal, onError: (error) => errors.push(error) });
  assert.deepEqual([runs, await collect(queue.jobs())], [range(results.length), []]);
  return { jobs: written.map((position) => queue.job(position)), errors };
}

/** Returns a client whose acknowledgements are noted, and rejected beyond a size. */
function behindProxy(maxBytes) {
  const bodies = [];
  const proxy = (url, init) => {
    if (!url.endsWith("/ack")) return fetch(url, init);
    bodies.push(init.body);
    return Buffer.byteLength(init.body) > maxBytes ? Promise.resolve(new Response("", { status: 413 })) : fetch(url, init);
  };
  return { bodies, own: new Client(node.url, { fetch: proxy }) };
}

const resultsOf = (jobs) => Promise.all(jobs.map((job) => job.result(60_000)));

describe("results", { concurrency: true }, () => {
  test("the return value is the result", async () => {
    const values = [null, false, 0, "", "é\n\ud800", 1n << 70n, { pages: [3], empty: {} }, "x".repeat((256 << 10) - 2)];
    const { jobs, errors } = await runJobs([...values, undefined, new Date(0)]);
    assert.deepEqual([await resultsOf(jobs), errors], [[...values, null, "1970-01-01T00:00:00.000Z"], []]);
  });

  test("a result that cannot be stored is reported, and its job is accepted", async () => {
    const cycle = [];
    cycle.push(cycle);
    const reasons = [/262146 bytes/, /NaN/, /circular/, /function/, /Response/, /Set/, /binary/, /binary/, /ArrayBuffer/];
    const binary = [Uint8Array.of(1), { file: Buffer.from("x") }, new ArrayBuffer(1)];
    const { jobs, errors } = await runJobs(["é".repeat(128 << 10), NaN, cycle, () => {}, new Response(), { id: 1n, tags: new Set([1]) }, ...binary]);
    assert.deepEqual(errors.map(({ code }) => code), reasons.map(() => "result_rejected"));
    assert.match(errors[0].detail, /^job t-.*\/0\/0 is accepted, but without its result/);
    for (const [i, message] of reasons.entries()) await assert.rejects(jobs[i].result(), { name: "ResultUnavailableError", message });
  });

  test("a queue without results never encodes one", async () => {
    const { own, bodies } = behindProxy(Infinity);
    let encoded = false;
    const { jobs, errors } = await runJobs([{ toJSON: () => (encoded = true) }], { result_ttl_ms: null }, own);
    assert.deepEqual([encoded, errors, typeof JSON.parse(bodies[0]).accept[0]], [false, [], "string"]);
    await assert.rejects(jobs[0].result(), { code: "result_unavailable", message: /set its result_ttl_ms.*the worker sent none/ });
  });

  test("a handler that returns nothing sends null", async () => {
    const { own, bodies } = behindProxy(Infinity);
    await runJobs([undefined], {}, own);
    assert.equal(JSON.parse(bodies[0]).accept[0].result, null);
  });

  test("a rejected result of a handler's own accept is reported once", async () => {
    for (const result_ttl_ms of [600_000, null]) {
      const { topic, queue } = await setUp({ result_ttl_ms });
      await topic.write("x");
      const [stop, errors] = [new AbortController(), []];
      await queue.work((job) => (stop.abort(), job.accept({ result: NaN })), { signal: stop.signal, onError: ({ code }) => errors.push(code) });
      assert.deepEqual(errors, ["result_rejected"]);
    }
  });

  test("large results are sent in requests of less than 1 MiB", async () => {
    const { own, bodies } = behindProxy(Infinity);
    const values = range(30).map(() => "日".repeat(40_000));
    assert.deepEqual(await resultsOf((await runJobs(values, {}, own)).jobs), values);
    assert.ok(bodies.every((body) => Buffer.byteLength(body) < 1 << 20));
  });

  test("a proxy with a small limit loses only the results beyond it", async () => {
    const values = range(20).map(() => "y".repeat(60_000));
    const { jobs: [large, ...others], errors } = await runJobs(["x".repeat(150_000), ...values], {}, behindProxy(100_000).own);
    assert.deepEqual([await resultsOf(others), errors.map(({ code }) => code)], [values, ["result_rejected"]]);
    await assert.rejects(large.result(), { code: "result_unavailable", message: /http_413/ });
  });

  test("a manual accept has a result, or throws after it has accepted", async () => {
    const { topic, queue } = await setUp();
    const receive = async () => (await topic.write("x").then(() => queue.receive({ waitMs: 60_000 })))[0];
    const [good, invalid, late] = [await receive(), await receive(), await receive()];
    await good.accept({ result: { pages: 3 } });
    assert.deepEqual(await queue.job(good).result(), { pages: 3 });
    await queue.alter({ result_ttl_ms: null });
    for (const [job, result, message] of [[invalid, Infinity, /Infinity/], [late, 1, /keeps no results/], [await receive(), 1, /keeps no results/]]) {
      await assert.rejects(job.accept({ result }), { code: "result_rejected", message });
      assert.equal((await queue.job(job).describe()).state, "accepted");
    }
  });

  test("each ending without a result has its error", async () => {
    const { topic, queue } = await setUp({ latest_per_key: true });
    const dead = queue.job(await topic.write("x"));
    await (await queue.receive({ waitMs: 60_000 }))[0].reject({ reason: "no such user" });
    const written = await topic.writeBatch(["a", "b", "b"].map((key) => ({ key, value: "x", delayMs: 3_600_000 })));
    const [canceled, skipped, delayed] = written.map((position) => queue.job(position));
    await canceled.cancel();
    await queue.receive();
    await assert.rejects(dead.result(), { name: "JobDeadError", code: "job_dead", message: /no such user/ });
    await assert.rejects(canceled.result(), { name: "JobCanceledError", code: "job_canceled" });
    await assert.rejects(skipped.result(60_000), { name: "JobSkippedError", code: "job_skipped" });
    await assert.rejects(delayed.result(300), (error) => error instanceof JobResultError && error.code === "result_timeout");
    await assert.rejects(queue.job(topic.name, 0, 99).result(), { name: "NotFoundError" });
    await assert.rejects(delayed.result({ timeoutMs: 5 }), /first argument/);
  });

  test("a wait and its result survive a crash of the node", async (t) => {
    const dir = await mkdtemp(join(tmpdir(), "chronik-results-"));
    let current = await startNode("--data-dir", dir);
    t.after(() => current.stop().then(() => rm(dir, { recursive: true })));
    const restart = async () => (current = await current.stop().then(() => startNode("--data-dir", dir)));
    const [errors, polling, first] = [[], gate(), current.url];
    const toLatestNode = (url, init) => {
      if (url.includes("/jobs/")) polling.open();
      return fetch(url.replace(first, current.url), init);
    };
    const { topic, queue } = await setUp({}, new Client(first, { fetch: toLatestNode, onError: ({ code }) => errors.push(code) }));
    const job = queue.job(await topic.write("x"));
    const waiting = job.result();
    await polling.then(restart);
    await (await queue.receive({ waitMs: 60_000 }))[0].accept({ result: "kept" });
    assert.deepEqual([await waiting, errors[0]], ["kept", "network_error"]);
    await restart();
    assert.equal(await job.result(), "kept");
  });

  test("a signed URL shows one job", async () => {
    const { url } = await (await runJobs(["mine", "other"])).jobs[0].sign({ expiresInMs: 600_000 });
    assert.equal((await (await fetch(`${url}&wait=30`)).json()).result, "mine");
    assert.equal((await fetch(url.replace("/0/0?", "/0/1?"))).ok, false);
  });

  test("the progress and the worker are visible long before a renewal", async () => {
    const { topic, queue } = await setUp({ lock_ms: 43_200_000 });
    await topic.write("x");
    const stop = new AbortController();
    let seen;
    await queue.work(async (job) => {
      stop.abort();
      await job.progress({ done: 1 });
      for (const invalid of ["é".repeat(512), NaN, undefined]) assert.throws(() => job.progress(invalid), { name: /TypeError|RangeError/ });
      await until(async () => (seen = await queue.job(job).describe()).progress);
    }, { signal: stop.signal, workerName: "mailer-1" });
    assert.deepEqual([seen.progress, seen.worker], [{ done: 1 }, "mailer-1"]);
  });
});
