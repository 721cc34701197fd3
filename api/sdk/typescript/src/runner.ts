import { ChronikError, hasCode, InvalidRequestError } from "./errors.js";
import { isVerdict, type Job, Postpone, Reject, Release } from "./job.js";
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
  /** Whether {@link Runner.interrupt} may be called. */
  interruptible: boolean;
  /** Ends the worker. */
  fail: ErrorListener;
}

/** Calls a worker's handler within a time limit and a span, and turns its result into a settlement. */
export class Runner {
  readonly #transport: Transport;
  readonly #options: RunnerOptions;
  /** The timers of the canceled handlers that are not yet counted as abandoned. */
  readonly #canceled = new Set<ReturnType<typeof setTimeout>>();
  /** The functions that give back the jobs of the running handlers. */
  readonly #calls = new Set<(error: ChronikError) => void>();
  /** The errors of handlers that were reported. */
  readonly #reported = new WeakMap<Job, unknown>();
  #abandoned = 0;
  #interrupted = false;

  constructor(transport: Transport, options: RunnerOptions) {
    this.#transport = transport;
    this.#options = options;
  }

  /** Resolves when the job's slot is free. Its settlement has then begun, and {@link confirm} must follow. */
  async run(job: Job, limitMs: number): Promise<void> {
    const { queue, handler, report, interruptible } = this.#options;
    const api = this.#transport.openTelemetry;
    const span = api && startProcess(api, queue, job, job.delivery);
    try {
      if (this.#interrupted) throw new Postpone(0);
      const result = await within(api, span, () => (limitMs === Infinity && !interruptible ? handler(job) : this.#callWithin(limitMs, job)), span && baggageIn(job));
      if (isVerdict(result, "postpone")) throw result;
      if (isVerdict(result, "release") || isVerdict(result, "reject")) {
        this.#transport.warnings.warn("a handler that returns a Release or a Reject accepts its job; throw it instead");
      }
      // A handler that watches the signal may have returned without doing its work.
      job.conclude(job.watched && job.lock.signal.aborted ? { kind: "release", delay_ms: 0, reason: "the lock was lost" } : job.acceptance(result));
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
        this.#reported.set(job, error);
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
      if (hasCode(error, "result_rejected") && error === this.#reported.get(job)) return;
      if (job.outcome !== "postponed" || !(error instanceof InvalidRequestError)) throw error;
      // An expired lock would hide the reason, and would look like a crash.
      this.#options.report(error);
      await job.release({ reason: `the job could not be postponed: ${error.detail}` });
    }
  }

  /** Cancels the handlers, and gives back their jobs and any later jobs without using a delivery. */
  interrupt(afterMs: number): void {
    this.#interrupted = true;
    if (this.#calls.size === 0) return;
    const detail = `${this.#calls.size} of the jobs did not finish within ${afterMs / 1000}s after the stop, and will be delivered again`;
    const error = new ChronikError({ code: "shutdown_timeout", detail });
    this.#calls.forEach((giveBack) => giveBack(error));
    this.#options.report(error);
  }

  close(): void {
    this.#canceled.forEach((timer) => clearTimeout(timer));
  }

  #callWithin(limitMs: number, job: Job): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const giveBack = (error: ChronikError): void => {
        forget();
        reject(new Postpone(0));
        job.interrupt(error, { kind: "postpone", delay_ms: 0 });
      };
      const timeOut = (): void => {
        const error = new ChronikError({ code: "job_timeout", detail: `the handler exceeded its time limit of ${limitMs / 1000}s`, outcome: "unknown" });
        forget();
        reject(error);
        job.interrupt(error, { kind: "release", reason: error.detail });
        void this.#abandon(ended);
      };
      const forget = (): void => {
        clearTimeout(timer);
        this.#calls.delete(giveBack);
      };
      const timer = limitMs === Infinity ? undefined : setTimeout(timeOut, Math.min(limitMs, maxDelayMs));
      this.#calls.add(giveBack);
      const ended = new Promise((returned) => returned(this.#options.handler(job))).then(resolve, reject).finally(forget);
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
