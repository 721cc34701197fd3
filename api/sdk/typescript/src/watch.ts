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
  nodes: { id: number; http: string; alive: boolean }[];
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

/** The requests that wait for one address. Checks that have begun outlast an aborted request, so that calls with short deadlines also leave the node. */
export class Watch {
  /** The id that the address has last told. */
  node: number | undefined;
  /** Whether the address has responded to any request of this client. */
  responded = false;
  readonly #server: string;
  readonly #checks: Checks;
  /** When each wait began, from the oldest. */
  readonly #waiting = new Map<Scope, number>();
  /** It is also set during a check. */
  #timer: ReturnType<typeof setTimeout> | undefined;
  #checking: AbortController | undefined;
  /** The checks that have failed in a row, and the check in progress. */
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
    if (this.#timer === undefined) this.#stepAfter(slowAfterMs);
    this.#waiting.set(scope, performance.now());
    scope.onTimerStop = () => {
      if (this.#waiting.delete(scope) && this.#waiting.size === 0 && (this.#misses === 0 || !scope.signal.aborted)) this.stop();
    };
  }

  stop(): void {
    clearTimeout(this.#timer);
    this.#checking?.abort();
    this.#timer = undefined;
    this.#misses = 0;
  }

  #stepAfter(ms: number): void {
    this.#timer = setTimeout(() => void this.#step(), Math.max(ms, 0));
  }

  async #step(): Promise<void> {
    const now = performance.now();
    const [oldest = now] = this.#waiting.values();
    if (this.#misses === 0 && now < oldest + slowAfterMs) return this.#stepAfter(oldest + slowAfterMs - now);
    this.#misses++;
    const { signal } = (this.#checking = new AbortController());
    // The requests report their own errors, such as those of a token function.
    const failed = await this.#check(signal).catch(() => false);
    if (signal.aborted) return;
    if (!failed) this.#misses = 0;
    if (this.#waiting.size > 0 || this.#misses === 1) this.#stepAfter(now + checkMs - performance.now());
    else this.stop();
  }

  /** Leaves the address if its node is down. Returns whether the readiness check has failed. */
  async #check(signal: AbortSignal): Promise<boolean> {
    const status = await this.#checks.readiness(this.#server, signal);
    if (status !== undefined && status < 500) {
      this.#leftAt = -Infinity;
      return false;
    }
    if (this.#misses < missesToLeave) return true;
    for (const witness of this.#checks.others(this.#server)) {
      const view = await this.#checks.view(witness, signal);
      if (!view?.controller) continue;
      // An address that responds can tell its node's id.
      if (status !== undefined && view.nodes.some(({ alive }) => !alive)) await this.#checks.view(this.#server, signal);
      if (this.#candidates(view).some(({ alive }) => !alive)) this.#leave(witness);
      break;
    }
    return true;
  }

  /**
   * Returns the nodes that may be at the address: the node whose id it has told, or else the nodes that advertise it, or
   * else all. A wrong guess is not repeated at the witness, because the witness has told its id.
   */
  #candidates({ nodes }: ClusterView): ClusterView["nodes"] {
    const found = nodes.filter(({ id, http }) => (this.node ? id === this.node : this.#server.endsWith(`//${http}`)));
    return found.length > 0 ? found : nodes;
  }

  #leave(witness: string): void {
    this.#leftAt = performance.now();
    this.#checks.move(this.#server, witness);
    const detail = `${this.#server} failed its readiness checks while a node is down`;
    for (const scope of [...this.#waiting.keys()]) scope.abort(new NetworkError({ code: "network_error", detail, retryable: true }));
  }
}
