import type { Binary } from "./bytes.js";
import { BatchError, ChronikError } from "./errors.js";
import type { Page, RecordIterator } from "./iterator.js";
import { Key } from "./key.js";
import { Keys } from "./keys.js";
import * as known from "./known.js";
import { encodeMessage, type Message } from "./message.js";
import type { CallOptions } from "./options.js";
import { Producer, type ProducerOptions } from "./producer.js";
import {
  type DecodeOptions, type FollowOptions, followPages, iterate, type RangeOptions, type ReadOptions, readPages, recordSource, valueForm,
} from "./read.js";
import { ChronikRecord, type WriteResult } from "./record.js";
import { sign, type SignOptions } from "./sign.js";
import { traceSend } from "./tracing.js";
import type { Transport } from "./transport.js";
import { segment, topicPath } from "./url.js";
import { requireKnown } from "./warnings.js";
import type { Wire } from "./wire.js";
import { type BatchOptions, writeLines, type WriteOptions, writeRecord } from "./write.js";

type ConfigValue = string | number | bigint | boolean;

/** The settings of a new topic. The cluster has a default for each. */
export interface TopicOptions extends CallOptions {
  partitions?: number | undefined;
  replicationFactor?: number | undefined;
  /** Topic configs, such as `{ "cleanup.policy": "compact" }`. */
  configs?: Readonly<Record<string, ConfigValue>> | undefined;
}

function configStrings(configs: Readonly<Record<string, ConfigValue | null>>): Record<string, string | null> {
  return Object.fromEntries(Object.entries(configs).map(([name, value]) => [name, value === null ? null : String(value)]));
}

function settings({ partitions, replicationFactor, configs }: TopicOptions): object {
  return { partitions, replication_factor: replicationFactor, configs: configs && configStrings(configs) };
}

/** A topic, which need not exist yet. By default, the first write creates it. */
export class Topic {
  readonly name: string;
  /** The topic as a key-value store. */
  readonly keys: Keys;
  readonly #transport: Transport;
  readonly #producers: Set<Producer>;
  readonly #path: string;

