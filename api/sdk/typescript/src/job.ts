import type { Acknowledgement } from "./acknowledger.js";
import { lenientText, utf8 } from "./bytes.js";
import { hasCode } from "./errors.js";
import type { CallOptions } from "./options.js";
import { ChronikRecord } from "./record.js";
import { wholeMs } from "./time.js";
import type { Wire } from "./wire.js";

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
    this.delayMs = wholeMs(options.delayMs, "delayMs");
    if (this.delayMs === Infinity) throw new RangeError("delayMs must be finite; throw Reject to end the deliveries");
  }
}

type Send = (ack: Acknowledgement, options: CallOptions | undefined) => Promise<void>;

// The server keeps no more of a reason.
const maxReasonLength = 1024;

function clip(reason: string | undefined): string | undefined {
  // Encoding replaces lone surrogates, such as one that the cut leaves.
  return reason ? lenientText(utf8(reason.slice(0, maxReasonLength))) : undefined;
}

/** A record that a queue has locked for this worker. Its methods throw `lock_expired` if the lock was lost. */
export class Job extends ChronikRecord {
  /** The number of deliveries, including this one. */
  readonly delivery: number;
  readonly receipt: string;
  /** @internal The accept, release or reject that is in progress or done. */
  settlement: Promise<void> | undefined;
  /** @internal Whether the handler has asked for the signal, and so may have stopped early. */
  watched = false;
  /** @internal */
  readonly lock = new AbortController();
  readonly #send: Send;
  readonly #lockMs: number | undefined;

  /** @internal */
  constructor(wire: Wire["QueueRecord"], lockMs: number | undefined, send: Send) {
    super(wire.topic, wire);
    this.delivery = wire.delivery;
    this.receipt = wire.receipt;
    this.#send = send;
    this.#lockMs = lockMs;
    // Logging a job should not show these.
    for (const name of ["settlement", "watched", "lock"]) Object.defineProperty(this, name, { enumerable: false });
  }

  /**
   * Aborted when the lock is lost: the job was canceled, or another worker may get it. If a handler has used the signal
   * and returns after that, the job is not accepted. Only `work` watches the time: after `receive`, it takes a failed
   * `renew` or settlement to abort the signal.
   */
  get signal(): AbortSignal {
    this.watched = true;
    return this.lock.signal;
  }

  /** Marks the job as done. */
  accept(options?: CallOptions): Promise<void> {
    return this.#settle({ kind: "accept", receipt: this.receipt }, options);
  }

  /** Has the job delivered again, after `delayMs` or the queue's backoff. After `max_deliveries`, it is dead instead. */
  async release(options: CallOptions & { delayMs?: number | undefined; reason?: string | undefined } = {}): Promise<void> {
    const delay_ms = wholeMs(options.delayMs, "delayMs");
    return this.#settle({ kind: "release", receipt: this.receipt, delay_ms, reason: clip(options.reason) }, options);
  }

  /** Moves the job to the dead letters. */
  async reject(options: CallOptions & { reason?: string | undefined } = {}): Promise<void> {
    return this.#settle({ kind: "reject", receipt: this.receipt, reason: clip(options.reason) }, options);
  }

  /** Makes the lock last `lockMs` from now. Default: as long as when the job was received. `work` does this itself. */
  async renew(options: CallOptions & { lockMs?: number | undefined } = {}): Promise<void> {
    const lock_ms = wholeMs(options.lockMs, "lockMs") ?? this.#lockMs;
    // A worker retries without limit, so the loss of the lock must end the wait.
    return this.#acknowledge({ kind: "renew", receipt: this.receipt, lock_ms }, { ...options, signal: options.signal ?? this.lock.signal });
  }

  #settle(ack: Acknowledgement, options: CallOptions | undefined): Promise<void> {
    return (this.settlement = this.#acknowledge(ack, options));
  }

  async #acknowledge(ack: Acknowledgement, options: CallOptions | undefined): Promise<void> {
    try {
      await this.#send(ack, options);
    } catch (error) {
      // A renewal also finds the lock gone if the job was settled meanwhile.
      if (hasCode(error, "lock_expired") && (ack.kind !== "renew" || !this.settlement)) this.lock.abort(error);
      throw error;
    }
  }
}
