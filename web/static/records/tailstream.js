// Follows a topic over server-sent events.
//
// EventSource reconnects with the last event's ID, so the stream resumes where it stopped. Through a node that is
// not the leader, a leader failover is not even visible. A page is requested first, for two reasons: a connection
// that fails before its first event needs a position to resume from, and EventSource does not expose error
// responses.
import {get, url} from '../api/client.js';
import {parseRecords} from '../api/decoded.js';
import {FetchEventSource} from '../api/eventsource.js';
import {maxSilenceMs} from '../api/ndjson.js';
import {sessionToken} from '../api/session.js';

/**
 * @typedef {object} Options
 * @property {string} topic
 * @property {string} partition
 * @property {UI.Params} filter
 * @property {(records: API.Record[]) => void} onRecords
 * @property {(rewind: API.Rewind) => void} onRewind
 * @property {(state: UI.TailState, problem?: UI.Problem) => void} onState
 *
 * @typedef {Event & {data?: string, lastEventId?: string}} SourceEvent A lost connection has no data.
 */

const retryMs = 1000;

// TailStream follows one partition, or all with partition 'all'. filter has the API parameters of a search. It
// calls onRecords(records) and onState(state, problem). The states are connecting, live, waiting (to reconnect),
// stopped, failed, and closed at the end of a key's stream.
export class TailStream {
  /** @type {object | undefined} */ #attempt; // identifies the current connection attempt; earlier ones must stop
  /** @type {EventSource | FetchEventSource | undefined} */ #source;
  /** @type {number | undefined} */ #watchdog; // the timer for maxSilenceMs
  /** @type {UI.Params | undefined} */ #position; // the query that resumes after the last event

  constructor(/** @type {Options} */ {topic, partition, filter, onRecords, onRewind, onState}) {
    const all = partition === 'all';
    this.path = all ? '/v1/topics/{topic}/records' : '/v1/topics/{topic}/partitions/{partition}/records';
    this.vars = {topic, partition};
    this.filter = filter;
    this.onRecords = onRecords;
    this.onRewind = onRewind;
    this.onState = onState;
  }

  // open starts at the end of the log, or resumes after stop without missing a record.
  async open() {
    const attempt = this.#attempt = {};
    this.#source?.close();
    clearTimeout(this.#watchdog);
    this.onState('connecting');
    while (!await this.#ready(attempt)) {
      if (attempt !== this.#attempt) return;
      await new Promise((done) => setTimeout(done, retryMs));
    }
    if (attempt === this.#attempt) this.#connect(attempt);
  }

  stop() {
    this.#end('stopped');
  }

  // #ready checks that a stream can start, and gets the start position if there is none yet. It returns false if
  // the check should be retried.
  async #ready(/** @type {object} */ attempt) {
    try {
      const query = {...this.#position ?? {from: 'latest'}, ...this.filter, limit: 1};
      const page = await get(this.path, {vars: this.vars, query});
      if (attempt === this.#attempt) this.#position ??= {cursor: page.cursor};
      return true;
    } catch (caught) {
      const problem = /** @type {UI.Problem} */ (caught);
      if (attempt !== this.#attempt) return true;
      if (problem.retryable) this.onState('waiting', problem);
      else this.#end('failed', problem);
      return !problem.retryable;
    }
  }

  #connect(/** @type {object} */ attempt) {
    const query = {...this.#position, ...this.filter, format: 'sse', value: 'decoded'};
    const address = url(this.path, {vars: this.vars, query});
    const source = sessionToken() ? new FetchEventSource(address) : new EventSource(address);
    this.#source = source;
    const resetWatchdog = () => {
      clearTimeout(this.#watchdog);
      this.#watchdog = setTimeout(() => this.open(), maxSilenceMs);
    };
    const receive = (/** @type {SourceEvent} */ event) => {
      resetWatchdog();
      const data = parseRecords(/** @type {string} */ (event.data));
      if (event.lastEventId) this.#position = {cursor: event.lastEventId}; // an offset would not notice a rewind
      for (const gap of data.missed ?? []) if (gap.rewound_from) this.onRewind(gap);
      return data;
    };
    source.addEventListener('open', () => {
      resetWatchdog();
      this.onState('live');
    });
    source.addEventListener('records', (event) => this.onRecords(receive(event).records));
    source.addEventListener('heartbeat', receive);
    source.addEventListener('end', (event) => { // after any other reason, EventSource reconnects
      if (receive(event).reason === 'closed') this.#end('closed');
    });
    source.addEventListener('error', (event) => {
      if (attempt === this.#attempt) this.#onError(source, event);
    });
  }

  // #onError handles both an error event from the node and a lost connection.
  #onError(/** @type {EventSource | FetchEventSource} */ source, /** @type {SourceEvent} */ event) {
    const problem = event.data ? JSON.parse(event.data) : undefined;
    if (problem?.status === 401) get('/v1/login').catch(() => {}); // opens the login page
    if (problem && !problem.retryable) this.#end('failed', problem);
    else this.onState('waiting', problem);
    if (source.readyState === EventSource.CLOSED && source === this.#source) this.open();
  }

  /** @type {Options['onState']} */
  #end(state, problem) {
    this.#attempt = undefined;
    clearTimeout(this.#watchdog);
    this.#source?.close();
    this.#source = undefined;
    this.onState(state, problem);
  }
}
