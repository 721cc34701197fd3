import { utf8Length, uuid } from "./bytes.js";
import { ChronikError, ClosedError, withOutcome, wrapped } from "./errors.js";
import * as known from "./known.js";
import { encodeMessage, type MessageOptions } from "./message.js";
import type { CallOptions, ErrorListener } from "./options.js";
import { detached, formatContext, type OpenTelemetry, type TraceHeaders } from "./otel.js";
import type { WriteResult } from "./record.js";
import { onAbort } from "./scope.js";
import { atLeast } from "./time.js";
import { endWrite, markFailed, type RecordTrace, startBatchSend, traceCreate } from "./tracing.js";
import type { Transport } from "./transport.js";
import { topicPath } from "./url.js";
import type { Wire } from "./wire.js";
import { type BatchOptions, type SchemaOptions, writeLines } from "./write.js";

/** Options of a {@link Producer}. */
export interface ProducerOptions extends SchemaOptions, Pick<BatchOptions, "acks">, Omit<CallOptions, "signal"> {
  /** How long a batch waits for more records. Default: 5. */
  lingerMs?: number | undefined;
  /** Default and maximum: 2,000. */
  maxBatchRecords?: number | undefined;
  /** The size of a request. A larger record is sent alone. Default: 512 KiB, or the topic's `max.message.bytes` if that is less. */
  maxBatchBytes?: number | undefined;
  /** The size of the unacknowledged records at which `send` waits. Default: 4 MiB. */
  maxBufferBytes?: number | undefined;
  /**
   * Receives the errors that are retried, and one failure of each batch whose `result()` nobody has asked for. With this
   * listener or the client's, the producer continues after a failed batch without a `flush`.
   */
  onError?: ErrorListener | undefined;
  /** Stops the producer for good when a record that `send` has accepted fails, so that no later batch is stored. */
  stopOnFailure?: boolean | undefined;
}

/** A record that a producer has accepted. */
export interface Delivery {
  /** Waits until the record is stored, or rejects with the reason why it was not. */
  result(): Promise<WriteResult>;
}

// The server splits the records of a partition into several appends if they exceed max.message.bytes, or 24 KiB of
// deduplication data at up to 8 bytes each. Up to 0.4.0, one append can fail while the next succeeds, and the retry
// would then change the order. These limits keep the records of each partition in one append.
const maxOrderedRecords = 2000;
const appendOverheadBytes = 256;
// For each record: its framing, its deduplication data, and the trace context that the server may add.
const recordOverheadBytes = 96;

// Takes the place of an invalid record after a lost response, so that the others keep the positions by which the server
// recognizes a retry.
// The server rejects an invalid timestamp without rejecting the request.
const placeholder = '{"value":null,"timestamp":false}';
// Each costs a whole request.
const maxPlaceholders = 10;

const defaultMaxMessageBytes = 1 << 20;
const limitMaxAgeMs = 60_000;
const limitTimeoutMs = 2000;

// One large record must not make all later requests tiny.
const minRequestBytes = 16 << 10;
const maxFailedBatches = 16;

type SendOptions = MessageOptions & Pick<CallOptions, "signal" | "traceparent">;
const noOptions: Readonly<SendOptions> = {};

type Result = WriteResult | ChronikError;
type Resumption = "at once" | "after flush" | "never";

class Batch {
  lines: string[] = [];
  bytes = 0;
  results: Result[] = [];
  /** It has holes for the records without a trace. */
  traces: RecordTrace[] = [];
  /** The records whose result the application has asked for. */
  readonly seen = new Set<number>();
  readonly openedAt = performance.now();
  finish!: () => void;
  readonly finished = new Promise<void>((resolve) => (this.finish = resolve));

  unseenFailure(): ChronikError | undefined {
    return this.results.find((result, i): result is ChronikError => result instanceof Error && !this.seen.has(i));
  }
}

class BatchDelivery implements Delivery {
  readonly #batch: Batch;
  readonly #index: number;

  constructor(batch: Batch, index: number) {
    this.#batch = batch;
    this.#index = index;
  }

  async result(): Promise<WriteResult> {
    this.#batch.seen.add(this.#index);
    await this.#batch.finished;
    const result = this.#batch.results[this.#index] as Result;
    if (result instanceof Error) throw result;
    return result;
  }
}

