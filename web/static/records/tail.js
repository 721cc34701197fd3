// The live tail of a topic.
import {useEffect, useRef, useState} from 'preact/hooks';
import {kafkaAddress, useCluster} from '../cluster/context.js';
import {useUnreachableSince} from '../ui/banners.js';
import {Notice} from '../ui/components.js';
import {curl, CurlButton, kcatCommands} from '../ui/curl.js';
import {count} from '../ui/format.js';
import {useFrozen} from '../ui/freeze.js';
import {html} from '../ui/html.js';
import {ColumnsForm, columnsOf} from './columns.js';
import {SavedViews} from './savedviews.js';
import {filterParams, searchErrorOf, searchOf} from './search/query.js';
import {recordId, Rows, useLinkedRecords} from './table.js';
import {TailStream} from './tailstream.js';
import {maxTailPartitions, Toolbar} from './toolbar.js';

// Limits that keep a busy topic from using up the browser's memory and CPU. While more than rowsPerRender records
// arrive between two renders, only that many are shown. Otherwise each render adds that many, up to maxRecords.
const maxRecords = 500;
const minRenderMs = 200;
const rowsPerRender = 100;

// announceMs is the interval at which screen readers get the count.
const announceMs = 5000;

const stateLabels = {
  connecting: 'Connecting…',
  live: 'Live',
  waiting: 'Connection lost, reconnecting…',
  stopped: 'Stopped',
  failed: 'Failed',
  closed: 'The stream of this key is closed',
};

// Tail shows records as they are written, newest first. The list is frozen while the pointer is on it or a record
// is expanded.
export function Tail(/** @type {UI.RecordsView} */ {topic, partition, query, to}) {
  const {name} = topic, many = partition === 'all', filter = filterParams(searchOf(query));
  // The first ID makes a re-created topic an error.
  const topicId = useRef(topic.id).current;
  const {latest, state, problem, rewind, stream} = useTailStream(name, partition, {...filter, topic_id: topicId});
  const open = new Set(query.open?.split('.'));
  const linked = useLinkedRecords(name, partition, open);
  const last = useRef(/** @type {API.Record[]} */ ([])); // the records of the previous render
  const expanded = useExpanded(open, many, linked, latest.records, last.current);
  const {shown, frozen, hoverHandlers, refresh} = useFrozen(latest, expanded.length > 0);
  last.current = shown.records;
  const unreachable = useUnreachableSince() && state === 'live';
  const columns = columnsOf(query);
  const withColumns = (/** @type {string} */ cols) => to({tail: 1, open: query.open, cols});
  const address = kafkaAddress(useCluster());
  const kcatFlags = ['-C', '-t', name, ...(many ? [] : ['-p', partition]), '-o', 'end'];
  const commands = [['Stream new records', curlCommand(name, partition, filter)],
    ...(searchOf(query) ? [] : kcatCommands('Stream new records', address, kcatFlags))];
  const stopped = ['stopped', 'failed', 'closed'].includes(state);
  const {seen} = latest, waiting = seen - shown.seen;
  const known = new Set(shown.records.map((/** @type {API.Record} */ r) => recordId(r, many)));
  const records = [...shown.records, ...expanded.filter((r) => !known.has(recordId(r, many)))];
  return html`
    <${Toolbar} ...${{topic, partition, query, to}} fault=${searchErrorOf(problem)}>
      <${CurlButton} commands=${commands} />
      <${ColumnsForm} columns=${columns} to=${withColumns} />
      <${SavedViews} topic=${name} />
    <//>
    <div class="bar tailing" data-state=${unreachable ? 'waiting' : state}>
      ${stopped
        ? html`<button type="button" onClick=${() => stream.current.open()}>Resume</button>`
        : html`<button type="button" class="stop" onClick=${() => stream.current.stop()}>■ Stop</button>`}
      <strong role="status">${stateLabels[unreachable ? 'waiting' : state]}</strong>
      <span class="muted" data-seen=${seen}>${receivedText(seen)}${
        seen > shown.records.length && !frozen && `, ${count(shown.records.length)} shown`}</span>
      <${CountAnnouncer} seen=${seen} />
      ${frozen && waiting > 0 && html`
        <button type="button" data-new=${waiting} onClick=${refresh}>${count(waiting)} new</button>`}
    </div>
    ${topic.partitions > maxTailPartitions && html`<p class="muted small" data-one>Showing only partition ${
      partition}. With more than ${maxTailPartitions} partitions, the live tail follows one at a time.</p>`}
    ${rewind && html`<p class="notice" role="status" data-rewound>Partition ${rewind.partition} was rewound. Offsets ${
      rewind.offset} to ${rewind.rewound_from - 1} were lost, and new records get them.</p>`}
    ${!searchErrorOf(problem) && html`<${Notice} problem=${problem} />`}
    <div ...${hoverHandlers}>${records.length === 0
      ? html`<p class="empty">${stopped ? 'No records received.' : 'Waiting for the next record.'}</p>`
      : html`<${Rows} ...${{topic, partition, query, to, records}} label="Records, newest first" />`}</div>`;
}

