import { type Bytes, concat, indexOfByte, lenientText } from "./bytes.js";
import { ChronikError } from "./errors.js";

/** A server-sent event. */
export interface ServerEvent {
  type: string;
  data: Bytes;
  id: string | undefined;
}

// Above the largest record as escaped JSON, and below the longest string of any runtime.
const maxEventBytes = 480 << 20;
const [lineFeed, carriageReturn, space, colon] = [0x0a, 0x0d, 0x20, 0x3a];

/** Parses server-sent events whose lines end with LF or CRLF. An event that the stream cuts off is never returned. */
export class EventParser {
  #partialLine: Uint8Array[] = [];
  #eventBytes = 0;
  #type = "message";
  #data: Bytes | undefined;
  #id: string | undefined;

  /** Returns the events that a chunk completes. */
  push(chunk: Uint8Array): ServerEvent[] {
    if ((this.#eventBytes += chunk.length) > maxEventBytes) {
      throw new ChronikError({ code: "invalid_response", detail: `an event has more than ${maxEventBytes} bytes; check the server's address` });
    }
    const events: ServerEvent[] = [];
    let start = 0;
    for (let end; (end = indexOfByte(chunk, lineFeed, start)) >= 0; start = end + 1) {
      // Always a copy, so that a record refers to nothing but its own event.
      const line = concat([...this.#partialLine, chunk.subarray(start, end)]);
      this.#partialLine = [];
      this.#line(line.at(-1) === carriageReturn ? line.subarray(0, -1) : line, events);
    }
    if (start < chunk.length) this.#partialLine.push(chunk.subarray(start));
    return events;
  }

  #line(line: Bytes, events: ServerEvent[]): void {
    if (line.length === 0) {
      if (this.#data) events.push({ type: this.#type, data: this.#data, id: this.#id });
      this.#type = "message";
      this.#data = this.#id = undefined;
      this.#eventBytes = 0;
      return;
    }
    const nameEnd = line.includes(colon) ? line.indexOf(colon) : line.length;
    const name = lenientText(line.subarray(0, nameEnd));
    const value = line.subarray(line[nameEnd + 1] === space ? nameEnd + 2 : nameEnd + 1);
    if (name === "event") this.#type = lenientText(value);
    else if (name === "id") this.#id = lenientText(value);
    else if (name === "data") this.#data = this.#data ? concat([this.#data, Uint8Array.of(lineFeed), value]) : value;
  }
}