/** A `send` that waits for room, or a `flush` that waits for such sends. */
interface Waiter {
  bytes: number;
  admit(): void;
}

/**
 * Writes records to one topic in batches. One batch is in flight while the next ones fill, so records with the same key
 * are stored once and in the order of the `send` calls, also through failovers.
 *
 * A record that the server rejects fails alone. If a batch fails for another reason, such as an outage of more than
 * `retryForMs`, no record overtakes it: those behind it fail too. With `onError`, the producer reports that and
 * continues. Without it, `send` rejects until you have called `flush`. With `stopOnFailure`, it always rejects.
 */
export class Producer {
  readonly #transport: Transport;
  readonly #topic: string;
  readonly #options: ProducerOptions;
  readonly #traceparent: CallOptions["traceparent"];
  readonly #report: ErrorListener;
  /** When the producer accepts records again after it has given up. */
  readonly #resumes: Resumption;
  readonly #onClosed: () => void;
  readonly #lingerMs: number;
  readonly #maxRecords: number;
  readonly #maxBatchBytes: number;
  readonly #maxBufferBytes: number;
  readonly #queue: Batch[] = [];
  readonly #waiters = new Set<Waiter>();
  /** The flushes that wait. Each has its own failed batch, because the first to return empties `#failed`. */
  readonly #flushes = new Set<{ failed?: Batch }>();
  #failed: Batch[] = [];
  /** The first failure that did not fit into `#failed`. It is thrown even if its delivery reports it too. */
  #overflow: Error | undefined;
  #last: Batch | undefined;
  #bufferedBytes = 0;
  /** Why the producer has given up, until it resumes. */
  #gaveUp: ChronikError | undefined;
  #topicBytes: number | undefined;
  #topicBytesExpireAt = 0;
  #proxyBytes = Infinity;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #sending = false;
  #closed = false;

  /** @internal */
  constructor(transport: Transport, topic: string, options: ProducerOptions, onClosed: () => void) {
    this.#transport = transport;
    this.#topic = topic;
    // A request has the records of many traces, so each record gets its own context instead.
    this.#options = { ...options, traceparent: "" };
    this.#traceparent = options.traceparent;
    this.#report = transport.reporter(options.onError);
    this.#resumes = options.stopOnFailure ? "never" : options.onError || transport.hasListener ? "at once" : "after flush";
    this.#onClosed = onClosed;
    this.#lingerMs = atLeast(0, options.lingerMs ?? 5, "lingerMs");
    this.#maxRecords = Math.min(atLeast(1, options.maxBatchRecords ?? Infinity, "maxBatchRecords"), maxOrderedRecords);
    this.#maxBatchBytes = atLeast(1, options.maxBatchBytes ?? 512 << 10, "maxBatchBytes");
    this.#maxBufferBytes = atLeast(1, options.maxBufferBytes ?? 4 << 20, "maxBufferBytes");
  }

