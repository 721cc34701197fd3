import assert from "node:assert/strict";
import { after, beforeEach, test } from "node:test";
import { setImmediate as turn } from "node:timers/promises";
import { context, createTraceState, propagation, ROOT_CONTEXT, SpanKind, SpanStatusCode, trace } from "@opentelemetry/api";
import { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } from "@opentelemetry/sdk-trace-node";
import { Client, Postpone, Reject, Release } from "../dist/index.js";
import { gate, ignore, range, unique } from "./kit.mjs";
import { startNode } from "./node.mjs";

const node = await startNode();
after(() => node.stop());
const tracer = trace.getTracer("test");
const sentHeaders = [];
// This fetch does what an instrumented one does.
const client = new Client(node.url, {
  onError: ignore,
  fetch: (url, init) => inSpan("fetch", () => {
    const headers = new Headers(init.headers);
    propagation.inject(context.active(), headers, { set: (carrier, name, value) => carrier.append(name, value) });
    sentHeaders.push(headers);
    return fetch(url, { ...init, headers });
  }),
});
const untraced = new Client(node.url, { tracing: false });
const exporter = new InMemorySpanExporter();
new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }).register();
beforeEach(() => {
  exporter.reset();
  sentHeaders.length = 0;
});

const inSpan = (name, run) => tracer.startActiveSpan(name, (span) => Promise.resolve(run()).finally(() => span.end()));
const spans = (name) => exporter.getFinishedSpans().filter((span) => span.name.startsWith(name));
const traceOf = (span) => span.spanContext().traceId;
const idOf = (span) => span.spanContext().spanId;
const parentOf = (span) => span.parentSpanContext?.spanId;
const stored = (topic) => untraced.topic(topic.name).read().toArray();
const storedTraces = async (topic) => (await stored(topic)).map((record) => record.traceparent?.slice(3, 35));
const remote = { traceId: "a".repeat(32), spanId: "b".repeat(16), traceFlags: 1, traceState: createTraceState("vendor=1") };
const inRemote = (fields, run) => context.with(trace.setSpanContext(ROOT_CONTEXT, { ...remote, ...fields }), run);

test("each write path has a span, whose context is in the request", async () => {
  const topic = client.topic(unique());
  await inRemote({}, async () => {
    await topic.keys.put("k", 1);
    await topic.write(2, { key: "k" });
    await topic.writeBatch([{ key: "k", value: 3 }]);
    await client.transaction([{ topic: topic.name, key: "k", value: 4 }]);
    await topic.keys.delete("k");
    await assert.rejects(topic.write(5, { key: "k", partition: 9 }));
  });
  assert.deepEqual(spans("").map((span) => [span.name, span.kind, parentOf(span)]), range(6).map(() => [`send ${topic.name}`, SpanKind.PRODUCER, remote.spanId]));
  assert.deepEqual(spans("").map(({ status }) => status.code), [0, 0, 0, 0, 0, SpanStatusCode.ERROR]);
  assert.deepEqual(new Set(sentHeaders.map((headers) => `${headers.get("traceparent")} ${headers.get("tracestate")}`)),
    new Set(spans("").map((span) => `00-${remote.traceId}-${idOf(span)}-01 vendor=1`)));
});

test("the option traceparent wins, and tracing can be turned off", async () => {
  const topic = client.topic(unique());
  const traceparent = `00-${"c".repeat(32)}-${remote.spanId}-00`;
  await inRemote({}, async () => {
    await topic.write(0, { traceparent });
    await (await topic.producer({ traceparent: () => traceparent }).send(1)).result();
    await untraced.topic(topic.name).write(2);
    await (await untraced.topic(topic.name).producer().send(3)).result();
  });
  assert.deepEqual([await storedTraces(topic), spans("")], [["c".repeat(32), "c".repeat(32), undefined, undefined], []]);
});

test("a batch of several requests has its own trace, and each record keeps that of its request", async () => {
  const topic = client.topic(unique());
  const producer = topic.producer({ lingerMs: 60_000 });
  for (const n of range(130)) await inSpan("request", () => producer.send(n));
  await producer.send("no context");
  await inRemote({ traceFlags: 0 }, () => producer.send("not sampled"));
  await inSpan("flush", () => producer.close());
  const [send] = spans("send");
  assert.deepEqual(await storedTraces(topic), [...spans("request").map(traceOf), traceOf(send), remote.traceId]);
  assert.deepEqual([parentOf(send), send.links.length, send.droppedLinksCount, spans("fetch")], [undefined, 128, 0, []]);
  assert.deepEqual(spans("create").map((span) => [parentOf(span), span.links[0].context.spanId]), spans("request").map((span) => [idOf(span), idOf(send)]));
});

test("a batch joins a trace only if all its records belong to it, and a lost record is an error", async () => {
  const producer = client.topic(unique()).producer({ lingerMs: 60_000 });
  await inSpan("request", () => Promise.all([producer.send(0), producer.send(1, { partition: 9 })]));
  await assert.rejects(producer.flush());
  await inSpan("request", () => producer.send(2));
  await producer.send(3);
  await producer.close();
  assert.deepEqual(spans("send").map(parentOf), [idOf(spans("create")[0]), undefined]);
  assert.deepEqual(spans("create").map(({ attributes }) => attributes["error.type"]), [undefined, "unknown_partition", undefined]);
});

