import { isBinary, toBytes } from "./bytes.js";
import type { Member } from "./consumer.js";
import { Group } from "./group.js";
import * as known from "./known.js";
import type { Message } from "./message.js";
import type { CallOptions, ClientOptions } from "./options.js";
import type { Producer } from "./producer.js";
import { Queue } from "./queue.js";
import { Schedule } from "./schedule.js";
import { Schemas } from "./schemas.js";
import { Topic } from "./topic.js";
import { transact, type TransactionOptions, Transactions } from "./transactions.js";
import { type Call, Retries, Transport } from "./transport.js";
import type { Query } from "./url.js";
import type { Wire } from "./wire.js";

/** Options of a listing. */
export interface ListOptions extends CallOptions {
  /** Returns only the names that begin with this. */
  prefix?: string | undefined;
}

/** Options of {@link Client.request}. */
export interface RequestOptions extends CallOptions {
  query?: Query | undefined;
  /** Bytes and strings are sent as they are, and anything else as JSON. */
  body?: unknown;
  headers?: Readonly<Record<string, string>> | undefined;
  /** Whether the request is repeated after an unknown outcome. Default: for GET, HEAD, PUT, DELETE, and with an `Idempotency-Key`. */
  idempotent?: boolean | undefined;
}

/** A client of a Chronik cluster. Create one and share it. It sends nothing until it is used. */
export class Client {
  readonly schemas: Schemas;
  readonly transactions: Transactions;
  readonly #transport: Transport;
  readonly #producers = new Set<Producer>();
  readonly #members = new Set<Member>();

  /**
   * @param servers The addresses of one or more nodes, as an array or separated by commas. The client moves to the next
   * one when a node fails. If it is omitted, the environment variables `CHRONIK_SERVER`, `CHRONIK_CA`, `CHRONIK_USER`,
   * `CHRONIK_PASSWORD[_FILE]` and `CHRONIK_TOKEN[_FILE]` are the defaults, and then `http://localhost:8080`.
   */
  constructor(servers?: string | URL | readonly (string | URL)[], options: ClientOptions = {}) {
    if (servers !== undefined && ![servers].flat().every((server) => typeof server === "string" || server instanceof URL)) {
      throw new TypeError("servers must be an address or an array of addresses; pass options as the second argument");
    }
    this.#transport = new Transport(servers, options);
    this.#transport.warnings.check("Client", options, ["token", "user", "password", "ca", "headers", "fetch", "onError", "tracing", ...known.defaults]);
    this.schemas = new Schemas(this.#transport);
    this.transactions = new Transactions(this.#transport);
  }

  topic(name: string): Topic {
    return new Topic(this.#transport, this.#producers, name);
  }

  group(name: string): Group {
    return new Group(this.#transport, this.#members, name);
  }

  queue(name: string): Queue {
    return new Queue(this.#transport, name);
  }

  schedule(name: string): Schedule {
    return new Schedule(this.#transport, name);
  }

  topics(options: ListOptions = {}): AsyncGenerator<Wire["Topic"], void, undefined> {
    this.#transport.warnings.check("client.topics", options, known.list);
    return this.#transport.list("/v1/topics", "topics", { prefix: options.prefix }, options);
  }

  groups(options: ListOptions = {}): AsyncGenerator<Wire["GroupSummary"], void, undefined> {
    this.#transport.warnings.check("client.groups", options, known.list);
    return this.#transport.list("/v1/groups", "groups", { prefix: options.prefix }, options);
  }

  queues(options: ListOptions = {}): AsyncGenerator<Wire["Queue"], void, undefined> {
    this.#transport.warnings.check("client.queues", options, known.list);
    return this.#transport.list("/v1/queues", "queues", { prefix: options.prefix }, options);
  }

  /** Iterates over the schedules, or those that write to `topic`. */
  schedules(options: ListOptions & { topic?: string | undefined } = {}): AsyncGenerator<Wire["Schedule"], void, undefined> {
    this.#transport.warnings.check("client.schedules", options, ["topic", ...known.list]);
    return this.#transport.list("/v1/schedules", "schedules", { prefix: options.prefix, topic: options.topic }, options);
  }

  /** Writes records to several topics, and commits a group's offsets, all or nothing. */
  transaction(messages: Iterable<Message & { topic: string }>, options: TransactionOptions = {}): Promise<Wire["TransactionResult"]> {
    this.#transport.warnings.check("client.transaction", options, ["id", "commit", ...known.schema, ...known.call]);
    return transact(this.#transport, messages, options);
  }

  /**
   * Calls any route of the HTTP API, with the client's credentials, retries and errors. It returns parsed JSON, the bytes
   * of any other body, or undefined if there is none. `T` is not checked.
   */
  async request<T = unknown>(method: string, path: string, options: RequestOptions = {}): Promise<T> {
    this.#transport.warnings.check("client.request", options, ["query", "body", "headers", "idempotent", ...known.call]);
    const { query, body, headers = {} } = options;
    method = method.toUpperCase();
    // Without the slash, the path could change the host that gets the credentials.
    if (!path.startsWith("/")) throw new TypeError("the path must begin with a slash, as in /v1/cluster");
    if (!/^(GET|HEAD|POST|PUT|PATCH|DELETE|OPTIONS)$/.test(method)) throw new TypeError(`${method} is not a method of the HTTP API`);
    const reads = method === "GET" || method === "HEAD";
    if (reads && body !== undefined) throw new TypeError(`${method} cannot have a body; use query`);
    const keyed = Object.keys(headers).some((name) => name.toLowerCase() === "idempotency-key");
    const idempotent = options.idempotent ?? (reads || keyed || method === "PUT" || method === "DELETE");
    const content = typeof body === "string" || isBinary(body) ? { body: toBytes(body, "the body") } : { json: body };
    const call: Call = { method, path, query, headers, ...content };
    for (const retries = new Retries(this.#transport, options); ; ) {
      try {
        return (await this.#transport.attempt<T>(call, options, true)).body;
      } catch (error) {
        await retries.after(error, idempotent);
      }
    }
  }

  /**
   * Flushes and closes the producers, and rejects with their first unseen failure. Consumers commit what they have
   * processed and leave their groups, without waiting for a handler. They and all other calls, streams and workers then
   * fail with a {@link ClosedError}, so stop those first. `signal` gives up on the flush.
   */
  async close(options: Pick<CallOptions, "signal"> = {}): Promise<void> {
    this.#transport.warnings.check("client.close", options, known.signal);
    const failures: unknown[] = [];
    const closing = new Set<Producer | Member>();
    // More can be created meanwhile. Producers go first, so that a handler's output is stored before its input is committed.
    for (;;) {
      const open = [this.#producers, this.#members].map((all) => [...all].filter((item) => !closing.has(item))).find(({ length }) => length > 0);
      if (!open) break;
      open.forEach((item) => closing.add(item));
      await Promise.all(open.map((item) => item.close({ signal: options.signal }).catch((error: unknown) => failures.push(error))));
    }
    this.#producers.clear();
    this.#transport.close();
    if (failures.length > 0) throw failures[0];
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
