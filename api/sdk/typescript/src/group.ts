import { batches, consume, type ConsumeOptions, type GroupBatch, Member } from "./consumer.js";
import * as known from "./known.js";
import type { CallOptions } from "./options.js";
import type { ChronikRecord } from "./record.js";
import { toMillis } from "./time.js";
import type { Transport } from "./transport.js";
import { segment } from "./url.js";
import type { Wire } from "./wire.js";

/** Options of {@link Group.reset}. */
export interface ResetOptions extends CallOptions {
  /** Default: all partitions. */
  partitions?: readonly number[] | undefined;
  /** Returns the result without changing any offset. */
  dryRun?: boolean | undefined;
}

/** A consumer group, which divides partitions among its members and stores their offsets. The first poll creates it. */
export class Group {
  readonly name: string;
  readonly #transport: Transport;
  readonly #members: Set<Member>;
  readonly #path: string;

  /** @internal */
  constructor(transport: Transport, members: Set<Member>, name: string) {
    this.name = name;
    this.#transport = transport;
    this.#members = members;
    this.#path = `/v1/groups/${segment(name, "the group's name")}`;
  }

  describe(options?: CallOptions): Promise<Wire["Group"]> {
    this.#transport.warnings.check("group.describe", options, known.call);
    return this.#transport.json({ method: "GET", path: this.#path }, options);
  }

  lag(options?: CallOptions): Promise<Wire["GroupLag"]> {
    this.#transport.warnings.check("group.lag", options, known.call);
    return this.#transport.json({ method: "GET", path: `${this.#path}/lag` }, options);
  }

  offsets(options?: CallOptions): Promise<Wire["GroupOffsets"]> {
    this.#transport.warnings.check("group.offsets", options, known.call);
    return this.#transport.json({ method: "GET", path: `${this.#path}/offsets` }, options);
  }

  /**
   * Sets the committed offsets in a topic. The group must have no members.
   *
   * @param to `"earliest"`, `"latest"`, an offset, or a time as a `Date` or a string such as `"-2h"`.
   */
  async reset(topic: string, to: string | number | Date, options: ResetOptions = {}): Promise<Wire["OffsetsReset"]> {
    this.#transport.warnings.check("group.reset", options, ["partitions", "dryRun", ...known.call]);
    let target: object = { to };
    if (typeof to === "number" || typeof to === "bigint") target = { to: "offset", offset: to };
    else if (to !== "earliest" && to !== "latest") target = { to: "timestamp", timestamp: toMillis(to) };
    const json = { topic, ...target, partitions: options.partitions, dry_run: options.dryRun };
    return this.#transport.json({ method: "PUT", path: `${this.#path}/offsets`, json }, options);
  }

  /** Deletes the group and its offsets. It must have no members. */
  delete(options?: CallOptions): Promise<void> {
    this.#transport.warnings.check("group.delete", options, known.call);
    return this.#transport.delete(this.#path, options);
  }

  /**
   * Joins the group and calls `handler` for each record, in order. A record is committed only after its handler has
   * finished, so delivery is at least once.
   *
   * The session stays alive for as long as a handler runs. But a rebalance waits for a handler only until the next heartbeat,
   * at most a third of `sessionMs`: another member may then handle the same record at the same time. This member starts
   * no further record of a partition that it has lost.
   *
   * It resolves after `signal` has stopped it. If the handler throws, it commits the earlier records, leaves the group
   * and rejects with that error. Temporary errors are retried without limit.
   */
  async consume(topics: string | readonly string[], handler: (record: ChronikRecord) => unknown, options: ConsumeOptions = {}): Promise<void> {
    this.#transport.warnings.check("group.consume", options, known.consume);
    return consume(this.#transport, this.name, new Member(this.#transport, this.#members, this.#path, topics, options), handler);
  }

  /**
   * Joins the group and returns the records of each poll. Asking for the next batch commits the previous one, and
   * leaving the loop does not. Process each batch within `sessionMs`.
   *
   * Each batch has a span, but a loop cannot make it the current one. Use {@link consume} to continue the records' traces.
   */
  async *batches(topics: string | readonly string[], options: ConsumeOptions = {}): AsyncGenerator<GroupBatch, void, undefined> {
    this.#transport.warnings.check("group.batches", options, known.consume);
    yield* batches(this.#transport, this.name, new Member(this.#transport, this.#members, this.#path, topics, options));
  }
}