test("each attempt of a job is a span in the trace of its write, and polls have none", async () => {
  const { name } = client.topic(unique());
  await untraced.queue(name).create(name, { backoff_ms: [], max_deliveries: 9 });
  await inRemote({}, () => client.topic(name).write(0));
  const stop = new AbortController();
  const fail = (error) => () => Promise.reject(error);
  const attempts = [fail(new RangeError("broken")), fail(new Postpone(0)), fail(new Release()), (job) => void job.release(), gate, fail(new Reject("no"))];
  const current = [];
  await inSpan("main", () => client.queue(name).work((job) => {
    current.push(turn().then(() => idOf(trace.getActiveSpan())));
    if (attempts.length === 1) stop.abort();
    return attempts.shift()(job);
  }, { jobTimeoutMs: 10, signal: stop.signal }));
  const processed = spans(`process ${name}`);
  assert.deepEqual(processed.map(({ attributes, status }) => [attributes["chronik.outcome"], attributes["error.type"], status.code]), [
    ["released", "RangeError", 2], ["postponed", undefined, 0], ["released", "Release", 2], ["released", "Release", 2], ["timeout", "job_timeout", 2], ["rejected", "Reject", 2],
  ]);
  assert.deepEqual(processed.map((span) => [span.kind, traceOf(span), span.spanContext().traceState.get("vendor")]), range(6).map(() => [SpanKind.CONSUMER, remote.traceId, "1"]));
  assert.deepEqual([await Promise.all(current), spans("fetch")], [processed.map(idOf), []]);
  assert.deepEqual(processed[1].attributes, {
    "messaging.system": "chronik", "messaging.operation.name": "process", "messaging.operation.type": "process", "messaging.destination.name": name,
    "messaging.destination.partition.id": "0", "messaging.kafka.offset": 0, "messaging.consumer.group.name": name, "chronik.delivery": 2, "chronik.outcome": "postponed",
  });
});

test("a group's handler continues each record's trace, and a batch links to them", async () => {
  const { name } = client.topic(unique());
  await inRemote({}, () => client.topic(name).write(0));
  await untraced.topic(name).write(1, { headers: { traceparent: "malformed" } });
  await assert.rejects(inSpan("main", () => client.group(unique()).consume(name, (record) => (record.offset === 0 ? inSpan("handler", ignore) : assert.fail()))));
  for await (const batch of client.group(unique()).batches(name)) {
    await batch.commit();
    break;
  }
  const [first, second, batch] = spans("process");
  assert.deepEqual([traceOf(first), parentOf(spans("handler")[0]), parentOf(second), second.status.code], [remote.traceId, idOf(first), undefined, SpanStatusCode.ERROR]);
  assert.deepEqual([batch.links.map((link) => link.context.traceId), batch.attributes["chronik.outcome"], spans("fetch")], [[remote.traceId], "accepted", []]);
});

test("a handler keeps the baggage of its worker", async () => {
  const [topic, stop, baggage] = [client.topic(unique()), new AbortController(), propagation.createBaggage({ tenant: { value: "a" } })];
  await topic.write(1);
  await context.with(propagation.setBaggage(ROOT_CONTEXT, baggage), () =>
    client.queue(unique()).work(() => stop.abort(propagation.getActiveBaggage()), { topics: topic.name, signal: stop.signal }));
  assert.equal(stop.signal.reason, baggage);
});

test("the baggage of each write reaches its handler", async () => {
  const [topic, stop, seen] = [client.topic(unique()), new AbortController(), []];
  const withTenant = (value, run) => {
    const baggage = propagation.createBaggage({ large: { value: "x".repeat(1024) }, tenant: { value } });
    return context.with(propagation.setBaggage(ROOT_CONTEXT, baggage), run);
  };
  await withTenant("a b+c", () => topic.write(1));
  const producer = topic.producer();
  await withTenant("\u00e9,", () => producer.send(2));
  await producer.send(3);
  await producer.close();
  await untraced.queue(topic.name).create(topic.name);
  await client.queue(topic.name).work((job) => {
    seen[job.offset] = propagation.getActiveBaggage()?.setEntry("own", { value: "1" }).getAllEntries().map(([name, { value }]) => `${name}=${value}`) ?? [];
    if (Object.keys(seen).length === 3) stop.abort();
  }, { signal: stop.signal });
  assert.deepEqual(seen, [["tenant=a b+c", "own=1"], ["tenant=\u00e9,", "own=1"], []]);
});

test("a failed condition is no error of the write's span", async () => {
  await assert.rejects(client.topic(unique()).write(1, { partition: 0, expectOffset: 5 }));
  assert.deepEqual(spans("send").map(({ status, attributes }) => [status.code, attributes["chronik.outcome"]]), [[0, "offset_conflict"]]);
});
