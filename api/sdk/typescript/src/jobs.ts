// Inspects and changes a queue's jobs without receiving them.
import { ChronikError, JobCanceledError, JobDeadError, JobSkippedError, ResultTimeoutError, ResultUnavailableError } from "./errors.js";
import * as known from "./known.js";
import type { CallOptions } from "./options.js";
import { type DecodeOptions, scanMs, valueForm } from "./read.js";
import { ChronikRecord } from "./record.js";
import { signScope } from "./sign.js";
import { atLeast } from "./time.js";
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

/** Selects jobs. `retrying` means the waiting and delayed jobs whose last delivery has failed. */
export type JobState = "waiting" | "delayed" | "locked" | "retrying" | "dead";

/** A job in a list. `record` is null if it can no longer be read. */
export type ListedJob = DeadLetter;

/** Jobs, for `for await`. */
export type JobList = DeadLetters;

/** Options of {@link Queue.jobs}. */
export interface JobListOptions extends DeadLetterOptions {
  /** Default: all waiting, delayed and locked jobs. */
  state?: JobState | undefined;
}

/** Options of a listing of webhook attempts. */
export interface AttemptOptions extends CallOptions {
  result?: "failed" | "succeeded" | undefined;
}

export const noResults = "the queue keeps no results; set its result_ttl_ms";
const noneStored =
  "either the queue keeps no results (set its result_ttl_ms), or the worker sent none, for example because it received the job before results were turned on";
const unfinished = ["waiting", "delayed", "locked"];
// One long poll must end before the timeouts of proxies.
const resultWaitMs = 20_000;
// How long a response may take after the caller's timeout.
const resultGraceMs = 2000;
// A node that shuts down responds without waiting.
const minPollMs = 250;
// The time between attempts from the second failure on.
const outagePollMs = 1000;

export function jobName({ topic, partition, offset }: JobID): string {
  return `${topic}/${partition}/${offset}`;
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

/** Returns a state or a search expression. Blank text is a mistake, and must not select every job. */
export function searchText(name: string, value: unknown): string {
  if (typeof value !== "string" || value.trim() === "") throw new TypeError(`${name} must be a string that is not empty; omit it to select jobs regardless of it`);
  return value;
}

/** Returns the result of a job that has ended, or throws the reason why it has none. */
function resultOf(job: Wire["QueueJob"]): unknown {
  const name = `job ${jobName(job)}`;
  if (job.result !== undefined) return job.result;
  if (job.state === "dead") throw new JobDeadError({ code: "job_dead", detail: `${name} is dead: ${job.last_error ?? "its last error is unknown"}`, job });
  if (job.state === "canceled") throw new JobCanceledError({ code: "job_canceled", detail: `${name} was canceled`, job });
  if (job.state === "skipped") throw new JobSkippedError({ code: "job_skipped", detail: `${name} was skipped: ${job.detail ?? "the reason is unknown"}`, job });
  const reason = job.state === "accepted" ? (job.result_error ?? noneStored) : "the queue no longer knows how it ended";
  throw new ResultUnavailableError({ code: "result_unavailable", detail: `${name} has ended, but has no result: ${reason}`, job });
}

export function listJobs(transport: Transport, path: string, options: JobListOptions): JobList {
  const [state, where] = (["state", "where"] as const).map((name) => (options[name] === undefined ? undefined : searchText(name, options[name])));
  const call = { method: "GET", path, query: { state, where, value: valueForm(options), limit: options.pageSize }, waitMs: where ? scanMs : 0 };
  async function* generate(): AsyncGenerator<ListedJob, void, undefined> {
    for await (const page of transport.pages<Wire["QueueJobList"] | Wire["QueueDeadLetters"]>(call, options)) {
      list.failed += page.failed ?? 0;
      list.firstFailure ??= page.first_failure;
      yield* page.jobs.map((job) => ({ ...job, record: job.record ? new ChronikRecord(job.topic, job.record) : null }));
    }
  }
  const list = Object.assign(generate(), { failed: 0, firstFailure: undefined as string | undefined });
  return list;
}

/** One record of a queue, in any state. The changes return the job's new state, or throw `job_state` if its state does not allow them. */
export class JobHandle {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  readonly #transport: Transport;
  readonly #queue: string;
  readonly #path: string;

  /** @internal */
  constructor(transport: Transport, queue: string, queuePath: string, { topic, partition, offset }: JobID) {
    this.topic = topic;
    this.partition = partition;
    this.offset = offset;
    this.#transport = transport;
    this.#queue = queue;
    this.#path = `${queuePath}/jobs/${segment(topic, "the topic's name")}/${partition}/${offset}`;
  }

  /** Returns the job's state, its deliveries, its last error, and its progress or result. */
  describe(options?: CallOptions): Promise<Wire["QueueJob"]> {
    this.#transport.warnings.check("job.describe", options, known.call);
    return this.#transport.json({ method: "GET", path: this.#path }, options);
  }

  /**
   * Waits up to `timeoutMs` until the job has ended, and returns what its handler has returned. The queue needs the setting
   * `result_ttl_ms`. Temporary errors go to the client's `onError`, and are retried. If there is no result, it throws a {@link JobResultError}.
   */
  async result<T = unknown>(timeoutMs = Infinity, options: Omit<CallOptions, "retryForMs"> = {}): Promise<T> {
    const transport = this.#transport;
    transport.warnings.check("job.result", options, ["signal", "timeoutMs", "traceparent"]);
    const deadline = performance.now() + atLeast(0, timeoutMs, "the first argument, timeoutMs,");
    let job: Wire["QueueJob"] | undefined;
    let cause: ChronikError | undefined;
    do {
      const began = performance.now();
      const nextAt = began + (cause ? outagePollMs : minPollMs);
      const leftMs = Math.ceil(Math.max(deadline - began, 0));
      const waitMs = Math.min(leftMs, resultWaitMs);
      const call = { method: "GET", path: this.#path, query: { wait: `${waitMs}ms` }, waitMs, background: true };
      try {
        const limits = { ...options, timeoutMs: transport.timeoutWithin(leftMs - waitMs + resultGraceMs, options) };
        job = (await transport.attempt<Wire["QueueJob"]>(call, limits)).body;
        cause = undefined;
      } catch (error) {
        options.signal?.throwIfAborted();
        if (!(error instanceof ChronikError) || !error.retryable) throw error;
        cause = error;
        transport.reporter()(error);
      }
      if (job && !unfinished.includes(job.state)) return resultOf(job) as T;
      const pauseMs = Math.max(nextAt - performance.now(), cause?.retryAfterMs ?? 0);
      await transport.scopes.sleep(Math.min(pauseMs, deadline - performance.now()), options.signal);
    } while (performance.now() < deadline);
    const detail = `job ${jobName(this)} has no result after ${timeoutMs / 1000}s: ${cause ? `its state is unknown after ${cause.message}` : `it is ${job?.state}`}`;
    throw new ResultTimeoutError({ code: "result_timeout", detail, retryable: true, job, cause });
  }

  /** Returns a URL that shows this job's state, progress and result without credentials, by default for an hour. Its holder can append `&wait=30`. */
  sign(options: CallOptions & { expiresInMs?: number | undefined } = {}): Promise<Wire["SignedURL"]> {
    this.#transport.warnings.check("job.sign", options, ["expiresInMs", ...known.call]);
    return signScope(this.#transport, options, { operation: "get_job", queue: this.#queue, ...jobId(this) });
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
