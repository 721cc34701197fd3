import type { Acknowledgement } from "./acknowledger.js";
import { lenientText, utf8 } from "./bytes.js";
import { ChronikError, hasCode } from "./errors.js";
import { jobName, noResults } from "./jobs.js";
import { encodeDocument } from "./json.js";
import * as known from "./known.js";
import type { CallOptions } from "./options.js";
import { ChronikRecord } from "./record.js";
import { atLeast, wholeMs } from "./time.js";
import { describe, shorten } from "./traceback.js";
import type { ProcessOutcome } from "./tracing.js";
import { Warnings } from "./warnings.js";
import type { Wire } from "./wire.js";

// A program can load both builds of the package, whose classes differ, so a worker recognizes them by this mark.
const verdictKey = Symbol.for("chronik.verdict");

interface Verdicts {
  reject: Reject;
  release: Release;
  postpone: Postpone;
}

function mark(prototype: object, kind: keyof Verdicts): void {
  Object.defineProperty(prototype, verdictKey, { value: kind });
}

export function isVerdict<Kind extends keyof Verdicts>(value: unknown, kind: Kind): value is Verdicts[Kind] {
  return (value as { [verdictKey]?: unknown } | undefined)?.[verdictKey] === kind;
}

// A Release has no client that could remember what it has printed.
const warnings = new Warnings();

/** Throw this from a worker's handler to move the job to the dead letters, without further deliveries. */
export class Reject extends Error {
  override name = "Reject";
}

/** Throw this from a worker's handler to have the job delivered again, after `delayMs` or the queue's backoff. */
export class Release extends Error {
  override name = "Release";
  readonly delayMs: number | undefined;

  constructor(reason?: string, options: { delayMs?: number | undefined } = {}) {
    super(reason);
    if (typeof reason === "number" || reason?.constructor === Object) warnings.warn('Release takes the reason first, as in new Release("busy", { delayMs: 5000 })');
    warnings.check("Release", options, ["delayMs"]);
    this.delayMs = wholeMs(options.delayMs, "delayMs");
    if (this.delayMs === Infinity) throw new RangeError("delayMs must be finite; throw Reject to end the deliveries");
  }
}

/** Throw this from a worker's handler to have the job delivered again after `delayMs`, without using up a delivery. */
export class Postpone extends Error {
  override name = "Postpone";
  readonly delayMs: number;

  constructor(delayMs: number) {
    super("the job is postponed");
    this.delayMs = postponement(delayMs);
  }
}

mark(Reject.prototype, "reject");
mark(Release.prototype, "release");
mark(Postpone.prototype, "postpone");

function postponement(delayMs: number): number {
  if (delayMs > maxPostponeMs) throw new RangeError(`delayMs must be at most ${maxPostponeMs} (7 days), got ${delayMs}`);
  // The time until a moment that has just passed is negative.
  return Math.ceil(atLeast(0, delayMs < 0 ? 0 : delayMs, "delayMs"));
}

/** Describes a failed delivery. */
export interface FailureOptions extends CallOptions {
  reason?: string | undefined;
  /** Where the handler failed, such as an error's `stack`. Beyond 4,096 bytes, its middle is removed. */
  traceback?: string | undefined;
}

const outcomes = { accept: "accepted", release: "released", reject: "rejected", postpone: "postponed" } as const;

type Verdict = Omit<Acknowledgement, "receipt"> & { kind: keyof typeof outcomes };
type Send = (ack: Acknowledgement, options: CallOptions | undefined) => Promise<void>;

// The server keeps no more of a reason.
const maxReasonLength = 1024;
const maxPostponeMs = 604_800_000;
const maxProgressBytes = 1024;

function clip(reason: string | undefined): string | undefined {
  // Encoding replaces lone surrogates, such as one that the cut leaves.
  return reason ? lenientText(utf8(reason.slice(0, maxReasonLength))) : undefined;
}

/** A record that a queue has locked for this worker. Its methods throw `lock_expired` if the lock was lost. */
export class Job extends ChronikRecord {
  /** The number of deliveries, including this one. */
  readonly delivery: number;
  readonly receipt: string;
  readonly #lock = new AbortController();
  readonly #send: Send;
  readonly #lockMs: number | undefined;
  readonly #warnings: Warnings;
  readonly #maxResultBytes: number | undefined;
  #progress: string | undefined;
  #onProgress: (() => void) | undefined;
  #settlement: Promise<void> | undefined;
  #watched = false;
  #verdict: Verdict | undefined;
  #interruption: ChronikError | undefined;

  /** @internal */
  constructor(wire: Wire["QueueRecord"], lockMs: number | undefined, warnings: Warnings, send: Send) {
    super(wire.topic, wire);
    this.delivery = wire.delivery;
    this.receipt = wire.receipt;
    this.#warnings = warnings;
    this.#send = send;
    this.#lockMs = lockMs;
    this.#maxResultBytes = wire.max_result_bytes;
  }

  /**
   * Aborted at the job's time limit, at the deadline of a shutdown, and when the lock is lost: the job was canceled, or another
   * worker may get it. If a handler has used the signal and returns after that, the job is not accepted. Only `work` watches the
   * time: after `receive`, it takes a failed `renew` or settlement to abort the signal.
   */
  get signal(): AbortSignal {
    this.#watched = true;
    return this.#lock.signal;
  }

  /** Marks the job as done, with any JSON value as its `result`. If the queue cannot keep that, the job is accepted anyway, and this throws `result_rejected`. */
  accept(options?: CallOptions & { result?: unknown }): Promise<void> {
    this.#warnings.check("job.accept", options, ["result", ...known.call]);
    const result = options?.result ?? undefined;
    const accepted = this.#settle(this.acceptance(result), options);
    return result === undefined || this.#maxResultBytes !== undefined ? accepted : accepted.then(() => Promise.reject(this.#resultRejected(noResults)));
  }