  /**
   * Adds a record to the buffer, and waits only if that is full. The record is not stored yet: use `flush`, `close` or
   * the delivery's `result`. If `signal` ends the wait, the record is not sent.
   */
  async send(value: unknown, options: SendOptions = noOptions): Promise<Delivery> {
    if (options !== noOptions) this.#transport.warnings.check("producer.send", options, known.send);
    if (this.#closed) throw new ClosedError("producer");
    if (this.#gaveUp) throw this.#gaveUp;
    options.signal?.throwIfAborted();
    const traceparent = this.#transport.traceparent(options.traceparent ?? this.#traceparent);
    const api = this.#transport.openTelemetry;
    if (!api && !traceparent) return this.#buffer(encodeMessage(value, options), options.signal);
    return this.#sendTraced(value, options, api, traceparent);
  }

  /**
   * Waits for all records that were sent before. It rejects with the first failure since the last flush, except those of
   * deliveries whose `result` was called. All flushes that wait for a failing record reject. `signal` ends only the wait.
   */
  async flush(options: Pick<CallOptions, "signal"> = {}): Promise<void> {
    this.#transport.warnings.check("producer.flush", options, known.signal);
    const { signal } = options;
    const own: { failed?: Batch } = {};
    if (this.#waiters.size > 0 || this.#last) {
      const scope = this.#transport.scopes.open(signal);
      this.#flushes.add(own);
      try {
        this.#schedule();
        const last = this.#waiters.size > 0 ? await this.#waitForRoom(0, () => this.#last, signal) : this.#last;
        await scope.race(last?.finished);
      } finally {
        this.#flushes.delete(own);
        scope.end();
      }
    }
    const failure = this.#failed.splice(0).map((batch) => batch.unseenFailure()).find(Boolean) ?? this.#overflow ?? own.failed?.unseenFailure();
    this.#overflow = undefined;
    if (this.#resumes === "after flush") this.#gaveUp = undefined;
    if (failure) throw failure;
  }

  /** Refuses further records, and flushes. */
  async close(options: Pick<CallOptions, "signal"> = {}): Promise<void> {
    this.#transport.warnings.check("producer.close", options, known.signal);
    this.#closed = true;
    try {
      await this.flush({ signal: options.signal });
    } finally {
      // After an aborted wait, the client's close still has to flush.
      if (!this.#last) this.#onClosed();
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** This is separate because an `await` in `send` would slow down every record. */
  async #sendTraced(value: unknown, options: SendOptions, api: OpenTelemetry | undefined, traceparent: string | undefined): Promise<Delivery> {
    const [headers, trace] = traceCreate(api, this.#topic, options, traceparent);
    try {
      return await this.#buffer(encodeMessage(value, options, undefined, headers), options.signal, trace);
    } catch (error) {
      markFailed(trace?.span, error);
      trace?.span?.end();
      throw error;
    }
  }

  #buffer(line: string, signal: AbortSignal | undefined, trace?: RecordTrace): Delivery | Promise<Delivery> {
    const bytes = utf8Length(line) + 1;
    if (this.#waiters.size === 0 && this.#hasRoom(bytes)) return this.#add(line, bytes, trace);
    // A closure would cost an allocation even when there is room.
    return this.#waitForRoom(bytes, this.#add.bind(this, line, bytes, trace), signal);
  }

  #hasRoom(bytes: number): boolean {
    return bytes === 0 || this.#bufferedBytes === 0 || this.#gaveUp !== undefined || this.#bufferedBytes + bytes <= this.#maxBufferBytes;
  }

  /** Waiters are admitted in order, so that sends that are not awaited keep theirs. */
  #waitForRoom<T>(bytes: number, admit: () => T, signal: AbortSignal | undefined): Promise<T> {
    return new Promise((resolve, reject) => {
      const scope = signal && this.#transport.scopes.open(signal);
      const waiter = {
        bytes,
        admit: () => {
          scope?.end();
          resolve(admit());
        },
      };
      this.#waiters.add(waiter);
      if (scope) {
        onAbort(scope.signal, () => {
          this.#waiters.delete(waiter);
          reject(scope.signal.reason);
          queueMicrotask(() => this.#admitWaiters()); // after the other waiters with this signal have left
        });
      }
      this.#schedule();
    });
  }

  #admitWaiters(): void {
    for (const waiter of this.#waiters) {
      if (!this.#hasRoom(waiter.bytes)) return;
      this.#waiters.delete(waiter);
      waiter.admit();
    }
  }

  #add(line: string, bytes: number, trace: RecordTrace | undefined): Delivery {
    let batch = this.#queue.at(-1);
    if (!batch || batch.lines.length >= this.#maxRecords || batch.bytes + bytes > this.#maxBatchBytes) {
      this.#queue.push((this.#last = batch = new Batch()));
    }
    const count = batch.lines.push(line);
    if (trace) batch.traces[count - 1] = trace;
    batch.bytes += bytes;
    this.#bufferedBytes += bytes;
    if (count === 1 || count >= this.#maxRecords) this.#schedule();
    return new BatchDelivery(batch, count - 1);
  }

  /** Sends the first batch if it is due, and otherwise sets the timer. The timer keeps the process alive until then. */
  #schedule(): void {
    clearTimeout(this.#timer);
    const batch = this.#queue[0];
    if (!batch || this.#sending) return;
    // The batch does not belong to the request that happens to start it.
    const send = (): void => void detached(() => this.#sendFirst());
    const full = this.#queue.length > 1 || batch.lines.length >= this.#maxRecords || this.#waiters.size > 0;
    if (full || this.#flushes.size > 0 || this.#closed) {
      send();
    } else {
      const leftMs = Math.max(batch.openedAt + this.#lingerMs - performance.now(), 0); // Node.js warns of a negative delay.
      this.#timer = setTimeout(send, Math.min(leftMs, 2 ** 31 - 1));
    }
  }

  async #sendFirst(): Promise<void> {
    this.#sending = true;
    await Promise.resolve(); // lets the waiters that are being admitted join the batch
    const batch = this.#queue.shift() as Batch;
    const api = this.#transport.openTelemetry;
    const span = api && startBatchSend(api, this.#topic, batch.lines.length, batch.traces);
    const failure = await this.#store(batch, span && formatContext(span.spanContext()));
    if (span) endWrite(span, batch.results.find((result) => result instanceof ChronikError));
    for (const ended of failure ? this.#giveUp(batch, failure) : [batch]) this.#finish(ended);
    this.#admitWaiters();
    this.#sending = false;
    this.#schedule();
  }

  /**
   * Fails the rest of a batch and all records behind it, and returns their batches. Storing them would leave a gap, and
   * trying each batch for as long would hold up close for hours.
   */
  #giveUp(first: Batch, failure: ChronikError): Batch[] {
    this.#gaveUp = notSent(failure, this.#resumes);
    this.#admitWaiters();
    const batches = [first, ...this.#queue.splice(0)];
    for (const batch of batches) {
      const error = notSent(failure, this.#resumes); // each has its own count of records
      batch.results = batch.lines.map((_, i) => batch.results[i] ?? error);
    }
    // This precedes the reports, so that the listener can already send.
    if (this.#resumes === "at once") this.#gaveUp = undefined;
    return batches;
  }

  #finish(batch: Batch): void {
    this.#bufferedBytes -= batch.bytes;
    batch.traces.forEach(({ span }, i) => endWrite(span, batch.results[i]));
    batch.traces = [];
    batch.lines = [];
    if (batch === this.#last) this.#last = undefined;
    const failure = batch.unseenFailure();
    if (failure) {
      failure.failedRecords = batch.results.filter((result) => result instanceof ChronikError).length;
      this.#report(failure);
      for (const flush of this.#flushes) if (!flush.failed?.unseenFailure()) flush.failed = batch;
      this.#failed = this.#failed.filter((earlier) => earlier.unseenFailure());
      if (this.#failed.length < maxFailedBatches) this.#failed.push(batch);
      else this.#overflow ??= failure;
    }
    batch.finish();
  }

  /** Adds results to a batch, until it has all or the producer must give up. Then it returns the reason. */
  async #store({ lines, bytes, results }: Batch, trace: TraceHeaders | undefined): Promise<ChronikError | undefined> {
    // A rejected request halves the next one and an accepted one doubles it, so invalid records cost linear work.
    for (let count = lines.length; results.length < lines.length; ) {
      let run = lines.slice(results.length, results.length + count);
      let part: Result[];
      try {
        if (run.length > 1) run = fitting(run, bytes, Math.min(await this.#topicLimit(), this.#proxyBytes));
        part = await this.#write(run, trace);
        count = run.length * 2;
      } catch (cause) {
        // After an attempt that may have been applied, the transport has wrapped the exception already.
        const error = cause instanceof ChronikError ? cause : wrapped("producer_failed", "the batch could not be sent", cause, "not_applied");
        count = Math.max(run.length >> 1, 1);
        if (run.length > 1 && error.outcome === "not_applied" && blamesRecord(error)) {
          // A proxy's limit, which later requests stay below too.
          if (error.code === "http_413") this.#proxyBytes = Math.min(this.#proxyBytes, Math.max(sizeOf(run.slice(0, count)), minRequestBytes));
          continue;
        }
        part = run.map(() => error);
        if (run.length > 1 || !blamesRecord(error)) return (results.push(...part), error);
      }
      results.push(...part);
      const reason = part.find((result): result is ChronikError => result instanceof ChronikError && (result.retryable || this.#resumes === "never"));
      if (reason) return reason;
    }
    return undefined;
  }

  /** Returns the topic's `max.message.bytes`, or the default if the topic is missing or the caller may not see it. */
  async #topicLimit(): Promise<number> {
    const known = this.#topicBytes;
    if (known !== undefined && performance.now() < this.#topicBytesExpireAt) return known;
    // A refresh must not hold up the write, and keeps the last value if it fails.
    const patience = known === undefined ? { onRetry: this.#report } : { retryForMs: 0, timeoutMs: this.#transport.timeoutWithin(limitTimeoutMs, this.#options) };
    try {
      const topic = await this.#transport.json<Wire["Topic"]>({ method: "GET", path: topicPath(this.#topic), background: true }, { ...this.#options, ...patience });
      // A caller that may write but not see the configs gets write_rules instead.
      const config = topic.effective_configs?.find(({ name }) => name === "max.message.bytes");
      this.#topicBytes = Number(config?.value ?? topic.write_rules?.max_message_bytes ?? defaultMaxMessageBytes);
    } catch (error) {
      if (known === undefined && !(error instanceof ChronikError && !error.retryable)) throw error;
    }
    this.#topicBytesExpireAt = performance.now() + limitMaxAgeMs;
    return (this.#topicBytes ??= defaultMaxMessageBytes);
  }

  /** Returns the results of all lines or the first, or throws the error of the whole request. */
  async #write(lines: string[], trace: TraceHeaders | undefined): Promise<Result[]> {
    const options = { ...this.#options, ...trace, idempotencyKey: uuid(), onRetry: this.#report };
    const rejected = new Map<number, ChronikError>();
    for (;;) {
      try {
        const results = await writeLines(this.#transport, this.#topic, lines, options);
        if (rejected.size === 0) return results;
        return results.map((result, i) => rejected.get(i) ?? (result instanceof ChronikError ? withOutcome(result, "unknown") : result));
      } catch (cause) {
        if (rejected.size === 0 && !(cause instanceof ChronikError && cause.outcome === "unknown")) throw cause;
        // An attempt may have been applied, so only the same key and positions are safe.
        const error = cause instanceof ChronikError ? withOutcome(cause, "unknown") : wrapped("producer_failed", "the batch could not be sent again", cause, "unknown");
        const index = invalidRecord(error);
        if (index === undefined || index >= lines.length || rejected.size >= maxPlaceholders) throw error;
        // The server names a placeholder, the first, only if no record is valid. The others get their errors from the next requests.
        if (rejected.has(index)) return [rejected.get(0) ?? error];
        rejected.set(index, error);
        lines = lines.with(index, placeholder);
      }
    }
  }
}

function sizeOf(lines: readonly string[]): number {
  return lines.reduce((bytes, line) => bytes + utf8Length(line) + recordOverheadBytes, appendOverheadBytes);
}

/** Returns the first lines that fit into one append, and at least one. `bytes` is at least their total size. */
function fitting(lines: string[], bytes: number, limit: number): string[] {
  let room = limit - appendOverheadBytes;
  if (bytes + lines.length * recordOverheadBytes <= room) return lines;
  const count = lines.findIndex((line) => (room -= utf8Length(line) + recordOverheadBytes) < 0);
  return lines.slice(0, count < 0 ? undefined : Math.max(count, 1));
}

/** Returns the index of the record for which the server has rejected a whole request. */
function invalidRecord({ problem }: ChronikError): number | undefined {
  const index = /^records\[(\d+)\]/.exec(problem?.field ?? "")?.[1];
  return index === undefined ? undefined : Number(index);
}

/** Reports whether a request might succeed without one of its records. */
function blamesRecord(error: ChronikError): boolean {
  if (error.retryable || error.code === "invalid_topic" || error.problem?.parameter !== undefined) return false;
  return [400, 413, 422].includes(error.status ?? 0) || error.code === "unknown_partition" || invalidRecord(error) !== undefined;
}

/** Returns the error of the records behind a failure. */
function notSent(cause: ChronikError, resumes: Resumption): ChronikError {
  const advice = { "at once": "", "after flush": "; call flush before you send more, or set onError", never: "; the producer has stopped: create a new one" }[resumes];
  const detail = `the record was not sent, because an earlier one failed${advice}. The failure was: ${cause.detail}`;
  return new (cause instanceof ClosedError ? ChronikError : (cause.constructor as typeof ChronikError))({ ...cause, detail, outcome: "not_applied", cause });
}