// useExpanded returns the expanded records, and keeps them after newer records have pushed them out of the lists.
function useExpanded(/** @type {Set<string>} */ open, /** @type {boolean} */ many,
  /** @type {API.Record[][]} */ ...lists) {
  const seen = useRef(/** @type {Map<string, API.Record>} */ (new Map()));
  for (const record of lists.flat()) {
    const name = recordId(record, many);
    if (open.has(name)) seen.current.set(name, record);
  }
  for (const name of seen.current.keys()) if (!open.has(name)) seen.current.delete(name);
  return [...seen.current.values()];
}

const receivedText = (/** @type {number} */ seen) => `${count(seen)} ${seen === 1 ? 'record' : 'records'} received`;

// CountAnnouncer gives screen readers the count, less often than it changes.
function CountAnnouncer(/** @type {{seen: number}} */ {seen}) {
  const [announced, setAnnounced] = useState(0);
  const latest = useRef(seen);
  latest.current = seen;
  useEffect(() => {
    const timer = setInterval(() => setAnnounced(latest.current), announceMs);
    return () => clearInterval(timer);
  }, []);
  return html`
    <span class="unseen" role="status" data-told=${announced}>${announced > 0 && receivedText(announced)}</span>`;
}

function curlCommand(/** @type {string} */ topic, /** @type {string} */ partition, /** @type {UI.Params} */ filter) {
  const path = partition === 'all'
    ? '/v1/topics/{topic}/records' : '/v1/topics/{topic}/partitions/{partition}/records';
  return curl('GET', path, {
    vars: {topic, partition}, query: {from: 'latest', ...filter}, headers: ['Accept: text/event-stream'], stream: true,
  });
}

// useTailStream streams while the component is mounted. filter has the API parameters of a search.
function useTailStream(/** @type {string} */ topic, /** @type {string} */ partition, /** @type {UI.Params} */ filter) {
  const [state, setState] =
    useState(/** @type {{name: UI.TailState, problem?: UI.Problem}} */ ({name: 'connecting', problem: undefined}));
  const [rendered, setRendered] = useState({records: /** @type {API.Record[]} */ ([]), seen: 0});
  const [rewind, setRewind] = useState(/** @type {API.Rewind | undefined} */ (undefined));
  const stream = /** @type {UI.Ref<TailStream>} */ (useRef());
  useEffect(() => {
    let /** @type {API.Record[]} */ records = [], seen = 0, fresh = 0, shown = 0, renderMs = 0,
      /** @type {number | undefined} */ timer;
    const schedule = () => { timer ??= setTimeout(flush, Math.max(minRenderMs, 3 * renderMs)); };
    const flush = () => {
      const begin = performance.now();
      timer = undefined;
      shown = Math.min(records.length, fresh > rowsPerRender ? rowsPerRender : shown + rowsPerRender);
      fresh = 0;
      setRendered({records: records.slice(0, shown), seen});
      if (shown < records.length) schedule();
      // A slow browser renders less often, so that it stays responsive.
      requestAnimationFrame(() => setTimeout(() => { renderMs = performance.now() - begin; }));
    };
    stream.current = new TailStream({
      topic, partition, filter,
      onRecords: (more) => {
        seen += more.length;
        fresh += more.length;
        records = [...more.slice(-maxRecords).reverse(), ...records].slice(0, maxRecords);
        schedule();
      },
      onRewind: (to) => {
        records = records.filter((r) => r.partition !== to.partition || r.offset < to.offset);
        setRewind(to);
        schedule();
      },
      onState: (name, problem) => setState({name, problem}),
    });
    stream.current.open();
    return () => {
      clearTimeout(timer);
      stream.current.stop();
      setRewind(undefined);
    };
  }, [topic, partition, JSON.stringify(filter)]);
  return {latest: rendered, state: state.name, problem: state.problem, rewind, stream};
}
