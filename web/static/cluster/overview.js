// The overview: is the cluster well, and how much is it doing.
import {useRef} from 'preact/hooks';
import {allGroups} from '../groups/fetch.js';
import {readCluster} from './context.js';
import {CurlButton, curl} from '../ui/curl.js';
import {bytes, count, millis, short} from '../ui/format.js';
import {html} from '../ui/html.js';
import {useLoad} from '../ui/load.js';
import {interval, now, points, Rates} from './rates.js';
import {pause} from '../ui/lists.js';
import {Leaderless, NodeTable} from './nodes.js';
import {Plot} from './plot.js';
import {go, href} from '../ui/route.js';
import {Trouble} from './incidents.js';
import {Loaded, Notice} from '../ui/components.js';

// Overview is the first view. In the URL: node, whose rates the plots show, else
// those of all nodes together.
export function Overview({query}) {
  const load = useLoad(readCluster, [], interval);
  const rates = useRef(new Rates());
  const rated = useLoad((signal) => rates.current.read(signal), [], interval);
  const full = rated.data?.nodes.filter((node) => node.disk_full).map((node) => node.id) ?? [];
  const commands = [
    ['Describe the cluster', curl('GET', '/v1/cluster')],
    ['Get the throughput counters of each node', curl('GET', '/v1/cluster/load')],
    ['Get the last five minutes of these counters', curl('GET', '/v1/cluster/load/history')],
    ['Get this node’s Prometheus metrics', curl('GET', '/metrics')],
  ];
  return html`
    <div class="title"><h1>Overview</h1><${CurlButton} commands=${commands} /></div>
    <${Loaded} load=${load}>${(cluster) => html`
      ${!cluster.controller ? html`<${Leaderless} cluster=${cluster} />`
        : (isTroubled(cluster) || full.length > 0) && html`<${Trouble} cluster=${cluster} full=${full} />`}
      <${Health} cluster=${cluster} />
      <h2>Nodes</h2>
      <${NodeTable} cluster=${cluster} />
      <${Plots} node=${query.node ?? 'all'} load=${rated} />
      <${Lag} />`}
    <//>`;
}

const isTroubled = ({nodes, offline_partitions: offline, under_replicated_partitions: under}) =>
  offline + under > 0 || nodes.some((node) => !node.alive);

function Health({cluster}) {
  const alive = cluster.nodes.filter((node) => node.alive).length;
  const well = cluster.controller ? 'good' : ''; // without one, nobody knows
  const offline = cluster.offline_partitions, under = cluster.under_replicated_partitions;
  const tiles = [
    ['Nodes up', `${alive} of ${cluster.nodes.length}`, alive < cluster.nodes.length ? 'warn' : well],
    ['Controller', cluster.controller ? `node ${cluster.controller}` : 'none', cluster.controller ? '' : 'bad'],
    ['Offline partitions', count(offline), offline > 0 ? 'bad' : well],
    ['Under-replicated', count(under), under > 0 ? 'warn' : well],
    ['Topics', count(cluster.topics), ''],
    ['Partitions', count(cluster.partitions), ''],
  ];
  return html`<dl class="tiles">${tiles.map(([name, value, mood]) => html`
    <div class=${'tile ' + mood} data-tile=${name}><dt>${name}</dt><dd>${value}</dd></div>`)}</dl>`;
}

const nothing = [[], [], [], [], [], []];

// Plots are those of the whole cluster, or of the node that the URL names: the
// node that is asked asks the others.
function Plots({node, load: {data, error}}) {
  const silent = data?.nodes.filter((n) => !n.answered).map((n) => n.id) ?? [];
  return html`
    <div class="title plotted">
      <h2>${node === 'all' ? 'Cluster' : `Node ${node}`}, last 5 minutes</h2>
      ${error?.code !== 'forbidden' && html`<label>Show${' '}
        <select name="node" value=${node} onChange=${(e) => go(href([], {node: e.target.value}))}>
          <option value="all">all nodes</option>
          ${data?.nodes.map(({id}) => html`<option value=${String(id)}>node ${id}</option>`)}
        </select></label>`}
    </div>
    <${Notice} problem=${error} />
    ${silent.length > 0 && html`<p class="muted small" data-silent>Excludes ${
      silent.map((id) => `node ${id}`).join(', ')}, which did not respond.</p>`}
    ${(data || error?.code !== 'forbidden') && html`<${Rated} columns=${data?.columns.get(node) ?? nothing} />`}`;
}

function Rated({columns: [at, records, written, read, median, slow]}) {
  const perSecond = (n) => (n === null ? '–' : short(n) + '/s');
  const flow = (n) => (n === null ? '–' : bytes(n) + '/s');
  return html`
    <div class="plots">
      <${Plot} title="Records appended" columns=${useColumns(at, records)} show=${perSecond}
        series=${[['appended', '--plot1']]} />
      <${Plot} title="Throughput" binary columns=${useColumns(at, written, read)} show=${flow}
        series=${[['appended', '--plot1'], ['read', '--plot2']]} />
      <${Plot} title="Commit time, including fsync" columns=${useColumns(at, median, slow)} show=${millis}
        series=${[['p50', '--plot1'], ['p99', '--plot2']]} />
    </div>`;
}

// Lag is how far all groups together are behind.
function Lag() {
  const columns = useRef([[], []]);
  const {data, error} = useLoad(async (signal) => {
    const {items, more} = await allGroups(signal);
    const row = [now(), items.reduce((sum, g) => sum + (g.lag ?? 0), 0)];
    columns.current = columns.current.map((column, i) => [...column.slice(1 - points), row[i]]);
    return {columns: columns.current, length: items.length, more};
  }, [], (list) => pause(list?.length ?? 0));
  if (!data) return html`<${Notice} problem=${error} />`;
  const behind = (n) => (n === null ? '–' : short(n));
  return html`
    <h2>Consumer groups</h2>
    <${Notice} problem=${error} />
    <div class="plots">
      <${Plot} title=${data.more ? `Lag of the first ${data.length} groups` : 'Total lag, in records'}
        columns=${data.columns} show=${behind} series=${[['lag', '--plot2']]} />
    </div>`;
}

// useColumns keeps the array of the columns while they are the same.
function useColumns(...columns) {
  const kept = useRef(columns);
  if (columns.some((column, i) => column !== kept.current[i])) kept.current = columns;
  return kept.current;
}
