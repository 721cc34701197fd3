import type { Bytes } from "./bytes.js";
import { AuthenticationError, ChronikError, hasCode, networkError, NotFoundError, RequestTimeoutError, responseError, withOutcome, wrapped } from "./errors.js";
import { Fallback } from "./fallback.js";
import { parseJson, parseResponse, stringifyJson } from "./json.js";
import { type Authorize, type CallOptions, type ClientOptions, credentials, type ErrorListener, httpHeaders } from "./options.js";
import { type OpenTelemetry, registered, suppressed } from "./otel.js";
import { type Connections, environment, requirePrivateCaSupport, trusting } from "./runtime.js";
import { type Scope, Scopes } from "./scope.js";
import { atLeast } from "./time.js";
import { parseServers, type Query, withQuery } from "./url.js";
import { Warnings } from "./warnings.js";
import { checkMs, type Checks, type ClusterView, Watch } from "./watch.js";
import type { Wire } from "./wire.js";

/** One HTTP request. */
export interface Call {
  method: string;
  path: string;
  query?: Query;
  headers?: Readonly<Record<string, string | undefined>>;
  /** A JSON document. */
  json?: unknown;
  body?: string | Bytes;
  /** Whether the request is repeated after an unknown outcome. Default: true. */
  idempotent?: boolean;
  /** How long the server may hold the request. */
  waitMs?: number;
  /** A shorter time limit, until the exchange's timer is started again. */
  firstTimeoutMs?: number;
  /** Whether the request belongs to no trace, like a poll or an acknowledgement. */
  background?: boolean;
  /** Replaces the client's servers. Such a request is not watched, and its failure moves no other request. */
  server?: string;
}

/** Options of a call, and the listener for the errors that are retried. */
export type RetryOptions = CallOptions & { onRetry?: ErrorListener };

/** A response whose body is not read yet. Its owner ends or aborts the scope. */
export interface Exchange {
  response: Response;
  server: string;
  scope: Scope;
  /** Starts the timeout again. */
  startTimer(): void;
  /** Converts an exception of the body, and moves the client to the next server. */
  failure(cause: unknown): unknown;
}

/** The outcome of a successful request. */
export interface Reply<T> {
  body: T;
  headers: Headers;
  server: string;
}

interface Listing {
  next_page_token?: string;
}

const firstBackoffMs = 50;
const maxBackoffMs = 2000;
// Enough for a failover, and well below the 30 seconds after which Kubernetes kills a process.
const maxStopMs = 10_000;
// The limit of the search for a node that responds. It leaves time for the cluster to report a node as down.
const findMs = 10_000;

/** The attempts of one call: its deadline, its backoff, and whether any of them may have been applied. */
export class Retries {
  unknown = false;
  readonly #transport: Transport;
  readonly #options: RetryOptions;
  readonly #deadline: number;
  #failures = 0;

  constructor(transport: Transport, options: RetryOptions) {
    this.#transport = transport;
    this.#options = options;
    this.#deadline = performance.now() + atLeast(0, options.retryForMs ?? transport.retryForMs, "retryForMs");
  }

