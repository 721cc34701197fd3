import { hasCode } from "./errors.js";

const probeAfterMs = 60_000;

/** Keeps workers running with older nodes. Version 0.4.0 rejects `isolate`, `postpone` and `traceback`, and 0.5.0 rejects `progress`. */
export class Fallback {
  #probeAt = 0;

  /** Sends the current form of a request, or the old one if a node rejects that or has recently done so. */
  async send<T>(current: () => Promise<T>, old: () => Promise<T>): Promise<T> {
    if (performance.now() < this.#probeAt) return old();
    try {
      return await current();
    } catch (error) {
      if (!hasCode(error, "unknown_field")) throw error;
      this.#probeAt = performance.now() + probeAfterMs;
      return old();
    }
  }
}
