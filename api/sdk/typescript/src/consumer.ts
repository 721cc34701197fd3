import { uuid } from "./bytes.js";
import { ClosedError, hasCode, RequestTimeoutError } from "./errors.js";
import * as known from "./known.js";
import type { CallOptions, ErrorListener } from "./options.js";
import { type OpenTelemetry, within } from "./otel.js";
import { type DecodeOptions, reportMissed, valueForm } from "./read.js";
import { ChronikRecord } from "./record.js";
import type { Scope } from "./scope.js";
import { formatTime, type Time, wholeMs } from "./time.js";
import { baggageIn, endProcess, markFailed, startBatchProcess, startProcess } from "./tracing.js";
import { Retries, type RetryOptions, type Transport } from "./transport.js";
import { segment } from "./url.js";
import type { Wire } from "./wire.js";

/** Options of a group's member. */
export interface ConsumeOptions extends DecodeOptions {
  /** Where to start in a partition without a committed offset: `"earliest"` (default), `"latest"` or a time. */
  start?: Time | undefined;
  /** The number of records in a poll. Default and maximum: 1,000. */
  limit?: number | undefined;
  /** How long the group waits for a silent member before it reassigns the partitions. Default: 30,000. */
  sessionMs?: number | undefined;
  /**
   * A name for static membership. Such a member does not leave when it stops, so a process that restarts within
   * `sessionMs` takes over its partitions without a rebalance.
   */
  instance?: string | undefined;
  /** Stops gracefully: the member commits what it has processed, and leaves the group. A commit that fails for 10 seconds goes to `onError`. */
  signal?: AbortSignal | undefined;
  /** Receives the errors after which the member continues, such as `offset_trimmed` for records that were deleted before the group read them, and `log_rewound`. */
  onError?: ErrorListener | undefined;
}

type Ack = Pick<Wire["GroupPoll"], "ack" | "ack_records">;

const maxPollWaitMs = 20_000;
// A node that shuts down responds to a long poll immediately.
export const minEmptyPollMs = 50;
// Leaving only saves the group from waiting for the session to end, so it must not hold up a shutdown.
const leaveMs = 2000;
const leaveAgainMs = 100;

/**
 * One member of a group.
 *
 * It polls at least after each third of the session, and an attempt takes at most half of it. So if a node hangs, the
 * member reaches the next one before its session ends.
 */
export class Member {
  readonly heartbeatMs: number;
  /** What is processed and not known to be committed. */
  processed: Ack | undefined;
  readonly #transport: Transport;
  readonly #members: Set<Member>;
  readonly #path: string;
  readonly #options: ConsumeOptions;
  readonly #report: ErrorListener;
  readonly #request: Wire["GroupPoll"];
  /** Aborted when the member must take no more records. */
  readonly #running: Scope;
  /** Aborted when the member has left. An aborted poll could still arrive and join again, so a stop leaves polls open. */
  readonly #polling: Scope;
  readonly #unanswered = new Set<Promise<unknown>>();
  #polled = false;
  #leaving: Promise<void> | undefined;

  constructor(transport: Transport, members: Set<Member>, groupPath: string, topics: string | readonly string[], options: ConsumeOptions) {
    const { instance, limit, signal } = options;
    const session_ms = wholeMs(options.sessionMs, "sessionMs") ?? 30_000;
    this.heartbeatMs = session_ms / 3;
    this.#transport = transport;
    this.#members = members;
    this.#path = groupPath;
    this.#options = { ...options, signal: undefined };
    this.#report = transport.reporter(options.onError);
    // With its own id, a retry of the first poll adds no second member. A static member replaces its predecessor only without one.
    const member = instance === undefined ? `http.${uuid()}` : undefined;
    this.#request = { topics: [topics].flat(), member, instance, limit, from: formatTime(options.start), session_ms, value: valueForm(options) };
    this.#polling = transport.scopes.open();
    this.#running = transport.scopes.open(signal?.aborted ? undefined : signal);
    if (signal?.aborted) this.#running.abort();
    members.add(this);
  }

  get stopped(): boolean {
    return this.#running.signal.aborted;
  }

