// Formats numbers, times, bytes, JSON and shell words for display.

const integerFormat = new Intl.NumberFormat('en-US');

// count formats an integer with thousands separators.
export const count = (n) => (n === undefined || n === null ? '–' : integerFormat.format(n));

// bytes formats a size with a binary unit and three significant digits.
export function bytes(n) {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
  let unit = 0;
  for (; n >= 1024 && unit < units.length - 1; unit++) n /= 1024;
  return `${Number(n.toPrecision(3))} ${units[unit]}`;
}

// short formats a number with a decimal suffix, for plot axes.
export function short(n) {
  const units = ['', 'k', 'M', 'G'];
  let unit = 0;
  for (; Math.abs(n) >= 1000 && unit < units.length - 1; unit++) n /= 1000;
  return Number(n.toPrecision(3)) + units[unit];
}

// millis formats a duration in seconds as milliseconds.
export const millis = (s) => (s === null || s === undefined ? '–' : `${Number((s * 1000).toPrecision(3))} ms`);

const zeroPad = (n, width = 2) => String(n).padStart(width, '0');

// time formats Unix ms in the user's time zone, to the millisecond.
export function time(ms) {
  const d = new Date(ms);
  if (Number.isNaN(d.getTime())) return String(ms);
  return `${d.getFullYear()}-${zeroPad(d.getMonth() + 1)}-${zeroPad(d.getDate())} ` +
    `${zeroPad(d.getHours())}:${zeroPad(d.getMinutes())}:${zeroPad(d.getSeconds())}.${zeroPad(d.getMilliseconds(), 3)}`;
}

// iso formats Unix ms in UTC.
export function iso(ms) {
  const d = new Date(ms);
  return Number.isNaN(d.getTime()) ? String(ms) : d.toISOString();
}

export const fromBase64 = (text) => Uint8Array.from(atob(text), (c) => c.charCodeAt(0));

// hexLimit is the number of bytes that a hex dump shows.
export const hexLimit = 64 << 10;

// hex returns a dump with an offset, 16 bytes and their ASCII form on each line.
export function hex(data) {
  const lines = [];
  for (let at = 0; at < Math.min(data.length, hexLimit); at += 16) {
    const row = [...data.subarray(at, at + 16)];
    const digits = row.map((b) => zeroPad(b.toString(16))).join(' ');
    const ascii = row.map((b) => (b >= 0x20 && b < 0x7f ? String.fromCharCode(b) : '.')).join('');
    lines.push(`${zeroPad(at.toString(16), 8)}  ${digits.padEnd(47)}  ${ascii}`);
  }
  return lines.join('\n');
}

// maxIndent, in levels, keeps the size of formatted JSON linear in its input.
const maxIndent = 40;

// prettyJSON indents a JSON object or array, and returns undefined for other text. It copies literals unchanged,
// because parsing would round numbers above 2^53.
export function prettyJSON(text) {
  if (!/^\s*[[{]/.test(text)) return undefined;
  try {
    JSON.parse(text);
  } catch {
    return undefined;
  }
  let out = '', depth = 0, before = '';
  const line = () => '\n' + '  '.repeat(Math.min(depth, maxIndent));
  for (const [token] of text.matchAll(/"[^"\\]*(?:\\.[^"\\]*)*"|[[\]{},:]|[^\s[\]{},:"]+/g)) {
    const opened = before === '{' || before === '[', closes = token === '}' || token === ']';
    depth += opened - closes;
    if (opened !== closes || before === ',') out += line();
    out += token === ':' ? ': ' : token;
    before = token;
  }
  return out;
}

// readableJSON replaces the escapes of visible characters, such as \u00fc, and leaves text that is not JSON alone.
// The result is the same document. Invisible characters stay escaped, except the joiners in emoji and some scripts.
export function readableJSON(/** @type {string} */ text) {
  if (!/^\s*[[{"]/.test(text)) return text;
  const escapes = /\\u[dD][89abAB][\da-fA-F]{2}\\u[dD][c-fC-F][\da-fA-F]{2}|\\u[\da-fA-F]{4}|\\[\\/]/g;
  return text.replace(escapes, (escape) => {
    const character = JSON.parse(`"${escape}"`);
    return /(?![\u200c\u200d])["\\\p{C}\p{Zl}\p{Zp}]/u.test(character) ? escape : character;
  });
}

// jsonTokens splits JSON for syntax highlighting into [[kind, text]]. kind is name, string, number, word, or '' for
// punctuation and whitespace.
export function jsonTokens(json) {
  const tokens = [];
  let end = 0;
  for (const match of json.matchAll(/("(?:[^"\\]|\\.)*")(?=(\s*:)?)|(-?\d[\d.eE+-]*)|(true|false|null)/g)) {
    const [text, string, colon, number] = match;
    if (match.index > end) tokens.push(['', json.slice(end, match.index)]);
    tokens.push([string ? (colon === undefined ? 'string' : 'name') : number ? 'number' : 'word', text]);
    end = match.index + text.length;
  }
  tokens.push(['', json.slice(end)]);
  return tokens;
}

// clock formats the time of day, with the date unless it is today.
export const clock = (ms) => {
  const text = time(ms);
  return text.startsWith(time(Date.now()).slice(0, 10)) ? text.slice(11, 19) : text.slice(0, 19);
};

// parseOffset parses an offset as the console shows it: "86,855", or "2 / 117" with a partition.
export function parseOffset(text) {
  const [, partition, digits] = /^\s*(?:(\d+)\s*\/)?\s*(\d[\d,.'\s]*)$/.exec(text) ?? [];
  return digits && {...(partition && {partition}), offset: digits.replace(/\D/g, '')};
}

// shellQuote quotes a word for a POSIX shell, if necessary.
export const shellQuote = (word) =>
  /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`;

// duration formats seconds in a suitable unit: "12 min".
export function duration(seconds) {
  if (seconds < 90) return `${Math.max(1, Math.round(seconds))} s`;
  if (seconds < 90 * 60) return `${Math.round(seconds / 60)} min`;
  if (seconds < 36 * 3600) return `${Math.round(seconds / 3600)} h`;
  return `${Math.round(seconds / 86_400)} days`;
}

// partitionList formats partitions by topic: "orders 0, 2; mail 1".
export function partitionList(assignment) {
  const topics = Map.groupBy(assignment, (part) => part.topic);
  return [...topics].map(([topic, parts]) => `${topic} ${parts.map((p) => p.partition).join(', ')}`).join('; ');
}

// escapeBidi shows the characters that reorder text as escapes, so that an error or a response reads as it was sent.
export const escapeBidi = (/** @type {string | undefined} */ text) =>
  text?.replace(/[\u202a-\u202e\u2066-\u2069]/g, (c) => '\\u' + c.charCodeAt(0).toString(16));
