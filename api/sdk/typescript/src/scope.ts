import { ClosedError } from "./errors.js";

// setTimeout fires immediately for a longer delay.
export const maxDelayMs = 2 ** 31 - 1;

/** The lifetime of an operation. It is aborted with its caller's signal, with the client, or by its timer. */
export class Scope {
  /** Is called whenever the timer stops, which includes the end of the scope. */
  onTimerStop: (() => void) | undefined;
  readonly #controller = new AbortController();
  readonly #unlink: () => void;
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(unlink: () => void) {
    this.#unlink = unlink;
  }

  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  abort(reason?: unknown): void {
    this.#controller.abort(reason);
    this.end();
  }

  /** Starts the timer, or starts it again. */
  abortAfter(ms: number, reason?: () => unknown): void {
    this.stopTimer();
    if (!this.signal.aborted) this.#timer = setTimeout(() => this.abort(reason?.()), Math.min(Math.max(ms, 0), maxDelayMs));
  }

  stopTimer(): void {
    clearTimeout(this.#timer);
    this.onTimerStop?.();
  }

  /** Waits for `work`, but rejects as soon as the scope is aborted. */
  race<T>(work: T | PromiseLike<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      const unlisten = onAbort(this.signal, () => reject(this.signal.reason));
      void Promise.resolve(work).then(resolve, reject).finally(unlisten);
    });
  }

  /** Releases the timer and the links. Every scope must end or be aborted. */
  end(): void {
    this.stopTimer();
    this.#unlink();
  }
}

/** Calls `listener` when the signal is aborted, or now if it already is. Returns a function that removes it. */
export function onAbort(signal: AbortSignal, listener: () => void): () => void {
  if (signal.aborted) listener();
  else signal.addEventListener("abort", listener, { once: true });
  return () => signal.removeEventListener("abort", listener);
}

/** The open scopes of a client. */
export class Scopes {
  // One listener for each signal: Node.js warns of a leak if concurrent calls add more than ten.
  readonly #bySignal = new Map<AbortSignal | undefined, { scopes: Set<Scope>; unlisten?: () => void }>();
  #closed = false;

  open(signal?: AbortSignal): Scope {
    if (this.#closed) throw new ClosedError("client");
    signal?.throwIfAborted();
    const group = this.#bySignal.get(signal) ?? { scopes: new Set() };
    group.unlisten ??= signal && onAbort(signal, () => group.scopes.forEach((scope) => scope.abort(signal.reason)));
    this.#bySignal.set(signal, group);
    const scope = new Scope(() => {
      if (!group.scopes.delete(scope) || group.scopes.size > 0) return;
      group.unlisten?.();
      this.#bySignal.delete(signal);
    });
    group.scopes.add(scope);
    return scope;
  }

  async sleep(ms: number, signal?: AbortSignal): Promise<void> {
    const scope = this.open(signal);
    const elapsed = Symbol();
    scope.abortAfter(ms, () => elapsed);
    await new Promise<void>((resolve) => onAbort(scope.signal, resolve));
    if (scope.signal.reason !== elapsed) scope.signal.throwIfAborted();
  }

  close(): void {
    this.#closed = true;
    for (const { scopes } of this.#bySignal.values()) scopes.forEach((scope) => scope.abort(new ClosedError("client")));
  }
}
