import { type Acknowledgement, Acknowledger, lockExpired } from "./acknowledger.js";
import { minEmptyPollMs } from "./consumer.js";
import { AuthenticationError, hasCode, NotFoundError, PermissionDeniedError } from "./errors.js";
import { Job, Reject, Release } from "./job.js";
import type { CallOptions, ErrorListener } from "./options.js";
import { type DecodeOptions, valueForm } from "./read.js";
import { onAbort, type Scope } from "./scope.js";
import { atLeast, wholeMs } from "./time.js";
import { type Call, Retries, type RetryOptions, type Transport } from "./transport.js";
import type { Wire } from "./wire.js";

/** Options of receiving jobs. */
export interface JobOptions extends DecodeOptions {
  /** Creates the queue with these topics if it is missing. Otherwise they must be the queue's topics. */
  topics?: string | readonly string[] | undefined;
  /** How long a job is locked. Default: the queue's `lock_ms`. */
  lockMs?: number | undefined;
}

/** Options of {@link Queue.work}. */
export interface WorkOptions extends JobOptions {
  /** The number of jobs that run at once. Default: 1. */
  concurrency?: number | undefined;
  /** Stops gracefully: the worker receives nothing more, finishes the jobs that it has, and tries for 10 seconds to acknowledge them. */
  signal?: AbortSignal | undefined;
  /** Receives the errors of the handler, and those after which the worker continues. */
  onError?: ErrorListener | undefined;
}

export function receiveCall(queuePath: string, options: JobOptions, limit: number | undefined, waitMs: number | undefined): Call {
  const topics = options.topics === undefined ? undefined : [options.topics].flat();
  const json = { topics, limit, wait_ms: waitMs, lock_ms: wholeMs(options.lockMs, "lockMs"), value: valueForm(options) };
  return { method: "POST", path: `${queuePath}/receive`, json, waitMs };
}

/** Throws the error of a receive. The server's advice for a missing queue is about the request's body. */
export function explainMissingQueue(error: unknown): never {
  if (!(error instanceof NotFoundError) || error.code !== "unknown_queue") throw error;
  const detail = `${error.detail.split(";")[0]}; to create it, pass the option topics, as in { topics: ["orders"] }, or call queue.ensure`;
  throw new NotFoundError({ ...error, detail });
}

const defaultLockMs = 30_000;
const receiveWaitMs = 20_000;
const maxReceive = 1000;
// Finished jobs whose acknowledgement is not confirmed yet.
const maxUnconfirmed = 1000;
// A younger receive may have locked jobs, so a stop lets it finish and runs them. An older one is only waiting.
const receiveGraceMs = 500;

/** One run of {@link Queue.work}. */
export class Worker {
  readonly #transport: Transport;
  readonly #path: string;
  readonly #handler: (job: Job) => unknown;
  readonly #options: WorkOptions;
  readonly #concurrency: number;
  readonly #report: ErrorListener;
  /** Aborted when the worker must receive no more. */
  readonly #receiving: Scope;
  /** Aborted when the worker must send no more. */
  readonly #acknowledging: Scope;
  readonly #settlements: Acknowledger;
  readonly #running = new Set<Job>();
  #unconfirmed = 0;
  #failure: { error: unknown } | undefined;
  #wake: (() => void) | undefined;

  constructor(transport: Transport, queuePath: string, handler: (job: Job) => unknown, options: WorkOptions) {
    if (typeof handler !== "function") throw new TypeError("the handler must be a function");
    this.#concurrency = Math.floor(atLeast(1, options.concurrency ?? 1, "concurrency"));
    this.#transport = transport;
    this.#path = queuePath;
    this.#handler = handler;
    this.#options = options;
    this.#report = transport.reporter(options.onError);
    this.#receiving = transport.scopes.open(options.signal);
    this.#acknowledging = transport.scopes.open();
    this.#settlements = new Acknowledger(transport, queuePath, this.#untilAborted(this.#acknowledging), () => this.#wake?.());
  }

