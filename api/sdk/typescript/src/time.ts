import type { Int64 } from "./json.js";

/**
 * A `Date`, a Unix time, or one of the server's formats, such as `"2026-12-17T10:00Z"` or `"-1h"`. As over HTTP, a number
 * with 10 digits is in seconds, one with 16 in microseconds, and any other in milliseconds.
 */
export type Time = Date | Int64 | string;

const relativeTime = /^-(\d+(\.\d+)?(ms|[wdhms]))+$/;
const unitMs: Readonly<Record<string, number>> = { w: 604_800_000, d: 86_400_000, h: 3_600_000, m: 60_000, s: 1000, ms: 1 };

/** Formats a time for the server. A relative time becomes absolute, so that it is the same for each page and retry. */
export function formatTime(time: Time | undefined, round = Math.floor): string | undefined {
  if (time === undefined) return undefined;
  if (typeof time === "string" && !relativeTime.test(time)) return time;
  const date = new Date(Number(toMillis(time, round)));
  if (Number.isNaN(date.getTime())) throw new RangeError(`the time ${String(time)} is out of range; use Unix milliseconds`);
  return date.toISOString();
}

/** Converts a time to Unix milliseconds. As on the server, a time without a zone is in UTC. */
export function toMillis(time: Time, round = Math.floor): Int64 {
  if (typeof time === "bigint" && (time < 1e9 || time >= 1e16)) return time;
  const ms = typeof time === "string" ? parseTime(time) : typeof time === "object" ? time.valueOf() : unixMillis(Number(time));
  if (!Number.isFinite(ms)) throw new RangeError(`${String(time)} is not a time; use a Date or Unix milliseconds`);
  return round(ms);
}

function unixMillis(time: number): number {
  // A double is precise to a microsecond here.
  if (time >= 1e9 && time < 1e10) return Math.round(time * 1e6) / 1000;
  return time >= 1e15 && time < 1e16 ? time / 1000 : time;
}

function parseTime(text: string): number {
  if (relativeTime.test(text)) {
    let ms = Date.now();
    for (const [, count, unit = ""] of text.matchAll(/([\d.]+)(ms|[wdhms])/g)) ms -= Number(count) * (unitMs[unit] ?? NaN);
    return ms;
  }
  const [, day, clock = "00:00", zone = "Z"] = /^(\d{4}-\d\d-\d\d)(?:[T ]([\d:.]+))?(Z|[+-]\d\d:\d\d)?$/.exec(text) ?? [];
  return day ? Date.parse(`${day}T${clock}${zone}`) : NaN;
}

/** Returns a duration as whole milliseconds, as the server requires. */
export function wholeMs(ms: number | undefined, name: string): number | undefined {
  return ms === undefined ? undefined : Math.ceil(atLeast(0, ms, name));
}

export function atLeast(minimum: number, value: number, name: string): number {
  if (typeof value !== "number" || !(value >= minimum)) throw new RangeError(`${name} must be a number of at least ${minimum}, got ${value}`);
  return value;
}
