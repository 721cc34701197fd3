// A lease that renews itself. The Go and Python clients have the same rule and the same times.
import { hasCode, LeaseLostError } from "./errors.js";
import type { PutOptions } from "./keys.js";
import type { CallOptions } from "./options.js";
import type { WriteResult } from "./record.js";
import type { Scope } from "./scope.js";
import { atLeast } from "./time.js";
import type { Transport } from "./transport.js";
import type { BatchOptions } from "./write.js";

/** Options of `key.lease`. */
export interface LeaseOptions {
  /** How long the lease outlasts a holder that has crashed. The minimum is 1,000. */
  ttlMs: number;
  /** Cancels the acquisition. */
  signal?: AbortSignal | undefined;
}

interface LeasedKey {
  put(value: unknown, options: PutOptions): Promise<WriteResult>;
  write(value: null, options: BatchOptions): Promise<WriteResult>;
}

const renewAfter = 1 / 3;
// The part of the TTL after which a lease counts as lost. The rest covers the corrections of the cluster's clock.
const lostAfter = 0.9;
const releaseMs = 5000;

function lost(cause?: unknown): LeaseLostError {
  return new LeaseLostError({ code: "lease_lost", detail: `the lease is lost: ${cause instanceof Error ? cause.message : "it was not renewed in time"}`, cause });
}

/** A key that is renewed until `release`, or the end of an `await using` block. */
export class Lease {
  /**
   * The fencing token, which is higher for each new holder. A paused process can outlive its lease, so make the protected
   * resource reject a token that is lower than the highest it has seen.
   */
  readonly token: number;
  readonly #transport: Transport;
  readonly #key: LeasedKey;
  readonly #ttlMs: number;
  readonly #scope: Scope;
  readonly #stop = new AbortController();
  readonly #keeping: Promise<void>;
  #offset: number;
  /** When the last write was first sent, because a retry does not extend the TTL. */
  #sent: number;
  #releasing: Promise<void> | undefined;

  /** @internal */
  static async acquire(transport: Transport, key: LeasedKey, value: unknown, { ttlMs, signal }: LeaseOptions): Promise<Lease> {
    const sent = performance.now(), limitMs = Math.min(transport.retryForMs, atLeast(1000, ttlMs, "ttlMs") * lostAfter);
    const { offset } = await key.put(value, { ...within(transport, limitMs, ttlMs), ifAbsent: true, ttlMs, signal });
    const lease = new Lease(transport, key, value, ttlMs, offset, sent);
    lease.check();
    return lease;
  }

  private constructor(transport: Transport, key: LeasedKey, value: unknown, ttlMs: number, offset: number, sent: number) {
    [this.#transport, this.#key, this.#ttlMs, this.#sent] = [transport, key, ttlMs, sent];
    this.token = this.#offset = offset;
    this.#scope = transport.scopes.open();
    this.#scope.signal.addEventListener("abort", () => this.#stop.abort());
    this.#keeping = this.#keep(value).catch((error: unknown) => {
      if (!this.#stop.signal.aborted) this.#scope.abort(lost(error));
    });
  }

  /** Is aborted when a renewal fails or hangs, before another client can acquire the lease. The release and closing the client also abort it. */
  get signal(): AbortSignal {
    return this.#scope.signal;
  }

  /** Whether no other client can have the lease. It reads the clock, so it is also right after the event loop was blocked. */
  get held(): boolean {
    if (this.#leftMs() <= 0) this.#scope.abort(lost());
    return !this.signal.aborted;
  }

  /** Throws the reason of `signal`, such as a `LeaseLostError`, unless the lease is held. */
  check(): void {
    if (!this.held) this.signal.throwIfAborted();
  }

  /** Lets the next client acquire the lease. It throws a `LeaseLostError` if it was lost. The client's `onError` gets other failures. */
  release(): Promise<void> {
    return (this.#releasing ??= this.#release());
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.release();
  }

  #leftMs(): number {
    return this.#sent + this.#ttlMs * lostAfter - performance.now();
  }

  async #keep(value: unknown): Promise<void> {
    while (this.held) {
      this.#scope.abortAfter(this.#leftMs(), lost);
      await this.#transport.scopes.sleep(Math.max(this.#sent + this.#ttlMs * renewAfter - performance.now(), 0), this.#stop.signal);
      const sent = performance.now(), limits = within(this.#transport, Math.max(this.#leftMs(), 0), this.#ttlMs);
      this.check();
      const { offset } = await this.#key.put(value, { ...limits, ifOffset: this.#offset, ttlMs: this.#ttlMs, signal: this.signal });
      [this.#offset, this.#sent] = [offset, sent];
    }
  }

  async #release(): Promise<void> {
    this.check();
    this.#stop.abort();
    const scope = this.#transport.scopes.open();
    scope.abortAfter(releaseMs, () => new Error("the lease could not be released in time, and stays until it expires"));
    try {
      await scope.race(this.#keeping); // The release needs the offset of a renewal that is in flight.
      this.#scope.abort(lost(new Error("it was released")));
      // Unlike a delete, a tombstone has an idempotency key, so a retry is not taken for a loss.
      await this.#key.write(null, { ...within(this.#transport, releaseMs, this.#ttlMs), expectKeyOffset: this.#offset, signal: scope.signal });
    } catch (error) {
      this.#scope.abort(lost(error));
      if (hasCode(error, "key_precondition")) throw lost(error);
      this.#transport.reporter()(error);
    } finally {
      scope.end();
    }
  }
}

/** Returns limits that leave the time to move from a node that hangs. */
function within(transport: Transport, retryForMs: number, ttlMs: number): CallOptions {
  return { retryForMs, timeoutMs: Math.min(transport.timeoutMs, ttlMs * renewAfter, Math.max(retryForMs / 2, 100)) };
}
