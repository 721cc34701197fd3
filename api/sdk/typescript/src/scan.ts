// Finds the records in an event of a stream without parsing them. JSON.parse alone would take as long as all the rest of
// a read, and a text value is already in the event as the bytes that the application wants, except for its escapes.
import { type Bytes, lenientText, utf8 } from "./bytes.js";
import { type Int64, parseResponse } from "./json.js";
import type { Wire } from "./wire.js";

const [quote, backslash, comma, openBracket, closeBracket, openBrace, closeBrace, zero] = [0x22, 0x5c, 0x2c, 0x5b, 0x5d, 0x7b, 0x7d, 0x30];

/** Text of at least four bytes, as little-endian words. The last word can overlap the one before it. */
interface Literal {
  length: number;
  words: Int32Array;
}

function literal(text: string): Literal {
  const view = viewOf(utf8(text));
  const words = Int32Array.from({ length: Math.ceil(text.length / 4) }, (_, i) => view.getInt32(Math.min(i * 4, text.length - 4), true));
  return { length: text.length, words };
}

function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
}

const beforeRecords = literal('{"records":[');
const beforePartition = literal('{"partition":');
const beforeOffset = literal(',"offset":');
const beforeTimestamp = literal(',"timestamp":');
const beforeValue = literal(',"value":"');
const afterText = literal('","encoding":"utf8"');
const noKey = literal(',"key":null');
const noHeaders = literal(',"headers":[]');
const maxSafeDigits = 15;
// For the byte after a backslash, the byte that the two stand for, or zero.
const unescaped = Uint8Array.from({ length: 256 }, (_, byte) => '"\\\n\r\t'.charCodeAt('"\\nrt'.indexOf(String.fromCharCode(byte))) || 0);

/** A record's position in the log, and in the bytes of its event. */
export class RecordSpan {
  partition = 0;
  offset = 0;
  timestamp: Int64 = 0;
  readonly bytes: Bytes;
  readonly start: number;
  end: number;
  valueBytes: Bytes | undefined;
  /** Set if the value had escapes. */
  scanner: Scanner | undefined;
  valueStart = 0;
  valueEnd = 0;

  constructor(bytes: Bytes, start: number) {
    this.bytes = bytes;
    this.start = this.end = start;
  }

  /** Returns the value if it is text with only the common escapes. */
  plainValue(): Bytes | undefined {
    return this.valueBytes?.subarray(this.valueStart, this.valueEnd);
  }

  /** Returns the value as a slice of a text that it shares with its neighbors, and keeps alive: use it only for parsing. */
  sharedText(): string | undefined {
    return this.valueBytes && this.scanner?.asciiCopies()?.slice(this.valueStart, this.valueEnd);
  }

  parse(): Wire["Record"] {
    return parseResponse(lenientText(this.bytes.subarray(this.start, this.end)), true) as Wire["Record"];
  }
}

/** Returns the records of an event, or undefined if it does not have the usual form and must be parsed as JSON. */
export function scanRecords(bytes: Bytes): RecordSpan[] | undefined {
  return new Scanner(bytes).records();
}

/** Reads four bytes at a time where it can. */
class Scanner {
  readonly #bytes: Bytes;
  readonly #view: DataView;
  #at = 0;
  /** The values that had escapes, without them. The event stays intact, so that it can be parsed. */
  #copies: Bytes | undefined;
  #copiesView: DataView | undefined;
  #copied = 0;
  #copiesText: string | undefined;

  constructor(bytes: Bytes) {
    this.#bytes = bytes;
    this.#view = viewOf(bytes);
  }

