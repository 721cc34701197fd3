import { type Binary, isBinary, toBase64, toBytes, utf8, uuid } from "./bytes.js";
import { ChronikError, problemError, withOutcome } from "./errors.js";
import { delayFields, encodeMessage, encodeValue, formatTimestamp, headerPairs, type MessageOptions } from "./message.js";
import type { CallOptions } from "./options.js";
import type { WriteResult } from "./record.js";
import { atLeast } from "./time.js";
import { type Call, invalidResponse, Retries, type RetryOptions, type Transport } from "./transport.js";
import { type Query, topicPath } from "./url.js";
import type { Wire } from "./wire.js";

/** Makes the server encode JSON with registered schemas. */
export interface SchemaOptions {
  /** The version of the topic's subject for values. */
  schema?: "latest" | number | undefined;
  /** The version of the topic's subject for keys, which must then be JSON text. */
  keySchema?: "latest" | number | undefined;
}

/** Options of a write of one or more records. */
export interface BatchOptions extends SchemaOptions, CallOptions {
  /** When the write is acknowledged. Default: `all`, after every in-sync replica has synced it. */
  acks?: "all" | "leader" | "none" | undefined;
  /** Identifies the write, so that it is stored once. Default: a random key for all attempts of this call. */
  idempotencyKey?: string | undefined;
  /** The partition of the records that name none. */
  partition?: number | undefined;
  /** Writes only if the first record gets this offset. Requires `partition`. */
  expectOffset?: number | undefined;
  /**
   * Writes only if the key's last record has this offset, or with -1, if it has none. Otherwise the call throws a
   * `PreconditionFailedError`. A batch is then atomic: its records must have one key, and fit into the topic's
   * `max.message.bytes` together. An explicit `undefined` is an error.
   */
  expectKeyOffset?: number;
  /** The keys expire this much later: their values in a compacted topic, and otherwise their whole histories. */
  ttlMs?: number | undefined;
  /**
   * Ends the key's stream with the last record. Followers end, and later writes throw a `StreamClosedError`. A batch is
   * then atomic, as with `expectKeyOffset`.
   */
  close?: boolean | undefined;
}

/** Options of a write of one record. */
export interface WriteOptions extends MessageOptions, BatchOptions {
  /** Stored in the header `content-type`. Default: `application/json` for JSON, `text/plain` for a string, and none for bytes. */
  contentType?: string | undefined;
}

export function writeResult(topic: string, { partition = -1, offset = -1, timestamp = -1, duplicate = false }: Wire["BatchResultItem"]): WriteResult {
  return { topic, partition, offset, timestamp, duplicate };
}

function batchQuery(options: BatchOptions): Query {
  const { acks, partition, expectOffset, expectKeyOffset, ttlMs, schema, keySchema } = options;
  if (Object.hasOwn(options, "expectKeyOffset") && !(Number.isSafeInteger(expectKeyOffset) && Number(expectKeyOffset) >= -1)) {
    const given = typeof expectKeyOffset === "string" ? "a string" : expectKeyOffset;
    throw new TypeError(`expectKeyOffset must be the offset of the key's last record, or -1 if it has none, got ${given}`);
  }
  const ttl = ttlMs === undefined ? undefined : `${Math.ceil(atLeast(1, ttlMs, "ttlMs"))}ms`;
  return { acks, partition, expect_offset: expectOffset, expect_key_offset: expectKeyOffset, ttl, close: options.close || undefined, schema, key_schema: keySchema };
}

function colons(data: string | Binary, what: string): string {
  return `:${toBase64(toBytes(data, what))}:`;
}

