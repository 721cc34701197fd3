import { type Acknowledgement, Acknowledger, lockExpired } from "./acknowledger.js";
import { minEmptyPollMs } from "./consumer.js";
import { AuthenticationError, ChronikError, hasCode, NetworkError, NotFoundError, PermissionDeniedError } from "./errors.js";
import { Job } from "./job.js";
import { jobName } from "./jobs.js";
import type { CallOptions, ErrorListener } from "./options.js";
import { type DecodeOptions, valueForm } from "./read.js";
import { Runner } from "./runner.js";
import { processName } from "./runtime.js";
import { maxDelayMs, onAbort, type Scope } from "./scope.js";
import { atLeast, wholeMs } from "./time.js";
import { type Call, type Reply, Retries, type RetryOptions, type Transport } from "./transport.js";
import type { Wire } from "./wire.js";

/** Options of receiving jobs. */
export interface JobOptions extends DecodeOptions {
  /** Creates the queue with these topics if it is missing at the start. Otherwise the queue must read them, and also delivers the jobs of its other topics. */
  topics?: string | readonly string[] | undefined;
  /** How long a job is locked. Default: the queue's `lock_ms`. */
  lockMs?: number | undefined;
  /** Names this worker in its jobs and in the queue's activity. Default: HOSTNAME:PID, or else the node uses the IP address. */
  workerName?: string | undefined;
}

/** Options of {@link Queue.work}. */
export interface WorkOptions extends JobOptions {
  /** The number of jobs that run at once. Default: 1. */
  concurrency?: number | undefined;
  /**
   * The time limit of the handler, unless the queue's `timeout_ms` is lower. At the limit, `job.signal` is aborted, the
   * job is released and its slot is free. If more than 100 handlers continue despite that, the worker fails. Default: none.
   */
  jobTimeoutMs?: number | undefined;
  /** Stops gracefully: the worker receives nothing more, finishes the jobs that it has, and tries for 10 seconds to acknowledge them. */
  signal?: AbortSignal | undefined;
  /**
   * How long jobs may run after a stop. Then `job.signal` is aborted, the jobs are delivered again without using up a delivery,
   * and the worker tries for at most 3 seconds to send the outcomes. Default: no limit.
   */
  shutdownTimeoutMs?: number | undefined;
  /** Receives the errors of the handler, and those after which the worker continues. */
  onError?: ErrorListener | undefined;
}

export function receiveCall(queuePath: string, options: JobOptions, limit: number | undefined, waitMs: number | undefined, isolate?: true): Call {
  const topics = options.topics === undefined ? undefined : [options.topics].flat();
  const json = { topics, limit, wait_ms: waitMs, lock_ms: wholeMs(options.lockMs, "lockMs"), value: valueForm(options), isolate };
  return { method: "POST", path: `${queuePath}/receive`, headers: { "log-worker": workerName(options.workerName) }, json, waitMs, background: true };
}

/** Returns a name that is valid in a header. A long name keeps its end, which tells the processes of a host apart. */
function workerName(name = processName()): string | undefined {
  if (name !== undefined && (typeof name !== "string" || name.trim() === "")) throw new TypeError("workerName must be a string that is not empty");
  return name?.trim().replace(/[^ -~]/gu, "_").slice(-maxWorkerName);
}

/** Throws the error of a receive. The server's advice for a missing queue is about the request's body. */
export function explainMissingQueue(error: unknown): never {
  if (!(error instanceof NotFoundError) || error.code !== "unknown_queue") throw error;
  const detail = `${error.detail.split(";")[0]}; to create it, pass the option topics, as in { topics: ["orders"] }, or call queue.ensure`;
  throw new NotFoundError({ ...error, detail });
}

/** Replaces the server's advice to create the queue, which would deliver its finished jobs again. */
function explainDeletedQueue(error: unknown, queue: string): unknown {
  if (!(error instanceof NotFoundError) || error.code !== "unknown_queue") return error;
  return new NotFoundError({ ...error, detail: `queue ${JSON.stringify(queue)} was deleted while the worker was running` });
}

