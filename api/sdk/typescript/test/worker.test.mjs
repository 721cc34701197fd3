// Time limits, crash isolation and old nodes, against a scripted queue and on a virtual clock.
import assert from "node:assert/strict";
import { test } from "node:test";
import commonJS from "../dist/cjs/index.js";
import { Postpone } from "../dist/index.js";
import { elapse, simulated } from "./clock.mjs";
import { gate, problem, range } from "./kit.mjs";
import { record, scripted } from "./scripted.mjs";

const alone = { alone: true };

/** Each receive gets the next page of jobs, which are numbered from 0. The worker stops when there is none. */
function queueOf(pages, intercept = () => {}) {
  const log = [];
  let count = 0;
  const script = scripted(async (request) => {
    const response = await intercept(request);
    if (response) return response;
    if (request.route === "receive") {
      if (pages.length === 0) script.stop.abort();
      return Response.json({ records: (pages.shift() ?? []).map((fields) => ({ ...record(count), receipt: count++, delivery: 1, ...fields })) });
    }
    const acks = ["accept", "release", "reject", "renew", "postpone"].flatMap((kind) => (request[kind] ?? []).map((ack) => [ack.start ? "start" : kind, ack]));
    for (const [kind, ack] of acks) if (kind !== "renew") log.push(`${request.at}: ${kind} ${ack.receipt ?? ack} ${ack.delay_ms ?? ack.reason ?? ""}`.trim());
    return Response.json({ results: acks.map(() => ({ status: "ok" })) });
  });
  const work = (handler, options) => script.client.queue("q").work(handler, { lockMs: 30_000, signal: script.stop.signal, ...options });
  return { ...script, log, work };
}

test("the lower time limit frees the slot, and a late result is ignored", simulated(async () => {
  const { work, log, errors } = queueOf([[{ timeout_ms: 2000 }], [{ timeout_ms: 9000 }]]);
  const late = [];
  await work((job) => {
    job.signal.addEventListener("abort", () => job.accept().catch(({ code }) => late.push(code)));
    return job.offset === 0 ? elapse(4000).then(assert.fail) : gate();
  }, { jobTimeoutMs: 5000 });
  assert.deepEqual(log, ["2000: release 0 the handler exceeded its time limit of 2s", "7000: release 1 the handler exceeded its time limit of 5s"]);
  assert.deepEqual([errors, late, performance.now()], [["job_timeout", "job_timeout"], ["job_timeout", "job_timeout"], 7000]);
}));

test("more than 100 abandoned handlers end the worker, but those that clean up do not count", simulated(async () => {
  const run = (count, handler) => queueOf([[{}, ...range(count).map(() => ({ timeout_ms: 100 }))]])
    .work((job) => (job.offset === 0 ? elapse(5000) : handler()), { concurrency: 500 });
  await run(100, gate);
  await run(200, () => elapse(500));
  await assert.rejects(run(101, gate), { code: "handlers_abandoned" });
}));

test("a suspect job starts after all acknowledgements, and nothing runs beside it", simulated(async () => {
  const { work, log, requests } = queueOf([[alone, {}, alone]], ({ accept }) => accept && elapse(7));
  await work(() => elapse(15_000), { concurrency: 9 });
  assert.deepEqual(log, ["15000: accept 1", "15007: start 0", "30007: accept 0", "30014: start 2", "45014: accept 2"]);
  assert.deepEqual(requests.filter(({ isolate }) => isolate).map(({ at }) => at), [0, 45_021]);
  assert.equal(requests.flatMap(({ renew = [] }) => renew).filter(({ receipt, start }) => receipt === 2 && !start).length, 4);
}));

test("a suspect job behind a long one is postponed, for twice as long each time until one starts", simulated(async () => {
  const { work, log, errors } = queueOf([[{}, alone], [alone], [alone], [{}, alone]]);
  await work((job) => job.offset !== 3 && elapse(200_000), { concurrency: 9 });
  assert.deepEqual(log.filter((line) => !line.includes("accept")), ["60000: postpone 1 240000", "180000: postpone 2 480000", "200000: start 3", "260000: postpone 5 240000"]);
  assert.deepEqual(errors, range(3).map(() => "job_not_started"));
}));

test("a stop gives back the suspect jobs that have not started, also while a start hangs", simulated(async () => {
  const running = queueOf([[alone, alone]]);
  setTimeout(() => running.stop.abort(), 10);
  await running.work(() => elapse(100), { concurrency: 2 });
  assert.deepEqual(running.log, ["0: start 0", "10: postpone 1 0", "100: accept 0"]);

  const starting = queueOf([[alone]], ({ renew }) => renew && gate());
  setTimeout(() => starting.stop.abort(), 10);
  await starting.work(assert.fail);
  assert.deepEqual([starting.log, starting.errors], [["110: postpone 0 0"], []]);
}));

