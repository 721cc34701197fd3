import { ChronikError, ConflictError, type ErrorCode, hasCode, InvalidRequestError, problemError, RateLimitError, withOutcome } from "./errors.js";
import { Fallback } from "./fallback.js";
import { stringifyJson } from "./json.js";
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
  /** The JSON of an accept's result, or of a renewal's progress. */
  value?: string;
  result_error?: string;
}

interface Pending {
  ack: Acknowledgement;
  resolve(): void;
  reject(error: unknown): void;
}

// The order of the results in a response.
const kinds = ["accept", "release", "reject", "renew", "postpone"] as const;
// The server accepts 1,000 receipts, and many proxies 1 MiB. The second limit is in characters, which have up to three bytes.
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
  readonly #progress = new Fallback();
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

  /** Resolves when the acknowledgement is applied. Rejects with `lock_expired` if the job is no longer held, or with `result_rejected`. */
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
    const over = this.#waiting.findIndex(({ ack }, i) => i >= maxReceipts || (room -= JSON.stringify({ ...ack, value: undefined }).length + (ack.value?.length ?? 0)) < 0);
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
  async #apply(acks: Acknowledgement[]): Promise<(ChronikError | undefined)[]> {
    try {
      return await (acks.some(hasProgress) ? this.#applyProgress(acks) : this.#applyOutcomes(acks));
    } catch (error) {
      if (!(error instanceof InvalidRequestError) || !acks.some(hasResult)) throw error;
      // A proxy may allow only small bodies. Smaller requests keep every result that it lets through.
      const half = acks.length >> 1;
      if (half > 0) return [...(await this.#apply(acks.slice(0, half))), ...(await this.#apply(acks.slice(half)))];
      return this.#request(acks.map((ack) => ({ ...ack, value: undefined, result_error: `the request with the result was rejected: ${error.message}` })));
    }
  }

  /** Renewals have their own requests. A node that rejects their progress must still renew the locks. */
  #applyProgress(acks: Acknowledgement[]): Promise<(ChronikError | undefined)[]> {
    const current = (): Promise<(ChronikError | undefined)[]> => this.#request(acks).catch((error: unknown) => {
      if (hasCode(error, "unknown_field")) this.#report("progress_unsupported", "a node is too old to store the progress of jobs; upgrade all nodes");
      throw error;
    });
    return this.#progress.send(current, () => this.#request(acks.map((ack) => ({ ...ack, value: undefined }))));
  }

  #report(code: ErrorCode, detail: string): void {
    (this.#options.onRetry ?? this.#transport.reporter())(new ChronikError({ code, detail }));
  }

  #applyOutcomes(acks: Acknowledgement[]): Promise<(ChronikError | undefined)[]> {
    if (!acks.some(({ kind, traceback }) => kind === "postpone" || traceback)) return this.#request(acks);
    return this.#transport.fallback.send(() => this.#request(acks), async () => {
      const errors = await this.#request(acks.map((ack) => (ack.kind === "postpone" ? { ...ack, kind: "release", reason: "postponed" } : { ...ack, traceback: undefined })));
      const detail = "a node is too old to postpone a job, so it was released with the delay, which counts as a delivery; upgrade all nodes";
      if (acks.some(({ kind }, i) => kind === "postpone" && !errors[i])) this.#report("postpone_unsupported", detail);
      return errors;
    });
  }

  async #request(acks: Acknowledgement[]): Promise<(ChronikError | undefined)[]> {
    const errors = new Map<Acknowledgement, ChronikError>();
    for (let open = kinds.flatMap((kind) => acks.filter((ack) => ack.kind === kind)); open.length > 0; ) {
      const lists: Partial<Record<Acknowledgement["kind"], string[]>> = {};
      for (const ack of open) (lists[ack.kind] ??= []).push(encode(ack));
      const fields = Object.entries(lists).map(([kind, items]) => `"${kind}":[${items.join()}]`);
      const call = { method: "POST", path: this.#path, headers: { "content-type": "application/json" }, body: `{${fields.join()}}`, background: true };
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
        if (!invalid || hasResult(invalid)) throw error;
        errors.set(invalid, error);
        open = open.filter((ack) => ack !== invalid);
      }
    }
    return acks.map((ack) => errors.get(ack));
  }
}

function hasResult({ kind, value }: Acknowledgement): boolean {
  return kind === "accept" && value !== undefined;
}

function hasProgress({ kind, value }: Acknowledgement): boolean {
  return kind === "renew" && value !== undefined;
}

function encode(ack: Acknowledgement): string {
  if (ack.kind === "accept" && ack.value === undefined && ack.result_error === undefined) return JSON.stringify(ack.receipt);
  const text = stringifyJson({ ...ack, kind: undefined, value: undefined });
  return ack.value === undefined ? text : `${text.slice(0, -1)},"${ack.kind === "accept" ? "result" : "progress"}":${ack.value}}`;
}

function errorOf({ status, error, result_error }: Wire["QueueAckResult"]): ChronikError | undefined {
  if (status === "ok") return undefined;
  if (status === "result_rejected") return new ChronikError({ code: status, detail: result_error ?? "" });
  return error ? problemError(error) : lockExpired();
}

export function lockExpired(): ChronikError {
  const detail = "the worker no longer holds the job, because its lock expired, its partition's leader changed or it was canceled; it may be delivered again";
  return new ConflictError({ code: "lock_expired", status: 409, detail });
}
