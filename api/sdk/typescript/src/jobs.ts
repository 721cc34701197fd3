// Inspects and changes a queue's jobs without receiving them.
import * as known from "./known.js";
import type { CallOptions } from "./options.js";
import { type DecodeOptions, scanMs, valueForm } from "./read.js";
import { ChronikRecord } from "./record.js";
import type { Transport } from "./transport.js";
import { segment } from "./url.js";
import { requireKnown } from "./warnings.js";
import type { Wire } from "./wire.js";

/** Anything with a topic, a partition and an offset, such as the result of a write, a record or a dead letter. */
export type JobID = Readonly<Wire["QueueJobID"]>;

/** A job that is dead. `record` is null if it can no longer be read. */
export interface DeadLetter extends Omit<Wire["QueueJob"], "record"> {
  record: ChronikRecord | null;
}

/** Options of {@link Queue.deadLetters}. */
export interface DeadLetterOptions extends DecodeOptions {
  /** Returns only the jobs for which this CEL expression is true. It also sees the `chronik-dead-*` headers. */
  where?: string | undefined;
  /** The number of jobs in a response, up to 1,000. Default: 50. */
  pageSize?: number | undefined;
}

/** Dead jobs, for `for await`. */
export interface DeadLetters extends AsyncGenerator<DeadLetter, void, undefined> {
  /** How many jobs were left out so far because `where` could not be evaluated for them. */
  readonly failed: number;
  /** The first of those jobs, and the reason. */
  readonly firstFailure: string | undefined;
}

/** Options of a listing of webhook attempts. */
export interface AttemptOptions extends CallOptions {
  result?: "failed" | "succeeded" | undefined;
}

/** Checks a job's position or name, and drops its other fields. */
export function jobId(job: Partial<JobID> | string | undefined): JobID {
  if (typeof job === "string") {
    const [, topic, partition, offset] = /^([^/]+)\/(\d+)\/(\d+)$/.exec(job.trim()) ?? [];
    if (!topic) throw new TypeError(`${JSON.stringify(job)} is not the name of a job; use TOPIC/PARTITION/OFFSET, such as "orders/0/17"`);
    job = { topic, partition: Number(partition), offset: Number(offset) };
  }
  if (typeof job?.topic !== "string") throw new TypeError('a job needs a topic, a partition and an offset, as in { topic: "orders", partition: 0, offset: 17 }');
  return { topic: job.topic, partition: position(job.partition, "partition"), offset: position(job.offset, "offset") };
}

function position(value: number | undefined, name: string): number {
  // A rounded offset would name another job.
  if (value === undefined || !Number.isSafeInteger(value) || value < 0) throw new RangeError(`${name} must be a whole number from 0 to 2^53 - 1, got ${value}`);
  return value;
}

/** Returns a search expression. A blank one is a mistake, and must not select every job. */
export function expression(where: unknown): string {
  if (typeof where !== "string" || where.trim() === "") throw new TypeError("where must be an expression that is not empty; omit it to select all dead jobs");
  return where;
}

export function deadLetters(transport: Transport, queuePath: string, options: DeadLetterOptions): DeadLetters {
  requireKnown("deadLetters", options, ["where", "pageSize", "decode", ...known.call]);
  const where = options.where === undefined ? undefined : expression(options.where);
  const call = { method: "GET", path: `${queuePath}/dead-letters`, query: { where, value: valueForm(options), limit: options.pageSize }, waitMs: where ? scanMs : 0 };
  async function* generate(): AsyncGenerator<DeadLetter, void, undefined> {
    for await (const page of transport.pages<Wire["QueueDeadLetters"]>(call, options)) {
      letters.failed += page.failed ?? 0;
      letters.firstFailure ??= page.first_failure;
      yield* page.jobs.map((job) => ({ ...job, record: job.record ? new ChronikRecord(job.topic, job.record) : null }));
    }
  }
  const letters = Object.assign(generate(), { failed: 0, firstFailure: undefined as string | undefined });
  return letters;
}

/** One record of a queue, in any state. The changes return the job's new state, or throw `job_state` if its state does not allow them. */
export class JobHandle {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  readonly #transport: Transport;
  readonly #path: string;

  /** @internal */
  constructor(transport: Transport, queuePath: string, { topic, partition, offset }: JobID) {
    this.topic = topic;
    this.partition = partition;
    this.offset = offset;
    this.#transport = transport;
    this.#path = `${queuePath}/jobs/${segment(topic, "the topic's name")}/${partition}/${offset}`;
  }

  /** Returns the job's state, its deliveries and its last error. */
  describe(options?: CallOptions): Promise<Wire["QueueJob"]> {
    this.#transport.warnings.check("job.describe", options, known.call);
    return this.#transport.json({ method: "GET", path: this.#path }, options);
  }

  /** Ends a waiting, delayed, locked or dead job. A worker that holds it loses its lock. */
  cancel(options?: CallOptions): Promise<Wire["QueueJob"]> {
    this.#transport.warnings.check("job.cancel", options, known.call);
    return this.#transport.json({ method: "POST", path: `${this.#path}/cancel` }, options);
  }

  /** Ends the job's delay or backoff. */
  deliverNow(options?: CallOptions): Promise<Wire["QueueJob"]> {
    this.#transport.warnings.check("job.deliverNow", options, known.call);
    return this.#transport.json({ method: "POST", path: `${this.#path}/deliver-now` }, options);
  }

  /** Delivers a finished or dead job again. A lost response is not retried. */
  resend(options?: CallOptions): Promise<Wire["QueueJob"]> {
    this.#transport.warnings.check("job.resend", options, known.call);
    return this.#transport.json({ method: "POST", path: `${this.#path}/resend`, idempotent: false }, options);
  }

  /** Like {@link Queue.attempts}, for this record. */
  attempts(options: AttemptOptions = {}): AsyncGenerator<Wire["WebhookAttempt"], void, undefined> {
    requireKnown("attempts", options, ["result", ...known.call]);
    return this.#transport.list(`${this.#path}/attempts`, "attempts", { result: options.result }, options);
  }
}
