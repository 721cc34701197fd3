import { Acknowledger } from "./acknowledger.js";
import { ChronikError, withOutcome } from "./errors.js";
import { Job } from "./job.js";
import { type AttemptOptions, type DeadLetterOptions, type DeadLetters, JobHandle, type JobID, jobId, type JobList, type JobListOptions, type JobState, listJobs, searchText } from "./jobs.js";
import * as known from "./known.js";
import type { CallOptions } from "./options.js";
import { scanMs } from "./read.js";
import { wholeMs } from "./time.js";
import type { Transport } from "./transport.js";
import { segment } from "./url.js";
import { requireKnown } from "./warnings.js";
import type { Wire } from "./wire.js";
import { explainMissingQueue, type JobOptions, receiveCall, Worker, type WorkOptions } from "./worker.js";

/** Options of {@link Queue.receive}. */
export interface ReceiveOptions extends JobOptions {
  /** The number of jobs, up to 1,000. Default: 1. */
  limit?: number | undefined;
  /** How long to wait for the first job, up to 60,000. Default: 0. */
  waitMs?: number | undefined;
}

/** Options of {@link Queue.redrive}. Unlike other options, these must not be undefined, so that a mistake cannot select all jobs. */
export interface RedriveOptions extends CallOptions {
  /** Up to 1,000 jobs. An empty list selects nothing. */
  jobs?: Iterable<JobID | string>;
  /** Selects the jobs that a list finds with this expression. */
  where?: string;
}

/** Selects either `jobs`, or the jobs that {@link Queue.jobs} finds with `state` and `where`. At least one is required, and none may be undefined. */
export interface JobSelection<State extends JobState = JobState> extends RedriveOptions {
  state?: State;
}

const maxPushTimeoutMs = 300_000;

function selection(options: JobSelection): Wire["QueueJobSelection"] {
  const search = (["state", "where"] as const).filter((name) => name in options);
  if (!("jobs" in options)) return Object.fromEntries(search.map((name) => [name, searchText(name, options[name])]));
  if (search.length > 0) throw new TypeError(`pass either jobs or ${search.join(" and ")}`);
  if (typeof options.jobs !== "object" || !options.jobs?.[Symbol.iterator]) throw new TypeError("jobs must be an array; omit it to select jobs without naming them");
  return { jobs: Array.from(options.jobs, jobId) };
}

function requiredSelection(method: string, options: JobSelection, advice: string): Wire["QueueJobSelection"] {
  requireKnown(method, options, ["jobs", "state", "where", ...known.call]);
  const json = selection(options);
  if (Object.keys(json).length === 0) throw new TypeError(`${method} needs jobs, state or where; ${advice}`);
  return json;
}

/** A work queue, which hands out the records of its topics as jobs. Its settings have the field names of the HTTP API. With `priority`, list the most urgent topic first. */
export class Queue {
  readonly name: string;
  readonly #transport: Transport;
  readonly #path: string;

  /** @internal */
  constructor(transport: Transport, name: string) {
    this.name = name;
    this.#transport = transport;
    this.#path = `/v1/queues/${segment(name, "the queue's name")}`;
  }

  /** Creates the queue, or throws `queue_exists`. If that has the outcome `unknown`, this call may have created it. */
  create(topics: string | readonly string[], settings: Wire["QueueSettings"] = {}, options?: CallOptions): Promise<Wire["Queue"]> {
    this.#transport.warnings.check("queue.create", options, known.call);
    const json = { ...settings, topics: [topics].flat() };
    return this.#transport.json({ method: "PUT", path: this.#path, headers: { "if-none-match": "*" }, json }, options);
  }

  /** Creates the queue, or replaces its settings. The state of its jobs is kept, except in topics that the call omits. */
  ensure(topics: string | readonly string[], settings: Wire["QueueSettings"] = {}, options?: CallOptions): Promise<Wire["Queue"]> {
    this.#transport.warnings.check("queue.ensure", options, known.call);
    const json = { ...settings, topics: [topics].flat() };
    return this.#transport.json({ method: "PUT", path: this.#path, json, idempotent: !settings.push?.rotate_secret }, options);
  }