test("a suspect job that cannot be started never runs, and keeps its delivery", simulated(async () => {
  for (const [respond, code, lockMs] of [
    [() => Response.json({ results: [{ status: "expired" }] }), "lock_expired", 30_000],
    [() => problem(400, "unknown_field", { field: "renew[0].start" }), "job_not_started", 100],
  ]) {
    const { work, log, errors, requests } = queueOf([[alone]], ({ renew }) => renew?.[0].start && respond());
    await work(assert.fail);
    assert.deepEqual([log, errors, requests.findLast(({ renew }) => renew).renew[0].lock_ms], [[], [code], lockMs]);
  }
}));

test("a worker omits the fields that an old node rejects, and tries them again after a minute", simulated(async () => {
  for (const fields of [/"(isolate|postpone|traceback)"/, /"(postpone|traceback)"/]) {
    const upgradeAt = performance.now() + 1000;
    const { work, log, errors } = queueOf([[{}], [{}], [{}]], (request) => request.at < upgradeAt && fields.test(JSON.stringify(request)) && problem(400, "unknown_field"));
    await work(async ({ offset }) => {
      await elapse(offset === 2 ? 60_000 : 1);
      throw offset === 0 ? new Error("broken") : new Postpone(5);
    });
    assert.deepEqual(log.map((line) => line.replace(/^\d+: /, "")), ["release 0 Error: broken", "release 1 5", "postpone 2 5"]);
    assert.deepEqual(errors, [undefined, "postpone_unsupported"]);
  }
}));

test("any thrown value releases its job, in requests below 1 MiB", simulated(async () => {
  const circular = new Error("\0語".repeat(5000));
  circular.cause = circular;
  const odd = [Object.create(null), "text", { get stack() { throw new Error("no stack"); } }];
  const { work, log, requests } = queueOf([range(300).map(() => ({}))]);
  await work(({ offset }) => Promise.reject(odd[offset] ?? circular), { concurrency: 300 });
  assert.equal(log.length, 300);
  assert.ok(requests.every((request) => Buffer.byteLength(JSON.stringify(request)) < 1 << 20));
  assert.ok(requests.flatMap(({ release = [] }) => release).every(({ traceback = "" }) => Buffer.byteLength(traceback) <= 4096));
}));

test("a worker understands the classes of the other build, and plain objects", simulated(async () => {
  const thrown = [new commonJS.Postpone(-1), new commonJS.Reject("bad"), { message: "rate" }];
  const { work, log } = queueOf(thrown.map(() => [{}]));
  await work((job) => Promise.reject(thrown[job.offset]));
  assert.deepEqual(log.sort(), ["0: postpone 0 0", "0: reject 1 bad", "0: release 2 rate"]);
}));

test("a worker does not create a deleted queue again", simulated(async () => {
  let receives = 0;
  const { work, log, requests } = queueOf([[{}], [{}]], async ({ route, topics }) => {
    if (route !== "receive" || ++receives === 1) return;
    if (receives === 2) return problem(503, "unavailable");
    if (!topics) return problem(404, "unknown_queue");
  });
  await assert.rejects(work(() => {}, { topics: "t" }), { name: "NotFoundError", code: "unknown_queue", message: /queue "q" was deleted/ });
  const topics = requests.filter(({ route }) => route === "receive").map((request) => request.topics);
  assert.deepEqual([topics, log], [[["t"], undefined, undefined], ["0: accept 0"]]);
}));

test("only a receive that cannot create the queue waits", simulated(async () => {
  const { work, requests } = queueOf([[]], ({ wait_ms }) => wait_ms > 0 && problem(404, "unknown_queue"));
  await assert.rejects(work(assert.fail, { topics: "t" }), { message: /queue "q" was deleted/ });
  assert.deepEqual(requests.map(({ at, topics, wait_ms }) => [at, topics, wait_ms]), [[0, ["t"], 0], [0, undefined, 20_000]]);
}));