/** Returns the request that has a value as its body, for `…/records` and `…/keys/KEY`. The value is not null. */
export function recordCall(method: string, path: string, value: unknown, options: WriteOptions): Call {
  const { key, timestamp, contentType = typeof value === "string" ? "text/plain; charset=utf-8" : isBinary(value) ? undefined : "application/json" } = options;
  // Parameters instead of Log-Header, because fetch joins repeated header lines.
  const header = headerPairs(options.headers).map(([name, data]) =>
    colons(name, "a header's name") + (data === null ? "" : `=${colons(data, `the header ${name}`)}`));
  return {
    method,
    path,
    query: { ...batchQuery(options), ...delayFields(options), timestamp: timestamp === undefined ? undefined : formatTimestamp(timestamp), header },
    headers: {
      "content-type": contentType,
      "idempotency-key": options.idempotencyKey ?? uuid(),
      "log-key": key === undefined || key === null ? undefined : colons(key, "the key"),
    },
    // A copy, so that a retry sends the same bytes even if the caller reuses its buffer.
    body: toBytes(encodeValue(value) ?? "", "the value"),
  };
}

// nginx limits the request line and each header to 8 KiB, and percent-encoding can triple the size.
const maxMetadataBytes = 2048;

export async function writeRecord(transport: Transport, topic: string, value: unknown, options: WriteOptions): Promise<WriteResult> {
  const headers = headerPairs(options.headers);
  const call = recordCall("POST", `${topicPath(topic)}/records`, value, { ...options, headers });
  if (value !== null && JSON.stringify([call.query, call.headers]).length <= maxMetadataBytes) {
    const asOf = transport.asOf(options.expectOffset, options.expectKeyOffset);
    return writeResult(topic, await transport.json<Wire["Produced"]>({ ...call, headers: { ...call.headers, ...asOf } }, options));
  }
  // Only a batch can hold a tombstone, or a large key or headers.
  const type = call.headers?.["content-type"];
  if (type && value !== null && options.schema === undefined && !headers.some(([name]) => name.toLowerCase() === "content-type")) {
    headers.push(["content-type", type]);
  }
  const [result] = await writeLines(transport, topic, [encodeMessage(value, { ...options, headers })], options);
  if (result instanceof ChronikError) throw result;
  return result as WriteResult;
}

/**
 * Writes encoded records, and returns the result or the error of each. It throws if no response had results.
 *
 * Each retry sends the whole body again: the server identifies a record by the key and its position, and stores only
 * those that are missing.
 */
export async function writeLines(
  transport: Transport, topic: string, lines: readonly string[], options: BatchOptions & RetryOptions,
): Promise<(WriteResult | ChronikError)[]> {
  const call = {
    method: "POST",
    path: `${topicPath(topic)}/batches`,
    query: batchQuery(options),
    // Compressing the results would cost more time than sending them.
    headers: {
      "accept-encoding": "identity", "content-type": "application/json", "idempotency-key": options.idempotencyKey ?? uuid(),
      ...transport.asOf(options.expectOffset, options.expectKeyOffset),
    },
    body: utf8(`{"records":[${lines.join(",")}]}`),
  };
  let results: (WriteResult | ChronikError)[] | undefined;
  // The records that an attempt may have stored, besides all of them after a request without a response.
  const uncertain = new Set<number>();
  let allUncertain = false;
  const finish = (known: (WriteResult | ChronikError)[]): typeof known =>
    known.map((result, i) => (result instanceof ChronikError && (allUncertain || uncertain.has(i)) ? withOutcome(result, "unknown") : result));

  for (const retries = new Retries(transport, options); ; ) {
    let failure: unknown;
    try {
      const { body, server } = await transport.attempt<Wire["BatchResult"]>(call, options);
      if (body.results?.length !== lines.length) throw invalidResponse(call, server);
      const earlier = results;
      results = body.results.map((item, i) => {
        const stored = earlier?.[i];
        if (stored && !(stored instanceof ChronikError)) return stored;
        if (!item.error) return writeResult(topic, item);
        const error = problemError(item.error);
        if (error.outcome === "unknown") uncertain.add(i);
        if (error.retryable) failure ??= error;
        return error;
      });
      if (!failure) return finish(results);
    } catch (error) {
      failure = error;
      allUncertain ||= error instanceof ChronikError && error.outcome === "unknown";
    }
    try {
      await retries.after(failure);
    } catch (error) {
      if (results && !options.signal?.aborted) return finish(results);
      throw error;
    }
  }
}
