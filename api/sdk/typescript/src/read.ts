import { type Binary, lenientText, toBytes } from "./bytes.js";
import { hasCode, NetworkError, NotFoundError, problemError } from "./errors.js";
import { type Page, RecordIterator } from "./iterator.js";
import { parseResponse } from "./json.js";
import type { CallOptions, ErrorListener } from "./options.js";
import { ChronikRecord } from "./record.js";
import { type RecordSpan, scanRecords } from "./scan.js";
import { onAbort } from "./scope.js";
import { EventParser } from "./sse.js";
import { atLeast, formatTime, type Time } from "./time.js";
import { type Call, type Exchange, invalidResponse, Retries, type Transport } from "./transport.js";
import { type Query, segment } from "./url.js";
import type { Wire } from "./wire.js";

/** Options of all calls that return records. */
export interface DecodeOptions extends CallOptions {
  /** Converts values that have a registered schema to JSON. */
  decode?: boolean | undefined;
}

/** Selects the records of a read. */
export interface RangeOptions extends DecodeOptions {
  /** `"earliest"`, `"latest"` or a time. Default: `"latest"` for `follow`, otherwise `"earliest"`. */
  start?: Time | undefined;
  /** Stops before this time. */
  until?: Time | undefined;
  /** Reads only this partition. */
  partition?: number | undefined;
  /** Starts at this offset instead of `start`. Requires `partition`. */
  offset?: number | undefined;
  /** Starts this many offsets before the end of each partition, or records before the end of `key`, instead of `start`. */
  tail?: number | undefined;
  /** Continues an earlier read, whatever the start is. Pass the same partition, filters and order again. */
  cursor?: string | undefined;
  /** Returns only the records with this key. */
  key?: string | Binary | undefined;
  /** Returns only the records for which this CEL expression is true, such as `json.total > 100`. */
  where?: string | undefined;
  /** The total number of records. */
  limit?: number | undefined;
  /** Merges the partitions by timestamp: oldest first (`time`) or newest first. */
  order?: "time" | "newest" | undefined;
  /** Default: `read_committed`. */
  isolation?: "read_committed" | "read_uncommitted" | undefined;
  /** Continues after records that were deleted before they were read, and passes `offset_trimmed` to `onError` instead of throwing it. */
  clamp?: boolean | undefined;
  /** Throws `history_truncated` instead of printing a warning if the beginning of the history of `key` may be gone. */
  requireComplete?: boolean | undefined;
}

/** Options of a read that ends at the end of the topic. */
export interface ReadOptions extends RangeOptions {
  /** The number of records in a response. Default and maximum: 1,000. */
  pageSize?: number | undefined;
}

/** Options of a live read. */
export interface FollowOptions extends Omit<RangeOptions, "retryForMs"> {
  /** Receives the errors after which the stream reconnects. */
  onError?: ErrorListener | undefined;
}

/** A read of a topic, a partition or a list of keys. */
export interface Source {
  topic: string;
  path: string;
  query: Query;
  /** Replaces the client's servers. */
  server?: string;
}

const maxPageSize = 1000;
// The server scans for this long before it returns a page without a match.
export const scanMs = 30_000;
// A node starts a stream with records or a heartbeat immediately.
const firstResponseMs = 5000;

export function valueForm({ decode }: DecodeOptions): "decoded" | undefined {
  return decode ? "decoded" : undefined;
}

/** Reports the ranges that were deleted before they were read, and rewinds. `topic` is for responses that name none. */
export function reportMissed(report: ErrorListener, missed: Wire["Missed"] | undefined, topic?: string): void {
  for (const gap of missed ?? []) {
    const name = `${gap.topic ?? topic}/${gap.partition}`;
    const detail = gap.rewound_from
      ? `${name} was rewound: offsets ${gap.offset} to ${gap.rewound_from - 1} were lost after they were read, and new records get them`
      : `offsets ${gap.offset} to ${gap.log_start_offset - 1} of ${name} were ${gap.damaged ? "lost to damage" : "deleted before they were read"}`;
    report(new NotFoundError({ code: gap.rewound_from ? "log_rewound" : "offset_trimmed", detail }));
  }
}