  records(): RecordSpan[] | undefined {
    if (!this.#skip(beforeRecords)) return undefined;
    const spans = [];
    for (let span; (span = this.#record()); ) {
      spans.push(span);
      const next = this.#bytes[this.#at++];
      if (next !== comma) return next === closeBracket ? spans : undefined;
    }
    return undefined;
  }

  /** Returns the copies as text, if that has the same positions. Decoding them at once is several times faster than one by one. */
  asciiCopies(): string | undefined {
    this.#copiesText ??= this.#copies && lenientText(this.#copies.subarray(0, this.#copied));
    return this.#copiesText?.length === this.#copied ? this.#copiesText : undefined;
  }

  #record(): RecordSpan | undefined {
    const span = new RecordSpan(this.#bytes, this.#at);
    if ((span.partition = this.#integer(beforePartition)) < 0) return undefined;
    if ((span.offset = this.#integer(beforeOffset)) < 0) return undefined;
    if ((span.timestamp = this.#integer(beforeTimestamp)) < 0) return undefined;
    this.#skip(noKey);
    for (let depth = 1; this.#at < this.#bytes.length; ) {
      const byte = this.#bytes[this.#at];
      if (byte === comma && depth === 1 && this.#skip(beforeValue)) {
        this.#value(span);
        this.#skip(noHeaders);
        continue;
      }
      this.#at++;
      if (byte === quote) {
        this.#skipText();
      } else if (byte === openBrace || byte === openBracket) {
        depth++;
      } else if ((byte === closeBrace || byte === closeBracket) && --depth === 0) {
        span.end = this.#at;
        return span;
      }
    }
    return undefined;
  }

  /** Moves past a literal if it is next. */
  #skip({ length, words }: Literal): boolean {
    const at = this.#at;
    if (at + length > this.#bytes.length) return false;
    for (let i = 0; i < words.length; i++) if (this.#view.getInt32(at + Math.min(i * 4, length - 4), true) !== words[i]) return false;
    this.#at += length;
    return true;
  }

  /** Reads a field, and returns its number, or -1 unless that is a natural number and safe. */
  #integer(before: Literal): number {
    if (!this.#skip(before)) return -1;
    const bytes = this.#bytes;
    const start = this.#at;
    let at = start;
    let value = 0;
    for (let digit; (digit = (bytes[at] ?? 0) - zero) >= 0 && digit <= 9; at++) value = value * 10 + digit;
    this.#at = at;
    return at > start && at - start <= maxSafeDigits && bytes[at] === comma ? value : -1;
  }

  /** Moves past the string of a value, and gives the span its bytes if it can. */
  #value(span: RecordSpan): void {
    const view = this.#view;
    const lastWord = this.#bytes.length - 4;
    let at = (span.valueStart = this.#at);
    let plain = 4;
    for (; plain === 4 && at <= lastWord; at += plain) plain = plainBytes(view.getInt32(at, true));
    span.valueEnd = at;
    let source = this.#bytes;
    if (source[at] === backslash) {
      source = this.#copies ??= new Uint8Array(source.length);
      const target = (this.#copiesView ??= viewOf(source));
      at = span.valueStart;
      let to = (span.valueStart = this.#copied);
      while (at <= lastWord) {
        const word = view.getInt32(at, true);
        target.setInt32(to, word, true);
        plain = plainBytes(word);
        at += plain;
        to += plain;
        if (plain === 4) continue;
        const pair = at <= lastWord ? view.getUint16(at, true) : 0;
        const byte = (pair & 0xff) === backslash ? (unescaped[pair >> 8] as number) : 0;
        if (byte === 0) break;
        source[to++] = byte;
        at += 2;
      }
      span.valueEnd = this.#copied = to;
      span.scanner = this;
    }
    this.#at = at;
    if (this.#skip(afterText)) span.valueBytes = source;
    else this.#skipText();
  }

  /** Moves past the quote that closes a string. */
  #skipText(): void {
    const bytes = this.#bytes;
    let at = this.#at;
    for (let byte; at < bytes.length && (byte = bytes[at]) !== quote; at++) if (byte === backslash) at++;
    this.#at = at + 1;
  }
}

/** Returns the number of bytes in a little-endian word before its first quote or backslash. */
function plainBytes(word: number): number {
  // The XOR turns such a byte into zero, and (x - 0x01010101) & ~x has its lowest high bit in the first zero byte of x.
  const quotes = word ^ 0x22222222;
  const backslashes = word ^ 0x5c5c5c5c;
  const found = (((quotes - 0x01010101) & ~quotes) | ((backslashes - 0x01010101) & ~backslashes)) & 0x80808080;
  return found === 0 ? 4 : (31 - Math.clz32(found & -found)) >> 3;
}
