// When a client leaves a node, against the scripted nodes a, b and c and on a virtual clock.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Client } from "../dist/index.js";
import { elapse, simulated } from "./clock.mjs";
import { gate, hang, ignore, problem, range } from "./kit.mjs";
import { record } from "./scripted.mjs";

const written = () => Response.json({ partition: 0, offset: 0, timestamp: 1 });

/** `down` is the node that the cluster reports from the time `downAt`. `respond` gets the requests other than checks. */
function cluster({ refusing = "", frozen = "", unready = "", cut = "", congested = "", advertised = false, down, downAt = 0, respond = written }, servers = "a.invalid,b.invalid,c.invalid") {
  const began = performance.now();
  const requests = [];
  const answer = (node, path, init) => {
    if (refusing.includes(node)) return Promise.reject(new TypeError("fetch failed", { cause: { code: "ECONNREFUSED" } }));
    if (frozen.includes(node)) return gate();
    if (path === "/readyz" && congested.includes(node)) return gate();
    if (path === "/v1/cluster" && congested.includes(node) && sent("/records").at(-1).node === node) return gate();
    if (path === "/readyz") return unready.includes(node) ? problem(503, "not_ready") : new Response("ok");
    if (path !== "/v1/cluster") return respond(node, init);
    if (cut.includes(node)) return Response.json({ controller: 0, nodes: [{ id: 1, alive: false }] });
    const nodes = [1, 2, 3].map((id) => ({ id, http: advertised ? `${" abc"[id]}.invalid` : `node${id}:8080`, alive: id !== down || performance.now() - began < downAt }));
    return Response.json({ node_id: " abc".indexOf(node), controller: 3, nodes });
  };
  const fetch = (url, init) => {
    const { host: [node], pathname: path } = new URL(url);
    requests.push({ node, path, at: performance.now() - began, key: init.headers["idempotency-key"] });
    return Promise.race([answer(node, path, init), hang(url, init)]);
  };
  const sent = (part) => requests.filter(({ path }) => path.includes(part));
  return { client: new Client(servers, { fetch, onError: ignore }), requests, sent };
}

const slow = () => elapse(20_000).then(written);
const slowAtA = (node) => (node === "a" ? gate() : written());

test("a write moves with its idempotency key once another node reports that its node is down", simulated(async () => {
  for (const [nodes, next, at] of [
    [{ frozen: "a", down: 1 }, "b", 2500],
    [{ frozen: "a", down: 1, downAt: 3000 }, "b", 3500],
    [{ unready: "a", down: 1, respond: slowAtA }, "b", 1500],
    [{ frozen: "ab", down: 1 }, "c", 3500],
  ]) {
    const { client, sent } = cluster(nodes);
    await client.topic("t").write("x");
    const [first, second, ...more] = sent("/records");
    assert.deepEqual([first.node, second.node, second.key, more], ["a", next, first.key, []]);
    assert.ok(second.at > at && second.at <= at + 50, `${JSON.stringify(nodes)}: ${second.at}`);
  }
}));

test("a slow request stays at a node that is not reported as down", simulated(async () => {
  for (const nodes of [{}, { frozen: "b", down: 2 }, { unready: "a", down: 3 }, { unready: "a", cut: "b" }]) {
    const { client, sent } = cluster({ ...nodes, respond: slow });
    await client.topic("t").write("x");
    assert.deepEqual(sent("/records").map(({ node }) => node), ["a"], JSON.stringify(nodes));
  }
  const { client } = cluster({ frozen: "a" });
  await assert.rejects(client.topic("t").write("x", { retryForMs: 0 }), { code: "timeout" });
  await client.close();
}));

test("a write that delays the checks succeeds while another node is down", simulated(async () => {
  for (const [advertised, attempts] of [[true, ["a"]], [false, ["a", "b"]]]) {
    const { client, sent } = cluster({ congested: "ab", down: 3, advertised, respond: slow }, "a.invalid,b.invalid");
    await client.topic("t").write("x");
    assert.deepEqual(sent("/records").map(({ node }) => node), attempts);
  }
}));

test("calls with short deadlines leave a frozen node, also with pauses between them", simulated(async () => {
  for (const [pauseMs, want] of [[0, "aaab"], [10_000, "abbb"]]) {
    const { client, sent } = cluster({ frozen: "a", down: 1 });
    for (let i = 0; i < 4; i++) {
      const deadline = new AbortController();
      const timer = setTimeout(() => deadline.abort(), 800);
      await client.topic("t").write("x", { signal: deadline.signal }).catch(ignore);
      clearTimeout(timer);
      await elapse(pauseMs + 100);
    }
    assert.equal(sent("/records").map(({ node }) => node).join("").slice(0, 4), want);
  }
}));

