import { utf8Length, uuid } from "./bytes.js";

/** An integer of up to 64 bits: a `number` if that is exact, and otherwise a `bigint`. */
export type Int64 = number | bigint;

// Every unsafe integer has at least 16 digits. Other matches only cost time. Unlike \d{16}, this form lets V8 skip ahead.
const mayHaveUnsafeInteger = new RegExp("\\d".repeat(16));

/** `JSON.parse`, except that an integer that a `number` cannot hold becomes a `bigint`. */
export function parseJson(text: string): unknown {
  return exact(text, JSON.parse(text));
}

/**
 * `parseJson` for a response. If its records are `decoded`, their field `json` becomes the document's text, because
 * parsing would round its numbers.
 */
export function parseResponse(text: string, decoded = false): unknown {
  if (decoded) text = quoteDocuments(text);
  type Item = { timestamp?: number } | null;
  const body = JSON.parse(text) as { records?: Item[]; results?: Item[] } | null;
  const items = body?.records ?? body?.results;
  // In a list of records or write results, checking the only wide field is faster than scanning the text.
  const narrow = Array.isArray(items) && items.length > 0 && items.every((item) => Number.isSafeInteger(item?.timestamp));
  return narrow ? body : exact(text, body);
}

/** Turns the values of the fields `json` and `key_json` into strings. Their names cannot occur in a string, where quotes are escaped. */
function quoteDocuments(text: string): string {
  const field = /,"(?:(?:key_)?json|(progress))":/g;
  const token = /["{}[\],]/g;
  let quoted = "";
  let copied = 0;
  for (let match; (match = field.exec(text)); ) {
    const start = (token.lastIndex = field.lastIndex);
    let end = text.length;
    for (let depth = 0; token.test(text); ) {
      const found = text[token.lastIndex - 1];
      if (found === '"') {
        token.lastIndex = endOfString(text, token.lastIndex);
      } else if (found === "{" || found === "[") {
        depth++;
      } else if (depth === 0) {
        end = token.lastIndex - 1;
        break;
      } else if (found !== ",") {
        depth--;
      }
    }
    // A job's progress stays as it is, because its own fields may have any name.
    quoted += match[1] ? text.slice(copied, end) : text.slice(copied, start) + JSON.stringify(text.slice(start, end));
    copied = field.lastIndex = end;
  }
  return quoted + text.slice(copied);
}

function exact(text: string, rounded: unknown): unknown {
  if (!mayHaveUnsafeInteger.test(text)) return rounded;
  const quoted = quoteUnsafeIntegers(text);
  return quoted.length === text.length ? rounded : restoreIntegers(rounded, JSON.parse(quoted));
}

/** Turns the unsafe integers of valid JSON into strings. */
function quoteUnsafeIntegers(text: string): string {
  const token = /"|-?\d[\d.eE+-]*/g;
  let quoted = "";
  let copied = 0;
  for (let match; (match = token.exec(text)); ) {
    const [found] = match;
    if (found === '"') {
      token.lastIndex = endOfString(text, token.lastIndex);
    } else if (/^-?\d{16,}$/.test(found) && !Number.isSafeInteger(Number(found))) {
      quoted += `${text.slice(copied, match.index)}"${found}"`;
      copied = token.lastIndex;
    }
  }
  return quoted + text.slice(copied);
}

/** Returns the position after the quote that closes a string. A regular expression could overflow its stack here. */
function endOfString(text: string, start: number): number {
  for (let end = text.indexOf('"', start); ; end = text.indexOf('"', end + 1)) {
    if (end < 0) return text.length;
    let backslashes = 0;
    while (text[end - backslashes - 1] === "\\") backslashes++;
    if (backslashes % 2 === 0) return end + 1;
  }
}

/** The two documents differ only where an integer was quoted, so no marker is needed that data could imitate. */
function restoreIntegers(rounded: unknown, quoted: unknown): unknown {
  type Container = Record<string, unknown>;
  const root = { value: rounded };
  // A loop instead of recursion, because a record decides how deep its document is.
  const open: [Container, Container][] = [[root, { value: quoted }]];
  for (let pair; (pair = open.pop()); ) {
    const [target, source] = pair;
    for (const name of Object.keys(target)) {
      const [value, digits] = [target[name], source[name]];
      if (typeof value === "number" && typeof digits === "string") target[name] = BigInt(digits);
      else if (typeof value === "object" && value !== null) open.push([value as Container, digits as Container]);
    }
  }
  return root.value;
}

/** `JSON.stringify`, except that a `bigint` is written as a number, and NaN and Infinity are errors instead of null. */
export function stringifyJson(value: unknown): string {
  try {
    // A replacer makes JSON.stringify several times slower, and most documents need none.
    const text = JSON.stringify(value) as string | undefined;
    if (text !== undefined && !text.includes("null")) return text;
  } catch {
    // The value has a bigint, or the second attempt throws the same error.
  }
  let marker: string | undefined;
  const text = JSON.stringify(value, (_name, item: unknown) => {
    if (typeof item === "number" && !Number.isFinite(item)) throw new RangeError(`JSON cannot represent ${item}; use null or a string`);
    return typeof item === "bigint" ? `${(marker ??= uuid())}:${item}` : item;
  }) as string | undefined;
  if (text === undefined) throw new TypeError(`JSON cannot represent a value of type ${typeof value}; use null for no value`);
  return marker ? text.replace(new RegExp(`"${marker}:(-?\\d+)"`, "g"), "$1") : text;
}

/** Returns the JSON of a job's result or progress. It throws for a value that a node would reject, or whose content JSON would drop. */
export function encodeDocument(what: string, value: unknown, maxBytes: number): string {
  const text = stringifyJson(value);
  const size = utf8Length(text);
  if (size > maxBytes) throw new RangeError(`${what} has ${size} bytes as JSON, and the limit is ${maxBytes}; store the data elsewhere, and pass its address`);
  if (!/\{(\}|"0":|"type":"Buffer")/.test(text)) return text;
  JSON.stringify(value, function (this: Record<string, unknown>, name, item: unknown) {
    // The item of a Buffer is already the result of its toJSON.
    if (ArrayBuffer.isView(this[name])) throw new TypeError(`JSON cannot represent the binary data in ${what}; convert it to Base64 text or an array`);
    const kind = Object.prototype.toString.call(item).slice(8, -1);
    if (typeof item === "object" && !["Object", "Array", "Null"].includes(kind) && stringifyJson(item) === "{}") {
      throw new TypeError(`JSON would store the ${kind} in ${what} as {}; convert it to text, an array or a plain object`);
    }
    return typeof item === "bigint" ? 0 : item;
  });
  return text;
}
