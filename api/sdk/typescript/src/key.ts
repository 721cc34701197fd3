import { type Binary, type Bytes, isBinary, strictText, toBytes, uuid, wellFormed } from "./bytes.js";
import { hasCode } from "./errors.js";
import type { RecordIterator } from "./iterator.js";
import type { DeleteKeyOptions, GetOptions, Keys, PutOptions } from "./keys.js";
import * as known from "./known.js";
import { Lease, type LeaseOptions } from "./lease.js";
import type { Message } from "./message.js";
import type { CallOptions } from "./options.js";
import type { FollowOptions, ReadOptions } from "./read.js";
import type { ChronikRecord, WriteResult } from "./record.js";
import type { SignOptions } from "./sign.js";
import type { Transport } from "./transport.js";
import { topicPath } from "./url.js";
import { isObject, requireKnown } from "./warnings.js";
import type { Wire } from "./wire.js";
import type { BatchOptions, SchemaOptions, WriteOptions } from "./write.js";

/** Options of {@link Key.erase}. */
export interface EraseOptions extends CallOptions, Pick<SchemaOptions, "keySchema"> {
  /** Removes the records from the files immediately, which rewrites segments. */
  purge?: boolean | undefined;
  /** Random by default. Pass your own, so that repeating the call spares the records written in between. */
  idempotencyKey?: string | undefined;
}

interface KeyedTopic {
  name: string;
  keys: Keys;
  write(value: unknown, options: WriteOptions): Promise<WriteResult>;
  writeBatch(messages: Iterable<Message>, options: BatchOptions): Promise<WriteResult[]>;
  read(options: ReadOptions): RecordIterator;
  follow(options: FollowOptions): RecordIterator;
  sign(options: SignOptions): Promise<Wire["SignedURL"]>;
}

function withoutKey<T extends object>(options: T): T {
  if (!isObject(options)) throw new TypeError("the options must be an object");
  if ("key" in options) throw new TypeError("topic.key sets the key; omit the option key");
  return options;
}

function* withKey(messages: Iterable<Omit<Message, "key">>, key: string | Bytes): Generator<Message> {
  for (const message of messages) {
    if (!isObject(message)) throw new TypeError("a message must be an object, such as { value }");
    yield { ...withoutKey(message), key };
  }
}

/** The records of one key. Its methods are those of the topic and of `topic.keys`, and cannot reach another key. */
export class Key {
  readonly #topic: KeyedTopic;
  readonly #key: string | Bytes;
  readonly #transport: Transport;

  /** @internal */
  constructor(topic: KeyedTopic, key: string | Binary, transport: Transport) {
    if (typeof key !== "string" && !isBinary(key)) throw new TypeError(`the key must be a string or a Uint8Array, got ${key === null ? "null" : typeof key}`);
    this.#topic = topic;
    this.#transport = transport;
    this.#key = typeof key === "string" ? wellFormed(key, "the key") : toBytes(key, "the key");
    if (this.#key.length === 0) throw new TypeError("the key must not be empty");
  }

  /** Appends a record with this key. */
  async write(value: unknown, options: Omit<WriteOptions, "key"> = {}): Promise<WriteResult> {
    return this.#topic.write(value, { ...withoutKey(options), key: this.#key });
  }

  /** Appends records with this key, atomically if you pass `expectKeyOffset`. */
  async writeBatch(messages: Iterable<Omit<Message, "key">>, options: BatchOptions = {}): Promise<WriteResult[]> {
    return this.#topic.writeBatch(withKey(messages, this.#key), withoutKey(options));
  }

  /**
   * Returns the offset of the key's last record, or -1, for `expectKeyOffset`. If the write depends on records that you
   * have read, use the offset of the last of those instead.
   */
  async lastOffset(options: CallOptions = {}): Promise<number> {
    try {
      for await (const record of this.read({ ...options, order: "newest", limit: 1 })) return record.offset;
    } catch (error) {
      if (!hasCode(error, "unknown_topic")) throw error;
    }
    return -1;
  }

  /** Returns the key's records up to the end of the topic. */
  read(options: Omit<ReadOptions, "key"> = {}): RecordIterator {
    return this.#topic.read({ ...withoutKey(options), key: this.#key });
  }

  /** Returns the key's records as they are written, until its stream is closed. With `start: "earliest"`, it begins with the earlier ones. */
  follow(options: Omit<FollowOptions, "key"> = {}): RecordIterator {
    return this.#topic.follow({ ...withoutKey(options), key: this.#key });
  }

  /** Returns an expiring URL that allows one operation on only this key, which must be UTF-8. */
  async sign(options: Omit<SignOptions, "key"> = {}): Promise<Wire["SignedURL"]> {
    return this.#topic.sign({ ...withoutKey(options), key: typeof this.#key === "string" ? this.#key : strictText(this.#key, "key") });
  }

  /** See {@link Keys.get}. */
  async get(options: GetOptions = {}): Promise<ChronikRecord | null> {
    return this.#topic.keys.get(this.#key, withoutKey(options));
  }

  /** See {@link Keys.put}. */
  async put(value: unknown, options: PutOptions = {}): Promise<WriteResult> {
    return this.#topic.keys.put(this.#key, value, withoutKey(options));
  }

  /** See {@link Keys.delete}. */
  async delete(options: DeleteKeyOptions = {}): Promise<void> {
    return this.#topic.keys.delete(this.#key, withoutKey(options));
  }

  /** Acquires the key as a lease, in a compacted topic. It throws a `PreconditionFailedError` if another client holds it. */
  async lease(value: unknown, options: LeaseOptions): Promise<Lease> {
    requireKnown("key.lease", options, ["ttlMs", ...known.signal]);
    return Lease.acquire(this.#transport, this, value, options);
  }

  /** Removes all records of the key, which can then start again. They leave the files later: see `topic.waitForErasure`. */
  async erase(options: EraseOptions = {}): Promise<Wire["Erasure"]> {
    requireKnown("key.erase", options, ["purge", "idempotencyKey", "keySchema", ...known.call]);
    const query = { key: this.#key, purge: options.purge, key_schema: options.keySchema };
    const headers = { "idempotency-key": options.idempotencyKey ?? uuid() };
    return this.#transport.json({ method: "DELETE", path: `${topicPath(this.#topic.name)}/records`, query, headers }, options);
  }
}
