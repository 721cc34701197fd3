import { utf8, uuid } from "./bytes.js";
import { GroupBatch } from "./consumer.js";
import { stringifyJson } from "./json.js";
import * as known from "./known.js";
import { encodeMessage, type Message } from "./message.js";
import type { CallOptions } from "./options.js";
import { onlyTopic, traceSend } from "./tracing.js";
import type { Transport } from "./transport.js";
import { segment } from "./url.js";
import type { Wire } from "./wire.js";
import type { SchemaOptions } from "./write.js";

/** Options of {@link Client.transaction}. */
export interface TransactionOptions extends SchemaOptions, CallOptions {
  /** Identifies the transaction, so that it is applied once. Default: a random id for all attempts of this call. */
  id?: string | undefined;
  /**
   * The offsets to commit with the records. Asking for the next batch no longer commits this one, so it is delivered
   * again if the transaction fails.
   */
  commit?: GroupBatch | Wire["TransactionCommit"] | undefined;
}

export async function transact(transport: Transport, messages: Iterable<Message>, options: TransactionOptions): Promise<Wire["TransactionResult"]> {
  let { commit } = options;
  if (commit instanceof GroupBatch) {
    commit.commitsOnNext = false;
    commit = { ack: commit.ack };
  }
  const topics: string[] = [];
  const lines = Array.from(messages, (message) => {
    transport.warnings.check("a message", message, known.message);
    if (typeof message.topic !== "string") throw new TypeError("each message of a transaction needs a topic");
    topics.push(message.topic);
    return encodeMessage(message.value, message, message.topic);
  });
  const head = stringifyJson({ id: options.id ?? uuid(), commit }).slice(0, -1);
  const call = {
    method: "POST",
    path: "/v1/transactions",
    query: { schema: options.schema, key_schema: options.keySchema },
    headers: { "content-type": "application/json" },
    body: utf8(`${head},"produce":[${lines.join(",")}]}`),
  };
  return traceSend(transport, onlyTopic(topics), options, (traced) => transport.json(call, traced));
}

/** Options of {@link Transactions}. */
export interface OwnerOptions extends CallOptions {
  /** Selects the HTTP transactions of this user. */
  owner?: string | undefined;
}

/** Inspects and aborts transactions, including those of Kafka producers. */
export class Transactions {
  readonly #transport: Transport;

  /** @internal */
  constructor(transport: Transport) {
    this.#transport = transport;
  }

  /** Returns all transactions, or only the `open` ones. */
  list(options: OwnerOptions & { prefix?: string | undefined; open?: boolean | undefined } = {}): AsyncGenerator<Wire["Transaction"], void, undefined> {
    this.#transport.warnings.check("transactions.list", options, ["prefix", "open", ...known.owner]);
    return this.#transport.list("/v1/transactions", "transactions", { prefix: options.prefix, open: options.open, owner: options.owner }, options);
  }

  async describe(id: string, options: OwnerOptions = {}): Promise<Wire["Transaction"]> {
    this.#transport.warnings.check("transactions.describe", options, known.owner);
    return this.#transport.json({ method: "GET", path: `/v1/transactions/${segment(id, "the id")}`, query: { owner: options.owner } }, options);
  }

  /** Aborts the transaction if it is open, and fences its producer. */
  async abort(id: string, options: OwnerOptions = {}): Promise<void> {
    this.#transport.warnings.check("transactions.abort", options, known.owner);
    await this.#transport.send({ method: "DELETE", path: `/v1/transactions/${segment(id, "the id")}`, query: { owner: options.owner } }, options);
  }
}
