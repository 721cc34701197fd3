// Following a topic over server-sent events.
//
// The browser's EventSource connects again by itself and names the last event,
// so the node goes on where it stopped; behind a node that is not the leader, a
// failover of the leader is not even seen. The place to begin is asked for
// first, as a page: a connection that is lost before its first event has a place
// to come back to, and a refusal has a reason, which EventSource does not tell.
import {get, url} from '../api/client.js';
import {Events} from '../api/eventsource.js';
import {login} from '../api/session.js';

// pause in ms before the node is asked again, and mostSilence until it is taken for gone:
// it says something every 15 s.
const pause = 1000;
const mostSilence = 40_000;

// Follower follows one partition, or a topic with partition 'all'; wanted are the
// parameters of a search. It calls
// onRecords(records) and onState(state, problem); states are connecting, live,
// waiting (to connect again), stopped and failed.
export class Follower {
  #turn; // of the present connection; another one means that it is over
  #source;
  #silence; // a timer
  #place; // the query that goes on after what came last

  constructor({topic, partition, wanted, onRecords, onState}) {
    const all = partition === 'all';
    this.path = all ? '/v1/topics/{topic}/records' : '/v1/topics/{topic}/partitions/{partition}/records';
    this.after = (data) => (all ? {cursor: data.cursor} : {offset: data.next_offset});
    this.vars = {topic, partition};
    this.wanted = wanted;
    this.onRecords = onRecords;
    this.onState = onState;
  }

  // open begins at the end, or goes on after a stop: nothing between is missed.
  async open() {
    const turn = this.#turn = {};
    this.#source?.close();
    clearTimeout(this.#silence);
    this.onState('connecting');
    while (!await this.#ready(turn)) {
      if (turn !== this.#turn) return;
      await new Promise((done) => setTimeout(done, pause));
    }
    if (turn === this.#turn) this.#connect(turn);
  }

  // stop ends it until open is called again.
  stop() {
    this.#end('stopped');
  }

  // #ready asks whether a stream can begin, and where if nothing came yet. It
  // answers true when that is so or the turn is over.
  async #ready(turn) {
    try {
      const query = {...this.#place ?? {from: 'latest'}, ...this.wanted, limit: 1};
      const page = await get(this.path, {vars: this.vars, query});
      if (turn === this.#turn) this.#place ??= this.after(page);
      return true;
    } catch (problem) {
      if (turn !== this.#turn) return true;
      if (problem.retryable) this.onState('waiting', problem);
      else this.#end('failed', problem);
      return !problem.retryable;
    }
  }

  #connect(turn) {
    const address = url(this.path, {vars: this.vars, query: {...this.#place, ...this.wanted, format: 'sse'}});
    const source = login() ? new Events(address) : new EventSource(address);
    this.#source = source;
    const spoke = () => {
      clearTimeout(this.#silence);
      this.#silence = setTimeout(() => this.open(), mostSilence);
    };
    const seen = (event) => {
      spoke();
      const data = JSON.parse(event.data);
      this.#place = this.after(data);
      return data;
    };
    source.addEventListener('open', () => {
      spoke();
      this.onState('live');
    });
    source.addEventListener('records', (event) => this.onRecords(seen(event).records));
    source.addEventListener('heartbeat', seen);
    source.addEventListener('end', seen); // the node closes; EventSource comes again
    source.addEventListener('error', (event) => {
      if (turn === this.#turn) this.#lost(source, event);
    });
  }

  // #lost deals with both kinds of error: what the node tells in an event, and a
  // connection that is gone.
  #lost(source, event) {
    const problem = event.data ? JSON.parse(event.data) : undefined;
    if (problem?.status === 401) get('/v1/login').catch(() => {}); // which leads to a login
    if (problem && !problem.retryable) this.#end('failed', problem);
    else this.onState('waiting', problem);
    if (source.readyState === EventSource.CLOSED && source === this.#source) this.open();
  }

  #end(state, problem) {
    this.#turn = undefined;
    clearTimeout(this.#silence);
    this.#source?.close();
    this.#source = undefined;
    this.onState(state, problem);
  }
}
