// The live tail.
import {useEffect, useRef, useState} from 'preact/hooks';
import {kafkaAddress, useCluster} from '../cluster/context.js';
import {Columns, columnsOf} from './columns.js';
import {CurlButton, curl, kcat} from '../ui/curl.js';
import {count} from '../ui/format.js';
import {html} from '../ui/html.js';
import {useLinked} from './linked.js';
import {useLost} from '../ui/banners.js';
import {nameOf} from './table.js';
import {Rows} from './rows.js';
import {Saved} from './savedviews.js';
import {useStill} from '../ui/freeze.js';
import {Follower} from './tailstream.js';
import {mostPartitions, Toolbar} from './toolbar.js';
import {Notice} from '../ui/components.js';
import {conditions, faultOf, wantedOf} from './search/query.js';

// kept is how many records stay on the page, drawEvery the least ms between two
// drawings, perDraw the records that are shown while more than these come from
// one to the next: a busy topic must not fill the browser's memory or time. When
// it is calmer, each drawing shows as many more, until all are there.
const kept = 500;
const drawEvery = 200;
const perDraw = 100;

// tellEvery is the ms between two times that the count is spoken.
const tellEvery = 5000;

const words = {
  connecting: 'Connecting…',
  live: 'Live',
  waiting: 'Connection lost, reconnecting…',
  stopped: 'Stopped',
  failed: 'Failed',
};

// Tail shows records as they are written, the newest first. The list holds still while
// the pointer is on it or a record is open. to(change) is the fragment of another place.
export function Tail({topic, partition, query, to}) {
  const {name} = topic, many = partition === 'all', wanted = conditions(wantedOf(query));
  const {latest, state, problem, follower} = useFollower(name, partition, wanted);
  const open = new Set(query.open?.split('.'));
  const linked = useLinked(name, partition, open);
  const last = useRef([]); // as it was shown
  const opened = useOpened(open, many, linked, latest.records, last.current);
  const {shown, held, aimed, renew} = useStill(latest, opened.length > 0);
  last.current = shown.records;
  const silent = useLost() && state === 'live';
  const columns = columnsOf(query);
  const withColumns = (cols) => to({tail: 1, open: query.open, cols});
  const address = kafkaAddress(useCluster());
  const commands = [['Stream new records', command(name, partition, wanted)], ...(wantedOf(query) ? []
    : kcat('Stream new records', address, ['-C', '-t', name, ...(many ? [] : ['-p', partition]), '-o', 'end']))];
  const stopped = state === 'stopped' || state === 'failed';
  const {seen} = latest, waiting = seen - shown.seen;
  const known = new Set(shown.records.map((r) => nameOf(r, many)));
  const records = [...shown.records, ...opened.filter((r) => !known.has(nameOf(r, many)))];
  return html`
    <${Toolbar} ...${{topic, partition, query, to}} fault=${faultOf(problem)}>
      <${CurlButton} commands=${commands} />
      <${Columns} columns=${columns} to=${withColumns} />
      <${Saved} topic=${name} />
    <//>
    <div class="bar tailing" data-state=${silent ? 'waiting' : state}>
      ${stopped
        ? html`<button type="button" onClick=${() => follower.current.open()}>Resume</button>`
        : html`<button type="button" class="stop" onClick=${() => follower.current.stop()}>■ Stop</button>`}
      <strong role="status">${words[silent ? 'waiting' : state]}</strong>
      <span class="muted" data-seen=${seen}>${came(seen)}${
        seen > shown.records.length && !held && `, ${count(shown.records.length)} shown`}</span>
      <${Told} seen=${seen} />
      ${held && waiting > 0 && html`
        <button type="button" data-new=${waiting} onClick=${renew}>${count(waiting)} new</button>`}
    </div>
    ${topic.partitions > mostPartitions && html`<p class="muted small" data-one>Showing only partition ${
      partition}. With more than ${mostPartitions} partitions, the live tail follows one at a time.</p>`}
    ${!faultOf(problem) && html`<${Notice} problem=${problem} />`}
    <div ...${aimed}>${records.length === 0
      ? html`<p class="empty">${stopped ? 'No records received.' : 'Waiting for the next record.'}</p>`
      : html`<${Rows} ...${{topic, partition, query, to, records}} label="Records, newest first" />`}</div>`;
}

// useOpened are the open records, which others may push out of the lists that they come
// from: one that is read stays.
function useOpened(open, many, ...lists) {
  const seen = useRef(new Map());
  for (const record of lists.flat()) {
    const name = nameOf(record, many);
    if (open.has(name)) seen.current.set(name, record);
  }
  for (const name of seen.current.keys()) if (!open.has(name)) seen.current.delete(name);
  return [...seen.current.values()];
}

const came = (seen) => `${count(seen)} ${seen === 1 ? 'record' : 'records'} received`;

// Told is the count for those who hear it, not as often as it changes.
function Told({seen}) {
  const [told, setTold] = useState(0);
  const latest = useRef(seen);
  latest.current = seen;
  useEffect(() => {
    const timer = setInterval(() => setTold(latest.current), tellEvery);
    return () => clearInterval(timer);
  }, []);
  return html`<span class="unseen" role="status" data-told=${told}>${told > 0 && came(told)}</span>`;
}

function command(topic, partition, wanted) {
  const path = partition === 'all'
    ? '/v1/topics/{topic}/records' : '/v1/topics/{topic}/partitions/{partition}/records';
  return curl('GET', path, {
    vars: {topic, partition}, query: {from: 'latest', ...wanted}, headers: ['Accept: text/event-stream'], stream: true,
  });
}

// useFollower follows for as long as the view is there; wanted are the parameters of a
// search.
function useFollower(topic, partition, wanted) {
  const [state, setState] = useState({name: 'connecting', problem: undefined});
  const [drawn, setDrawn] = useState({records: [], seen: 0});
  const follower = useRef();
  useEffect(() => {
    let records = [], seen = 0, fresh = 0, shown = 0, took = 0, timer;
    const soon = () => { timer ??= setTimeout(draw, Math.max(drawEvery, 3 * took)); };
    const draw = () => {
      const begin = performance.now();
      timer = undefined;
      shown = Math.min(records.length, fresh > perDraw ? perDraw : shown + perDraw);
      fresh = 0;
      setDrawn({records: records.slice(0, shown), seen});
      if (shown < records.length) soon();
      // A slow browser draws less often: most of its time is the reader's.
      requestAnimationFrame(() => setTimeout(() => { took = performance.now() - begin; }));
    };
    follower.current = new Follower({
      topic, partition, wanted,
      onRecords: (more) => {
        seen += more.length;
        fresh += more.length;
        records = [...more.slice(-kept).reverse(), ...records].slice(0, kept);
        soon();
      },
      onState: (name, problem) => setState({name, problem}),
    });
    follower.current.open();
    return () => {
      clearTimeout(timer);
      follower.current.stop();
    };
  }, [topic, partition, JSON.stringify(wanted)]);
  return {latest: drawn, state: state.name, problem: state.problem, follower};
}
