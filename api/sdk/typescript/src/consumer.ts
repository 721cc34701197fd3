import { uuid } from "./bytes.js";
import { hasCode } from "./errors.js";
import type { CallOptions, ErrorListener } from "./options.js";
import { type DecodeOptions, valueForm } from "./read.js";
import { ChronikRecord } from "./record.js";
import { formatTime, type Time, wholeMs } from "./time.js";
import type { RetryOptions, Transport } from "./transport.js";
import { segment } from "./url.js";
import type { Wire } from "./wire.js";

/** Options of a group's member. */
export interface ConsumeOptions extends DecodeOptions {
  /** Where to start in a partition without a committed offset: `"earliest"` (default), `"latest"` or a time. */
  start?: Time;
  /** The number of records in a poll. Default and maximum: 1,000. */
  limit?: number;
  /** How long the group waits for a silent member before it reassigns the partitions. Default: 30,000. */
  sessionMs?: number;
  /** A name for static membership: a process that restarts after a crash takes over its partitions without a rebalance. */
  instance?: string;
  /** Stops gracefully: the member commits what it has processed, and leaves the group. */
  signal?: AbortSignal;
  /** Receives the errors after which the member continues. */
  onError?: ErrorListener;
}

type Ack = Pick<Wire["GroupPoll"], "ack" | "ack_records">;

const pollWaitMs = 20_000;
// A node that shuts down responds to a long poll immediately.
export const minEmptyPollMs = 50;
// Leaving only saves the group from waiting for the session to end, so it must not hold up a shutdown.
const leaveMs = 2000;

/** One member of a group. */
class Member {
  readonly sessionMs: number;
  /** What is processed and not known to be committed. */
  processed: Ack | undefined;
  readonly #transport: Transport;
  readonly #path: string;
  readonly #options: ConsumeOptions;
  readonly #report: ErrorListener;
  readonly #request: Wire["GroupPoll"];
  #polled = false;

  constructor(transport: Transport, groupPath: string, topics: string | readonly string[], options: ConsumeOptions) {
    const { instance, limit } = options;
    this.sessionMs = wholeMs(options.sessionMs, "sessionMs") ?? 30_000;
    this.#transport = transport;
    this.#path = groupPath;
    this.#options = { ...options, signal: undefined };
    this.#report = transport.reporter(options.onError);
    // With its own id, a retry of the first poll adds no second member. A static member replaces its predecessor only without one.
    const member = instance === undefined ? `http.${uuid()}` : undefined;
    this.#request = { topics: [topics].flat(), member, instance, limit, from: formatTime(options.start), session_ms: this.sessionMs, value: valueForm(options) };
  }

  /** Commits what is processed, and waits for records. Returns undefined once `signal` is aborted. */
  async next(signal: AbortSignal | undefined): Promise<{ records: ChronikRecord[]; ack: string } | undefined> {
    while (!signal?.aborted) {
      try {
        const began = performance.now();
        // A static member learns its id from a response, and could not leave if its first poll were aborted.
        const wait_ms = this.#request.member ? pollWaitMs : 0;
        const { records, ack } = await this.#poll({ ...this.processed, wait_ms }, { signal, retryForMs: Infinity, onRetry: this.#report });
        this.processed = undefined;
        if (ack) return { records: records.map((record) => new ChronikRecord(record.topic, record)), ack };
        if (performance.now() - began < minEmptyPollMs) await this.#transport.scopes.sleep(minEmptyPollMs, signal);
      } catch (error) {
        if (signal?.aborted) break;
        this.#ignoreFenced(error);
      }
    }
    return undefined;
  }

  /** Commits without waiting. The record in the response is not acknowledged, so it is delivered again. */
  async commit(ack: Ack, options: RetryOptions = {}): Promise<void> {
    await this.#poll({ ...ack, wait_ms: 0, limit: 1, max_bytes: 1, value: undefined }, options);
  }

  /** Keeps the session alive during a handler that is slower than it, which would otherwise get the same record forever. */
  async keepAlive(progress: () => Ack, signal: AbortSignal): Promise<void> {
    try {
      for (;;) {
        await this.#transport.scopes.sleep(this.sessionMs / 2, signal);
        await this.commit(progress(), { signal, retryForMs: Infinity, onRetry: this.#report });
      }
    } catch {
      // The page is done, or the next poll gets the same error.
    }
  }

  /** Commits what is processed, and leaves the group. */
  async leave(): Promise<void> {
    try {
      if (this.processed) await this.commit(this.processed);
    } catch (error) {
      this.#ignoreFenced(error);
    } finally {
      const { member } = this.#request;
      if (member && this.#polled) {
        const options = { ...this.#options, timeoutMs: leaveMs, retryForMs: leaveMs };
        await this.#transport.delete(`${this.#path}/members/${segment(member, "the member's id")}`, options).catch((error: unknown) => {
          if (!hasCode(error, "unknown_member", "unknown_group", "closed")) this.#report(error);
        });
      }
    }
  }

  /** Leaves after a failure, which an error of leaving must not hide. */
  async abandon(): Promise<void> {
    await this.leave().catch(this.#report);
  }

  async #poll(fields: Partial<Wire["GroupPoll"]>, options: RetryOptions): Promise<Wire["GroupPage"]> {
    this.#polled = true;
    const call = { method: "POST", path: `${this.#path}/poll`, json: { ...this.#request, ...fields }, waitMs: fields.wait_ms };
    const page = await this.#transport.json<Wire["GroupPage"]>(call, { ...this.#options, ...options });
    this.#request.member = page.member;
    return page;
  }

  /** After a rebalance, the new owners of the partitions get the uncommitted records again. */
  #ignoreFenced(error: unknown): void {
    this.processed = undefined;
    if (!hasCode(error, "fenced_generation")) throw error;
    this.#report(error);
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

export async function* batches(
  transport: Transport, groupPath: string, topics: string | readonly string[], options: ConsumeOptions,
): AsyncGenerator<GroupBatch, void, undefined> {
  const member = new Member(transport, groupPath, topics, options);
  try {
    for (let page; (page = await member.next(options.signal)); ) {
      const { records, ack } = page;
      const batch = new GroupBatch(records, ack, (callOptions) => member.commit({ ack }, callOptions));
      yield batch;
      if (batch.commitsOnNext) member.processed = { ack };
    }
  } finally {
    await member.leave();
  }
}

export async function consume(
  transport: Transport, groupPath: string, topics: string | readonly string[], handler: (record: ChronikRecord) => unknown, options: ConsumeOptions,
): Promise<void> {
  const member = new Member(transport, groupPath, topics, options);
  try {
    for (let page; (page = await member.next(options.signal)); ) {
      const { records, ack } = page;
      // The rest of a slow page is left to the next poll, so that the member takes part in rebalances.
      const pollAt = performance.now() + member.sessionMs / 3;
      let done = 0;
      const scope = transport.scopes.open();
      const keepingAlive = member.keepAlive(() => ({ ack, ack_records: done }), scope.signal);
      try {
        for (const record of records) {
          if (options.signal?.aborted || scope.signal.aborted || (done > 0 && performance.now() > pollAt)) break;
          await handler(record);
          done++;
        }
      } finally {
        if (done > 0) member.processed = { ack, ack_records: done };
        scope.abort();
        await keepingAlive;
      }
    }
  } catch (error) {
    await member.abandon();
    throw error;
  }
  await member.leave();
}