/** Returns what a page or an event says about a key's stream, and reports a history that may be truncated. */
function streamStatus(transport: Transport, topic: string, body: StreamStatus, options: RangeOptions): Pick<Page, "streamClosed" | "mayBeTruncated"> {
  if (body.may_be_truncated) {
    const detail = `the beginning of a key's history in topic ${topic} may have been deleted; keep histories in a topic with retention.ms=-1 and no compaction`;
    if (options.requireComplete) throw new NotFoundError({ code: "history_truncated", detail });
    transport.warnings.warn(detail);
  }
  return { ...((body.closed || body.reason === "closed") && { streamClosed: true }), ...(body.may_be_truncated && { mayBeTruncated: true }) };
}

export function recordSource(topic: string, topicPath: string, options: RangeOptions, defaultStart?: string): Source {
  const { partition, offset, tail, key, where, order, isolation, clamp } = options;
  if (offset !== undefined && partition === undefined) throw new TypeError("offset requires partition, because each partition has its own offsets");
  const start = options.start ?? (offset === undefined && tail === undefined ? defaultStart : undefined);
  return {
    topic,
    path: partition === undefined ? `${topicPath}/records` : `${topicPath}/partitions/${segment(String(partition), "partition")}/records`,
    query: {
      from: formatTime(start), until: formatTime(options.until), offset, tail, where, order, isolation, clamp, value: valueForm(options),
      key: key === undefined || typeof key === "string" ? key : toBytes(key, "the key"),
    },
  };
}

export async function* readPages(transport: Transport, { topic, path, query }: Source, options: ReadOptions): AsyncGenerator<Page, void, undefined> {
  const pageSize = Math.min(atLeast(1, options.pageSize ?? maxPageSize, "pageSize"), maxPageSize);
  const waitMs = options.where !== undefined || options.key !== undefined || path.endsWith("/keys") ? scanMs : 0;
  let { cursor } = options;
  for (let left = atLeast(0, options.limit ?? Infinity, "limit"); left > 0; ) {
    const call = { method: "GET", path, query: { ...query, cursor, limit: Math.min(left, pageSize) }, waitMs };
    const page = await transport.json<Wire["TopicPage"]>(call, options);
    reportMissed(transport.reporter(), page.missed, topic);
    for (const warning of page.warnings ?? []) transport.warnings.warn(`reading topic ${topic}: ${warning}`);
    const more = page.more ?? false;
    cursor = page.cursor;
    left = more ? left - page.records.length : 0;
    const status = streamStatus(transport, topic, page, options);
    yield { records: page.records.map((record) => new ChronikRecord(topic, record)), cursor, more, stats: page.search, ...status };
  }
}

/** Returns the records of pages. The signal that `pages` gets is aborted by the caller's signal, or by closing the iterator. */
export function iterate(
  transport: Transport, options: RangeOptions, pages: (signal: AbortSignal) => AsyncGenerator<Page, void, undefined>,
): RecordIterator {
  atLeast(0, options.limit ?? 0, "limit");
  return new RecordIterator(async function* (stop) {
    const scope = transport.scopes.open(options.signal);
    onAbort(stop, () => scope.abort());
    try {
      yield* pages(scope.signal);
    } finally {
      scope.end();
    }
  }, options);
}

/** A live read, which keeps its position from one connection to the next. */
export class Stream {
  readonly retries: Retries;
  readonly #transport: Transport;
  readonly #options: FollowOptions;
  readonly #report: ErrorListener;
  #cursor: string | undefined;
  #left: number;
  #timeouts = 0;

