// Encodes what is written. All ways to write use encodeValue, so that they store the same bytes.
import { type Binary, isBinary, toBase64, view, wellFormed } from "./bytes.js";
import { stringifyJson } from "./json.js";
import { formatTime, type Time, toMillis, wholeMs } from "./time.js";

type HeaderValue = string | Binary | null;

/** Record headers: an object, or pairs if their order matters or a name repeats. */
export type RecordHeaders = Readonly<Record<string, HeaderValue | undefined>> | Iterable<readonly [string, HeaderValue]>;

/** The parts of a record besides its value. */
export interface MessageOptions {
  /** Records with the same key go to the same partition, and keep their order. */
  key?: string | Binary | null | undefined;
  headers?: RecordHeaders | undefined;
  partition?: number | undefined;
  /** Default: the node's clock. */
  timestamp?: Time | undefined;
  /** How long queues wait before they deliver the record. */
  delayMs?: number | undefined;
  /** When queues deliver the record. */
  deliverAt?: Time | undefined;
}

/** A record to write. */
export interface Message extends MessageOptions {
  /** Bytes are stored as they are, a string as UTF-8, null as a tombstone, and anything else as JSON. */
  value: unknown;
  /** The destination in a transaction. */
  topic?: string | undefined;
}

export function encodeValue(value: unknown): string | Uint8Array | null {
  if (value === null) return null;
  if (typeof value === "string") return wellFormed(value, "the value");
  if (isBinary(value)) return view(value, "the value");
  if (value instanceof Map || value instanceof Set || value instanceof Promise || value instanceof Blob) {
    throw new TypeError(`JSON would store a ${value.constructor.name} as {}; convert the value to bytes, text or a plain object`);
  }
  return stringifyJson(value);
}

export function headerPairs(headers: RecordHeaders = []): (readonly [string, HeaderValue])[] {
  const pairs = Symbol.iterator in headers ? [...headers] : Object.entries(headers);
  return pairs.filter((pair): pair is [string, HeaderValue] => pair[1] !== undefined);
}

/** Returns the parameters that delay a record, which have the same names in a query and in a batch. */
export function delayFields({ delayMs, deliverAt }: MessageOptions): { delay?: string; deliver_at?: string } {
  // Both are rounded up, so that the record is never early.
  return { delay: delayMs === undefined ? undefined : `${wholeMs(delayMs, "delayMs")}ms`, deliver_at: formatTime(deliverAt, Math.ceil) };
}

/** Formats a record's timestamp as a number. */
export function formatTimestamp(time: Time): string {
  const digits = BigInt(toMillis(time)).toString();
  if (/^(\d{10}|\d{16})$/.test(digits)) {
    throw new RangeError(`the server would not read the timestamp ${digits} as milliseconds; use another time`);
  }
  return digits;
}

function field(name: string, encodingName: string, data: string | Binary | null, what: string): string {
  if (data === null) return `"${name}":null`;
  if (typeof data === "string") return `"${name}":${JSON.stringify(wellFormed(data, what))}`;
  return `"${name}":"${toBase64(view(data, what))}","${encodingName}":"base64"`;
}

/** Returns the JSON of a record in a batch or a transaction. It is built as text because this is the producer's hot path. */
export function encodeMessage(value: unknown, options: MessageOptions, topic?: string, headers = options.headers): string {
  const { key, partition, timestamp } = options;
  // A JSON value is sent as text, because the server would store a nested document in its own formatting.
  let json = `{${field("value", "encoding", encodeValue(value), "the value")}`;
  if (key !== undefined && key !== null) json += `,${field("key", "key_encoding", key, "the key")}`;
  if (headers !== undefined) {
    const items = headerPairs(headers).map(([name, data]) =>
      `{"name":${JSON.stringify(wellFormed(name, "a header's name"))},${field("value", "encoding", data, `the header ${name}`)}}`);
    json += `,"headers":[${items.join(",")}]`;
  }
  if (partition !== undefined) json += `,"partition":${stringifyJson(partition)}`;
  if (timestamp !== undefined) json += `,"timestamp":${formatTimestamp(timestamp)}`;
  if (options.delayMs !== undefined || options.deliverAt !== undefined) json += `,${JSON.stringify(delayFields(options)).slice(1, -1)}`;
  if (topic !== undefined) json += `,"topic":${JSON.stringify(topic)}`;
  return `${json}}`;
}
