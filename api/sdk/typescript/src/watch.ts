// A client leaves a node that has failed two readiness checks in a row, once another node confirms that it is down.
// The Python and Go clients have the same rule and the same times.
import { NetworkError } from "./errors.js";
import type { Scope } from "./scope.js";

// How long a request waits before its node is checked.
const slowAfterMs = 500;
/** The interval of the checks, and the timeout of each of their requests. */
export const checkMs = 1000;
const missesToLeave = 2;
// How long the other addresses are preferred to an address that was left.
const avoidMs = 30_000;

/** The fields of `GET /v1/cluster` that tell which nodes are down. A node that knows no controller may be wrong about that. */
export interface ClusterView {
  node_id: number;
  controller: number;
  nodes: { id: number; alive: boolean }[];
}

/** What a watch needs from its client. */
export interface Checks {
  /** Returns the status of `/readyz`, or undefined if there is no response in time. */
  readiness(server: string, signal: AbortSignal): Promise<number | undefined>;
  /** Returns the cluster as an address describes it, or undefined if it does not do so in time. */
  view(server: string, signal: AbortSignal): Promise<ClusterView | undefined>;
  /** Returns the other addresses, in the order in which to try them. */
  others(server: string): string[];
  /** Sends new requests to `to` instead of `from`. */
  move(from: string, to: string): void;
}

/** The requests that wait for one address. It has a timer only while there are any. */
export class Watch {
  readonly #server: string;
  readonly #checks: Checks;
  /** When each wait began, from the oldest. */
  readonly #waiting = new Map<Scope, number>();
  #timer: ReturnType<typeof setTimeout> | undefined;
  #checking: AbortController | undefined;
  #misses = 0;
  #leftAt = -Infinity;

  constructor(server: string, checks: Checks) {
    this.#server = server;
    this.#checks = checks;
  }

  get avoided(): boolean {
    return performance.now() < this.#leftAt + avoidMs;
  }

  /** Aborts the scope if the node is found to be down while the scope's timer runs. */
  add(scope: Scope): void {
    if (scope.signal.aborted) return;
    if (this.#waiting.size === 0) this.#stepAfter(slowAfterMs);
    this.#waiting.set(scope, performance.now());
    scope.onTimerStop = () => {
      if (!this.#waiting.delete(scope) || this.#waiting.size > 0) return;
      clearTimeout(this.#timer);
      this.#checking?.abort();
    };
  }

  #stepAfter(ms: number): void {
    this.#timer = setTimeout(() => void this.#step(), Math.max(ms, 0));
  }

  async #step(): Promise<void> {
    const now = performance.now();
    const [oldest = now] = this.#waiting.values();
    if (now < oldest + slowAfterMs) return this.#stepAfter(oldest + slowAfterMs - now);
    const { signal } = (this.#checking = new AbortController());
    // The requests report their own errors, such as those of a token function.
    await this.#check(signal).catch(() => {});
    if (!signal.aborted) this.#stepAfter(now + checkMs - performance.now());
  }

  /** An address need not be the one that its node advertises, so a silent address is taken for any node that is down. */
  async #check(signal: AbortSignal): Promise<void> {
    const status = await this.#checks.readiness(this.#server, signal);
    this.#misses++;
    if (status !== undefined && status < 500) [this.#misses, this.#leftAt] = [0, -Infinity];
    if (this.#misses < missesToLeave) return;
    for (const witness of this.#checks.others(this.#server)) {
      const view = await this.#checks.view(witness, signal);
      if (!view?.controller) continue;
      const down = view.nodes.filter(({ alive }) => !alive).map(({ id }) => id);
      if (down.length === 0) return;
      const own = status === undefined ? undefined : await this.#checks.view(this.#server, signal);
      if (!own || down.includes(own.node_id)) this.#leave(witness);
      return;
    }
  }

  #leave(witness: string): void {
    this.#leftAt = performance.now();
    this.#checks.move(this.#server, witness);
    const detail = `${this.#server} is down, according to another node`;
    for (const scope of [...this.#waiting.keys()]) scope.abort(new NetworkError({ code: "network_error", detail, retryable: true }));
  }
}
