import { ChronikError, ConflictError, InvalidRequestError, problemError, RateLimitError, withOutcome } from "./errors.js";
import { invalidResponse, Retries, type RetryOptions, type Transport } from "./transport.js";
import type { Wire } from "./wire.js";

/** What happens to a job. */
export interface Acknowledgement {
  kind: "accept" | "release" | "reject" | "renew" | "postpone";
  receipt: string;
  reason?: string;
  delay_ms?: number;
  lock_ms?: number;
  traceback?: string;
  start?: boolean;
}

interface Pending {
  ack: Acknowledgement;
  resolve(): void;
  reject(error: unknown): void;
}

// The order of the results in a response.
const kinds = ["accept", "release", "reject", "renew", "postpone"] as const;
// The server accepts 1,000 receipts in 1 MiB. The second limit is in characters, which have up to three bytes.
const maxReceipts = 1000;
const maxCharacters = 256 << 10;
// More than one, so that a partition without a leader does not hold up the others.
const maxRequests = 4;

/** Sends the acknowledgements of a queue. Those that arrive while requests are in flight share the next one. */
export class Acknowledger {
  readonly #transport: Transport;
  readonly #path: string;
  readonly #options: RetryOptions;
  readonly #waiting: Pending[] = [];
  readonly #onAdmitted: (() => void) | undefined;
  #requests = 0;
  #throttled = 0;

  /** `onAdmitted` is called when a request no longer waits for a quota. */
  constructor(transport: Transport, queuePath: string, options: RetryOptions, onAdmitted?: () => void) {
    this.#transport = transport;
    this.#path = `${queuePath}/ack`;
    this.#options = options;
    this.#onAdmitted = onAdmitted;
  }

  /** Whether a request waits for a quota, which any other request would use up. */
  get throttled(): boolean {
    return this.#throttled > 0;
  }

  /** Resolves when the acknowledgement is applied. Rejects with `lock_expired` if the job is no longer held. */
  send(ack: Acknowledgement): Promise<void> {
    return new Promise((resolve, reject) => {
      if (this.#waiting.push({ ack, resolve, reject }) === 1 && this.#requests < maxRequests && !this.throttled) void this.#drain();
    });
  }

  async #drain(): Promise<void> {
    this.#requests++;
    await Promise.resolve(); // jobs that finish together share a request
    while (this.#waiting.length > 0) await this.#deliver();
    this.#requests--;
  }

  /** Removes as many waiting acknowledgements as fit into a request. */
  #take(): Pending[] {
    let room = maxCharacters;
    const over = this.#waiting.findIndex(({ ack }, i) => i >= maxReceipts || (room -= JSON.stringify(ack).length) < 0);
    return this.#waiting.splice(0, over < 0 ? maxReceipts : Math.max(over, 1));
  }

  async #deliver(): Promise<void> {
    let open = this.#take();
    let throttled = false;
    const setThrottled = (now: boolean): void => {
      this.#throttled += Number(now) - Number(throttled);
      if (throttled && !now) this.#onAdmitted?.();
      throttled = now;
    };
    try {
      for (const retries = new Retries(this.#transport, this.#options); open.length > 0; ) {
        try {
          const errors = await this.#apply(open.map(({ ack }) => ack));
          setThrottled(false);
          let temporary: ChronikError | undefined;
          open = open.filter((pending, i) => {
            const error = errors[i];
            if (error?.retryable) temporary = temporary?.outcome === "unknown" ? temporary : error;
            else if (error) pending.reject(retries.unknown ? withOutcome(error, "unknown") : error);
            else pending.resolve();
            return error?.retryable;
          });
          if (temporary) throw temporary;
        } catch (error) {
          setThrottled(error instanceof RateLimitError);
          await retries.after(error);
          if (throttled) {
            // The quota may allow only this request, so it takes along what has arrived meanwhile.
            this.#waiting.unshift(...open);
            open = this.#take();
          }
        }
      }
    } catch (error) {
      for (const pending of open) pending.reject(error);
    }
    setThrottled(false);
  }

  /** Returns the error of each acknowledgement, if it has one. */
  #apply(acks: Acknowledgement[]): Promise<(ChronikError | undefined)[]> {
    if (!acks.some(({ kind, traceback }) => kind === "postpone" || traceback)) return this.#request(acks);
    return this.#transport.fallback.send(() => this.#request(acks), async () => {
      const errors = await this.#request(acks.map((ack) => (ack.kind === "postpone" ? { ...ack, kind: "release", reason: "postponed" } : { ...ack, traceback: undefined })));
      const detail = "a node is too old to postpone a job, so it was released with the delay, which counts as a delivery; upgrade all nodes";
      const report = this.#options.onRetry ?? this.#transport.reporter();
      if (acks.some(({ kind }, i) => kind === "postpone" && !errors[i])) report(new ChronikError({ code: "postpone_unsupported", detail }));
      return errors;
    });
  }

  async #request(acks: Acknowledgement[]): Promise<(ChronikError | undefined)[]> {
    const errors = new Map<Acknowledgement, ChronikError>();
    for (let open = kinds.flatMap((kind) => acks.filter((ack) => ack.kind === kind)); open.length > 0; ) {
      const json: Partial<Record<Acknowledgement["kind"], unknown[]>> = {};
      for (const ack of open) (json[ack.kind] ??= []).push(ack.kind === "accept" ? ack.receipt : { ...ack, kind: undefined });
      const call = { method: "POST", path: this.#path, json, background: true };
      try {
        const { body, server } = await this.#transport.attempt<Wire["QueueAckResults"]>(call, this.#options);
        if (body.results?.length !== open.length) throw invalidResponse(call, server);
        body.results.map(errorOf).forEach((error, i) => error && errors.set(open[i] as Acknowledgement, error));
        break;
      } catch (error) {
        // One job's invalid delay must not fail the others in its request.
        if (!(error instanceof InvalidRequestError) || error.code === "unknown_field") throw error;
        const [, kind, index] = /^(\w+)\[(\d+)\]/.exec(error.problem?.field ?? "") ?? [];
        const invalid = open.filter((ack) => ack.kind === kind)[Number(index)];
        if (!invalid) throw error;
        errors.set(invalid, error);
        open = open.filter((ack) => ack !== invalid);
      }
    }
    return acks.map((ack) => errors.get(ack));
  }
}

function errorOf({ status, error }: Wire["QueueAckResult"]): ChronikError | undefined {
  if (status === "ok") return undefined;
  return error ? problemError(error) : lockExpired();
}

export function lockExpired(): ChronikError {
  const detail = "the worker no longer holds the job, because its lock expired, its partition's leader changed or it was canceled; it may be delivered again";
  return new ConflictError({ code: "lock_expired", status: 409, detail });
}