const defaultLockMs = 30_000;
const receiveWaitMs = 20_000;
const maxReceive = 1000;
const maxWorkerName = 128;
const progressIntervalMs = 250;
// Finished jobs whose acknowledgement is not confirmed yet.
const maxUnconfirmed = 1000;
// A younger receive may have locked jobs, so a stop lets it finish and runs them. An older one is only waiting.
const receiveGraceMs = 500;
// How long after a shutdown's deadline the worker still tries to send outcomes.
const lastAckMs = 3000;
// How long a job that must run alone waits for the others. The worker receives nothing meanwhile.
const firstPatienceMs = 60_000;
const maxPatienceMs = 3_600_000;
// During an upgrade, the next request to the same address may reach a newer node.
const maxStartAttempts = 5;
const minLockMs = 100;
// The least time for which a lock lasts after its node has started again.
const restartLockMs = 5000;
// A worker counts the cluster's nodes when a job has run for a second, at most once a minute.
const countAfterMs = 1000;
const countEveryMs = 60_000;

/** A job whose lock the worker renews. */
interface Held {
  job: Job;
  limitMs: number;
  stopRenewing: () => void;
}

/** One run of {@link Queue.work}. */
export class Worker {
  readonly #transport: Transport;
  readonly #queue: string;
  readonly #path: string;
  readonly #runner: Runner;
  readonly #jobTimeoutMs: number;
  readonly #shutdownMs: number;
  readonly #options: WorkOptions;
  readonly #concurrency: number;
  readonly #report: ErrorListener;
  /** Aborted when the worker must receive no more. */
  readonly #receiving: Scope;
  /** Aborted when the worker must send no more. */
  readonly #acknowledging: Scope;
  readonly #settlements: Acknowledger;
  readonly #running = new Set<Job>();
  #hasReceived = false;
  #countedAt = -Infinity;
  #singleNode = false;
  /** Until when the locks last because the cluster's only node restarts. */
  #keptUntil = -Infinity;
  #unconfirmed = 0;
  #patienceMs = firstPatienceMs;
  #failure: { error: unknown } | undefined;
  #wake: (() => void) | undefined;

  constructor(transport: Transport, queue: string, queuePath: string, handler: (job: Job) => unknown, options: WorkOptions) {
    if (typeof handler !== "function") throw new TypeError("the handler must be a function");
    this.#concurrency = Math.floor(atLeast(1, options.concurrency ?? 1, "concurrency"));
    this.#transport = transport;
    this.#queue = queue;
    this.#path = queuePath;
    this.#jobTimeoutMs = atLeast(1, options.jobTimeoutMs ?? Infinity, "jobTimeoutMs");
    this.#shutdownMs = atLeast(0, options.shutdownTimeoutMs ?? Infinity, "shutdownTimeoutMs");
    this.#options = { ...options, workerName: workerName(options.workerName) };
    this.#report = transport.reporter(options.onError);
    this.#runner = new Runner(transport, { queue, handler, report: this.#report, interruptible: this.#shutdownMs < Infinity, fail: (error) => this.#fail(error) });
    this.#receiving = transport.scopes.open(options.signal);
    this.#acknowledging = transport.scopes.open();
    this.#settlements = new Acknowledger(transport, queuePath, this.#untilAborted(this.#acknowledging), () => this.#wake?.());
  }

