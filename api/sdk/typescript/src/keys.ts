import type { Binary } from "./bytes.js";
import { ChronikError, hasCode } from "./errors.js";
import type { RecordIterator } from "./iterator.js";
import * as known from "./known.js";
import type { CallOptions } from "./options.js";
import { type DecodeOptions, iterate, type ReadOptions, readPages, valueForm } from "./read.js";
import { ChronikRecord, type WriteResult } from "./record.js";
import { traceSend } from "./tracing.js";
import type { Transport } from "./transport.js";
import { segment } from "./url.js";
import type { Wire } from "./wire.js";
import { recordCall, type SchemaOptions, type WriteOptions, writeResult } from "./write.js";

/** Options of {@link Keys.get}. */
export interface GetOptions extends DecodeOptions, Pick<SchemaOptions, "keySchema"> {}

/** Options of {@link Keys.delete}. */
export interface DeleteKeyOptions extends CallOptions, Pick<SchemaOptions, "keySchema"> {
  /** Changes the key only if its last write has this offset. Otherwise the call throws `key_precondition`. */
  ifOffset?: number | undefined;
}

/** Options of {@link Keys.put}. */
export interface PutOptions extends DeleteKeyOptions, Omit<WriteOptions, "key" | "partition" | "timestamp" | "expectOffset" | "expectKeyOffset" | "close"> {
  /** Writes only if the key has no value. */
  ifAbsent?: boolean | undefined;
}

/** Options of {@link Keys.update}. */
export interface UpdateOptions extends GetOptions, Omit<PutOptions, "ifOffset" | "ifAbsent" | "idempotencyKey" | "acks"> {}

/** Options of {@link Keys.list}. */
export interface ListKeysOptions extends DecodeOptions, Pick<ReadOptions, "where" | "limit" | "cursor" | "pageSize"> {
  prefix?: string | undefined;
}

function etag(offset: number | undefined): string | undefined {
  return offset === undefined ? undefined : `"${offset}"`;
}

/** A compacted topic as a key-value store. A key cannot be empty, `.` or `..`. */
export class Keys {
  readonly #transport: Transport;
  readonly #topic: string;
  readonly #path: string;

  /** @internal */
  constructor(transport: Transport, topic: string, topicPath: string) {
    this.#transport = transport;
    this.#topic = topic;
    this.#path = `${topicPath}/keys`;
  }

  /** Returns the key's latest record, or null if it has no value. A missing topic is an error. */
  async get(key: string | Binary, options: GetOptions = {}): Promise<ChronikRecord | null> {
    this.#transport.warnings.check("keys.get", options, ["keySchema", ...known.decode]);
    return this.#get(key, options);
  }

  /** Sets the key's value. A missing topic is created as a compacted one. */
  async put(key: string | Binary, value: unknown, options: PutOptions = {}): Promise<WriteResult> {
    this.#transport.warnings.check("keys.put", options, ["ifOffset", "ifAbsent", "idempotencyKey", "acks", ...known.keyValue]);
    return this.#put(key, value, options);
  }

  /**
   * Deletes the key. It is no error if the key has no value, unless `ifOffset` is set.
   *
   * Without `ifOffset`, a delete whose response is lost is not repeated, because it could remove a later value. If the
   * key then has a value, the call fails with the outcome `unknown`.
   */
  async delete(key: string | Binary, options: DeleteKeyOptions = {}): Promise<void> {
    this.#transport.warnings.check("keys.delete", options, ["ifOffset", "keySchema", ...known.call]);
    return this.#delete(key, options);
  }

