// Server-sent events over fetch, because the browser's EventSource cannot send an Authorization header.
import {authFetch, mediaTypeOf} from './client.js';
import {linesOf} from './ndjson.js';

// FetchEventSource behaves like EventSource: it reconnects with Last-Event-ID, and is CLOSED if the response is not
// an event stream. It accepts only "\n" line endings, which nodes write.
export class FetchEventSource extends EventTarget {
  /** @type {number} */ readyState = EventSource.CONNECTING;
  #stop = new AbortController();
  #lastEventId = '';
  #retryMs = 1000; // the node can change it with a retry field

  constructor(/** @type {string} */ address) {
    super();
    this.#run(address);
  }

  close() {
    this.readyState = EventSource.CLOSED;
    this.#stop.abort();
  }

  async #run(/** @type {string} */ address) {
    while (this.readyState !== EventSource.CLOSED) {
      await this.#connect(address).catch(() => {}); // connection lost, or closed by close()
      if (this.#stop.signal.aborted) return;
      if (this.readyState !== EventSource.CLOSED) this.readyState = EventSource.CONNECTING;
      this.dispatchEvent(new Event('error'));
      await new Promise((done) => setTimeout(done, this.#retryMs));
    }
  }

  async #connect(/** @type {string} */ address) {
    const headers = {Accept: 'text/event-stream', ...(this.#lastEventId && {'Last-Event-ID': this.#lastEventId})};
    const response = await authFetch(address, {headers, signal: this.#stop.signal});
    if (!response.ok || !mediaTypeOf(response).startsWith('text/event-stream')) {
      this.readyState = EventSource.CLOSED;
      return;
    }
    this.readyState = EventSource.OPEN;
    this.dispatchEvent(new Event('open'));
    let event = /** @type {Record<string, string>} */ ({});
    for await (const line of linesOf(response)) event = this.#parseLine(line, event);
  }

  // #parseLine adds a line to an event. An empty line dispatches the event.
  #parseLine(/** @type {string} */ line, /** @type {Record<string, string>} */ event) {
    if (line === '') {
      if (event.id !== undefined) this.#lastEventId = event.id;
      if (event.data !== undefined && !this.#stop.signal.aborted) {
        const init = {data: event.data, lastEventId: this.#lastEventId};
        this.dispatchEvent(new MessageEvent(event.event ?? 'message', init));
      }
      return {};
    }
    const [, name, value] = /^([^:]*):? ?(.*)$/s.exec(line) ?? [];
    if (name === 'retry') this.#retryMs = Number(value) || this.#retryMs;
    if (name === 'data' && event.data !== undefined) return {...event, data: event.data + '\n' + value};
    return {...event, [name]: value};
  }
}
