// What members, workers and producers do over time, against scripted nodes and on a virtual clock.
import assert from "node:assert/strict";
import { test } from "node:test";
import { elapse, simulated } from "./clock.mjs";
import { gate, problem, range } from "./kit.mjs";
import { record, scripted } from "./scripted.mjs";

const page = (count) => Response.json({ member: "m", records: range(count).map(record), ack: count > 0 ? "a" : undefined });
const removed = () => new Response(null, { status: 204 });

const never = () => gate();

test("a member leaves again if its poll arrives after it has left", simulated(async () => {
  let member = false;
  const left = gate();
  const { client, errors, stop } = scripted(async ({ route }) => {
    if (route === "DELETE") {
      if (!member) return problem(404, "unknown_member");
      member = false;
      left.open();
      return removed();
    }
    stop.abort();
    await elapse(1200);
    member = true;
    await left;
    return page(0);
  });
  await client.group("g").consume("t", assert.fail, { signal: stop.signal });
  assert.ok(performance.now() >= 1200 && performance.now() <= 1300);
  assert.deepEqual([member, errors], [false, []]);
}));

test("a member reaches the next node within its session if one hangs, in a poll or in a handler", simulated(async () => {
  for (const [sessionMs, handlerMs] of [[6000, 0], [6000, 1999], [6000, 20_000], [30_000, 0], [30_000, 9999], [30_000, 60_000]]) {
    const { client, requests, stop } = scripted(({ node, route }, count) => {
      if (count === 1) return page(1);
      if (node === "a") return never();
      stop.abort();
      return route === "DELETE" ? removed() : page(0);
    });
    await client.group("g").consume("t", () => elapse(handlerMs), { sessionMs, signal: stop.signal });
    assert.ok(requests.find(({ node }) => node === "b").at - requests[0].at < sessionMs * 0.9, `${sessionMs}, ${handlerMs}`);
  }
}));

test("a slow handler keeps its session, also when fenced, and the rest of its page is left to the next poll", simulated(async () => {
  const seen = [];
  const { client, requests, errors, stop } = scripted(({ route, ack, at }, count) => {
    if (route === "DELETE") return removed();
    if (ack && at > 2000) return problem(409, "fenced_generation");
    if (at >= 9000) stop.abort();
    return page(count === 1 ? 3 : 0);
  });
  await client.group("g").consume("t", ({ offset }) => seen.push(offset) === 2 && elapse(9000), { sessionMs: 6000, signal: stop.signal });
  assert.deepEqual([seen, errors], [[0, 1], ["fenced_generation"]]);
  assert.deepEqual(requests.filter(({ route }) => route === "poll").map(({ at, ack_records }) => [at, ack_records]),
    [[0, undefined], [2000, 1], [4000, 1], [6000, undefined], [8000, undefined], [9000, 2], [9000, undefined]]);
}));

test("a stop during an outage ends in time, and reports what it could not commit", simulated(async () => {
  for (const outage of [never, () => problem(503, "no_leader")]) {
    const consumer = scripted((_, count) => (count === 1 ? page(1) : outage()));
    await consumer.client.group("g").consume("t", () => consumer.stop.abort(), { signal: consumer.stop.signal });
    assert.ok(performance.now() - consumer.requests[0].at <= 15_000);
    assert.equal(consumer.errors.length, 2);

    const worker = scripted((_, count) => (count === 1 ? page(1) : outage()));
    await worker.client.queue("q").work(() => worker.stop.abort(), { lockMs: 30_000, signal: worker.stop.signal });
    assert.equal(performance.now() - worker.requests[0].at, 10_000);
    assert.notDeepEqual(worker.errors, []);
  }
}));