  /** @internal */
  constructor(transport: Transport, producers: Set<Producer>, name: string) {
    this.name = name;
    this.#transport = transport;
    this.#producers = producers;
    this.#path = topicPath(name);
    this.keys = new Keys(transport, name, this.#path);
  }

  /** Returns the records of one key. It throws a `TypeError` if the key is missing or empty. */
  key(key: string | Binary): Key {
    return new Key(this, key, this.#transport);
  }

  /** Creates the topic, or throws `topic_exists`. If that has the outcome `unknown`, this call may have created it. */
  async create(options: TopicOptions = {}): Promise<Wire["Topic"]> {
    this.#transport.warnings.check("topic.create", options, known.topic);
    return this.#transport.json({ method: "POST", path: "/v1/topics", json: { name: this.name, ...settings(options) } }, options);
  }

  /** Creates the topic if it is missing. Throws `topic_exists` if it exists with other settings. */
  async ensure(options: TopicOptions = {}): Promise<Wire["Topic"]> {
    this.#transport.warnings.check("topic.ensure", options, known.topic);
    return this.#transport.json({ method: "PUT", path: this.#path, json: settings(options) }, options);
  }

  describe(options?: CallOptions): Promise<Wire["Topic"]> {
    this.#transport.warnings.check("topic.describe", options, known.call);
    return this.#transport.json({ method: "GET", path: this.#path }, options);
  }

  /** Changes the named configs. Null resets one to its default. */
  async alter(configs: Readonly<Record<string, ConfigValue | null>>, options?: CallOptions): Promise<Wire["Topic"]> {
    this.#transport.warnings.check("topic.alter", options, known.call);
    return this.#transport.json({ method: "PATCH", path: this.#path, json: { configs: configStrings(configs) } }, options);
  }

  /** Raises the number of partitions to `count`. A compacted topic requires `force`, because its keys move. */
  addPartitions(count: number, options: CallOptions & { force?: boolean | undefined } = {}): Promise<Wire["Topic"]> {
    this.#transport.warnings.check("topic.addPartitions", options, ["force", ...known.call]);
    return this.#transport.json({ method: "POST", path: `${this.#path}/partitions`, json: { count, force: options.force } }, options);
  }

  /** Returns the leader, replicas and offsets of each partition. */
  async partitions(options?: CallOptions): Promise<Wire["Partition"][]> {
    this.#transport.warnings.check("topic.partitions", options, known.call);
    return (await this.#transport.json<Wire["PartitionList"]>({ method: "GET", path: `${this.#path}/partitions` }, options)).partitions;
  }

  /** Deletes a partition's records before an offset. */
  async trim(partition: number, before: number, options?: CallOptions): Promise<void> {
    this.#transport.warnings.check("topic.trim", options, known.call);
    await this.#transport.send({ method: "DELETE", path: this.#recordsOf(partition), query: { before } }, options);
  }

  /** Returns the progress of `key.erase`. */
  async erasure(id: string, options: CallOptions = {}): Promise<Wire["Erasure"]> {
    requireKnown("topic.erasure", options, known.call);
    return this.#transport.json({ method: "GET", path: `${this.#path}/erasures/${segment(id, "the erasure's id")}` }, options);
  }

  /** Resolves when the erased records have left all files. Without `purge`, or with restore points, that can take days, so pass a `signal`. */
  async waitForErasure(id: string, options: CallOptions = {}): Promise<Wire["Erasure"]> {
    for (let pauseMs = 100; ; pauseMs = Math.min(2 * pauseMs, 10_000)) {
      const erasure = await this.erasure(id, options);
      if (erasure.state === "done") return erasure;
      await this.#transport.scopes.sleep(pauseMs, options.signal);
    }
  }

  /** Deletes the topic and all its records. */
  delete(options?: CallOptions): Promise<void> {
    this.#transport.warnings.check("topic.delete", options, known.call);
    return this.#transport.delete(this.#path, options);
  }

  /**
   * Writes one record. It is stored once, however often the client retries.
   *
   * @param value Bytes are stored as they are, a string as UTF-8, null as a tombstone, and anything else as JSON.
   */
  async write(value: unknown, options: WriteOptions = {}): Promise<WriteResult> {
    this.#transport.warnings.check("topic.write", options, known.write);
    return traceSend(this.#transport, this.name, options, (traced) => writeRecord(this.#transport, this.name, value, traced));
  }

  /** Writes records in one request, which is atomic only with `expectKeyOffset` or `close`. Throws a {@link BatchError} if only some are stored. */
  async writeBatch(messages: Iterable<Message>, options: BatchOptions = {}): Promise<WriteResult[]> {
    this.#transport.warnings.check("topic.writeBatch", options, known.batch);
    const lines = Array.from(messages, (message) => {
      this.#transport.warnings.check("a message", message, known.message);
      if ((message.topic ?? this.name) !== this.name) throw new TypeError(`a message is for the topic ${message.topic}; omit topic, or use a transaction`);
      return encodeMessage(message.value, message);
    });
    if (lines.length === 0 && "expectKeyOffset" in options) throw new TypeError("expectKeyOffset requires at least one message");
    if (lines.length === 0 && options.close) throw new TypeError("close requires at least one message");
    if (lines.length === 0) return [];
    return traceSend(this.#transport, this.name, options, async (traced) => {
      const results = await writeLines(this.#transport, this.name, lines, traced);
      if (results.some((result) => result instanceof ChronikError)) throw new BatchError(results);
      return results as WriteResult[];
    });
  }

  /** Returns a producer that writes in batches. Close it, or the client, when you are done. */
  producer(options: ProducerOptions = {}): Producer {
    this.#transport.warnings.check("topic.producer", options, known.producer);
    this.#transport.scopes.open().end(); // throws if the client is closed
    const producer = new Producer(this.#transport, this.name, options, () => this.#producers.delete(producer));
    this.#producers.add(producer);
    return producer;
  }

  /** Returns the records up to the end of the topic. */
  read(options: ReadOptions = {}): RecordIterator {
    this.#transport.warnings.check("topic.read", options, known.read);
    return this.#read(options);
  }

  /** Like {@link read}, but returns whole pages. */
  pages(options: ReadOptions = {}): AsyncGenerator<Page, void, undefined> {
    this.#transport.warnings.check("topic.pages", options, known.read);
    return readPages(this.#transport, recordSource(this.name, this.#path, options), options);
  }

  /** Returns the records for which a CEL expression is true. The iterator's `stats` count those on which it failed. */
  search(where: string, options: Omit<ReadOptions, "where"> = {}): RecordIterator {
    this.#transport.warnings.check("topic.search", options, known.search);
    return this.#read({ ...options, where });
  }

  /**
   * Returns records as they are written, until `limit`, `until`, the end of a closed key or a permanent error. After any
   * other failure, it reconnects without a gap or a duplicate. `"latest"` is the end of the topic when the iteration first connects.
   */
  follow(options: FollowOptions = {}): RecordIterator {
    this.#transport.warnings.check("topic.follow", options, known.follow);
    const source = recordSource(this.name, this.#path, options, "latest");
    return iterate(this.#transport, options, (signal) => followPages(this.#transport, source, { ...options, signal }));
  }

  /** Returns the record at an offset. */
  async getRecord(partition: number, offset: number, options: DecodeOptions & Pick<RangeOptions, "isolation"> = {}): Promise<ChronikRecord> {
    this.#transport.warnings.check("topic.getRecord", options, ["isolation", ...known.decode]);
    const path = `${this.#recordsOf(partition)}/${segment(String(offset), "offset")}`;
    const query = { format: "json", value: valueForm(options), isolation: options.isolation };
    return new ChronikRecord(this.name, await this.#transport.json({ method: "GET", path, query }, options));
  }

  /**
   * Returns an expiring URL that allows one operation without credentials. `url` has the address that this client uses.
   * For one user's records, use `topic.key(id).sign()`, which fails if the id is missing.
   */
  async sign(options: SignOptions = {}): Promise<Wire["SignedURL"]> {
    // eslint-disable-next-line prefer-rest-params -- A second parameter would appear in the declarations.
    return sign(this.#transport, this.name, options, arguments[1]);
  }

  #read(options: ReadOptions): RecordIterator {
    const source = recordSource(this.name, this.#path, options);
    return iterate(this.#transport, options, (signal) => readPages(this.#transport, source, { ...options, signal }));
  }

  #recordsOf(partition: number): string {
    return `${this.#path}/partitions/${segment(String(partition), "partition")}/records`;
  }
}
