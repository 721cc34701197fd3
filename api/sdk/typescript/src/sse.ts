import { concat, lenientText } from "./bytes.js";
import { ChronikError } from "./errors.js";

/** A server-sent event. */
export interface ServerEvent {
  type: string;
  data: string;
  id: string | undefined;
}

// Above the largest record as escaped JSON, and below the longest string of any runtime.
const maxEventBytes = 480 << 20;
const lineFeed = 10;

/** Parses server-sent events whose lines end with LF or CRLF. An event that the stream cuts off is never returned. */
export class EventParser {
  #partialLine: Uint8Array[] = [];
  #eventBytes = 0;
  #type = "message";
  #data: string | undefined;
  #id: string | undefined;

  /** Returns the events that a chunk completes. */
  push(chunk: Uint8Array): ServerEvent[] {
    const events: ServerEvent[] = [];
    this.#eventBytes += chunk.length;
    // Only whole lines are decoded: no character is split, and a decoder without state is several times faster.
    const end = chunk.lastIndexOf(lineFeed);
    if (end >= 0) {
      const head = chunk.subarray(0, end);
      const text = lenientText(this.#partialLine.length > 0 ? concat([...this.#partialLine, head]) : head);
      this.#partialLine = [];
      for (const line of text.split("\n")) this.#line(line.endsWith("\r") ? line.slice(0, -1) : line, events);
    }
    if (end + 1 < chunk.length) this.#partialLine.push(chunk.subarray(end + 1));
    if (this.#eventBytes > maxEventBytes) {
      throw new ChronikError({ code: "invalid_response", detail: `an event has more than ${maxEventBytes} bytes; check the server's address` });
    }
    return events;
  }

  #line(line: string, events: ServerEvent[]): void {
    if (line === "") {
      if (this.#data !== undefined) events.push({ type: this.#type, data: this.#data, id: this.#id });
      this.#type = "message";
      this.#data = this.#id = undefined;
      this.#eventBytes = 0;
      return;
    }
    const colon = line.indexOf(":");
    const name = colon < 0 ? line : line.slice(0, colon);
    const value = colon < 0 ? "" : line.slice(line[colon + 1] === " " ? colon + 2 : colon + 1);
    if (name === "event") this.#type = value;
    else if (name === "id") this.#id = value;
    else if (name === "data") this.#data = this.#data === undefined ? value : `${this.#data}\n${value}`;
  }
}
