// Follows a topic without credentials, through one signed URL after another.
import { ChronikError, hasCode, NotFoundError, wrapped } from "./errors.js";
import type { Page, RecordIterator } from "./iterator.js";
import type { ClientOptions } from "./options.js";
import { type FollowOptions, iterate, recordSource, type Source, Stream } from "./read.js";
import { Transport } from "./transport.js";
import type { Query } from "./url.js";
import { requireKnown } from "./warnings.js";

type Signed = string | URL | { url: string };

/** Returns a new signed URL for `read` or `follow`, or the result of `sign`. The signal is aborted when nobody waits for it. */
export type SignedURLSource = (signal: AbortSignal) => Signed | Promise<Signed>;

const names = ["start", "until", "tail", "cursor", "limit", "clamp", "requireComplete", "decode", "onError", "signal", "timeoutMs", "fetch"] as const;

/** Options of {@link followSigned}. The URL decides the topic, the partition and the filters. */
export type FollowSignedOptions = Pick<FollowOptions & ClientOptions, (typeof names)[number]>;

// A new URL can expire before its use, as when a laptop sleeps. Several in a row mean that the callback does not renew it.
const maxExpiredURLs = 3;

/**
 * Like `topic.follow`, for a page that has no credentials. It calls `getURL` for each connection, so it continues
 * without a gap or a duplicate when a URL expires. It also waits for a topic that does not exist yet.
 *
 * If `getURL` throws, the error goes to `onError` and it is called again. To stop, as after a logout, abort `signal`.
 */
export function followSigned(getURL: SignedURLSource, options: FollowSignedOptions = {}): RecordIterator {
  if (typeof getURL !== "function") throw new TypeError("followSigned takes a function that returns a new signed URL");
  requireKnown("followSigned", options, names);
  // Each URL names its own server, so this address is never used.
  const transport = new Transport("signed.invalid", { fetch: options.fetch, timeoutMs: options.timeoutMs });
  const { query } = recordSource("", "", options, "latest");
  return iterate(transport, options, (signal) => signedPages(transport, getURL, query, { ...options, signal }));
}

async function* signedPages(transport: Transport, getURL: SignedURLSource, query: Query, options: FollowOptions): AsyncGenerator<Page, void, undefined> {
  const stream = new Stream(transport, options);
  for (let complete = false, expiredURLs = 0; !complete; ) {
    try {
      complete = yield* stream.connect(signedSource(await ask(transport, getURL, options.signal), query));
    } catch (error) {
      if (error instanceof ChronikError && error.code === "credentials_expired") {
        // The error is retryable only if the node had accepted the URL.
        expiredURLs = error.retryable ? 0 : expiredURLs + 1;
        if (expiredURLs >= maxExpiredURLs) throw error;
      } else if (hasCode(error, "unknown_topic") && stream.cursor === undefined) {
        // Every record of the topic will be newer than this read.
        if (query["from"] === "latest" || query["tail"] !== undefined) query = { ...query, from: "earliest", tail: undefined };
        await stream.retries.after(new NotFoundError({ ...(error as ChronikError), retryable: true }));
      } else {
        await stream.retries.after(error);
      }
    }
  }
}

async function ask(transport: Transport, getURL: SignedURLSource, signal: AbortSignal | undefined): Promise<Signed> {
  const scope = transport.scopes.open(signal);
  scope.abortAfter(transport.timeoutMs, () => new Error(`the callback did not return within ${transport.timeoutMs} ms`));
  try {
    return await scope.race(getURL(scope.signal));
  } catch (cause) {
    // The outage that has ended the stream often affects the backend too.
    throw new ChronikError({ ...wrapped("callback_failed", "there is no new signed URL", cause, "not_applied"), cause, retryable: true });
  } finally {
    scope.end();
  }
}

function signedSource(signed: Signed, query: Query): Source {
  const text = typeof signed === "string" || signed instanceof URL ? String(signed) : signed?.url;
  const topic = /\/v1\/topics\/([^/?]+)(?:\/partitions\/\d+)?\/records\?/.exec(text)?.[1];
  // The message omits the URL, which is a credential.
  if (!topic) throw new TypeError("the callback must return a signed URL for read or follow, or an object that has it as url");
  const url = new URL(text, (globalThis as { document?: Document }).document?.baseURI);
  // The holder chooses these, and a URL for follow has the format for EventSource.
  for (const name of ["format", "value"]) url.searchParams.delete(name);
  return { topic, server: url.origin, path: url.pathname + url.search, query };
}