  /**
   * Shows a JSON value of up to 1 KiB as the job's progress, or throws synchronously. In `work`, it resolves at once, and the worker
   * sends the latest value up to four times a second. After `receive`, it renews the lock. Each later renewal repeats the value.
   */
  progress(value: unknown, options?: CallOptions): Promise<void> {
    this.#warnings.check("job.progress", options, known.call);
    this.#progress = encodeDocument("the progress", value, maxProgressBytes);
    return this.#onProgress ? Promise.resolve(this.#onProgress()) : this.#renew(this.#lockMs, options);
  }

  /** Has the job delivered again, after `delayMs` or the queue's backoff. After `max_deliveries`, it is dead instead. */
  async release(options: FailureOptions & { delayMs?: number | undefined } = {}): Promise<void> {
    this.#warnings.check("job.release", options, ["delayMs", ...known.failure]);
    const delay_ms = wholeMs(options.delayMs, "delayMs");
    if (delay_ms === Infinity) throw new RangeError("delayMs must be finite; use reject to end the deliveries");
    return this.#settle({ kind: "release", delay_ms, reason: options.reason, traceback: options.traceback }, options);
  }

  /** Has the job delivered again after `delayMs`, up to 7 days. This delivery does not count toward `max_deliveries`. */
  async postpone(delayMs: number, options?: CallOptions): Promise<void> {
    this.#warnings.check("job.postpone", options, known.call);
    return this.#settle({ kind: "postpone", delay_ms: postponement(delayMs) }, options);
  }

  /** Moves the job to the dead letters. */
  async reject(options: FailureOptions = {}): Promise<void> {
    this.#warnings.check("job.reject", options, known.failure);
    return this.#settle({ kind: "reject", reason: options.reason, traceback: options.traceback }, options);
  }

  /** Makes the lock last `lockMs` from now. Default: as long as when the job was received. `work` does this itself. */
  async renew(options: CallOptions & { lockMs?: number | undefined } = {}): Promise<void> {
    this.#warnings.check("job.renew", options, ["lockMs", ...known.call]);
    return this.#renew(wholeMs(options.lockMs, "lockMs") ?? this.#lockMs, options);
  }

  #renew(lock_ms: number | undefined, options: CallOptions = {}): Promise<void> {
    // A worker retries without limit, so the loss of the lock must end the wait.
    return this.#acknowledge({ kind: "renew", receipt: this.receipt, lock_ms, value: this.#progress }, { ...options, signal: options.signal ?? this.#lock.signal });
  }

  /** @internal */
  get lock(): AbortController {
    return this.#lock;
  }

  /** @internal Whether the handler has asked for the signal, and so may have stopped early. */
  get watched(): boolean {
    return this.#watched;
  }

  /** @internal The accept, release, reject or postponement that is in progress or done. */
  get settlement(): Promise<void> | undefined {
    return this.#settlement;
  }

  /** @internal What the settlement asks for. */
  get verdict(): Verdict | undefined {
    return this.#verdict;
  }

  /** @internal */
  get outcome(): ProcessOutcome | undefined {
    return this.#interruption?.code === "job_timeout" ? "timeout" : this.#verdict && outcomes[this.#verdict.kind];
  }

  /** @internal Leaves the sending of progress to a worker. */
  set onProgress(listener: () => void) {
    this.#onProgress = listener;
  }

  /** @internal Returns an accept, whatever is wrong with the result, because finished work must not run again. */
  acceptance(result: unknown): Verdict {
    if (this.#maxResultBytes === undefined) return { kind: "accept" };
    try {
      // A plain accept would leave the job without a result.
      return { kind: "accept", value: encodeDocument("the result", result ?? null, this.#maxResultBytes) };
    } catch (error) {
      return { kind: "accept", result_error: clip(describe(error)) ?? "the result is not JSON" };
    }
  }

  /** @internal Begins the settlement, unless the handler has: its own stands. The caller awaits `settlement`. */
  conclude(verdict: Verdict): void {
    if (!this.#settlement) void this.#settle(verdict, undefined);
  }

  /** @internal Settles the job and cancels its handler, which can then no longer settle it. */
  interrupt(error: ChronikError, verdict: Verdict): void {
    this.conclude(verdict);
    this.#interruption = error;
    this.#lock.abort(error);
  }

  #settle(verdict: Verdict, options: CallOptions | undefined): Promise<void> {
    if (this.#interruption) return Promise.reject(this.#interruption);
    this.#settlement = this.#acknowledge({ ...verdict, receipt: this.receipt, reason: clip(verdict.reason), traceback: shorten(verdict.traceback) }, options);
    this.#verdict = verdict;
    return this.#settlement;
  }

  async #acknowledge(ack: Acknowledgement, options: CallOptions | undefined): Promise<void> {
    try {
      await this.#send(ack, options);
    } catch (error) {
      // A renewal also finds the lock gone if the job was settled meanwhile.
      if (hasCode(error, "lock_expired") && (ack.kind !== "renew" || !this.#settlement)) this.#lock.abort(error);
      throw error instanceof ChronikError && error.code === "result_rejected" ? this.#resultRejected(error.detail) : error;
    }
  }

  #resultRejected(reason: string): ChronikError {
    return new ChronikError({ code: "result_rejected", detail: `job ${jobName(this)} is accepted, but without its result: ${reason}` });
  }
}
