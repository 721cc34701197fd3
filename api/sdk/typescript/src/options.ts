import { toBase64, utf8 } from "./bytes.js";
import { environment, type Fetch, readText } from "./runtime.js";

/** Receives the errors that the client handles itself, such as a failed attempt of a stream. */
export type ErrorListener = (error: unknown) => void;

/** Options of every call. They override those of the client. */
export interface CallOptions {
  /** Cancels the call, which then rejects with the signal's reason. A canceled write may still be stored. */
  signal?: AbortSignal | undefined;
  /**
   * The time limit of one attempt, in addition to the wait of a long poll. For a stream, it is the longest silence, and
   * should exceed the heartbeat interval of 15 seconds. Default: 30,000.
   */
  timeoutMs?: number | undefined;
  /** How long a call starts new attempts. 0 turns retries off. Default: 60,000. */
  retryForMs?: number | undefined;
  /** The W3C trace context, or a function that returns the current one. Written records keep it. Default: that of OpenTelemetry. */
  traceparent?: string | (() => string | undefined) | undefined;
}

/** Options of a {@link Client}. */
export interface ClientOptions extends Omit<CallOptions, "signal"> {
  /** An API token or a JWT. A function is called for each request. */
  token?: string | (() => string | Promise<string>) | undefined;
  user?: string | undefined;
  password?: string | undefined;
  /** A private CA's certificate, as PEM text or a path. Not available in browsers and edge runtimes. */
  ca?: string | undefined;
  /** HTTP headers for every request. */
  headers?: Readonly<Record<string, string>> | undefined;
  /** Replaces the global `fetch`. It must honor `signal`. */
  fetch?: Fetch | undefined;
  /** The default for streams, consumers, workers and producers. Default: `console.warn`. */
  onError?: ErrorListener | undefined;
  /** Whether writes and handlers are traced if the application has set up OpenTelemetry. Default: true. */
  tracing?: boolean | undefined;
}

/** Returns the value of the `Authorization` header. */
export type Authorize = () => Promise<string>;

/** Returns the credentials of the options. If there are none and `useEnvironment` is set, the CLI's variables apply. */
export function credentials({ token, user, password }: ClientOptions, useEnvironment: boolean): Authorize | undefined {
  let secret: string | (() => Promise<string>) | undefined = password;
  if (useEnvironment && token === undefined) {
    if (user === undefined && password === undefined) token = secretVariable("CHRONIK_TOKEN");
    if (token === undefined) user ??= environment("CHRONIK_USER");
    if (user !== undefined) secret ??= secretVariable("CHRONIK_PASSWORD");
  }
  if (token !== undefined) {
    if (user !== undefined || secret !== undefined) throw new TypeError("pass either token, or user and password");
    if (typeof token === "function") return async () => bearer(await token());
    const header = bearer(token);
    return () => Promise.resolve(header);
  }
  if (user === undefined && secret === undefined) return undefined;
  if (user === undefined || secret === undefined) throw new TypeError("pass user and password together");
  return async () => `Basic ${toBase64(utf8(`${user}:${typeof secret === "function" ? await secret() : secret}`))}`;
}

/** A file is read for each request, so that it can be replaced while the program runs. */
function secretVariable(name: string): string | (() => Promise<string>) | undefined {
  const path = environment(`${name}_FILE`);
  return environment(name) ?? (path && (async () => (await readText(path)).replace(/[\r\n]+$/, "")));
}

function bearer(token: string): string {
  return `Bearer ${headerValue(token, "token")}`;
}

/** Checks a header's value. The error of `fetch` would quote a secret, and would look like a network error. */
export function headerValue(value: string, what: string): string {
  if (typeof value !== "string" || !/^[\t -~]+$/.test(value.trim())) throw new TypeError(`${what} must be a non-empty string of printable ASCII characters`);
  return value.trim();
}

/** Checks headers, and puts their names in lower case, so that later ones replace earlier ones. */
export function httpHeaders(headers: Readonly<Record<string, string | undefined>> = {}): Record<string, string> {
  const checked: Record<string, string> = {};
  for (const [name, value] of Object.entries(headers)) {
    if (!/^[\w!#$%&'*+.^`|~-]+$/.test(name)) throw new TypeError("the name of an HTTP header must be a token, such as X-Request-Id");
    if (value !== undefined) checked[name.toLowerCase()] = headerValue(value, `the header ${name}`);
  }
  return checked;
}