  /** Returns the latest record of each key. Pass the iterator's last `cursor` to `follow` for all later changes. */
  list(options: ListKeysOptions = {}): RecordIterator {
    this.#transport.warnings.check("keys.list", options, ["prefix", "where", "limit", "cursor", "pageSize", ...known.decode]);
    const source = { topic: this.#topic, path: this.#path, query: { prefix: options.prefix, where: options.where, value: valueForm(options) } };
    return iterate(this.#transport, options, (signal) => readPages(this.#transport, source, { ...options, signal }));
  }

  /**
   * Replaces the key's value with the result of `change`, which is called again whenever another writer was faster, for
   * up to `retryForMs`. Exactly one result is applied, even if a response is lost.
   *
   * If `change` returns null, the key is deleted and the result is null. A delete has no idempotency key, so it can
   * fail with the outcome `unknown` if its response is lost.
   */
  async update(key: string | Binary, change: (current: ChronikRecord | null) => unknown, options: UpdateOptions = {}): Promise<WriteResult | null> {
    this.#transport.warnings.check("keys.update", options, ["decode", ...known.keyValue]);
    const deadline = performance.now() + (options.retryForMs ?? this.#transport.retryForMs);
    for (let conflicts = 0; ; conflicts++) {
      const current = await this.#get(key, options).catch((error: unknown) => {
        if (hasCode(error, "unknown_topic")) return null; // the put creates it
        throw error;
      });
      const asOf = this.#transport.asOf(current?.offset);
      const value = await change(current);
      try {
        if (value !== null) return await this.#put(key, value, { ...options, ifOffset: current?.offset, ifAbsent: !current }, asOf);
        if (current) await this.#delete(key, { ...options, ifOffset: current.offset }, asOf);
        return null;
      } catch (error) {
        if (!(error instanceof ChronikError) || error.code !== "key_precondition") throw error;
        // The server looks for a put's idempotency key before it checks the condition, so no attempt was applied.
        if ((value === null && error.outcome === "unknown") || performance.now() >= deadline) throw error;
      }
      await this.#transport.scopes.sleep(Math.random() * Math.min(2 ** conflicts, 100), options.signal);
    }
  }

  async #get(key: string | Binary, options: GetOptions): Promise<ChronikRecord | null> {
    const query = { format: "json", value: valueForm(options), key_schema: options.keySchema };
    try {
      return new ChronikRecord(this.#topic, await this.#transport.json({ method: "GET", path: this.#pathOf(key), query }, options));
    } catch (error) {
      if (hasCode(error, "unknown_key")) return null;
      throw error;
    }
  }

  async #put(key: string | Binary, value: unknown, options: PutOptions, asOf = this.#transport.asOf(options.ifOffset)): Promise<WriteResult> {
    if (value === null) throw new TypeError("the value is null; use keys.delete to write a tombstone");
    const call = recordCall("PUT", this.#pathOf(key), value, options);
    const headers = { ...call.headers, ...asOf, "if-match": etag(options.ifOffset), "if-none-match": options.ifAbsent ? "*" : undefined };
    return traceSend(this.#transport, this.#topic, options, async (traced) =>
      writeResult(this.#topic, await this.#transport.json<Wire["Produced"]>({ ...call, headers }, traced)));
  }

  async #delete(key: string | Binary, options: DeleteKeyOptions, asOf = this.#transport.asOf(options.ifOffset)): Promise<void> {
    const { ifOffset, keySchema } = options;
    const call = { method: "DELETE", path: this.#pathOf(key), query: { key_schema: keySchema }, headers: { ...asOf, "if-match": etag(ifOffset) } };
    await traceSend(this.#transport, this.#topic, options, async (traced) => {
      try {
        await this.#transport.send({ ...call, idempotent: ifOffset !== undefined }, traced);
      } catch (error) {
        if (hasCode(error, "unknown_key")) return;
        // After a lost response, the condition may have failed because of the first attempt.
        const undecided = error instanceof ChronikError && error.outcome === "unknown" && (ifOffset === undefined ? error.retryable : error.status === 412);
        if (undecided && (await this.#get(key, traced).catch(() => options.signal?.throwIfAborted())) === null) return;
        throw error;
      }
    });
  }

  #pathOf(key: string | Binary): string {
    return `${this.#path}/${segment(key, "the key")}`;
  }
}
