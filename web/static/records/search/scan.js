// Searching: the nodes look through the log, to its end and by themselves, and tell
// what they find and how far they are.
import {useEffect, useRef, useState} from 'preact/hooks';
import {unreachable, url} from '../../api/client.js';
import {documents} from '../../api/ndjson.js';
import {nameOf} from '../table.js';

// atOnce is how many records are found before the reader has to ask for more.
const atOnce = 100;

// drawEvery is the least ms between two drawings, retryEvery the ms until a search
// goes on after an error that can pass.
const drawEvery = 100;
const retryEvery = 2000;

// cut are the reasons to end a search that has not seen all.
const cut = ['shutdown', 'slow_reader'];

// placeOf is what the query needs to go on where a line of the answer was. A cursor goes
// before any other start, an offset beside one is refused.
function placeOf({cursor, next_offset: next}, {order}) {
  if (cursor) return {cursor};
  return order === 'newest' ? {end: next} : {offset: next, timestamp: undefined, from: undefined};
}

// Search is one request after the other: each goes on where the last one ended. It
// calls onChange({state, records, scanned, left, failed, failure, problem}); states are
// searching, full (there may be more), stopped, failed and done.
class Search {
  #stop;
  #place = {};
  #before = {scanned: 0, failed: 0}; // of the requests before
  #retry;

  constructor(path, options, onChange) {
    Object.assign(this, {path, options, onChange});
    this.found = {state: 'searching', records: [], scanned: 0, left: undefined, failed: 0};
  }

  async go() {
    clearTimeout(this.#retry);
    const stop = this.#stop = new AbortController();
    this.#change({state: 'searching', problem: undefined});
    this.#before = {scanned: this.found.scanned, failed: this.found.failed};
    const query = {...this.options.query, ...this.#place, format: 'ndjson', limit: atOnce};
    const known = new Set(this.found.records.map((r) => nameOf(r, true))); // a broken answer is asked for again
    try {
      for await (const line of documents(url(this.path, {...this.options, query}), stop.signal)) {
        const told = line.heartbeat ?? line.end;
        if (told) this.#tell(told);
        else if (!known.has(nameOf(line, true))) this.#change({records: [...this.found.records, line]});
        if (cut.includes(line.end?.reason)) throw unreachable('GET', new Error(line.end.reason));
        if (line.end) this.#change({state: line.end.reason === 'limit' && this.found.left > 0 ? 'full' : 'done'});
      }
    } catch (problem) {
      if (stop.signal.aborted) return;
      this.#change({state: 'failed', problem});
      if (problem.retryable) this.#retry = setTimeout(() => this.go(), retryEvery);
    }
  }

  // end leaves it as it is; go takes it up again.
  end() {
    clearTimeout(this.#retry);
    this.#stop.abort();
    this.#change({state: 'stopped'});
  }

  #tell(told) {
    const {scanned_records: scanned, left_records: left, failed, first_failure: failure} = told.search;
    this.#place = placeOf(told, this.options.query);
    this.#change({
      scanned: this.#before.scanned + scanned, left, failed: this.#before.failed + failed,
      failure: this.found.failure ?? failure,
    });
  }

  #change(change) {
    this.found = {...this.found, ...change};
    this.onChange(this.found);
  }
}

// useSearch searches for as long as the view is there: {found, go, end, anew}. options are
// those of get; turn is another number when there may be other records.
export function useSearch(path, options, turn) {
  const [found, setFound] = useState({state: 'searching', records: [], scanned: 0, failed: 0});
  const [round, setRound] = useState(0);
  const search = useRef();
  useEffect(() => {
    let timer, latest;
    const draw = () => { timer = undefined; setFound(latest); };
    const changed = (next) => {
      latest = next;
      timer ??= setTimeout(draw, next.state === 'searching' ? drawEvery : 0);
    };
    const one = search.current = new Search(path, options, changed);
    one.go();
    return () => {
      one.end();
      clearTimeout(timer);
    };
  }, [path, JSON.stringify(options), turn, round]);
  return {found, go: () => search.current.go(), end: () => search.current.end(), anew: () => setRound(round + 1)};
}

// gather reads the first most records of a read: {records, more}.
export async function gather(path, options, signal, most) {
  const records = [], query = {...options.query, format: 'ndjson', limit: most};
  let more = false;
  for await (const line of documents(url(path, {...options, query}), signal)) {
    if (cut.includes(line.end?.reason)) throw unreachable('GET', new Error(line.end.reason));
    if (line.end) more = line.end.reason === 'limit';
    else if (!line.heartbeat) records.push(line);
  }
  return {records, more};
}
