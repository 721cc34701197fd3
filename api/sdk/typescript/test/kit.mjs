import { execFile } from "node:child_process";
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";

export const unique = () => `t-${randomUUID()}`;
export const range = (count) => Array.from({ length: count }, (_, i) => i);
export const numbered = (count) => range(count).map((value) => ({ value }));
export const ignore = () => {};

export async function collect(iterable) {
  const items = [];
  for await (const item of iterable) items.push(item);
  return items;
}

export async function values(iterable) {
  return (await collect(iterable)).map((record) => record.json());
}

/** Waits until a condition holds. */
export async function until(condition) {
  for (const deadline = Date.now() + 60_000; !(await condition()); await sleep(5)) {
    if (Date.now() > deadline) throw new Error(`timed out waiting for ${condition}`);
  }
}

/** Returns a promise with the function that resolves it. */
export function gate() {
  let open;
  return Object.assign(new Promise((resolve) => (open = resolve)), { open });
}

/** Returns a seeded generator of integers below a limit. */
export function seeded(seed) {
  return (limit) => {
    seed = (Math.imul(seed, 1664525) + 1013904223) >>> 0;
    return Math.floor((seed / 2 ** 32) * limit);
  };
}

export function randomText(random) {
  const parts = ['"', "\\", '\\"', "\n", "\0", "\ufeff", "\u2028", "é", "日本", "😀", ":", ",", "[", " ", "=", "%", "a", "null", "12345678901234567890"];
  return range(random(6)).map(() => parts[random(parts.length)]).join("");
}

export function randomDocument(random, depth = 3) {
  switch (random(depth > 0 ? 8 : 6)) {
    case 0: return randomText(random);
    case 1: return [null, true, false][random(3)];
    case 2: return [0.1234567890123456, 1.5e300, -1e21, 5e-324, 1234567890123456.5][random(5)];
    case 3: return (Number.MAX_SAFE_INTEGER - random(3)) * (random(2) ? 1 : -1);
    case 4: return ((1n << BigInt(53 + random(12))) + BigInt(random(3))) * (random(2) ? 1n : -1n);
    case 5: return random(1000);
    case 6: return range(random(4)).map(() => randomDocument(random, depth - 1));
    default: return Object.fromEntries(range(random(4)).map(() => [random(9) ? randomText(random) : "__proto__", randomDocument(random, depth - 1)]));
  }
}

export function problemBody(status, code, fields = {}) {
  return { status, code, detail: "injected", retryable: status >= 500 || status === 429, outcome: "not_applied", trace_id: "t1", ...fields };
}

export function problem(status, code, fields) {
  return Response.json(problemBody(status, code, fields), { status });
}

/** A `fetch` that ends only when it is aborted. */
export function hang(_url, { signal }) {
  return new Promise((_, reject) => (signal.aborted ? reject(signal.reason) : signal.addEventListener("abort", () => reject(signal.reason))));
}

/** Returns a `fetch` that passes requests on, and loses the response to every other one that matches, starting with the first. */
export function lossy(matches = () => true) {
  let lose = false;
  return async (url, init) => {
    const response = await fetch(url, init);
    if (!matches(url, init) || !(lose = !lose)) return response;
    await response.arrayBuffer();
    throw new TypeError("the response was lost");
  };
}

/** Runs a program that has the package as `chronik`, and returns its output. It fails if the program does not exit by itself. */
export async function runProgram(source, env = {}) {
  // It starts after the program's work, so a slow machine does not trigger it.
  const watchdog = "setTimeout(() => process.exit(1), 15_000).unref();";
  const program = `const chronik = await import(${JSON.stringify(new URL("../dist/index.js", import.meta.url))});\n${source}
${watchdog}`;
  const options = { env: { PATH: process.env.PATH, ...env }, timeout: 120_000 };
  const { stdout, stderr } = await promisify(execFile)(process.execPath, ["--input-type=module", "--eval", program], options);
  return stdout + stderr;
}
