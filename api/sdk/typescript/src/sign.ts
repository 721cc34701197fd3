import * as known from "./known.js";
import type { CallOptions } from "./options.js";
import { atLeast } from "./time.js";
import type { Transport } from "./transport.js";
import { isObject, type Warnings } from "./warnings.js";
import type { Wire } from "./wire.js";

/** What a signed URL allows. */
export interface SignOptions extends CallOptions {
  /** Default: `read`. */
  operation?: Exclude<Wire["SignedURLSpec"]["operation"], "get_job"> | undefined;
  partition?: number | undefined;
  /** Prefer `topic.key(id).sign()`: if this is undefined, the URL covers every key. */
  key?: string | undefined;
  /** A filter that the holder cannot remove. */
  where?: string | undefined;
  /** For a write, the schema version that encodes the values. */
  schema?: "latest" | number | undefined;
  /** For a write, up to 16 request headers to store in the record, with their names in lower case. */
  keepHeaders?: readonly string[] | undefined;
  /** For a write, the request header that identifies a redelivery, such as `X-GitHub-Delivery`. It is required, and is stored too. */
  idempotencyHeader?: string | undefined;
  /** For a write, the status of every successful response. Some senders retry unless they get 200. */
  successStatus?: 200 | 201 | 202 | 204 | undefined;
  /** Rounded up to seconds. Default: one hour. */
  expiresInMs?: number | undefined;
}

/** Finds the mistakes that would make a URL allow more than was meant. */
function checkScope(warnings: Warnings, options: SignOptions): void {
  for (const [name, type] of [["key", "string"], ["where", "string"], ["partition", "number"]] as const) {
    if (!(name in options)) continue;
    const value = options[name] as { toJSON?(): unknown } | null | undefined;
    if (value !== undefined && value !== null) {
      // An id object that JSON writes as a string is a valid key.
      const sent = typeof value === "bigint" ? "number" : typeof (value.toJSON?.() ?? value);
      if (sent !== type) throw new TypeError(`${name} must be a ${type}, got ${typeof value}`);
    } else if (name === "key") {
      warnings.warn(`topic.sign got key: ${value}, so the URL covers every key; use topic.key(id).sign(), or omit key`);
    } else if (!options.key && !options.where) {
      warnings.warn(`topic.sign got ${name}: ${value}, which does not restrict the URL; pass a value, or omit ${name}`);
    }
  }
}

export async function sign(transport: Transport, topic: string, options: SignOptions, secondArgument: unknown): Promise<Wire["SignedURL"]> {
  if (!isObject(options) || isObject(secondArgument)) throw new TypeError('sign takes one object, as in topic.key(id).sign({ operation: "follow" })');
  transport.warnings.check("topic.sign", options, ["operation", "partition", "key", "where", "schema", "keepHeaders", "idempotencyHeader", "successStatus", "expiresInMs", ...known.call]);
  checkScope(transport.warnings, options);
  const { operation = "read", partition, key, where, schema } = options;
  return signScope(transport, options, {
    topic, operation, partition, key, where,
    schema: schema?.toString(),
    keep_headers: options.keepHeaders as string[] | undefined,
    idempotency_header: options.idempotencyHeader,
    success_status: options.successStatus,
  });
}

/** Returns a signed URL that begins with this client's address. */
export async function signScope(transport: Transport, options: CallOptions & Pick<SignOptions, "expiresInMs">, scope: Wire["SignedURLSpec"]): Promise<Wire["SignedURL"]> {
  const { expiresInMs } = options;
  const json = { ...scope, expires_in_seconds: expiresInMs === undefined ? undefined : Math.ceil(atLeast(1, expiresInMs, "expiresInMs") / 1000) };
  const { body, server } = await transport.send<Wire["SignedURL"]>({ method: "POST", path: "/v1/signed-urls", json }, options);
  return { ...body, url: server + body.path };
}
