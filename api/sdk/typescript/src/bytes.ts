/** Binary data. A Node.js `Buffer` is a `Uint8Array`, so it is accepted too. */
export type Binary = ArrayBuffer | ArrayBufferView;

/** A `Uint8Array` that `Response`, `Blob` and WebCrypto accept, in every version of TypeScript. */
export type Bytes = ReturnType<typeof Uint8Array.of>;

type NodeBytes = Bytes & { toString(encoding: "base64"): string };

interface NodeBuffer {
  from(buffer: ArrayBufferLike, offset: number, length: number): NodeBytes;
  from(text: string, encoding?: "base64"): NodeBytes;
  isBuffer(value: unknown): value is NodeBytes;
  byteLength(text: string): number;
}

// Only a fast path: every function also works without it.
const nodeBuffer = (globalThis as { Buffer?: NodeBuffer }).Buffer;

/** Creates a value at its first use, so that the package also loads where the class is missing, as in jsdom. */
function lazy<T>(create: () => T): () => T {
  let value: T | undefined;
  return () => (value ??= create());
}

const encoder = lazy(() => new TextEncoder());
// A byte order mark is data, and TextDecoder removes it by default.
const strictDecoder = lazy(() => new TextDecoder("utf-8", { ignoreBOM: true, fatal: true }));
const lenientDecoder = lazy(() => new TextDecoder("utf-8", { ignoreBOM: true }));
const loneSurrogate = /\p{Surrogate}/u;

export function isBinary(value: unknown): value is Binary {
  // Unlike instanceof, this also recognizes the buffers of another realm, such as a test sandbox.
  return ArrayBuffer.isView(value) || Object.prototype.toString.call(value) === "[object ArrayBuffer]";
}

/** Returns `text` if UTF-8 can represent it. Encoders would silently replace a lone surrogate. */
export function wellFormed(text: string, what: string): string {
  if (loneSurrogate.test(text)) throw new TypeError(`${what} has a lone surrogate, which UTF-8 cannot represent; pass bytes instead`);
  return text;
}

/** Returns a copy of binary data, or the UTF-8 of text. */
export function toBytes(data: string | Binary, what: string): Bytes {
  return typeof data === "string" ? utf8(wellFormed(data, what)) : new Uint8Array(view(data, what));
}

/** Returns the bytes of binary data without copying them. */
export function view(data: Binary, what: string): Uint8Array {
  if (data instanceof Uint8Array) return data;
  if (!isBinary(data)) throw new TypeError(`${what} must be a string or a Uint8Array`);
  return ArrayBuffer.isView(data) ? new Uint8Array(data.buffer, data.byteOffset, data.byteLength) : new Uint8Array(data);
}

export function utf8(text: string): Bytes {
  return nodeBuffer ? plain(nodeBuffer.from(text)) : encoder().encode(text);
}

/** A Buffer is allocated twice as fast, from a pool. The view gives it the same methods in every runtime. */
function plain(buffer: NodeBytes): Bytes {
  return new Uint8Array(buffer.buffer, buffer.byteOffset, buffer.length);
}

export function utf8Length(text: string): number {
  if (nodeBuffer) return nodeBuffer.byteLength(text);
  return /[\u0080-\uffff]/.test(text) ? utf8(text).length : text.length;
}

/** Decodes UTF-8, and throws a TypeError for other bytes. */
export function strictText(bytes: Uint8Array, what: string): string {
  try {
    return strictDecoder().decode(bytes);
  } catch (cause) {
    throw new TypeError(`the ${what} is not UTF-8; use its bytes`, { cause });
  }
}

/** Decodes UTF-8, and replaces other bytes with U+FFFD. */
export function lenientText(bytes: Uint8Array): string {
  return lenientDecoder().decode(bytes);
}

export function toBase64(bytes: Uint8Array): string {
  if (nodeBuffer) return (nodeBuffer.isBuffer(bytes) ? bytes : nodeBuffer.from(bytes.buffer, bytes.byteOffset, bytes.length)).toString("base64");
  const maxArguments = 8192;
  let binary = "";
  for (let i = 0; i < bytes.length; i += maxArguments) binary += String.fromCharCode(...bytes.subarray(i, i + maxArguments));
  return btoa(binary);
}

export function fromBase64(text: string): Bytes {
  if (nodeBuffer) return plain(nodeBuffer.from(text, "base64"));
  const binary = atob(text);
  const bytes = new Uint8Array(binary.length);
  for (let i = 0; i < bytes.length; i++) bytes[i] = binary.charCodeAt(i);
  return bytes;
}

/** The `indexOf` of a Buffer compares many bytes at once. */
export function indexOfByte(bytes: Uint8Array, byte: number, start: number): number {
  return (nodeBuffer?.from(bytes.buffer, bytes.byteOffset, bytes.length) ?? bytes).indexOf(byte, start);
}

export function concat(parts: readonly Uint8Array[]): Bytes {
  const all = new Uint8Array(parts.reduce((size, part) => size + part.length, 0));
  let offset = 0;
  for (const part of parts) {
    all.set(part, offset);
    offset += part.length;
  }
  return all;
}

export function hex(byte: number): string {
  return byte.toString(16).padStart(2, "0");
}

/** Returns a random UUID. Browsers have `crypto.randomUUID` only in a secure context. */
export function uuid(): string {
  const bytes = crypto.getRandomValues(new Uint8Array(16));
  const digits = Array.from(bytes, (byte, i) => hex(i === 6 ? (byte & 0x0f) | 0x40 : i === 8 ? (byte & 0x3f) | 0x80 : byte));
  return digits.join("").replace(/^(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
}
