import { Acknowledger } from "./acknowledger.js";
import { Job } from "./job.js";
import type { CallOptions } from "./options.js";
import { wholeMs } from "./time.js";
import type { Transport } from "./transport.js";
import { segment } from "./url.js";
import type { Wire } from "./wire.js";
import { explainMissingQueue, type JobOptions, receiveCall, Worker, type WorkOptions } from "./worker.js";

/** Options of {@link Queue.receive}. */
export interface ReceiveOptions extends JobOptions {
  /** The number of jobs, up to 1,000. Default: 1. */
  limit?: number | undefined;
  /** How long to wait for the first job, up to 60,000. Default: 0. */
  waitMs?: number | undefined;
}

/** A work queue, which hands out the records of its topics as jobs. Its settings have the field names of the HTTP API. */
export class Queue {
  readonly name: string;
  readonly #transport: Transport;
  readonly #path: string;

  /** @internal */
  constructor(transport: Transport, name: string) {
    this.name = name;
    this.#transport = transport;
    this.#path = `/v1/queues/${segment(name, "the queue's name")}`;
  }

  /** Creates the queue, or throws `queue_exists`. If that has the outcome `unknown`, this call may have created it. */
  create(topics: string | readonly string[], settings: Wire["QueueSettings"] = {}, options?: CallOptions): Promise<Wire["Queue"]> {
    const json = { ...settings, topics: [topics].flat() };
    return this.#transport.json({ method: "PUT", path: this.#path, headers: { "if-none-match": "*" }, json }, options);
  }

  /** Creates the queue, or replaces its settings. The state of its jobs is kept. */
  ensure(topics: string | readonly string[], settings: Wire["QueueSettings"] = {}, options?: CallOptions): Promise<Wire["Queue"]> {
    const json = { ...settings, topics: [topics].flat() };
    return this.#transport.json({ method: "PUT", path: this.#path, json, idempotent: !settings.push?.rotate_secret }, options);
  }

  describe(options?: CallOptions): Promise<Wire["Queue"]> {
    return this.#transport.json({ method: "GET", path: this.#path }, options);
  }

  /** Changes the named settings. Null resets one to its default. */
  alter(settings: Wire["QueueSettings"], options?: CallOptions): Promise<Wire["Queue"]> {
    // A second rotation would discard the secret that the endpoint still uses.
    return this.#transport.json({ method: "PATCH", path: this.#path, json: settings, idempotent: !settings.push?.rotate_secret }, options);
  }

  /** Delivers the dead jobs again. */
  redrive(options?: CallOptions): Promise<Wire["QueueRedriven"]> {
    return this.#transport.json({ method: "POST", path: `${this.#path}/redrive`, idempotent: false }, options);
  }

  /** Deletes the queue. Its topics remain. */
  delete(options?: CallOptions): Promise<void> {
    return this.#transport.delete(this.#path, options);
  }

  /** Locks and returns jobs. A lost response is not retried, because its jobs stay locked. */
  async receive(options: ReceiveOptions = {}): Promise<Job[]> {
    const call = receiveCall(this.#path, options, options.limit, wholeMs(options.waitMs, "waitMs"));
    const { records } = await this.#transport.json<Wire["QueuePage"]>({ ...call, idempotent: false }, options).catch(explainMissingQueue);
    const lockMs = wholeMs(options.lockMs, "lockMs");
    return records.map((record) => new Job(record, lockMs, (ack, own = {}) => new Acknowledger(this.#transport, this.#path, own).send(ack)));
  }

  /**
   * Calls `handler` for each job, and renews the job's lock meanwhile. Delivery is at least once.
   *
   * If the handler returns, the job is accepted. If it throws, the job is released, except for a {@link Reject}. A job
   * that the handler has settled itself is left alone.
   *
   * It resolves after `signal` has stopped it. Temporary errors are retried without limit. A permanent one, such as a
   * revoked token, rejects after the running jobs have finished.
   */
  async work(handler: (job: Job) => unknown, options: WorkOptions = {}): Promise<void> {
    if (!options.signal?.aborted) await new Worker(this.#transport, this.#path, handler, options).run();
  }
}