test("at a shutdown's deadline, only the unfinished jobs are given back", simulated(async () => {
  const { work, log, errors, stop } = queueOf([[{}, {}, { timeout_ms: 60_000 }]]);
  const late = [];
  await work(async (job) => {
    job.signal.addEventListener("abort", () => job.accept().catch(({ code }) => late.push(code)));
    await elapse(1000);
    stop.abort();
    await (job.offset === 0 ? elapse(4000) : gate());
  }, { concurrency: 3, shutdownTimeoutMs: 5000 });
  assert.deepEqual(log, ["5000: accept 0", "6000: postpone 1 0", "6000: postpone 2 0"]);
  assert.deepEqual([errors, late, performance.now()], [["shutdown_timeout"], ["shutdown_timeout", "shutdown_timeout"], 6000]);
}));

test("a shutdown does not wait for its deadline, and starts no job after it", simulated(async () => {
  const early = queueOf([[{}]]);
  await early.work(() => early.stop.abort(), { shutdownTimeoutMs: 5000 });
  assert.deepEqual([early.log, early.errors, performance.now()], [["0: accept 0"], [], 0]);
  const late = queueOf([[{}]], ({ route }) => route === "receive" && (late.stop.abort(), elapse(100)));
  await late.work(assert.fail, { shutdownTimeoutMs: 0 });
  assert.deepEqual([late.log, late.errors], [["100: postpone 0 0"], []]);
}));

test("during an outage, a shutdown ends three seconds after its deadline", simulated(async () => {
  const { work, errors } = queueOf([[{}, {}]], ({ route }) => route === "ack" && gate());
  await work((job) => job.offset === 0 || gate(), { concurrency: 3, shutdownTimeoutMs: 2000 });
  assert.deepEqual([errors, performance.now()], [range(3).map(() => "shutdown_timeout"), 5000]);
}));

const renewalsOf = (requests) => requests.filter(({ renew }) => renew).map(({ at, renew }) => [at, renew[0].progress]);

test("progress is coalesced, and repeated with each renewal", simulated(async () => {
  const { work, requests } = queueOf([[{}]]);
  await work(async (job) => {
    for (const step of range(10)) await job.progress(step).then(() => elapse(60));
    await elapse(21_000);
  });
  assert.deepEqual(renewalsOf(requests), [[250, 4], [500, 8], [750, 9], [10_750, 9], [20_750, 9]]);
}));

test("progress that cannot be sent does not shorten the lock", simulated(async () => {
  const { work } = queueOf([[{}]], ({ renew }) => renew && gate());
  let lostAt;
  await work(async (job) => {
    await job.progress(1);
    await new Promise((resolve) => job.signal.addEventListener("abort", resolve));
    lostAt = performance.now();
  });
  assert.equal(lostAt, 30_000);
}));

test("a node without progress still renews and postpones", simulated(async () => {
  const { work, requests, errors, log } = queueOf([[{}]], ({ renew }) => renew?.[0].progress && problem(400, "unknown_field"));
  await work(async (job) => {
    await job.progress(1).then(() => elapse(11_000));
    throw new Postpone(5);
  });
  assert.deepEqual(renewalsOf(requests), [[250, 1], [250, undefined], [10_250, undefined]]);
  assert.deepEqual([errors, log], [["progress_unsupported"], ["11000: postpone 0 5"]]);
}));

const jobIn = (state, fields) => Response.json({ topic: "t", partition: 0, offset: 0, state, ...fields });

test("the wait for a result takes any number of polls, and moves from a node that fails", simulated(async () => {
  const { client, requests, errors } = scripted(async (_, count) => {
    if (count === 1) return jobIn("locked"); // The node shuts down.
    if (count === 2) return problem(503, "shutting_down");
    await elapse(20_000);
    return count < 8 ? jobIn("locked") : jobIn("accepted", { result: 7 });
  });
  assert.equal(await client.queue("q").job("t/0/0").result(2 ** 40), 7);
  const polls = requests.slice(0, 4).map(({ at, node }) => [at, node]);
  assert.deepEqual([polls, errors], [[[0, "a"], [250, "a"], [500, "b"], [20_500, "b"]], ["shutting_down"]]);
  await client.close();
}));

test("the wait for a result ends at its timeout or its signal, also if the node hangs", simulated(async () => {
  const { client, stop } = scripted(gate);
  const job = client.queue("q").job("t/0/0");
  await assert.rejects(job.result(5000), { name: "ResultTimeoutError", message: /unknown after timeout/ });
  assert.equal(performance.now(), 7000);
  setTimeout(() => stop.abort("gone"), 100);
  await assert.rejects(job.result(Infinity, { signal: stop.signal }), (reason) => reason === "gone");
  assert.equal(performance.now(), 7100);
  await assert.rejects(scripted(() => jobIn("done")).client.queue("q").job("t/0/0").result(), { code: "result_unavailable" });
  await client.close();
}));
