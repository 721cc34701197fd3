// The client's spans, which follow OpenTelemetry's conventions for messaging.
import { type Binary, lenientText, toBytes } from "./bytes.js";
import { ChronikError } from "./errors.js";
import { headerPairs, type MessageOptions } from "./message.js";
import type { CallOptions } from "./options.js";
import {
  activeContext, activeSpan, type Attributes, below, consumerKind, type Context, errorStatus, formatBaggage, formatContext, type OpenTelemetry,
  parseContext, producerKind, type Span, type SpanContext, type TraceHeaders,
} from "./otel.js";
import type { ChronikRecord } from "./record.js";
import { describe, tracebackOf } from "./traceback.js";
import type { Transport } from "./transport.js";

export type ProcessOutcome = "accepted" | "released" | "rejected" | "postponed" | "timeout";
type Operation = "create" | "send" | "process";
type Position = Partial<Pick<ChronikRecord, "partition" | "offset">>;

const maxLinks = 128;

function start(api: OpenTelemetry, operation: Operation, topic: string | undefined, parent: Context, own: Attributes = {}, links: SpanContext[] = []): Span {
  const attributes = {
    "messaging.system": "chronik", "messaging.operation.name": operation, "messaging.operation.type": operation, "messaging.destination.name": topic, ...own,
  };
  const options = { kind: operation === "process" ? consumerKind : producerKind, attributes, links: links.map((context) => ({ context })) };
  return api.trace.getTracer("chronik").startSpan(topic === undefined ? operation : `${operation} ${topic}`, options, parent);
}

/** Starts a span that links to its records. It joins a trace only if all of them belong to it. */
function startBatch(api: OpenTelemetry, operation: Operation, topic: string | undefined, contexts: (SpanContext | undefined)[], own?: Attributes): Span {
  const parent = contexts.every((context) => context?.traceId === contexts[0]?.traceId) ? contexts[0] : undefined;
  const links = new Map<string, SpanContext>();
  for (const context of contexts) if (context && links.size < maxLinks) links.set(context.traceId + context.spanId, context);
  return start(api, operation, topic, below(parent), { ...own, "messaging.batch.message_count": contexts.length }, [...links.values()]);
}

function position({ partition, offset = -1 }: Position): Attributes {
  return offset < 0 ? {} : { "messaging.destination.partition.id": String(partition), "messaging.kafka.offset": offset };
}

function traceHeaders(headers: readonly (readonly [string, string | Binary | null])[]): TraceHeaders {
  const found: TraceHeaders = {};
  for (const [spelling, value] of headers) {
    const name = spelling.toLowerCase();
    if (name === "traceparent" || name === "tracestate" || name === "baggage") found[name] ??= lenientText(toBytes(value ?? "", `the header ${name}`));
  }
  return found;
}

/** Returns the topic of some records, unless they have several. */
export function onlyTopic(topics: readonly string[]): string | undefined {
  return topics.every((topic) => topic === topics[0]) ? topics[0] : undefined;
}

export function markFailed(span: Span | undefined, error: unknown): void {
  if (!span?.isRecording()) return;
  const message = describe(error);
  const type = error instanceof ChronikError ? error.code : error instanceof Error ? error.name : "_OTHER";
  span.setAttributes({ "error.type": type });
  span.setStatus({ code: errorStatus, message });
  span.addEvent("exception", { "exception.type": type, "exception.message": message, "exception.stacktrace": tracebackOf(error) });
}

/** Runs all attempts of a write in a `send` span, unless the application passes a trace context itself. */
export async function traceSend<O extends CallOptions, T>(transport: Transport, topic: string | undefined, options: O, write: (options: O) => Promise<T>): Promise<T> {
  const api = transport.openTelemetry;
  if (!api) return write(options);
  const traceparent = transport.traceparent(options.traceparent);
  if (traceparent) return write({ ...options, traceparent });
  const span = start(api, "send", topic, activeContext(api));
  try {
    const result = await write({ ...options, ...formatContext(span.spanContext()), ...formatBaggage(api) });
    span.setAttributes(Array.isArray(result) ? { "messaging.batch.message_count": result.length } : position(result ?? {}));
    return result;
  } catch (error) {
    // The caller has asked for the outcome of a failed condition.
    if (error instanceof ChronikError && error.status === 412) span.setAttributes({ "chronik.outcome": error.code });
    else markFailed(span, error);
    throw error;
  } finally {
    span.end();
  }
}

/** The trace of a record in a producer's buffer. */
export interface RecordTrace {
  context?: SpanContext;
  span?: Span;
}

/** Returns a record's headers with its trace context: its own, or else `traceparent`, or else the current one. */
export function traceCreate(
  api: OpenTelemetry | undefined, topic: string, options: MessageOptions, traceparent: string | undefined,
): [MessageOptions["headers"], RecordTrace | undefined] {
  const headers = headerPairs(options.headers);
  const own = traceHeaders(headers);
  if (own.traceparent !== undefined) return [headers, api && { context: parseContext(own) }];
  if (traceparent) return [[...headers, ["traceparent", traceparent]], api && { context: parseContext({ traceparent }) }];
  const parent = api && activeSpan(api);
  const baggage = api && own.baggage === undefined ? headerPairs({ ...formatBaggage(api) }) : [];
  if (!parent) return [baggage.length > 0 ? [...headers, ...baggage] : options.headers && headers, undefined];
  const span = parent.isRecording() ? start(api, "create", topic, activeContext(api)) : undefined;
  const context = (span ?? parent).spanContext();
  const added = formatContext(context);
  return [[...headers, ...headerPairs({ ...added }), ...baggage], { context: added.traceparent ? context : undefined, span }];
}

/** Starts the span of a producer's batch. `traces` has holes for the records without a trace. */
export function startBatchSend(api: OpenTelemetry, topic: string, count: number, traces: readonly RecordTrace[]): Span {
  const span = startBatch(api, "send", topic, Array.from({ length: count }, (_, i) => traces[i]?.context));
  traces.forEach((trace) => trace.span?.addLink?.({ context: span.spanContext() }));
  return span;
}

export function endWrite(span: Span | undefined, result: Position | ChronikError = {}): void {
  if (result instanceof ChronikError) markFailed(span, result);
  else span?.setAttributes(position(result));
  span?.end();
}

export function baggageIn(record: ChronikRecord): string | undefined {
  return traceHeaders(record.headers).baggage;
}

export function startProcess(api: OpenTelemetry, group: string, record: ChronikRecord, delivery?: number): Span {
  const attributes = { ...position(record), "messaging.consumer.group.name": group, "chronik.delivery": delivery };
  return start(api, "process", record.topic, below(parseContext(traceHeaders(record.headers))), attributes);
}

export function startBatchProcess(api: OpenTelemetry, group: string, records: readonly ChronikRecord[]): Span {
  const contexts = records.map(({ headers }) => parseContext(traceHeaders(headers)));
  return startBatch(api, "process", onlyTopic(records.map(({ topic }) => topic)), contexts, { "messaging.consumer.group.name": group });
}

export function endProcess(span: Span | undefined, outcome: ProcessOutcome | undefined): void {
  span?.setAttributes({ "chronik.outcome": outcome });
  span?.end();
}