test("a stop during an outage also ends a handler's own acknowledgement", simulated(async () => {
  for (const [method, ms] of [["accept", 10_000], ["renew", 40_000]]) {
    const { client, requests, stop } = scripted((_, count) => (count === 1 ? page(1) : never()));
    let failure;
    await client.queue("q").work(async (job) => {
      stop.abort();
      await elapse(1000);
      await job[method]().catch((error) => (failure = error));
    }, { lockMs: 30_000, signal: stop.signal });
    assert.match(failure.message, /delivered again/);
    assert.ok(performance.now() - requests[0].at <= ms + 1000, method);
  }
}));

test("a stop waits for a handler that continues after it has settled its job", simulated(async () => {
  const { client, errors, stop } = scripted((_, count) => (count === 1 ? page(1) : Response.json({ results: [{ status: "ok" }] })));
  await client.queue("q").work(async (job) => {
    stop.abort();
    await job.accept();
    await elapse(60_000);
  }, { lockMs: 30_000, signal: stop.signal });
  assert.deepEqual([performance.now(), errors], [60_000, []]);
}));

test("a worker's stop does not wait for a long poll", simulated(async () => {
  const { client, stop } = scripted(never);
  setTimeout(() => stop.abort(), 5000);
  await client.queue("q").work(assert.fail, { lockMs: 30_000, signal: stop.signal });
  assert.equal(performance.now(), 5000);
}));

test("locks are renewed under a request quota, also during a stop", simulated(async () => {
  const lockMs = 6000;
  const lockedUntil = [];
  const [accepted, expired] = [[], []];
  let admitAt = 0;
  const { client, stop } = scripted(async ({ at, route, renew = [], accept = [] }) => {
    // Receives are told the earlier time, so they would win every race.
    if (at < admitAt) return problem(429, "quota_exceeded", { retry_after_ms: Math.ceil(admitAt - at) + (route === "ack" ? 100 : 0) });
    admitAt = at + 1000;
    if (route === "receive") {
      const receipts = lockedUntil.length < 8 ? [lockedUntil.push(at + lockMs) - 1] : [];
      return Response.json({ records: receipts.map((receipt) => ({ ...record(receipt), receipt, delivery: 1 })) });
    }
    const receipts = [...accept, ...renew.map(({ receipt }) => receipt)];
    accepted.push(...accept);
    for (const receipt of receipts) {
      if (at > lockedUntil[receipt]) expired.push(receipt);
      lockedUntil[receipt] = at + lockMs;
    }
    return Response.json({ results: receipts.map(() => ({ status: "ok" })) });
  });
  const renewing = new Set();
  await client.queue("q").work(async (job) => {
    if (renewing.add(job.signal).size === 2) setTimeout(() => stop.abort(), 10_000);
    await elapse(20_000);
  }, { concurrency: 20, lockMs, signal: stop.signal });
  assert.deepEqual([expired, accepted.sort(), [...renewing].filter(({ aborted }) => aborted)], [[], range(lockedUntil.length), []]);
}));

test("a producer learns a new max.message.bytes, and keeps the last one if that fails", simulated(async () => {
  const topics = [() => Response.json({}), () => Response.json({ write_rules: { max_message_bytes: 400 } }), never];
  const { client, requests } = scripted(({ route, records }) =>
    (route === "GET" ? topics.shift()() : Response.json({ results: records.map(() => ({ partition: 0, offset: 0, timestamp: 1 })) })));
  const producer = client.topic("t").producer();
  for (const ms of [0, 59_000, 1000, 60_000]) {
    await elapse(ms);
    await Promise.all([producer.send(0), producer.send(1), producer.flush()]);
  }
  assert.deepEqual(requests.map(({ route, records }) => records?.length ?? route), ["GET", 2, 2, "GET", 1, 1, "GET", 1, 1]);
}));

test("each flush that waits for a failing batch rejects", simulated(async () => {
  const { client } = scripted(() => problem(403, "forbidden"));
  const producer = client.topic("t").producer();
  const flushes = await Promise.allSettled(range(3).map((n) => producer.send(n).then(() => producer.flush())));
  assert.deepEqual(flushes.map(({ reason }) => reason?.code), range(3).map(() => "forbidden"));
  await producer.close();
}));