  describe(options?: CallOptions): Promise<Wire["Queue"]> {
    this.#transport.warnings.check("queue.describe", options, known.call);
    return this.#transport.json({ method: "GET", path: this.#path }, options);
  }

  /** Changes the named settings. Null resets one to its default. */
  alter(settings: Wire["QueueSettings"], options?: CallOptions): Promise<Wire["Queue"]> {
    this.#transport.warnings.check("queue.alter", options, known.call);
    // A second rotation would discard the secret that the endpoint still uses.
    return this.#transport.json({ method: "PATCH", path: this.#path, json: settings, idempotent: !settings.push?.rotate_secret }, options);
  }

  /** Returns one job, without a request: that of a write's result, a record or a dead letter, or by position, as in "orders/0/17". */
  job(job: JobID | string): JobHandle;
  job(topic: string, partition: number, offset: number): JobHandle;
  job(job: JobID | string, partition?: number, offset?: number): JobHandle {
    return new JobHandle(this.#transport, this.name, this.#path, jobId(typeof job === "string" && partition !== undefined ? { topic: job, partition, offset } : job));
  }

  /** Iterates over the dead jobs, newest first. */
  deadLetters(options: DeadLetterOptions = {}): DeadLetters {
    requireKnown("deadLetters", options, ["where", "pageSize", ...known.decode]);
    return listJobs(this.#transport, `${this.#path}/dead-letters`, options);
  }

  /** Iterates over the jobs in a state, one partition after another. */
  jobs(options: JobListOptions = {}): JobList {
    requireKnown("jobs", options, ["state", "where", "pageSize", ...known.decode]);
    return listJobs(this.#transport, `${this.#path}/jobs`, options);
  }

  /** Returns the connected workers, and the completed and failed jobs of each minute in the last hour. */
  activity(options?: CallOptions): Promise<Wire["QueueActivity"]> {
    this.#transport.warnings.check("queue.activity", options, known.call);
    return this.#transport.json({ method: "GET", path: `${this.#path}/activity` }, options);
  }

  /** Delivers dead jobs again: those of `jobs` or `where`, or with neither, all. `failed` counts those for which `where` could not be evaluated. */
  async redrive(options: RedriveOptions = {}): Promise<Wire["QueueRedriven"]> {
    // A misspelled option, or a job or a list in place of the options, would select all jobs.
    requireKnown("redrive", options, ["jobs", "where", ...known.call]);
    const json: Wire["QueueRedrive"] = selection(options);
    const { changed, ...failures } = await this.#changeJobs("redrive", json, options);
    return { redriven: changed, ...failures };
  }

  /** Cancels the selected jobs. `failed` counts those for which `where` could not be evaluated. */
  async cancel(options: JobSelection): Promise<Wire["QueueJobsChanged"]> {
    return this.#changeJobs("cancel", requiredSelection("cancel", options, "to cancel all unfinished jobs, call purge"), options);
  }

  /** Ends the delay or backoff of the selected jobs. */
  async deliverNow(options: JobSelection<"delayed" | "retrying">): Promise<Wire["QueueJobsChanged"]> {
    return this.#changeJobs("deliver-now", requiredSelection("deliverNow", options, 'to deliver all delayed jobs, pass { state: "delayed" }'), options);
  }

  /** Applies a change to all pages of a selection, and adds up the responses. */
  async #changeJobs(route: string, json: Wire["QueueJobSelection"], options: CallOptions): Promise<Wire["QueueJobsChanged"]> {
    const total: Wire["QueueJobsChanged"] = { changed: 0 };
    if (json.jobs?.length === 0) return total;
    const call = { method: "POST", path: `${this.#path}/${route}`, json, idempotent: false, waitMs: json.where || json.state ? scanMs : 0 };
    try {
      do {
        const page = await this.#transport.json<Wire["QueueRedriven"] | Wire["QueueJobsChanged"]>(call, options);
        total.changed += "redriven" in page ? page.redriven : page.changed;
        if (page.failed) {
          total.failed = (total.failed ?? 0) + page.failed;
          total.first_failure ??= page.first_failure;
        }
        json.page_token = page.next_page_token;
      } while (json.page_token);
    } catch (error) {
      // The earlier pages are applied.
      throw total.changed > 0 && error instanceof ChronikError ? withOutcome(error, "unknown") : error;
    }
    return total;
  }

  /** Cancels all unfinished jobs. A lost response is not retried, because that would also cancel newer jobs. */
  async purge(options: CallOptions & { includeDead?: boolean | undefined } = {}): Promise<Wire["QueuePurged"]> {
    requireKnown("purge", options, ["includeDead", ...known.call]);
    return this.#transport.json({ method: "POST", path: `${this.#path}/purge`, json: { include_dead: options.includeDead }, idempotent: false }, options);
  }

  /** Iterates over the recent webhook requests, newest first. Their `response` is untrusted, so escape it before you show it. */
  attempts(options: AttemptOptions = {}): AsyncGenerator<Wire["WebhookAttempt"], void, undefined> {
    requireKnown("attempts", options, ["result", ...known.call]);
    return this.#transport.list(`${this.#path}/attempts`, "attempts", { result: options.result }, options);
  }

  /** Sends one test webhook, and returns the attempt, also if it has failed. A lost response is not retried. */
  test(options?: CallOptions): Promise<Wire["WebhookAttempt"]> {
    this.#transport.warnings.check("queue.test", options, known.call);
    return this.#transport.json({ method: "POST", path: `${this.#path}/test`, idempotent: false, waitMs: maxPushTimeoutMs }, options);
  }

  /** Deletes the queue. Its topics remain. */
  delete(options?: CallOptions): Promise<void> {
    this.#transport.warnings.check("queue.delete", options, known.call);
    return this.#transport.delete(this.#path, options);
  }

  /** Locks and returns jobs. A lost response is not retried, because its jobs stay locked. */
  async receive(options: ReceiveOptions = {}): Promise<Job[]> {
    this.#transport.warnings.check("queue.receive", options, ["limit", "waitMs", ...known.jobs]);
    const call = receiveCall(this.#path, options, options.limit, wholeMs(options.waitMs, "waitMs"));
    const { records } = await this.#transport.json<Wire["QueuePage"]>({ ...call, idempotent: false }, options).catch(explainMissingQueue);
    const lockMs = wholeMs(options.lockMs, "lockMs");
    return records.map((record) => new Job(record, lockMs, this.#transport.warnings, (ack, own = {}) => new Acknowledger(this.#transport, this.#path, own).send(ack)));
  }

  /**
   * Calls `handler` for each job, and renews the job's lock meanwhile. Delivery is at least once.
   *
   * If the handler returns, the job is accepted. If it throws, the job is released, except for a {@link Reject} or a
   * {@link Postpone}. A job that the handler has settled itself is left alone.
   *
   * If the queue has `result_ttl_ms`, the return value is the job's result. If the value is too large or not JSON, the job
   * is accepted without it, and `onError` gets `result_rejected`.
   *
   * If a job may have crashed a worker, its last delivery runs alone, so that it takes no other job to the dead letters.
   *
   * It resolves after `signal` has stopped it. Temporary errors are retried without limit. A permanent one, such as a
   * revoked token, rejects after the running jobs have finished.
   */
  async work(handler: (job: Job) => unknown, options: WorkOptions = {}): Promise<void> {
    this.#transport.warnings.check("queue.work", options, ["concurrency", "jobTimeoutMs", "shutdownTimeoutMs", "onError", ...known.jobs]);
    if (!options.signal?.aborted) await new Worker(this.#transport, this.name, this.#path, handler, options).run();
  }
}
