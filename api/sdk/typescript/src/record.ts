import { fromBase64, lenientText, strictText, utf8 } from "./bytes.js";
import { type Int64, parseJson, stringifyJson } from "./json.js";
import { RecordSpan } from "./scan.js";
import type { Wire } from "./wire.js";

function decode(text: string | null | undefined, encoding: string | undefined): Uint8Array | null {
  if (text === null || text === undefined) return null;
  return encoding === "base64" ? fromBase64(text) : utf8(text);
}

/** A record that was read. Its bytes are converted when they are first used, and can be views of a larger buffer: copy them to change them. */
export class ChronikRecord {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  /** Unix milliseconds, or -1 if the record has no timestamp. */
  readonly timestamp: Int64;
  #source: Wire["Record"] | RecordSpan;
  #key: Uint8Array | null | undefined;
  #value: Uint8Array | null | undefined;
  #headers: [string, Uint8Array | null][] | undefined;

  /** @internal */
  constructor(topic: string, source: Wire["Record"] | RecordSpan, value?: Uint8Array) {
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

  #plainValue(): Uint8Array | undefined {
    return this.#source instanceof RecordSpan ? this.#source.plainValue() : undefined;
  }

  get key(): Uint8Array | null {
    return (this.#key ??= decode(this.#wire.key, this.#wire.key_encoding));
  }

  /** The stored bytes, or null for a tombstone. With `decode`, it is the JSON text of the decoded document. */
  get value(): Uint8Array | null {
    if ((this.#value ??= this.#plainValue())) return this.#value;
    const { json, value, encoding } = this.#wire;
    return (this.#value = json === undefined ? decode(value, encoding) : utf8(stringifyJson(json)));
  }

  /** All headers, in order. A name can occur several times. */
  get headers(): readonly (readonly [name: string, value: Uint8Array | null])[] {
    return (this.#headers ??= this.#wire.headers.map(({ name, value, encoding }) => [name, decode(value, encoding)]));
  }

  /** The W3C trace context of the write. */
  get traceparent(): string | null {
    return this.header("traceparent");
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
    const plain = this.#plainValue();
    if (plain) return lenientText(plain);
    const { value, encoding } = this.#wire;
    if (typeof value === "string" && encoding !== "base64") return value;
    return this.value && strictText(this.value, "value");
  }

  /** Parses the value. An integer that a `number` cannot hold is a `bigint`, and a tombstone is null. `T` is not checked. */
  json<T = unknown>(): T {
    if (this.#wire.json !== undefined) return this.#wire.json as T;
    const text = this.text();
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
}