  /** Waits for the next attempt, or throws the error if there must be none. */
  async after(error: unknown, idempotent = true): Promise<void> {
    this.#options.signal?.throwIfAborted();
    if (!(error instanceof ChronikError)) {
      throw this.unknown ? wrapped("callback_failed", "an attempt may have been applied, and the next could not be sent", error, "unknown") : error;
    }
    this.unknown ||= error.outcome === "unknown";
    const leftMs = this.#deadline - performance.now();
    // A node's request to come back later does not apply to the nodes that this call has not tried.
    const untried = error.status === 503 && this.#failures < this.#transport.servers.length - 1;
    const asked = untried ? 0 : (error.retryAfterMs ?? 0);
    try {
      if (!error.retryable || (this.unknown && !idempotent) || leftMs <= asked) throw error;
      this.#options.onRetry?.(error);
      // The backoff grows only after each server has had its turn.
      const round = Math.floor(this.#failures++ / this.#transport.servers.length);
      const backoff = Math.min(firstBackoffMs * 2 ** round, maxBackoffMs) * (0.5 + Math.random() / 2);
      await this.#transport.scopes.sleep(Math.min(asked + backoff, leftMs), this.#options.signal);
    } catch (last) {
      throw this.unknown && last instanceof ChronikError ? withOutcome(last, "unknown") : last;
    }
  }

  /** Starts again, after a stream or a worker has made progress. */
  reset(): void {
    this.unknown = false;
    this.#failures = 0;
  }
}

/** Sends requests, with credentials, timeouts, retries and failover. */
export class Transport {
  readonly servers: readonly string[];
  readonly timeoutMs: number;
  readonly retryForMs: number;
  readonly scopes = new Scopes();
  readonly warnings = new Warnings();
  readonly fallback = new Fallback();
  /** Whether the application has set the client's `onError`. */
  readonly hasListener: boolean;
  readonly #tracing: boolean;
  readonly #authorize: Authorize | undefined;
  readonly #headers: Record<string, string>;
  readonly #traceparent: CallOptions["traceparent"];
  readonly #onError: ErrorListener;
  readonly #connect: () => Promise<Connections>;
  #connections: Connections | undefined;
  #connecting: Promise<Connections> | undefined;
  /** By address. It is empty if there is no other address to move to. */
  readonly #watches = new Map<string, Watch>();
  #current: string;
  /** The latest rewind that a response has shown. It is 0 before the first response, and 1 before the first rewind. */
  #asOf = 0;

  constructor(servers: Parameters<typeof parseServers>[0] | undefined, options: ClientOptions) {
    // Credentials from the environment go only to the server from the environment.
    const useEnvironment = servers === undefined;
    const { fetch: custom, ca = useEnvironment && !custom ? environment("CHRONIK_CA") : undefined } = options;
    if (ca !== undefined) {
      if (typeof ca !== "string") throw new TypeError("ca must be a string: PEM text or the path of a PEM file");
      if (custom) throw new TypeError("pass either ca or fetch; a custom fetch decides itself which CAs it trusts");
      requirePrivateCaSupport();
    }
    // A browser's fetch fails if it is called as a method of another object.
    this.#connect = async () => (ca === undefined ? { fetch: (url, init) => (custom ?? fetch)(url, init) } : trusting(ca));
    this.#authorize = credentials(options, useEnvironment);
    this.#headers = httpHeaders(options.headers);
    this.servers = parseServers(servers ?? environment("CHRONIK_SERVER") ?? "http://localhost:8080", {
      ca: ca !== undefined,
      credentials: this.#authorize !== undefined || "authorization" in this.#headers,
    });
    this.#current = this.servers[0] as string;
    const checks: Checks = {
      readiness: (server, signal) => this.#readiness(server, signal),
      view: (server, signal) => this.view(server, signal),
      others: (server) => this.#others(server),
      move: (from, to) => this.#move(from, to),
    };
    if (this.servers.length > 1) for (const server of this.servers) this.#watches.set(server, new Watch(server, checks));
    this.timeoutMs = atLeast(1, options.timeoutMs ?? 30_000, "timeoutMs");
    this.retryForMs = atLeast(0, options.retryForMs ?? 60_000, "retryForMs");
    this.#traceparent = options.traceparent;
    this.#tracing = options.tracing ?? true;
    this.hasListener = Boolean(options.onError);
    this.#onError = options.onError ?? ((error) => console.warn("chronik:", error instanceof ChronikError ? error.message : error));
  }

  /** Returns a listener that never throws, so that it cannot break the background work that calls it. */
  reporter(listener: ErrorListener = this.#onError): ErrorListener {
    const failed = (error: unknown): void => console.error("chronik: onError failed:", error);
    return (error) => void new Promise((resolve) => resolve(listener(error))).catch(failed);
  }