  /** Commits what is processed, and waits for records. Returns undefined after a graceful stop. */
  async next(): Promise<{ records: ChronikRecord[]; ack: string } | undefined> {
    const { signal } = this.#running;
    const wait_ms = Math.min(Math.ceil(this.heartbeatMs / 2), maxPollWaitMs);
    while (!this.stopped) {
      try {
        const began = performance.now();
        const polling = this.#poll({ ...this.processed, wait_ms }, { signal, retryForMs: Infinity, onRetry: this.#report }, this.heartbeatMs);
        const { records, ack, missed, missed_ack } = await this.#running.race(polling);
        reportMissed(this.#report, missed);
        this.processed = missed_ack ? { ack: missed_ack } : undefined;
        if (ack) return { records: records.map((record) => new ChronikRecord(record.topic, record)), ack };
        if (performance.now() - began < minEmptyPollMs) await this.#transport.scopes.sleep(minEmptyPollMs, signal);
      } catch (error) {
        if (this.stopped) break;
        this.processed = undefined;
        // After a rebalance, the new owners of the partitions get the uncommitted records again.
        if (!hasCode(error, "fenced_generation")) throw error;
        this.#report(error);
      }
    }
    if (signal.reason instanceof ClosedError) throw signal.reason;
    return undefined;
  }

  /** Commits without waiting. The record in the response is not acknowledged, so it is delivered again. */
  async commit(ack: Ack | undefined, options: RetryOptions): Promise<void> {
    const scope = this.#transport.scopes.open(options.signal);
    await scope.race(this.#heartbeat(ack, options)).finally(() => scope.end());
  }

  /**
   * Keeps the session alive during a handler that is slower than it, which would otherwise get the same record forever.
   * A heartbeat is a poll, which takes part in a rebalance, so the page must end once `onHeartbeat` is called.
   *
   * Returns a function that stops this, and waits for the heartbeat in flight, which could otherwise fence the next page.
   */
  keepAlive(onHeartbeat: () => void): () => Promise<void> {
    const scope = this.#transport.scopes.open(this.#polling.signal);
    const { signal } = scope;
    const beating = (async () => {
      for (let fenced = false; ; ) {
        await this.#transport.scopes.sleep(this.heartbeatMs, signal);
        if (this.#leaving) return;
        onHeartbeat();
        // A fenced member stays, because its expiry would fence the handlers of all others again.
        await this.#heartbeat(fenced ? undefined : this.processed, { signal, retryForMs: Infinity, onRetry: this.#report }).catch((error: unknown) => {
          if (!(fenced = hasCode(error, "fenced_generation"))) throw error;
        });
      }
    })().catch(() => {}); // the page is done, or the next poll gets the same error
    return () => (scope.abort(), beating);
  }

  /** Commits what is processed, and leaves the group. Failures go to `onError`. */
  leave(): Promise<void> {
    return (this.#leaving ??= (async () => {
      this.#running.abort();
      if (this.processed) await this.#commitLast(this.processed).catch(this.#report);
      if (this.#polled && this.#request.instance === undefined) await this.#remove().catch(this.#report);
      this.#polling.abort();
      this.#members.delete(this);
    })());
  }

  /** Leaves because the client closes. */
  close(): Promise<void> {
    this.#running.abort(new ClosedError("client"));
    return this.leave();
  }