  async run(): Promise<void> {
    const stop = this.#receiving.signal;
    onAbort(stop, () => this.#wake?.());
    const unwatch = this.#watchShutdown();
    try {
      const lockMs = wholeMs(this.#options.lockMs, "lockMs") ?? (await this.#queueLockMs());
      // Renewals never wait behind other acknowledgements, and one at a node that hangs leaves time to try the next.
      const timeoutMs = this.#transport.timeoutWithin(Math.max(lockMs / 3, 1000), this.#options);
      const onRetry = (error: unknown): void => {
        if (this.#singleNode && isRestarting(error)) this.#keptUntil = performance.now() + restartLockMs;
        this.#report(error);
      };
      const renewals = new Acknowledger(this.#transport, this.#path, { ...this.#untilAborted(this.#acknowledging), timeoutMs, onRetry }, () => this.#wake?.());
      const mayReceive = (): boolean =>
        this.#running.size < this.#concurrency && this.#unconfirmed < maxUnconfirmed && !renewals.throttled && !this.#settlements.throttled;
      for (const retries = new Retries(this.#transport, this.#untilAborted(this.#receiving)); ; ) {
        await this.#until(() => stop.aborted || mayReceive());
        stop.throwIfAborted();
        try {
          const alone: Held[] = [];
          // Also after a stop: with an old node, giving a job back would use up a delivery.
          for (const record of await this.#receive(lockMs)) {
            const job = new Job(record, lockMs, this.#transport.warnings, (ack, options) => this.#send(ack.kind === "renew" ? renewals : this.#settlements, ack, options));
            const held = { job, limitMs: Math.min(this.#jobTimeoutMs, record.timeout_ms ?? Infinity), stopRenewing: this.#keepLocked(job, lockMs) };
            if (record.alone) alone.push(held);
            else void this.#process(held);
          }
          retries.reset();
          if (alone.length > 0) await this.#processAlone(alone, lockMs, timeoutMs);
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
    await this.#until(() => this.#idle);
    unwatch();
    this.#runner.close();
    this.#acknowledging.abort();
    if (this.#failure) throw this.#hasReceived ? explainDeletedQueue(this.#failure.error, this.#queue) : this.#failure.error;
  }

  /** Interrupts the handlers at the deadline after a stop, and soon afterwards the acknowledgements. Returns a function that stops this. */
  #watchShutdown(): () => void {
    const { signal } = this.#options;
    if (!signal || this.#shutdownMs === Infinity) return () => {};
    let timer: ReturnType<typeof setTimeout> | undefined;
    const unlisten = onAbort(signal, () => {
      timer = setTimeout(() => {
        timer = setTimeout(() => this.#acknowledging.abort(unconfirmed()), lastAckMs);
        this.#runner.interrupt(this.#shutdownMs);
      }, Math.min(this.#shutdownMs, maxDelayMs));
    });
    return () => {
      unlisten();
      clearTimeout(timer);
    };
  }

  get #idle(): boolean {
    return this.#running.size === 0 && this.#unconfirmed === 0;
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
      return (await this.#transport.json<Wire["Queue"]>({ method: "GET", path: this.#path, background: true }, this.#untilAborted(this.#receiving))).lock_ms;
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
      const limit = Math.min(this.#concurrency - this.#running.size, maxReceive);
      // Only the first receive may create the queue: a deleted one would deliver its finished jobs again.
      // It does not wait, because its retry could follow a deletion during the wait.
      const [topics, waitMs] = this.#hasReceived ? [undefined, receiveWaitMs] : [this.#options.topics, 0];
      const options = { ...this.#options, topics, lockMs, signal: scope.signal };
      const receive = (isolate?: true): Promise<Reply<Wire["QueuePage"]>> => this.#transport.attempt(receiveCall(this.#path, options, limit, waitMs, isolate), options);
      const { records } = (await this.#transport.fallback.send(() => receive(true), receive)).body;
      this.#hasReceived = true;
      if (records.length === 0 && waitMs > 0 && performance.now() - began < minEmptyPollMs) await this.#transport.scopes.sleep(minEmptyPollMs, stop);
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

  async #process({ job, limitMs, stopRenewing }: Held): Promise<void> {
    this.#running.add(job);
    await this.#runner.run(job, limitMs);
    stopRenewing();
    void this.#confirm(this.#runner.confirm(job));
    this.#running.delete(job);
    this.#wake?.();
  }

  /** Runs jobs that may crash the process, each while no other job is running or unacknowledged. */
  async #processAlone(jobs: Held[], lockMs: number, timeoutMs: number): Promise<void> {
    const stop = this.#receiving.signal;
    const delayMs = await this.#awaitOthers(jobs);
    for (const held of jobs) {
      const { job, stopRenewing } = held;
      if (delayMs === 0 && (await this.#start(job, lockMs, timeoutMs))) {
        this.#patienceMs = firstPatienceMs;
        void this.#process(held);
        await this.#until(() => stop.aborted || this.#idle);
        continue;
      }
      stopRenewing();
      if (job.lock.signal.aborted) continue;
      // If a node cannot start the job, it cannot postpone it either. Unlike a release, the end of the lock costs no delivery.
      void this.#confirm(delayMs > 0 || stop.aborted ? job.postpone(delayMs) : job.renew({ lockMs: minLockMs }));
    }
  }

  /** Waits until the worker is idle or stops, and returns 0. If that takes too long, it returns by how much to postpone `jobs`. */
  async #awaitOthers(jobs: Held[]): Promise<number> {
    const patienceMs = this.#patienceMs;
    const done = (): boolean => this.#idle || this.#receiving.signal.aborted || jobs.every(({ job }) => job.lock.signal.aborted);
    let late = false;
    const timer = setTimeout(() => {
      late = true;
      this.#wake?.();
    }, patienceMs);
    await this.#until(() => late || done());
    clearTimeout(timer);
    if (done()) return 0;
    this.#patienceMs = Math.min(patienceMs * 2, maxPatienceMs);
    const delayMs = patienceMs * 4;
    for (const { job } of jobs) this.#report(notStarted(job, `other jobs still run after ${patienceMs / 1000}s; it is postponed by ${delayMs / 1000}s`));
    return delayMs;
  }

  /** Tells the server that a job is about to run alone, so that a crash counts against it. Returns whether it may run. */
  async #start(job: Job, lockMs: number, timeoutMs: number): Promise<boolean> {
    if (this.#receiving.signal.aborted || job.lock.signal.aborted) return false;
    const scope = this.#transport.scopes.open(this.#receiving.signal);
    const unlisten = onAbort(job.lock.signal, () => scope.abort());
    // It shares no request, because an old node would reject the other renewals with it.
    const starts = new Acknowledger(this.#transport, this.#path, { ...this.#untilAborted(scope), timeoutMs });
    try {
      for (let attempt = 0; attempt < maxStartAttempts; attempt++) {
        try {
          await starts.send({ kind: "renew", receipt: job.receipt, lock_ms: lockMs, start: true });
          return true;
        } catch (error) {
          if (!hasCode(error, "unknown_field")) throw error;
        }
      }
      this.#report(notStarted(job, "the node is too old for that; it will be delivered again"));
    } catch (error) {
      if (!scope.signal.aborted) this.#handle(error);
      if (hasCode(error, "lock_expired")) job.lock.abort(error);
    } finally {
      unlisten();
      scope.end();
    }
    return false;
  }

  async #confirm(acknowledged: Promise<void>): Promise<void> {
    this.#unconfirmed++;
    await acknowledged.catch((error: unknown) => this.#handle(error));
    this.#unconfirmed--;
    this.#wake?.();
  }

  #handle(error: unknown): void {
    const permanent = error instanceof AuthenticationError || error instanceof PermissionDeniedError || hasCode(error, "unknown_queue", "closed");
    if (permanent) this.#fail(error);
    else this.#report(error);
  }

  /** Learns whether the cluster has a single node. Otherwise a refusal says nothing about the other nodes. */
  async #countNodes(): Promise<void> {
    const [server, ...others] = this.#transport.servers;
    if (server === undefined || others.length > 0 || performance.now() < this.#countedAt + countEveryMs) return;
    this.#countedAt = performance.now();
    const view = await this.#transport.view(server, this.#acknowledging.signal);
    if (view) this.#singleNode = view.nodes.length === 1;
  }

  /** Renews the lock after each third of its time, or sooner with new progress, and aborts the job's signal if it ends. Returns a function that stops this. */
  #keepLocked(job: Job, lockMs: number): () => void {
    let stopped = false;
    let sentAt = performance.now();
    // With one renewal in flight at most, older progress cannot overtake newer progress.
    let renewing = false;
    let progressed = false;
    const held = (): boolean => !stopped && !job.settlement && !job.lock.signal.aborted;
    const lose = (error: unknown): void => {
      if (stopped || job.settlement) return;
      stopped = true;
      job.lock.abort(error);
      this.#handle(error);
      this.#wake?.();
    };
    const expire = (): void => {
      const leftMs = this.#keptUntil - performance.now();
      if (leftMs > 0) timer = setTimeout(expire, leftMs);
      else lose(lockExpired());
    };
    const renew = (): void => {
      if (!held()) return;
      timer = setTimeout(expire, Math.max(sentAt + lockMs - performance.now(), (lockMs * 2) / 3));
      [sentAt, renewing, progressed] = [performance.now(), true, false];
      job.renew().then(schedule, lose);
    };
    const schedule = (): void => {
      renewing = false;
      clearTimeout(timer);
      const afterMs = Math.min(lockMs / 3, progressed ? progressIntervalMs : Infinity);
      if (held()) timer = setTimeout(renew, Math.max(sentAt + afterMs - performance.now(), 0));
    };
    job.onProgress = () => {
      if (progressed) return;
      progressed = true;
      if (!renewing) schedule();
    };
    let timer = setTimeout(renew, lockMs / 3);
    // The renewals report their own errors, such as those of a token function.
    const counting = setTimeout(() => void this.#countNodes().catch(() => {}), countAfterMs);
    return () => {
      stopped = true;
      clearTimeout(counting);
      clearTimeout(timer);
    };
  }
}

function isRestarting(error: unknown): boolean {
  return hasCode(error, "shutting_down", "not_ready") || (error instanceof NetworkError && error.detail.includes("ECONNREFUSED"));
}

function unconfirmed(): ChronikError {
  return new ChronikError({ code: "shutdown_timeout", detail: "the outcome of a job was not confirmed in time, so the job may run again", outcome: "unknown" });
}

function notStarted(job: Job, why: string): ChronikError {
  return new ChronikError({ code: "job_not_started", detail: `the job ${jobName(job)} may have crashed a worker and must run alone, but ${why}` });
}