test("a failed check does not count in a later incident", simulated(async () => {
  const { client, sent } = cluster({ unready: "a", down: 1, respond: () => elapse(1000).then(written) });
  for (let i = 0; i < 2; i++) await client.topic("t").write("x").then(() => elapse(60_000));
  assert.deepEqual(sent("/records").map(({ node }) => node), ["a", "a"]);
}));

test("a job keeps its lock past the deadline only while the cluster's only node restarts", simulated(async () => {
  for (const [nodes, code, lost] of [[[{}], "ECONNREFUSED", false], [[{}, {}, {}], "ECONNREFUSED", true], [[{}], "EHOSTUNREACH", true]]) {
    const began = performance.now();
    const stop = new AbortController();
    const fetch = async (url) => {
      if (url.endsWith("/receive")) return Response.json({ records: [{ ...record(0), receipt: "r", delivery: 1 }] });
      if (url.endsWith("/cluster")) return Response.json({ nodes });
      if (performance.now() < began + 50_000) throw new TypeError("fetch failed", { cause: { code } });
      return Response.json({ results: [{ status: "ok" }] });
    };
    let aborted;
    await new Client("a.invalid", { fetch, onError: ignore }).queue("q").work(async (job) => {
      await elapse(60_000);
      aborted = job.signal.aborted;
      stop.abort();
    }, { lockMs: 30_000, signal: stop.signal });
    assert.equal(aborted, lost, `${nodes.length} nodes, ${code}`);
  }
}));

test("an abandoned request that is not safe to repeat fails with an unknown outcome", simulated(async () => {
  const { client, sent } = cluster({ unready: "a", down: 1, respond: () => (sent("/purge").length > 0 ? gate() : written()) });
  await client.topic("t").write("x");
  await assert.rejects(client.queue("q").purge(), { code: "network_error", outcome: "unknown", message: /is down/ });
  assert.equal(sent("/purge").length, 1);
}));

test("a first change that is not safe to repeat finds a node that responds", simulated(async () => {
  for (const [nodes, want] of [[{ frozen: "a", down: 1 }, "b"], [{ refusing: "a", frozen: "b", down: 2, advertised: true }, "c"]]) {
    const { client, sent } = cluster(nodes);
    await client.queue("q").purge();
    assert.deepEqual(sent("/purge").map(({ node }) => node), [want]);
  }
}));

test("an idle stream moves to the next node", simulated(async () => {
  const nodes = { down: 1, downAt: 3000, unready: "a" };
  const { client, sent } = cluster({ ...nodes, respond: (node, { signal }) => node === "b" ? new Response(null, { status: 204 }) : new Response(
    new ReadableStream({ start: (stream) => signal.addEventListener("abort", () => stream.error(signal.reason)) }),
    { headers: { "content-type": "text/event-stream" } },
  ) });
  const began = performance.now();
  for await (const record of client.topic("t").follow({ start: "earliest" })) assert.fail(record);
  assert.deepEqual(sent("/records").map(({ node }) => node), ["a", "b"]);
  assert.ok(performance.now() - began < 4000);
}));

test("retries avoid the node that was left", simulated(async () => {
  const { client, sent } = cluster({ frozen: "a", down: 1, respond: () => problem(503, "no_leader", { retryable: true }) });
  await assert.rejects(client.topic("t").write("x", { retryForMs: 20_000 }), { code: "no_leader", outcome: "unknown" });
  assert.match(sent("/records").map(({ node }) => node).join(""), /^a(bc){3,}b?$/);
}));

test("a node's 503 does not delay the attempt at the next node, also among the results of a batch", simulated(async () => {
  const error = { status: 503, code: "no_leader", detail: "", retryable: true, outcome: "not_applied", retry_after_ms: 5000 };
  const stored = () => Response.json({ results: [{ partition: 0, offset: 0, timestamp: 1 }] });
  for (const failure of [() => Response.json(error, { status: 503 }), () => Response.json({ results: [{ error }] }, { status: 207 })]) {
    const { client, requests } = cluster({ respond: (node) => (node === "a" ? failure() : stored()) });
    await client.topic("t").writeBatch([{ value: "x" }]);
    assert.deepEqual(requests.map(({ node, at }) => [node, at <= 50]), [["a", true], ["b", true]]);
  }
}));

test("the checks cost one request per second while requests wait, and none with one address", simulated(async () => {
  for (const [servers, checks] of [[undefined, 20], ["a.invalid", 0]]) {
    const { client, requests, sent } = cluster({ respond: slow }, servers);
    await Promise.all(range(50).map(() => client.topic("t").write("x")));
    await elapse(60_000);
    assert.deepEqual([sent("/readyz").length, requests.length], [checks, 50 + checks]);
  }
}));
