import { ChronikError, InvalidRequestError } from "./errors.js";
import { isVerdict, type Job, Reject, Release } from "./job.js";
import type { ErrorListener } from "./options.js";
import { within } from "./otel.js";
import { maxDelayMs } from "./scope.js";
import { describe, tracebackOf } from "./traceback.js";
import { baggageIn, endProcess, markFailed, startProcess } from "./tracing.js";
import type { Transport } from "./transport.js";

const maxAbandoned = 100;
// A handler that obeys its signal may need this long to clean up.
const cancelGraceMs = 1000;

interface RunnerOptions {
  queue: string;
  handler: (job: Job) => unknown;
  report: ErrorListener;
  /** Ends the worker. */
  fail: ErrorListener;
}

/** Calls a worker's handler within a time limit and a span, and turns its result into a settlement. */
export class Runner {
  readonly #transport: Transport;
  readonly #options: RunnerOptions;
  /** The timers of the canceled handlers that are not yet counted as abandoned. */
  readonly #canceled = new Set<ReturnType<typeof setTimeout>>();
  #abandoned = 0;

  constructor(transport: Transport, options: RunnerOptions) {
    this.#transport = transport;
    this.#options = options;
  }

  /** Resolves when the job's slot is free. Its settlement has then begun, and {@link confirm} must follow. */
  async run(job: Job, limitMs: number): Promise<void> {
    const { queue, handler, report } = this.#options;
    const api = this.#transport.openTelemetry;
    const span = api && startProcess(api, queue, job, job.delivery);
    try {
      const result = await within(api, span, () => (limitMs === Infinity ? handler(job) : this.#callWithin(limitMs, job)), span && baggageIn(job));
      if (isVerdict(result, "postpone")) throw result;
      if (isVerdict(result, "release") || isVerdict(result, "reject")) {
        this.#transport.warnings.warn("a handler that returns a Release or a Reject accepts its job; throw it instead");
      }
      // A handler that watches the signal may have returned without doing its work.
      job.conclude(job.watched && job.lock.signal.aborted ? { kind: "release", delay_ms: 0, reason: "the lock was lost" } : { kind: "accept" });
      if (span && job.verdict?.kind === "release") markFailed(span, new Release(job.verdict.reason));
      if (span && job.verdict?.kind === "reject") markFailed(span, new Reject(job.verdict.reason));
    } catch (error) {
      if (isVerdict(error, "postpone")) {
        job.conclude({ kind: "postpone", delay_ms: error.delayMs });
      } else if (isVerdict(error, "release")) {
        job.conclude({ kind: "release", reason: error.message, delay_ms: error.delayMs });
      } else if (isVerdict(error, "reject")) {
        job.conclude({ kind: "reject", reason: error.message, traceback: tracebackOf(error) });
      } else {
        within(api, span, () => report(error));
        job.conclude({ kind: "release", reason: describe(error), traceback: tracebackOf(error) });
      }
      if (!isVerdict(error, "postpone")) markFailed(span, error);
    }
    endProcess(span, job.outcome);
  }

  /** Waits for a job's settlement. If that has failed, the job comes back when its lock expires. */
  async confirm(job: Job): Promise<void> {
    try {
      await job.settlement;
    } catch (error) {
      if (job.outcome !== "postponed" || !(error instanceof InvalidRequestError)) throw error;
      // An expired lock would hide the reason, and would look like a crash.
      this.#options.report(error);
      await job.release({ reason: `the job could not be postponed: ${error.detail}` });
    }
  }

  close(): void {
    this.#canceled.forEach((timer) => clearTimeout(timer));
  }

  #callWithin(limitMs: number, job: Job): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => {
        const error = new ChronikError({ code: "job_timeout", detail: `the handler exceeded its time limit of ${limitMs / 1000}s`, outcome: "unknown" });
        reject(error);
        job.timeOut(error);
        void this.#abandon(ended);
      }, Math.min(limitMs, maxDelayMs));
      const ended = new Promise((returned) => returned(this.#options.handler(job))).then(resolve, reject).finally(() => clearTimeout(timer));
    });
  }

  /** Counts a canceled handler until it ends, because nothing can free what it holds. */
  async #abandon(ended: Promise<void>): Promise<void> {
    const timer = setTimeout(() => {
      this.#canceled.delete(timer);
      this.#abandoned++;
      if (this.#abandoned <= maxAbandoned) return;
      const detail = `more than ${maxAbandoned} handlers still run after their time limit; restart the process, and pass job.signal to the calls that hang`;
      this.#options.fail(new ChronikError({ code: "handlers_abandoned", detail }));
    }, cancelGraceMs);
    this.#canceled.add(timer);
    await ended;
    clearTimeout(timer);
    const counted = !this.#canceled.delete(timer);
    if (counted) this.#abandoned--;
  }
}