  constructor(transport: Transport, options: FollowOptions) {
    this.#report = transport.reporter(options.onError);
    this.retries = new Retries(transport, { ...options, retryForMs: Infinity, onRetry: this.#report });
    this.#transport = transport;
    this.#options = options;
    this.#cursor = options.cursor;
    this.#left = Math.ceil(options.limit ?? Infinity);
  }

  get cursor(): string | undefined {
    return this.#cursor;
  }

  /** Yields the events of one connection as pages, and returns whether the read is complete. */
  async *connect({ topic, path, query, server }: Source): AsyncGenerator<Page, boolean, undefined> {
    // A silent node is left early if there is another. If all are that slow, the limit doubles.
    const { length } = this.#transport.servers;
    const firstTimeoutMs = length > 1 ? firstResponseMs * 2 ** Math.floor(this.#timeouts / length) : undefined;
    const get = { method: "GET", server, path, firstTimeoutMs };
    let exchange: Exchange | undefined;
    try {
      if (this.#cursor === undefined && query["from"] === "latest") {
        // Fixes the position first, so that a stream that breaks before its first event skips nothing.
        const first = { ...get, query: { ...query, limit: Math.min(this.#left, maxPageSize) } };
        const { body } = await this.#transport.attempt<Wire["TopicPage"]>(first, this.#options);
        yield this.#advance(topic, body.records, body.cursor);
      }
      // With Last-Event-ID instead of cursor, the server would skip deleted records without an error.
      // The limit makes the last record end its event, so that the cursor passes it.
      const limit = Number.isSafeInteger(this.#left) ? this.#left : undefined;
      const call = { ...get, query: { ...query, cursor: this.#cursor || undefined, limit, format: "sse" } };
      exchange = await this.#transport.open(call, this.#options);
      if (exchange.response.status === 204) return true;
      for await (const { type, id, body } of events(call, exchange)) {
        reportMissed(this.#report, body.missed, topic);
        if (body.search?.type_mismatch) this.#transport.warnings.warn(`reading topic ${topic}: ${body.search.type_mismatch}`, `types ${topic} ${this.#options.where ?? ""}`);
        const status = streamStatus(this.#transport, topic, body, this.#options);
        if (id !== undefined) {
          // A stream that fails right after its first heartbeat has made no progress.
          if (id !== this.#cursor) this.retries.reset();
          this.#timeouts = 0;
          yield { ...this.#advance(topic, body.records ?? [], id), ...status };
        }
        if (type !== "end") continue;
        if (body.reason === "end" || body.reason === "limit" || body.reason === "closed") return true;
        if (body.reason === "slow_reader") break;
        throw exchange.failure(new Error(`the stream ended with the reason ${body.reason}`));
      }
      return false;
    } catch (error) {
      if (hasCode(error, "timeout")) this.#timeouts++;
      throw error;
    } finally {
      exchange?.scope.abort();
    }
  }

  #advance(topic: string, records: readonly (Wire["Record"] | RecordSpan)[], cursor: string): Page {
    this.#left -= records.length;
    this.#cursor = cursor;
    return { records: records.map((record) => new ChronikRecord(topic, record)), cursor, more: true };
  }
}

/** Returns the events of a live stream as pages, and reconnects after the last complete event. */
export async function* followPages(transport: Transport, source: Source, options: FollowOptions): AsyncGenerator<Page, void, undefined> {
  const stream = new Stream(transport, options);
  for (let complete = false; !complete; ) {
    try {
      complete = yield* stream.connect(source);
    } catch (error) {
      await stream.retries.after(error);
    }
  }
}

type StreamStatus = Pick<Wire["TopicPage"], "closed" | "may_be_truncated"> & { reason?: string };

interface StreamEvent {
  type: string;
  id: string | undefined;
  body: StreamStatus & { records?: (Wire["Record"] | RecordSpan)[]; missed?: Wire["Missed"]; search?: Wire["Search"] };
}

/** Returns the events of one connection. It never ends without an error. */
async function* events(call: Call, exchange: Exchange): AsyncGenerator<StreamEvent, never, undefined> {
  const { response, server, scope } = exchange;
  if (!response.body || !response.headers.get("content-type")?.startsWith("text/event-stream")) throw invalidResponse(call, server);
  // Safari's ReadableStream is not async iterable.
  const reader = response.body.getReader();
  const parser = new EventParser();
  try {
    // The timer runs only while the client waits, so a slow consumer is not taken for a silent server.
    for (; ; exchange.startTimer()) {
      const { done, value } = await reader.read();
      scope.stopTimer();
      if (done) throw new NetworkError({ code: "network_error", detail: `${server} closed the stream`, retryable: true });
      for (const { type, id, data } of parser.push(value)) {
        if (type === "error") throw problemError(parseResponse(lenientText(data)) as Wire["Problem"]);
        const records = type === "records" ? scanRecords(data) : undefined;
        yield { type, id, body: records ? { records } : (parseResponse(lenientText(data), true) as StreamEvent["body"]) };
      }
    }
  } catch (error) {
    throw exchange.failure(error);
  }
}