  async #commitLast(ack: Ack): Promise<void> {
    const retryForMs = this.#transport.stopMs(this.#options);
    const scope = this.#transport.scopes.open();
    const detail = `the last commit did not finish within ${retryForMs} ms; its records may be delivered again`;
    scope.abortAfter(retryForMs, () => new RequestTimeoutError({ code: "timeout", detail, retryable: true, outcome: "unknown" }));
    const timeoutMs = this.#transport.timeoutWithin(Math.max(retryForMs / 2, 1000), this.#options);
    await this.commit(ack, { signal: scope.signal, retryForMs, timeoutMs }).finally(() => scope.abort());
  }

  /** A removal ends the polls that the node already has. One that arrives later joins again, and takes another removal. */
  async #remove(): Promise<void> {
    const path = `${this.#path}/members/${segment(this.#request.member ?? "", "the member's id")}`;
    const options = { ...this.#options, timeoutMs: leaveMs, retryForMs: leaveMs * 1.5 }; // enough for the next node
    for (const deadline = performance.now() + leaveMs; ; ) {
      const last = this.#unanswered.size === 0 || performance.now() >= deadline;
      if (last) this.#polling.abort();
      await this.#transport.send({ method: "DELETE", path, background: true }, options).catch((error: unknown) => {
        if (!hasCode(error, "unknown_member", "unknown_group")) throw error;
      });
      if (last) return;
      const pause = this.#transport.scopes.sleep(leaveAgainMs, this.#polling.signal);
      await Promise.race([Promise.allSettled(this.#unanswered), pause]);
    }
  }

  #heartbeat(ack: Ack | undefined, options: RetryOptions): Promise<unknown> {
    return this.#poll({ ...ack, wait_ms: 0, limit: 1, max_bytes: 1, value: undefined }, options, this.heartbeatMs / 2);
  }

  /** The signal ends the retries, but not the attempt in flight. */
  async #poll(fields: Partial<Wire["GroupPoll"]>, own: RetryOptions, limitMs: number): Promise<Wire["GroupPage"]> {
    const options = { ...this.#options, ...own };
    const call = { method: "POST", path: `${this.#path}/poll`, json: { ...this.#request, ...fields }, waitMs: fields.wait_ms, background: true };
    const timeoutMs = this.#transport.timeoutWithin(Math.max(Math.ceil(limitMs), 1), options);
    for (const retries = new Retries(this.#transport, options); ; ) {
      if (this.#polling.signal.aborted) throw new ClosedError("group member");
      const attempt = this.#transport.attempt<Wire["GroupPage"]>(call, { ...options, timeoutMs, signal: this.#polling.signal });
      this.#polled = true;
      this.#unanswered.add(attempt);
      try {
        const { body } = await attempt.finally(() => this.#unanswered.delete(attempt));
        this.#request.member = body.member;
        return body;
      } catch (error) {
        await retries.after(error);
      }
    }
  }
}

/** The records of one poll. */
export class GroupBatch {
  readonly records: readonly ChronikRecord[];
  /** The token that commits these records. */
  readonly ack: string;
  /** @internal Whether asking for the next batch commits this one. */
  commitsOnNext = true;
  readonly #commit: (options: CallOptions) => Promise<void>;

  /** @internal */
  constructor(records: ChronikRecord[], ack: string, commit: (options: CallOptions) => Promise<void>) {
    this.records = records;
    this.ack = ack;
    this.#commit = commit;
  }

  /** Commits the records now. Throws `fenced_generation` if the group has rebalanced, so that they are delivered again. */
  async commit(options: CallOptions = {}): Promise<void> {
    await this.#commit(options);
    this.commitsOnNext = false;
  }
}

export async function* batches(transport: Transport, group: string, member: Member): AsyncGenerator<GroupBatch, void, undefined> {
  try {
    for (let page; (page = await member.next()); ) {
      const { records, ack } = page;
      let accepted = false;
      const batch = new GroupBatch(records, ack, async (options) => {
        transport.warnings.check("batch.commit", options, known.call);
        await member.commit({ ack }, options);
        accepted = true;
      });
      const api = transport.openTelemetry;
      const span = api && startBatchProcess(api, group, records);
      try {
        yield batch;
        accepted ||= batch.commitsOnNext;
      } finally {
        // A generator cannot tell an exception from a break, and does not see a transaction's result.
        endProcess(span, accepted ? "accepted" : undefined);
      }
      if (batch.commitsOnNext) member.processed = { ack };
    }
  } finally {
    await member.leave();
  }
}

export async function consume(transport: Transport, group: string, member: Member, handler: (record: ChronikRecord) => unknown): Promise<void> {
  try {
    for (let page; (page = await member.next()); ) {
      if (member.stopped) continue;
      const { records, ack } = page;
      // The rest of a slow page is left to the next poll, so that the member takes part in rebalances.
      let pollAt = performance.now() + member.heartbeatMs;
      const stopHeartbeats = member.keepAlive(() => (pollAt = -Infinity));
      const api = transport.openTelemetry;
      try {
        for (const [i, record] of records.entries()) {
          await (api ? handleInSpan(api, group, record, handler) : handler(record));
          member.processed = { ack, ack_records: i + 1 };
          if (member.stopped || performance.now() > pollAt) break;
        }
      } finally {
        await stopHeartbeats();
      }
    }
  } finally {
    await member.leave();
  }
}

async function handleInSpan(api: OpenTelemetry, group: string, record: ChronikRecord, handler: (record: ChronikRecord) => unknown): Promise<void> {
  const span = startProcess(api, group, record);
  try {
    await within(api, span, () => handler(record), baggageIn(record));
  } catch (error) {
    markFailed(span, error);
    endProcess(span, "released");
    throw error;
  }
  endProcess(span, "accepted");
}
