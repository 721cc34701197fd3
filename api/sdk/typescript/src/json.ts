import { uuid } from "./bytes.js";

/** An integer of up to 64 bits: a `number` if that is exact, and otherwise a `bigint`. */
export type Int64 = number | bigint;

// Every unsafe integer has at least 16 digits. A match inside a string only costs time.
const mayHaveUnsafeInteger = /(?:^|[:,[\s])-?\d{16}/;

/** `JSON.parse`, except that an integer that a `number` cannot hold becomes a `bigint`. */
export function parseJson(text: string): unknown {
  return exact(text, JSON.parse(text));
}

/** `parseJson` for a response. In a list of records or write results, checking the few wide fields is faster than scanning the text. */
export function parseResponse(text: string): unknown {
  type Item = { timestamp?: number; json?: unknown } | null;
  const body = JSON.parse(text) as { records?: Item[]; results?: Item[] } | null;
  const items = body?.records ?? body?.results;
  const narrow = Array.isArray(items) && items.every((item) => item?.json === undefined && Number.isSafeInteger(item?.timestamp));
  return narrow && items.length > 0 ? body : exact(text, body);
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
