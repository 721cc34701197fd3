import { BatchError, ChronikError } from "./errors.js";
import type { Page, RecordIterator } from "./iterator.js";
import { Keys } from "./keys.js";
import { encodeMessage, type Message } from "./message.js";
import type { CallOptions } from "./options.js";
import { Producer, type ProducerOptions } from "./producer.js";
import {
  type DecodeOptions, type FollowOptions, followPages, iterate, type RangeOptions, type ReadOptions, readPages, recordSource, valueForm,
} from "./read.js";
import { ChronikRecord, type WriteResult } from "./record.js";
import { atLeast } from "./time.js";
import type { Transport } from "./transport.js";
import { segment, topicPath } from "./url.js";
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

/** What a signed URL allows. */
export interface SignOptions extends CallOptions {
  /** Default: `read`. */
  operation?: Wire["SignedURLSpec"]["operation"] | undefined;
  partition?: number | undefined;
  key?: string | undefined;
  /** A filter that the holder cannot remove. */
  where?: string | undefined;
  /** For a write, the schema version that encodes the values. */
  schema?: "latest" | number | undefined;
  /** Rounded up to seconds. Default: one hour. */
  expiresInMs?: number | undefined;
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

  /** Creates the topic, or throws `topic_exists`. If that has the outcome `unknown`, this call may have created it. */
  async create(options: TopicOptions = {}): Promise<Wire["Topic"]> {
    return this.#transport.json({ method: "POST", path: "/v1/topics", json: { name: this.name, ...settings(options) } }, options);
  }

  /** Creates the topic if it is missing. Throws `topic_exists` if it exists with other settings. */
  async ensure(options: TopicOptions = {}): Promise<Wire["Topic"]> {
    return this.#transport.json({ method: "PUT", path: this.#path, json: settings(options) }, options);
  }

  describe(options?: CallOptions): Promise<Wire["Topic"]> {
    return this.#transport.json({ method: "GET", path: this.#path }, options);
  }

  /** Changes the named configs. Null resets one to its default. */
  async alter(configs: Readonly<Record<string, ConfigValue | null>>, options?: CallOptions): Promise<Wire["Topic"]> {
    return this.#transport.json({ method: "PATCH", path: this.#path, json: { configs: configStrings(configs) } }, options);
  }

  /** Raises the number of partitions to `count`. A compacted topic requires `force`, because its keys move. */
  addPartitions(count: number, options: CallOptions & { force?: boolean | undefined } = {}): Promise<Wire["Topic"]> {
    return this.#transport.json({ method: "POST", path: `${this.#path}/partitions`, json: { count, force: options.force } }, options);
  }

  /** Returns the leader, replicas and offsets of each partition. */
  async partitions(options?: CallOptions): Promise<Wire["Partition"][]> {
    return (await this.#transport.json<Wire["PartitionList"]>({ method: "GET", path: `${this.#path}/partitions` }, options)).partitions;
  }

  /** Deletes a partition's records before an offset. */
  async trim(partition: number, before: number, options?: CallOptions): Promise<void> {
    await this.#transport.send({ method: "DELETE", path: this.#recordsOf(partition), query: { before } }, options);
  }

  /** Deletes the topic and all its records. */
  delete(options?: CallOptions): Promise<void> {
    return this.#transport.delete(this.#path, options);
  }

  /**
   * Writes one record. It is stored once, however often the client retries.
   *
   * @param value Bytes are stored as they are, a string as UTF-8, null as a tombstone, and anything else as JSON.
   */
  write(value: unknown, options: WriteOptions = {}): Promise<WriteResult> {
    return writeRecord(this.#transport, this.name, value, options);
  }

  /** Writes records in one request, which is not atomic. Throws a {@link BatchError} if only some are stored. */
  async writeBatch(messages: Iterable<Message>, options: BatchOptions = {}): Promise<WriteResult[]> {
    const lines = Array.from(messages, (message) => {
      if ((message.topic ?? this.name) !== this.name) throw new TypeError(`a message is for the topic ${message.topic}; omit topic, or use a transaction`);
      return encodeMessage(message.value, message);
    });
    if (lines.length === 0) return [];
    const results = await writeLines(this.#transport, this.name, lines, options);
    if (results.some((result) => result instanceof ChronikError)) throw new BatchError(results);
    return results as WriteResult[];
  }

  /** Returns a producer that writes in batches. Close it, or the client, when you are done. */
  producer(options: ProducerOptions = {}): Producer {
    this.#transport.scopes.open().end(); // throws if the client is closed
    const producer = new Producer(this.#transport, this.name, options, () => this.#producers.delete(producer));
    this.#producers.add(producer);
    return producer;
  }

  /** Returns the records up to the end of the topic. */
  read(options: ReadOptions = {}): RecordIterator {
    const source = recordSource(this.name, this.#path, options);
    return iterate(this.#transport, options, (signal) => readPages(this.#transport, source, { ...options, signal }));
  }

  /** Like {@link read}, but returns whole pages. */
  pages(options: ReadOptions = {}): AsyncGenerator<Page, void, undefined> {
    return readPages(this.#transport, recordSource(this.name, this.#path, options), options);
  }

  /** Returns the records for which a CEL expression is true. The iterator's `stats` count those on which it failed. */
  search(where: string, options: Omit<ReadOptions, "where"> = {}): RecordIterator {
    return this.read({ ...options, where });
  }

  /**
   * Returns records as they are written, until `limit`, `until` or a permanent error. After any other failure, it
   * reconnects without a gap or a duplicate. `"latest"` is the end of the topic when the iteration first connects.
   */
  follow(options: FollowOptions = {}): RecordIterator {
    const source = recordSource(this.name, this.#path, options, "latest");
    return iterate(this.#transport, options, (signal) => followPages(this.#transport, source, { ...options, signal }));
  }

  /** Returns the record at an offset. */
  async getRecord(partition: number, offset: number, options: DecodeOptions & Pick<RangeOptions, "isolation"> = {}): Promise<ChronikRecord> {
    const path = `${this.#recordsOf(partition)}/${segment(String(offset), "offset")}`;
    const query = { format: "json", value: valueForm(options), isolation: options.isolation };
    return new ChronikRecord(this.name, await this.#transport.json({ method: "GET", path, query }, options));
  }

  /** Returns an expiring URL that allows one operation without credentials. `url` has the address that this client uses. */
  async sign(options: SignOptions = {}): Promise<Wire["SignedURL"]> {
    const { operation = "read", partition, key, where, schema, expiresInMs } = options;
    const seconds = expiresInMs === undefined ? undefined : Math.ceil(atLeast(1, expiresInMs, "expiresInMs") / 1000);
    const json = { topic: this.name, operation, partition, key, where, schema: schema?.toString(), expires_in_seconds: seconds };
    const { body, server } = await this.#transport.send<Wire["SignedURL"]>({ method: "POST", path: "/v1/signed-urls", json }, options);
    return { ...body, url: server + body.path };
  }

  #recordsOf(partition: number): string {
    return `${this.#path}/partitions/${segment(String(partition), "partition")}/records`;
  }
}
