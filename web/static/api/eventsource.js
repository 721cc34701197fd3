// Server-sent events by fetch: EventSource sends no header, so no login.
import {ask, typeOf} from './client.js';
import {linesOf} from './ndjson.js';

// Events is as an EventSource is: it connects again after a loss, names the last
// event then, and is CLOSED when the answer is no stream. Lines end with "\n", as
// the node writes them.
export class Events extends EventTarget {
  readyState = EventSource.CONNECTING;
  #stop = new AbortController();
  #last = ''; // id of the last event
  #pause = 1000; // ms until it connects again, unless the node says otherwise

  constructor(address) {
    super();
    this.#run(address);
  }

  close() {
    this.readyState = EventSource.CLOSED;
    this.#stop.abort();
  }

  async #run(address) {
    while (this.readyState !== EventSource.CLOSED) {
      await this.#connect(address).catch(() => {}); // lost, or closed by us
      if (this.#stop.signal.aborted) return;
      if (this.readyState !== EventSource.CLOSED) this.readyState = EventSource.CONNECTING;
      this.dispatchEvent(new Event('error'));
      await new Promise((done) => setTimeout(done, this.#pause));
    }
  }

  async #connect(address) {
    const headers = {Accept: 'text/event-stream'};
    if (this.#last) headers['Last-Event-ID'] = this.#last;
    const response = await ask(address, {headers, signal: this.#stop.signal});
    if (!response.ok || !typeOf(response).startsWith('text/event-stream')) {
      this.readyState = EventSource.CLOSED;
      return;
    }
    this.readyState = EventSource.OPEN;
    this.dispatchEvent(new Event('open'));
    let event = {};
    for await (const line of linesOf(response)) event = this.#take(line, event);
  }

  // #take adds a line to an event; an empty one ends it.
  #take(line, event) {
    if (line === '') {
      if (event.id !== undefined) this.#last = event.id;
      if (event.data !== undefined && !this.#stop.signal.aborted) {
        this.dispatchEvent(new MessageEvent(event.event ?? 'message', {data: event.data}));
      }
      return {};
    }
    const [, name, value] = /^([^:]*):? ?(.*)$/s.exec(line);
    if (name === 'retry') this.#pause = Number(value) || this.#pause;
    if (name === 'data' && event.data !== undefined) return {...event, data: event.data + '\n' + value};
    return {...event, [name]: value};
  }
}
