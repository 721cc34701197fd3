// Describes what a handler has thrown, which can be any value.
import { lenientText, utf8 } from "./bytes.js";

const maxTracebackBytes = 4096;
const maxCauses = 8;
const gap = "\n...\n";

export function describe(error: unknown): string {
  try {
    const text = String(error);
    const { message } = Object(error) as { message?: unknown };
    return text === "[object Object]" && typeof message === "string" ? message : text;
  } catch {
    return "the handler failed"; // it threw an object without toString
  }
}

/** Returns the stacks of an error and its causes. */
export function tracebackOf(error: unknown): string | undefined {
  const chain = new Set([error]);
  const parts: string[] = [];
  try {
    for (const link of chain) {
      // An error of another realm, such as a test sandbox, is no instance of Error.
      const { stack, message = "", cause, errors } = Object(link) as Partial<AggregateError>;
      // Only V8 begins a stack with the message.
      if (typeof stack === "string") parts.push(stack.includes(message) ? stack : `${describe(link)}\n${stack}`);
      else if (link !== error) parts.push(describe(link));
      for (const next of [cause, errors].flat()) if (next !== undefined && chain.size <= maxCauses) chain.add(next);
    }
  } catch {
    // A getter has thrown, and the job must still be released.
  }
  return shorten(parts.join("\nCaused by: "));
}

/** Removes the middle of a traceback that is longer than the server keeps. */
export function shorten(traceback: string | undefined): string | undefined {
  if (!traceback) return undefined;
  const bytes = utf8(traceback);
  if (bytes.length <= maxTracebackBytes) return lenientText(bytes);
  const half = (maxTracebackBytes - gap.length) >> 1;
  // A character that is cut becomes U+FFFD, which could exceed the limit.
  return lenientText(bytes.subarray(0, half)).replace(/\ufffd$/, "") + gap + lenientText(bytes.subarray(-half)).replace(/^\ufffd+/, "");
}
