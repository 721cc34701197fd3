import { type Bytes, fromBase64, lenientText, strictText, toBase64, utf8 } from "./bytes.js";
import { type Int64, parseJson } from "./json.js";
import { RecordSpan } from "./scan.js";
import type { Wire } from "./wire.js";

/** Where a record is stored. With `acks: "none"`, `offset` and `timestamp` are -1. */
export interface WriteResult {
  topic: string;
  partition: number;
  offset: number;
  timestamp: Int64;
  /** Whether an earlier attempt or call with the same idempotency key had already stored the record. */
  duplicate: boolean;
}

function decode(text: string | null | undefined, encoding: string | undefined): Bytes | null {
  if (text === null || text === undefined) return null;
  return encoding === "base64" ? fromBase64(text) : utf8(text);
}

function printable(bytes: Bytes | null): string | { base64: string } | null {
  try {
    return bytes && strictText(bytes, "data");
  } catch {
    return bytes && { base64: toBase64(bytes) };
  }
}

/** A record that was read. Its bytes are converted when they are first used, and can be views of a larger buffer: copy them to change them. */
export class ChronikRecord {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  /** Unix milliseconds, or -1 if the record has no timestamp. */
  readonly timestamp: Int64;
  #source: Wire["Record"] | RecordSpan;
  #key: Bytes | null | undefined;
  #value: Bytes | null | undefined;
  #headers: [string, Bytes | null][] | undefined;

  /** @internal */
  constructor(topic: string, source: Wire["Record"] | RecordSpan, value?: Bytes) {
    this.topic = topic;
    this.partition = source.partition;
    this.offset = source.offset;
    this.timestamp = source.timestamp;
    this.#source = source;
    this.#value = value;
  }

  get #wire(): Wire["Record"] {
    return this.#source instanceof RecordSpan ? (this.#source = this.#source.parse()) : this.#source;
  }

  #plainValue(): Bytes | undefined {
    return this.#source instanceof RecordSpan ? this.#source.plainValue() : undefined;
  }

  /** Returns the value if the response has it as text. With `decode`, the field `json` is text too. */
  #text(): string | undefined {
    const plain = this.#plainValue();
    if (plain) return lenientText(plain);
    const { json, value, encoding } = this.#wire;
    return (json as string | undefined) ?? (encoding === "base64" ? undefined : (value ?? undefined));
  }

  get key(): Bytes | null {
    return (this.#key ??= decode(this.#wire.key, this.#wire.key_encoding));
  }

  /** The stored bytes, or null for a tombstone. With `decode`, it is the JSON text of the decoded document. */
  get value(): Bytes | null {
    if ((this.#value ??= this.#plainValue())) return this.#value;
    const text = this.#text();
    return (this.#value = text === undefined ? decode(this.#wire.value, "base64") : utf8(text));
  }

  /** All headers, in order. A name can occur several times. */
  get headers(): readonly (readonly [name: string, value: Bytes | null])[] {
    return (this.#headers ??= this.#wire.headers.map(({ name, value, encoding }) => [name, decode(value, encoding)]));
  }

  /** The W3C trace context of the write. */
  get traceparent(): string | null {
    return this.header("traceparent");
  }

  /** When the value expires, in Unix milliseconds, or null if it was written without a TTL. */
  get expiresAt(): number | null {
    const text = this.header("chronik-expires-at") ?? "";
    return /^\d{1,19}$/.test(text) ? Number(text) : null;
  }

  /** With `decode`, the id of the value's schema. */
  get schemaId(): number | null {
    return this.#wire.schema_id ?? null;
  }

  /** With `decode`, why the value could not be decoded. `value` then has the stored bytes. */
  get schemaError(): string | null {
    return this.#wire.schema_error ?? null;
  }

  /** Returns the value as text, or null for a tombstone. Throws a `TypeError` if it is not UTF-8. */
  text(): string | null {
    return this.#text() ?? (this.value && strictText(this.value, "value"));
  }

  /** Parses the value. An integer that a `number` cannot hold is a `bigint`, and a tombstone is null. `T` is not checked. */
  json<T = unknown>(): T {
    const text = (this.#source instanceof RecordSpan ? this.#source.sharedText() : undefined) ?? this.text();
    return (text === null ? null : parseJson(text.startsWith("\ufeff") ? text.slice(1) : text)) as T;
  }

  /** Returns the key as text, or null if there is none. Throws a `TypeError` if it is not UTF-8. */
  keyText(): string | null {
    return this.#wire.key_encoding === "base64" ? this.key && strictText(this.key, "key") : this.#wire.key;
  }

  /** Returns the last header with exactly this name as text, or null. */
  header(name: string): string | null {
    const header = this.#wire.headers.findLast((candidate) => candidate.name === name);
    if (typeof header?.value !== "string") return null;
    return header.encoding === "base64" ? lenientText(fromBase64(header.value)) : header.value;
  }

  /** The form in which `JSON.stringify` and `console.log` show the record. Bytes are text, or `{ base64 }` if they are not UTF-8. */
  toJSON(): Record<string, unknown> {
    return {
      ...Object.fromEntries(Object.entries(this)),
      timestamp: typeof this.timestamp === "bigint" ? String(this.timestamp) : this.timestamp,
      key: printable(this.key),
      value: printable(this.value),
      headers: this.headers.map(([name, value]) => [name, printable(value)]),
    };
  }

  /** @internal */
  [Symbol.for("nodejs.util.inspect.custom")](): Record<string, unknown> {
    return this.toJSON();
  }
}
