// The Overview screen: cluster health, throughput and consumer lag.
import {useRef} from 'preact/hooks';
import {Loaded, Notice} from '../ui/components.js';
import {curl, CurlButton} from '../ui/curl.js';
import {bytes, count, millis, short} from '../ui/format.js';
import {html} from '../ui/html.js';
import {useLoad} from '../ui/load.js';
import {href, navigate} from '../ui/route.js';
import {Backup} from './backup.js';
import {readCluster} from './context.js';
import {DamageNotice} from './damage.js';
import {IncidentCard} from './incidents.js';
import {Lag} from './lag.js';
import {MirrorNotices, ReadOnlyNotice} from './mirrors.js';
import {NoControllerNotice, NodeTable} from './nodes.js';
import {Plot} from './plot.js';
import {RackNotices} from './racks.js';
import {Rates, sampleMs} from './rates.js';

// Overview plots the rates of the node in the URL parameter node, or of all nodes together. Its children
// follow the cluster's health.
export function Overview({query, children}) {
  const load = useLoad(readCluster, [], sampleMs);
  const rates = useRef(new Rates());
  const rateLoad = useLoad((signal) => rates.current.read(signal), [], sampleMs);
  const full = rateLoad.data?.nodes.filter((node) => node.disk_full).map((node) => node.id) ?? [];
  const commands = [
    ['Describe the cluster', curl('GET', '/v1/cluster')],
    ['Get the throughput counters and disk use of each node', curl('GET', '/v1/cluster/load')],
    ['Get the last five minutes of these counters', curl('GET', '/v1/cluster/load/history')],
    ['Get the last hour of the consumer lag', curl('GET', '/v1/cluster/lag/history')],
    ['Get the state of the continuous backup', curl('GET', '/v1/storage')],
    ['Get this node’s Prometheus metrics', curl('GET', '/metrics')],
  ];
  return html`
    <div class="title"><h1>Overview</h1><${CurlButton} commands=${commands} /></div>
    <${Loaded} load=${load}>${(cluster) => html`
      ${!cluster.controller ? html`<${NoControllerNotice} cluster=${cluster} />`
        : (isDegraded(cluster) || full.length > 0) && html`<${IncidentCard} cluster=${cluster} full=${full} />`}
      <${DamageNotice} cluster=${cluster} />
      <${ReadOnlyNotice} reason=${cluster.read_only} />
      <${RackNotices} cluster=${cluster} />
      ${rateLoad.data && html`<${MirrorNotices} />`}
      <${Health} cluster=${cluster} />
      ${children}
      <h2>Nodes</h2>
      <${NodeTable} cluster=${cluster} disks=${rateLoad} />
      ${rateLoad.data && html`<${Backup} />`}
      <${Plots} node=${query.node ?? 'all'} load=${rateLoad} />
      <${Lag} />`}
    <//>`;
}

const isDegraded = ({nodes, offline_partitions: offline, under_replicated_partitions: under}) =>
  offline + under > 0 || nodes.some((node) => !node.alive || node.health_reason);

function Health({cluster}) {
  const alive = cluster.nodes.filter((node) => node.alive).length;
  const healthy = cluster.controller ? 'good' : ''; // without a controller, health is unknown
  const offline = cluster.offline_partitions, under = cluster.under_replicated_partitions;
  const tiles = [
    ['Nodes up', `${alive} of ${cluster.nodes.length}`, alive < cluster.nodes.length ? 'warn' : healthy],
    ['Controller', cluster.controller ? `node ${cluster.controller}` : 'none', cluster.controller ? '' : 'bad'],
    ['Offline partitions', count(offline), offline > 0 ? 'bad' : healthy],
    ['Under-replicated', count(under), under > 0 ? 'warn' : healthy],
    ['Topics', count(cluster.topics), ''],
    ['Partitions', count(cluster.partitions), ''],
  ];
  return html`<dl class="tiles">${tiles.map(([name, value, severity]) => html`
    <div class=${'tile ' + severity} data-tile=${name}><dt>${name}</dt><dd>${value}</dd></div>`)}</dl>`;
}

const noSamples = [[], [], [], [], [], []];

// The node that serves the page collects the counters of the other nodes.
function Plots({node, load: {data, error}}) {
  const silent = data?.nodes.filter((n) => !n.answered).map((n) => n.id) ?? [];
  return html`
    <div class="title plotted">
      <h2>${node === 'all' ? 'Cluster' : `Node ${node}`}, last 5 minutes</h2>
      ${error?.code !== 'forbidden' && html`<label>Show${' '}
        <select name="node" value=${node} onChange=${(e) => navigate(href([], {node: e.target.value}))}>
          <option value="all">all nodes</option>
          ${data?.nodes.map(({id}) => html`<option value=${String(id)}>node ${id}</option>`)}
        </select></label>`}
    </div>
    <${Notice} problem=${error} />
    ${silent.length > 0 && html`<p class="muted small" data-silent>Excludes ${
      silent.map((id) => `node ${id}`).join(', ')}, which did not respond.</p>`}
    ${(data || error?.code !== 'forbidden') && html`<${RatePlots} columns=${data?.columns.get(node) ?? noSamples} />`}`;
}

function RatePlots({columns: [at, records, written, read, p50, p99]}) {
  const perSecond = (n) => (n === null ? '–' : short(n) + '/s');
  const byteRate = (n) => (n === null ? '–' : bytes(n) + '/s');
  return html`
    <div class="plots">
      <${Plot} title="Records appended" columns=${useStableColumns(at, records)} show=${perSecond}
        series=${[['appended', '--plot1']]} />
      <${Plot} title="Throughput" binary columns=${useStableColumns(at, written, read)} show=${byteRate}
        series=${[['appended', '--plot1'], ['read', '--plot2']]} />
      <${Plot} title="Commit time, including fsync" columns=${useStableColumns(at, p50, p99)} show=${millis}
        series=${[['p50', '--plot1'], ['p99', '--plot2']]} />
    </div>`;
}

// useStableColumns returns the same array until a column changes, so that a plot is not redrawn needlessly.
function useStableColumns(...columns) {
  const kept = useRef(columns);
  if (columns.some((column, i) => column !== kept.current[i])) kept.current = columns;
  return kept.current;
}
