// Runs a search. The node scans the log, and streams matches and progress as NDJSON.
import {useEffect, useRef, useState} from 'preact/hooks';
import {unreachable, url} from '../../api/client.js';
import {readNDJSON} from '../../api/ndjson.js';
import {recordId} from '../table.js';

/**
 * @typedef {object} ScanProgress
 * @property {'searching' | 'full' | 'stopped' | 'failed' | 'done'} state
 * @property {API.Record[]} records The matches.
 * @property {number} scanned
 * @property {number} [left] Unknown until the first heartbeat or end line.
 * @property {number} failed The number of records for which the expression failed.
 * @property {string} [failure] The first of those errors.
 * @property {string} [mismatch] The first comparison of a string with the number or boolean that it spells.
 * @property {boolean} [closed] The key's stream is closed.
 * @property {boolean} [truncated] The beginning of the key's history may be gone.
 * @property {UI.Problem} [problem]
 */

// matchesPerRequest is the number of matches after which the user must ask for more.
const matchesPerRequest = 100;

const minRenderMs = 100;
const retryMs = 2000;

// interruptions are the reasons for which a node stops a scan early.
const interruptions = ['shutdown', 'slow_reader'];

// resumeQuery returns the parameters that resume at a heartbeat or end line. A cursor overrides any other start,
// but the API rejects an offset together with another start.
function resumeQuery(/** @type {API.Position} */ {cursor, next_offset: next}, /** @type {UI.Params} */ {order}) {
  if (cursor) return {cursor};
  return order === 'newest' ? {end: next} : {offset: next, timestamp: undefined, from: undefined};
}

// Scan sends one request after another, each resuming where the last one stopped. It reports its progress to
// onChange. In the state full, there may be more matches.
class Scan {
  /** @type {AbortController | undefined} */ #controller;
  /** @type {UI.Params} */ #position = {};
  #before = {scanned: 0, failed: 0}; // totals of the earlier requests
  /** @type {number | undefined} */ #retry;

  constructor(/** @type {string} */ path, /** @type {Required<UI.Target>} */ options,
    /** @type {(progress: ScanProgress) => void} */ onChange) {
    this.path = path;
    this.options = options;
    this.onChange = onChange;
    /** @type {ScanProgress} */
    this.progress = {state: 'searching', records: [], scanned: 0, left: undefined, failed: 0};
  }

  async resume() {
    clearTimeout(this.#retry);
    const controller = this.#controller = new AbortController();
    this.#change({state: 'searching', problem: undefined});
    this.#before = {scanned: this.progress.scanned, failed: this.progress.failed};
    const query = {
      ...this.options.query, ...this.#position, format: 'ndjson', value: 'decoded', limit: matchesPerRequest,
    };
    const known = new Set(this.progress.records.map((r) => recordId(r, true))); // a retry can repeat records
    try {
      for await (const line of readNDJSON(url(this.path, {...this.options, query}), controller.signal)) {
        const status = line.heartbeat ?? line.end;
        if (status) this.#advance(status);
        else if (!known.has(recordId(line, true))) this.#change({records: [...this.progress.records, line]});
        if (interruptions.includes(line.end?.reason)) throw unreachable('GET', new Error(line.end.reason));
        if (line.end) this.#change({
          state: line.end.reason === 'limit' && /** @type {number} */ (this.progress.left) > 0 ? 'full' : 'done',
        });
      }
    } catch (caught) {
      const problem = /** @type {UI.Problem} */ (caught);
      if (controller.signal.aborted) return;
      this.#change({state: 'failed', problem});
      if (problem.retryable) this.#retry = setTimeout(() => this.resume(), retryMs);
    }
  }

  // stop keeps the results and the position for resume.
  stop() {
    clearTimeout(this.#retry);
    /** @type {AbortController} */ (this.#controller).abort();
    this.#change({state: 'stopped'});
  }

  #advance(/** @type {API.Position & {search: API.Search}} */ status) {
    const {scanned_records: scanned, left_records: left, failed, first_failure: failure} = status.search;
    this.#position = resumeQuery(status, this.options.query);
    this.#change({
      scanned: this.#before.scanned + scanned, left, failed: this.#before.failed + failed,
      failure: this.progress.failure ?? failure, mismatch: this.progress.mismatch ?? status.search.type_mismatch,
      closed: this.progress.closed || status.closed, truncated: this.progress.truncated || status.may_be_truncated,
    });
  }

  #change(/** @type {Partial<ScanProgress>} */ change) {
    this.progress = {...this.progress, ...change};
    this.onChange(this.progress);
  }
}

// useSearch searches while the component is mounted, and returns {progress, resume, stop, restart}. options are
// those of get. A change of version restarts the search.
export function useSearch(/** @type {string} */ path, /** @type {Required<UI.Target>} */ options,
  /** @type {number} */ version) {
  const [progress, setProgress] =
    useState(/** @type {ScanProgress} */ ({state: 'searching', records: [], scanned: 0, failed: 0}));
  const [restarts, setRestarts] = useState(0);
  const search = /** @type {UI.Ref<Scan>} */ (useRef());
  useEffect(() => {
    let /** @type {number | undefined} */ timer, /** @type {ScanProgress} */ latest;
    const flush = () => { timer = undefined; setProgress(latest); };
    const changed = (/** @type {ScanProgress} */ next) => {
      latest = next;
      timer ??= setTimeout(flush, next.state === 'searching' ? minRenderMs : 0);
    };
    const scan = search.current = new Scan(path, options, changed);
    scan.resume();
    return () => {
      scan.stop();
      clearTimeout(timer);
    };
  }, [path, JSON.stringify(options), version, restarts]);
  const restart = () => setRestarts(restarts + 1);
  return {progress, resume: () => search.current.resume(), stop: () => search.current.stop(), restart};
}

// collectRecords reads up to limit records as they are stored, and returns {records, more}.
export async function collectRecords(/** @type {string} */ path, /** @type {UI.Target} */ options,
  /** @type {AbortSignal} */ signal, /** @type {number} */ limit) {
  const records = [], query = {...options.query, format: 'ndjson', limit};
  let more = false;
  for await (const line of readNDJSON(url(path, {...options, query}), signal)) {
    if (interruptions.includes(line.end?.reason)) throw unreachable('GET', new Error(line.end.reason));
    if (line.end) more = line.end.reason === 'limit';
    else if (!line.heartbeat) records.push(line);
  }
  return {records, more};
}
