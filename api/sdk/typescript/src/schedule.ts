import { isBinary, uuid } from "./bytes.js";
import * as known from "./known.js";
import { encodeMessage, headerPairs, type Message } from "./message.js";
import type { CallOptions } from "./options.js";
import type { Transport } from "./transport.js";
import { segment } from "./url.js";
import { requireKnown, type Warnings } from "./warnings.js";
import type { Wire } from "./wire.js";

type ScheduledMessage = Pick<Message, "value" | "key" | "headers" | "partition">;

/** The settings of a schedule, which have the field names of the HTTP API. */
export interface ScheduleSettings extends Omit<Wire["ScheduleSettings"], "record"> {
  /** What each run writes: a message, or the `record` that {@link Schedule.describe} returns. */
  record?: ScheduledMessage | Wire["ScheduleRecord"];
}

type CompleteSettings = ScheduleSettings & Required<Pick<ScheduleSettings, "cron" | "topic" | "record">>;

/** Options of {@link Schedule.run}. */
export interface RunOptions extends CallOptions {
  /** Identifies the run, so that it is written once. Default: a random key for all attempts of this call. */
  idempotencyKey?: string | undefined;
}

/** Whether a record has the form of the HTTP API. Otherwise, one from the server means the same as a message. */
function isEncoded(record: ScheduledMessage | Wire["ScheduleRecord"]): record is Wire["ScheduleRecord"] {
  const namedHeaders = Array.isArray(record.headers) && record.headers.some((header) => !Array.isArray(header));
  return namedHeaders || ["json", "encoding", "key_encoding"].some((field) => field in record);
}

function encodeSettings({ record, ...settings }: ScheduleSettings, warnings: Warnings): object {
  if (record === undefined) return settings;
  if (typeof record !== "object" || record === null || !("value" in record || "json" in record)) {
    throw new TypeError("record must be a message, as in { value: { id: 17 } }");
  }
  if (isEncoded(record)) return { ...settings, record };
  warnings.check("a schedule's record", record, ["value", "key", "headers", "partition"]);
  const { value } = record;
  const headers = headerPairs(record.headers);
  // The endpoint of a webhook needs the content type to parse the body.
  if (value !== null && typeof value !== "string" && !isBinary(value) && !headers.some(([name]) => name.toLowerCase() === "content-type")) {
    headers.push(["content-type", "application/json"]);
  }
  return { ...settings, record: JSON.parse(encodeMessage(value, { ...record, headers }, (record as Message).topic)) as unknown };
}

/** A schedule, which writes a record at the times of a cron expression. It need not exist yet. */
export class Schedule {
  readonly name: string;
  readonly #transport: Transport;
  readonly #path: string;

  /** @internal */
  constructor(transport: Transport, name: string) {
    this.name = name;
    this.#transport = transport;
    this.#path = `/v1/schedules/${segment(name, "the schedule's name")}`;
  }

  /** Creates the schedule, or throws `schedule_exists`. If that has the outcome `unknown`, this call may have created it. */
  async create(settings: CompleteSettings, options?: CallOptions): Promise<Wire["Schedule"]> {
    this.#transport.warnings.check("schedule.create", options, known.call);
    return this.#transport.json({ method: "PUT", path: this.#path, headers: { "if-none-match": "*" }, json: encodeSettings(settings, this.#transport.warnings) }, options);
  }

  /** Creates the schedule, or replaces its settings. Its runs are kept, and so is a pause unless you set `paused`. */
  async ensure(settings: CompleteSettings, options?: CallOptions): Promise<Wire["Schedule"]> {
    this.#transport.warnings.check("schedule.ensure", options, known.call);
    return this.#transport.json({ method: "PUT", path: this.#path, json: encodeSettings(settings, this.#transport.warnings) }, options);
  }

  /** Returns the schedule's settings, its next runs and its last runs. */
  describe(options?: CallOptions): Promise<Wire["Schedule"]> {
    this.#transport.warnings.check("schedule.describe", options, known.call);
    return this.#transport.json({ method: "GET", path: this.#path }, options);
  }

  /** Changes the named settings. Null resets one to its default. */
  async alter(settings: ScheduleSettings, options?: CallOptions): Promise<Wire["Schedule"]> {
    this.#transport.warnings.check("schedule.alter", options, known.call);
    return this.#transport.json({ method: "PATCH", path: this.#path, json: encodeSettings(settings, this.#transport.warnings) }, options);
  }

  /** Stops writing. Due times during the pause are never written. */
  pause(options?: CallOptions): Promise<Wire["Schedule"]> {
    return this.alter({ paused: true }, options);
  }

  /** Continues with the next due time. */
  resume(options?: CallOptions): Promise<Wire["Schedule"]> {
    return this.alter({ paused: false }, options);
  }

  /** Writes the record now, once, even if the schedule is paused. */
  async run(options: RunOptions = {}): Promise<Wire["ScheduleRun"]> {
    requireKnown("run", options, ["idempotencyKey", ...known.call]);
    return this.#transport.json({ method: "POST", path: `${this.#path}/run`, headers: { "idempotency-key": options.idempotencyKey ?? uuid() } }, options);
  }

  /** Deletes the schedule. The records that it has written remain. */
  delete(options?: CallOptions): Promise<void> {
    this.#transport.warnings.check("schedule.delete", options, known.call);
    return this.#transport.delete(this.#path, options);
  }
}
