// Finds the mistakes in options that only a compiler would find otherwise.
import { ChronikRecord } from "./record.js";

/** The names of all options of `T`. A list that lacks one does not compile. */
type AllNames<T, Name> = readonly Name[] & ([Exclude<keyof T, Name>] extends [never] ? unknown : { missing: Exclude<keyof T, Name> });

const maxWarnings = 1000;

// What the HTTP API and other queue libraries call an option, as stems.
const synonyms: Readonly<Record<string, readonly string[]>> = {
  start: ["from", "since", "frombeginning"],
  where: ["filter"],
  delayMs: ["countdown"],
  deliverAt: ["eta", "runat", "startafter"],
  idempotencyKey: ["id", "jobid"],
  id: ["idempotencykey"],
  expiresInMs: ["ttl", "expire"],
  jobTimeoutMs: ["timeout", "timelimit"],
  lockMs: ["lockduration", "visibilitytimeout"],
  ttlMs: ["expire", "expiresin"],
  user: ["username"],
};

/** Removes the case, the separators, and a unit or plural. */
function stem(name: string): string {
  return name.toLowerCase().replace(/[_-]/g, "").replace(/(ms|seconds|s)$/, "");
}

function unknownOption(method: string, name: string, known: readonly string[]): string {
  const given = stem(name);
  const meant = known.find((option) => synonyms[option]?.includes(given)) ?? known.find((option) => stem(option) === given);
  const advice = meant ? `use ${meant}${meant.endsWith("Ms") ? ", in milliseconds" : ""}` : `its options are ${known.join(", ")}`;
  return `${method} has no option ${name}; ${advice}`;
}

function notAnObject(method: string, known: readonly string[]): string {
  return `${method} takes an object; its options are ${known.join(", ")}`;
}

export function isObject(value: unknown): boolean {
  // The first test is faster, and the second accepts instances and the objects of another realm.
  return value?.constructor === Object || Object.prototype.toString.call(value) === "[object Object]";
}

/** Rejects anything but an object with known options. A released method that has ignored them must only warn. */
export function requireKnown<T extends object, Name extends keyof T & string>(method: string, options: T, known: AllNames<T, Name>): void {
  if (!isObject(options)) throw new TypeError(notAnObject(method, known));
  const unknown = Object.keys(options).find((name) => !known.includes(name as Name));
  if (unknown !== undefined) throw new TypeError(unknownOption(method, unknown, known));
}

/** Prints each warning once. They do not go to `onError`, where programs expect failures. */
export class Warnings {
  readonly #printed = new Set<string>();

  warn(message: string, id = message): void {
    if (this.#printed.has(id) || this.#printed.size >= maxWarnings) return;
    console.warn(`chronik: ${message}`);
    this.#printed.add(id);
  }

  /** Warns of anything but an object with known options. */
  check<T extends object, Name extends keyof T & string>(method: string, options: T | undefined, known: AllNames<T, Name>): void {
    if (options === undefined) return;
    if (!isObject(options)) return this.warn(notAnObject(method, known));
    for (const name in options) {
      // A record that was read is a valid message, although it also has an offset.
      if (known.includes(name as string as Name) || options instanceof ChronikRecord) continue;
      // Ignoring a misspelled or misplaced condition or TTL would make the write unconditional or permanent.
      const isTtl = /^ttl(ms)?$/.test(stem(name)) && known.includes("ttlMs" as Name);
      if (isTtl || /^expect(ed)?keyoffset$/.test(stem(name))) throw new TypeError(unknownOption(method, name, known));
      const id = `${method} ${name}`;
      if (!this.#printed.has(id)) this.warn(unknownOption(method, name, known), id);
    }
  }
}