  async run(): Promise<void> {
    const stop = this.#receiving.signal;
    onAbort(stop, () => this.#wake?.());
    try {
      const lockMs = wholeMs(this.#options.lockMs, "lockMs") ?? (await this.#queueLockMs());
      // Renewals never wait behind other acknowledgements, and one at a node that hangs leaves time to try the next.
      const timeoutMs = this.#transport.timeoutWithin(Math.max(lockMs / 3, 1000), this.#options);
      const renewals = new Acknowledger(this.#transport, this.#path, { ...this.#untilAborted(this.#acknowledging), timeoutMs }, () => this.#wake?.());
      const mayReceive = (): boolean =>
        this.#running.size < this.#concurrency && this.#unconfirmed < maxUnconfirmed && !renewals.throttled && !this.#settlements.throttled;
      for (const retries = new Retries(this.#transport, this.#untilAborted(this.#receiving)); ; ) {
        await this.#until(() => stop.aborted || mayReceive());
        stop.throwIfAborted();
        try {
          // Also after a stop: a release would use up a delivery of a job that never ran.
          for (const record of await this.#receive(lockMs)) {
            void this.#process(new Job(record, lockMs, (ack, options) => this.#send(ack.kind === "renew" ? renewals : this.#settlements, ack, options)), lockMs);
          }
          retries.reset();
        } catch (error) {
          // A lost response is retried too: its jobs are delivered again when their locks expire.
          await retries.after(error).catch(explainMissingQueue);
        }
      }
    } catch (error) {
      if (!this.#options.signal?.aborted) this.#fail(error);
    }
    // A handler that has settled its job may be waiting for the acknowledgement, which only the time limit ends.
    await this.#until(() => [...this.#running].every((job) => job.settlement !== undefined));
    this.#acknowledging.abortAfter(this.#transport.stopMs(this.#options), () => new Error("the worker stopped before it could acknowledge a job, which will be delivered again"));
    await this.#until(() => this.#running.size === 0 && this.#unconfirmed === 0);
    this.#acknowledging.abort();
    if (this.#failure) throw this.#failure.error;
  }

  #untilAborted({ signal }: Scope): RetryOptions {
    return { ...this.#options, signal, retryForMs: Infinity, onRetry: this.#report };
  }

  async #until(condition: () => boolean): Promise<void> {
    while (!condition()) await new Promise<void>((resolve) => (this.#wake = resolve));
  }

  #fail(error: unknown): void {
    this.#failure ??= { error };
    this.#receiving.abort(error);
  }

  /** Each receive names the result, so the renewals stay in time even if the queue's setting changes. */
  async #queueLockMs(): Promise<number> {
    try {
      return (await this.#transport.json<Wire["Queue"]>({ method: "GET", path: this.#path }, this.#untilAborted(this.#receiving))).lock_ms;
    } catch (error) {
      if (hasCode(error, "unknown_queue", "forbidden")) return defaultLockMs; // the receive decides
      throw error;
    }
  }

  async #receive(lockMs: number): Promise<Wire["QueueRecord"][]> {
    await Promise.resolve(); // jobs that finish together free their slots first
    const began = performance.now();
    const stop = this.#receiving.signal;
    stop.throwIfAborted();
    const scope = this.#transport.scopes.open();
    const unlisten = onAbort(stop, () => scope.abortAfter(Math.max(began + receiveGraceMs - performance.now(), 0), () => stop.reason));
    try {
      const call = receiveCall(this.#path, { ...this.#options, lockMs }, Math.min(this.#concurrency - this.#running.size, maxReceive), receiveWaitMs);
      const { records } = (await this.#transport.attempt<Wire["QueuePage"]>(call, { ...this.#options, signal: scope.signal })).body;
      if (records.length === 0 && performance.now() - began < minEmptyPollMs) await this.#transport.scopes.sleep(minEmptyPollMs, stop);
      return records;
    } finally {
      unlisten();
      scope.end();
    }
  }

  /** Acknowledgements share requests, so of a call's options only the signal applies, which ends the wait. */
  async #send(acknowledger: Acknowledger, ack: Acknowledgement, options: CallOptions | undefined): Promise<void> {
    const scope = options?.signal && this.#transport.scopes.open(options.signal);
    const sent = acknowledger.send(ack);
    if (this.#receiving.signal.aborted) this.#wake?.();
    await (scope ? scope.race(sent).finally(() => scope.end()) : sent);
  }

  async #process(job: Job, lockMs: number): Promise<void> {
    this.#running.add(job);
    const stopRenewing = this.#keepLocked(job, lockMs);
    let settle: () => Promise<void>;
    try {
      await this.#handler(job);
      // A handler that watches the signal may have returned without doing its work.
      settle = job.watched && job.lock.signal.aborted ? () => job.release({ delayMs: 0, reason: "the lock was lost" }) : () => job.accept();
    } catch (error) {
      if (!(error instanceof Reject || error instanceof Release)) this.#report(error);
      const reason = describe(error);
      const delayMs = error instanceof Release ? error.delayMs : undefined;
      settle = error instanceof Reject ? () => job.reject({ reason }) : () => job.release({ reason, delayMs });
    }
    stopRenewing();
    // The handler's own settlement stands. If it has failed, the job comes back when its lock expires.
    void this.#confirm(() => job.settlement ?? settle());
    this.#running.delete(job);
    this.#wake?.();
  }

  async #confirm(acknowledge: () => Promise<void>): Promise<void> {
    this.#unconfirmed++;
    await acknowledge().catch((error: unknown) => this.#handle(error));
    this.#unconfirmed--;
    this.#wake?.();
  }

  #handle(error: unknown): void {
    const permanent = error instanceof AuthenticationError || error instanceof PermissionDeniedError || hasCode(error, "unknown_queue", "closed");
    if (permanent) this.#fail(error);
    else this.#report(error);
  }

  /** Renews the lock after each third of its time, and aborts the job's signal if it ends. Returns a function that stops this. */
  #keepLocked(job: Job, lockMs: number): () => void {
    let stopped = false;
    const held = (): boolean => !stopped && !job.settlement && !job.lock.signal.aborted;
    const lose = (error: unknown): void => {
      if (stopped || job.settlement) return;
      stopped = true;
      job.lock.abort(error);
      this.#handle(error);
    };
    const renew = (): void => {
      if (!held()) return;
      const sentAt = performance.now();
      timer = setTimeout(() => lose(lockExpired()), (lockMs * 2) / 3);
      job.renew().then(() => {
        clearTimeout(timer);
        if (held()) timer = setTimeout(renew, Math.max(sentAt + lockMs / 3 - performance.now(), 0));
      }, lose);
    };
    let timer = setTimeout(renew, lockMs / 3);
    return () => {
      stopped = true;
      clearTimeout(timer);
    };
  }
}

function describe(error: unknown): string {
  try {
    return error instanceof Reject || error instanceof Release ? error.message : String(error);
  } catch {
    return "the handler failed"; // it threw an object without toString
  }
}