  /** It is looked up for each use, because an application can set it up after it has created the client. */
  get openTelemetry(): OpenTelemetry | undefined {
    return this.#tracing ? registered() : undefined;
  }

  /** Returns the current trace context of a call. */
  traceparent(source = this.#traceparent): string | undefined {
    return (typeof source === "function" ? source() : source) || undefined;
  }

  /** Returns the header with which a condition fails if its record is lost in a rewind that no response has shown yet. */
  asOf(...offsets: (number | undefined)[]): Record<string, string> {
    const needed = this.#asOf > 0 && !("log-as-of" in this.#headers) && offsets.some((offset) => offset !== undefined);
    return needed ? { "log-as-of": String(this.#asOf) } : {};
  }

  /** Returns how long a graceful stop tries to report finished work. */
  stopMs(options: CallOptions): number {
    return Math.min(Math.max(options.retryForMs ?? this.retryForMs, 1000), maxStopMs);
  }

  /** Returns the timeout of a call that must not take longer than `ms`. */
  timeoutWithin(ms: number, options: CallOptions): number {
    return Math.min(options.timeoutMs ?? this.timeoutMs, ms);
  }

  /** Sends a request with retries, and returns the parsed body. */
  async json<T>(call: Call, options: RetryOptions = {}): Promise<T> {
    return (await this.send<T>(call, options)).body;
  }

  /** Sends a request with retries. */
  async send<T>(call: Call, options: RetryOptions = {}): Promise<Reply<T>> {
    for (const retries = new Retries(this, options); ; ) {
      try {
        if (call.idempotent === false && this.#watches.get(this.#current)?.responded === false) await this.#findNode(options);
        return await this.attempt<T>(call, options);
      } catch (error) {
        await retries.after(error, call.idempotent);
      }
    }
  }

  /** Moves from a silent node with a harmless request. Otherwise a program that makes one change would fail in every run. */
  async #findNode(options: CallOptions): Promise<void> {
    const deadline = performance.now() + this.timeoutWithin(findMs, options);
    const probed = new Set<string>();
    while (!probed.has(this.#current) && this.#watches.get(this.#current)?.responded === false) {
      const limits = { signal: options.signal, timeoutMs: Math.floor(deadline - performance.now()) };
      if (limits.timeoutMs <= 0) return;
      probed.add(this.#current);
      // The change reports its own errors.
      await this.attempt({ method: "GET", path: "/readyz", background: true }, limits, true).catch(() => {});
    }
  }

  /** Deletes a resource. If it is gone after an attempt whose response was lost, the call has succeeded. */
  async delete(path: string, options?: RetryOptions, query?: Query): Promise<void> {
    try {
      await this.send({ method: "DELETE", path, query }, options);
    } catch (error) {
      if (!(error instanceof NotFoundError && error.outcome === "unknown")) throw error;
    }
  }

  /** Iterates over the items of all pages of a listing. */
  async *list<Field extends string, Item>(path: string, field: Field, query: Query, options?: CallOptions): AsyncGenerator<Item, void, undefined> {
    for await (const page of this.pages<Record<Field, Item[]> & Listing>({ method: "GET", path, query }, options)) yield* page[field];
  }

  /** Iterates over the pages of a listing. One that is empty need not be the last. */
  async *pages<Page extends Listing>(call: Call, options?: CallOptions): AsyncGenerator<Page, void, undefined> {
    let token: string | undefined;
    do {
      const page = await this.json<Page>({ ...call, query: { ...call.query, page_token: token } }, options);
      yield page;
      token = page.next_page_token;
    } while (token);
  }

  /** Sends a request once. A body that is not JSON is returned as bytes if `raw` is set, and is otherwise an error. */
  async attempt<T>(call: Call, options: CallOptions & { decode?: boolean }, raw = false): Promise<Reply<T>> {
    const exchange = await this.open(call, options);
    const { response, server } = exchange;
    const isJson = /^application\/([\w.]+\+)?json\b/.test(response.headers.get("content-type") ?? "");
    try {
      if (raw && !isJson) {
        const bytes = new Uint8Array(await response.arrayBuffer());
        return { body: (bytes.length > 0 ? bytes : undefined) as T, headers: response.headers, server };
      }
      const text = await response.text();
      if (!isJson && response.status !== 204) throw invalidResponse(call, server);
      const empty = response.status === 204 || call.method === "HEAD";
      const body = empty ? undefined : raw ? parseJson(text) : parseResponse(text, options.decode);
      if (call.method !== "GET") printWarnings(call, body, this.warnings);
      if ((response.status === 207 || call.path.endsWith("/ack")) && hasUnavailableResult(body)) this.#move(server);
      return { body: body as T, headers: response.headers, server };
    } catch (error) {
      // This includes a syntax error: over HTTP/1.0, a truncated body looks complete.
      throw hasCode(error, "invalid_response") ? error : exchange.failure(error);
    } finally {
      exchange.scope.end();
    }
  }

  /** Sends a request once, and returns a response with a 2xx status. Its timer is still running. */
  async open(call: Call, options: CallOptions & { tracestate?: string; baggage?: string }): Promise<Exchange> {
    const server = call.server ?? this.#current;
    const watch = call.server === undefined ? this.#watches.get(server) : undefined;
    const url = server + withQuery(call.path, call.query);
    const body = call.json === undefined ? call.body : stringifyJson(call.json);
    const timeoutMs = atLeast(1, options.timeoutMs ?? this.timeoutMs, "timeoutMs") + (call.waitMs ?? 0);
    const traceparent = suppressed(call.background ? this.openTelemetry : undefined, () => this.traceparent(options.traceparent));
    const headers = httpHeaders({
      ...(call.background && { "x-requested-with": "chronik-client" }), // so that the node does not trace the polling
      ...(options.baggage && { baggage: options.baggage }),
      ...this.#headers,
      "content-type": call.json === undefined ? undefined : "application/json",
      traceparent,
      ...(options.tracestate && { tracestate: options.tracestate }),
      ...call.headers,
    });
    const scope = this.scopes.open(options.signal);
    const startTimer = (ms = timeoutMs): void => {
      scope.abortAfter(ms, () => new RequestTimeoutError({ code: "timeout", detail: `${server} did not respond within ${ms} ms`, retryable: true }));
      watch?.add(scope);
    };
    const began = performance.now();
    let accepted = false;
    const settle = (error: ChronikError): ChronikError => {
      // A token can expire during a stream or a long poll. The next request has a new one, or fails immediately.
      if (error.code === "credentials_expired" && (accepted || (call.waitMs && performance.now() - began > 1000))) {
        return new AuthenticationError({ ...error, retryable: true });
      }
      const unavailable = error.retryable && (error.status ?? 503) >= 502;
      if (unavailable && watch) this.#move(server);
      return call.method === "GET" || call.method === "HEAD" ? withOutcome(error, "not_applied") : error;
    };
    const failure = (cause: unknown): unknown => {
      if (!scope.signal.aborted) return settle(cause instanceof ChronikError ? cause : networkError(server, cause));
      const reason: unknown = scope.signal.reason;
      return reason instanceof ChronikError ? settle(withOutcome(reason, "unknown")) : reason;
    };
    try {
      startTimer(Math.min(call.firstTimeoutMs ?? Infinity, timeoutMs));
      if (this.#authorize) headers["authorization"] = await scope.race(this.#authorize());
      const { fetch } = (this.#connections ??= await (this.#connecting ??= this.#connect().finally(() => (this.#connecting = undefined))));
      try {
        // Following a redirect could send the credentials to another origin, or turn a write into a GET.
        const init = { method: call.method, headers, body, signal: scope.signal, redirect: "manual" } as const;
        const response = await suppressed(call.background || traceparent ? this.openTelemetry : undefined, () => fetch(url, init));
        if (watch) watch.responded = true;
        this.#asOf = Math.max(this.#asOf, Number(response.headers.get("log-as-of")) || Number(response.ok && call.path.startsWith("/v1/")));
        const [topicPath, key] = call.path.split("/keys/"), lost = response.headers.get("log-missed");
        if (key !== undefined && lost) {
          this.warnings.warn(`keys of ${topicPath} may have outdated values, because newer records were lost to damage: ${lost}`, `lost ${topicPath}`);
        }
        if (!response.ok) throw responseError(response, await response.text());
        accepted = true;
        return { response, server, scope, startTimer, failure };
      } catch (cause) {
        throw failure(cause);
      }
    } catch (error) {
      scope.end();
      throw error;
    }
  }

  /** Concurrent calls that fail at the same server move on only once. */
  #move(from: string, to = this.#others(from)[0] ?? from): void {
    if (this.#current === from) this.#current = to;
  }

  /** Returns the addresses after `server` in turn, except that those that were left recently come last. */
  #others(server: string): string[] {
    const at = this.servers.indexOf(server);
    const avoided = (other: string): number => Number(this.#watches.get(other)?.avoided);
    const others = [...this.servers.slice(at + 1), ...this.servers.slice(0, at)].filter((other) => other !== server);
    return others.sort((a, b) => avoided(a) - avoided(b));
  }

  async #readiness(server: string, signal: AbortSignal): Promise<number | undefined> {
    try {
      // A GET, because fetch does not keep the connection of a HEAD.
      await this.attempt({ method: "GET", path: "/readyz", server, background: true }, { signal, timeoutMs: checkMs }, true);
      return 200;
    } catch (error) {
      if (error instanceof ChronikError) return error.status;
      throw error;
    }
  }

  /** Returns the cluster as an address describes it, or undefined if it does not do so in time. */
  async view(server: string, signal: AbortSignal): Promise<ClusterView | undefined> {
    try {
      const { body } = await this.attempt<ClusterView>({ method: "GET", path: "/v1/cluster", server, background: true }, { signal, timeoutMs: checkMs });
      const watch = this.#watches.get(server);
      if (watch) watch.node = body.node_id;
      return body;
    } catch (error) {
      if (error instanceof ChronikError) return undefined;
      throw error;
    }
  }

  /** Aborts all calls with a ClosedError. */
  close(): void {
    this.scopes.close();
    for (const watch of this.#watches.values()) watch.stop();
    this.#connections?.close?.();
    this.#connections = undefined;
  }
}

/** Returns whether the results of a batch or of acknowledgements have a temporary server error. Another node may not have it. */
function hasUnavailableResult(body: unknown): boolean {
  const results = (body as { results?: { error?: Wire["Problem"] }[] } | null | undefined)?.results;
  return Array.isArray(results) && results.some(({ error }) => error?.retryable && error.status >= 503);
}

/** Prints what a change has discarded or widened. Unlike a wrong option, each occurrence matters, unless every new key repeats it. */
function printWarnings({ path, query }: Call, body: unknown, once: Warnings): void {
  const warnings = (body as { warnings?: unknown } | null | undefined)?.warnings;
  if (!Array.isArray(warnings) || warnings.length === 0) return;
  if (query?.["expect_key_offset"] !== undefined) once.warn(warnings.join("; "), path);
  else for (const warning of warnings) console.warn(`chronik: ${String(warning)}`);
}

export function invalidResponse(call: Call, server: string): ChronikError {
  const outcome = call.method === "GET" ? "not_applied" : "unknown";
  return new ChronikError({ code: "invalid_response", detail: `${server} did not respond like a Chronik node; check the address and its path`, outcome });
}
