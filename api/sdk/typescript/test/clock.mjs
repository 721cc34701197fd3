// Virtual time, for tests whose fetch does no I/O.
import { setImmediate as turn } from "node:timers/promises";

/**
 * Returns a test that runs on a virtual clock, which starts at 0 and jumps to the next timer whenever nothing else can
 * run. So times are exact on any machine, and waiting costs nothing. The test fails if it leaves a timer behind.
 */
export function simulated(body) {
  return async () => {
    const real = { setTimeout, clearTimeout };
    const timers = new Set();
    let now = 0;
    let done = false;
    performance.now = () => now;
    globalThis.clearTimeout = (timer) => timers.delete(timer);
    globalThis.setTimeout = (run, ms) => {
      // Whole milliseconds, because random backoffs would add rounding errors to differences of times.
      const timer = { run, at: now + Math.ceil(Math.max(ms, 0)) };
      timers.add(timer);
      return timer;
    };
    try {
      const result = body();
      result.catch(() => {}).then(() => (done = true));
      for (await turn(); !done; await turn()) {
        if (timers.size === 0 || now > 3_600_000) throw new Error(`the test is stuck at ${now} ms`);
        const next = [...timers].reduce((a, b) => (b.at < a.at ? b : a));
        timers.delete(next);
        now = next.at;
        next.run();
      }
      await result;
      if (timers.size > 0) throw new Error(`${timers.size} timers are left`);
    } finally {
      delete performance.now;
      Object.assign(globalThis, real);
    }
  };
}

/** Waits for virtual time. */
export const elapse = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
