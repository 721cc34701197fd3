// The Nodes screen: the nodes and the metadata quorum.
import {Loaded, Table} from '../ui/components.js';
import {curl, CurlButton} from '../ui/curl.js';
import {count, time} from '../ui/format.js';
import {html} from '../ui/html.js';
import {useLoad} from '../ui/load.js';
import {readCluster} from './context.js';
import {DiskCells, diskHead, DiskNote, readLoad} from './disk.js';
import {RackNotices, RackTable} from './racks.js';
import {Runbook} from './runbook.js';

// The threshold of the alert ChronikClockSkew.
const MAX_CLOCK_OFFSET_MS = 2000;

// Nodes shows every node, and the Raft state of the one that serves the page.
export function Nodes() {
  const load = useLoad(readCluster, [], 2000);
  const disks = useLoad(readLoad, [], 5000);
  const commands = [
    ['Describe the cluster', curl('GET', '/v1/cluster')],
    ['Get the disk use of each node', curl('GET', '/v1/cluster/load')],
  ];
  return html`
    <div class="title">
      <h1>Nodes</h1>
      <${CurlButton} commands=${commands} />
    </div>
    <${Loaded} load=${load}>${(cluster) => html`
      <${NoControllerNotice} cluster=${cluster} />
      <${RackNotices} cluster=${cluster} />
      <${NodeTable} cluster=${cluster} disks=${disks} addresses />
      <${DiskNote} load=${disks} />
      <${RackTable} cluster=${cluster} />
      <${Raft} cluster=${cluster} />`}
    <//>`;
}

// NoControllerNotice warns that the cluster has no controller, so node states are no longer updated.
export function NoControllerNotice({cluster}) {
  if (cluster.controller) return null;
  const asOf = cluster.as_of && ` (${time(Date.parse(cluster.as_of))})`;
  return html`
    <div class="notice warn" role="status" data-leaderless>
      <strong>The cluster has no controller.</strong> A majority of the voters is down, or an election is in progress.${
      ' '}Nodes and partitions are shown as node ${cluster.node_id} last saw them${asOf}.
      <dl class="means">
        <div><dt>Reads</dt><dd>work for partitions whose leader is up</dd></div>
        <div><dt>Writes</dt><dd>may fail; topics, groups and nodes cannot be changed</dd></div>
        <div><dt>Action</dt><dd>Restart the nodes that are down, with their existing data directories. <${Runbook}
          alert="ChronikNoController" /></dd></div>
      </dl>
    </div>`;
}

// NodeTable lists the nodes, optionally with their addresses. disks is the result of useLoad for their load.
export function NodeTable({cluster, disks, addresses}) {
  const head = [
    'Node', 'State', ...(cluster.racks ? ['Rack'] : []), '#Leaders', '#Replicas', ...diskHead(disks),
    ...(addresses ? ['HTTP', 'Kafka', 'Peer'] : []),
  ];
  return html`<${Table} label="Nodes" head=${head}>
    ${cluster.nodes.map((node) => html`
      <tr key=${node.id} data-node=${node.id}>
        <th scope="row">${node.id}</th>
        <td><${State} node=${node} cluster=${cluster} /></td>
        ${cluster.racks && html`<td data-rack>${node.rack ?? html`<span class="badge warn">no rack</span>`}</td>`}
        <td class="number">${count(node.leaders)}</td>
        <td class="number">${count(node.replicas)}</td>
        <${DiskCells} node=${node} load=${disks} />
        ${addresses && html`
          <td class="line"><${ConsoleLink} node=${node} here=${node.id === cluster.node_id} /></td>
          <td class="line"><code>${node.kafka}</code></td><td class="line"><code>${node.peer}</code></td>`}
      </tr>`)}
  <//>`;
}

function State({node, cluster}) {
  const current = cluster.controller || node.id === cluster.node_id;
  const severity = !node.alive ? 'bad' : current ? 'good' : '';
  const label = !node.alive ? 'down' : current ? 'up' : 'last seen up';
  return html`
    <span class=${'badge ' + severity}>${label}</span>
    ${node.id === cluster.controller && html` <span class="badge">controller</span>`}
    ${node.health_reason && html` <span class="badge warn" title=${node.health_reason}>${
      node.health.replace('_', ' ')}</span>`}
    ${Math.abs(node.clock_offset_ms) > MAX_CLOCK_OFFSET_MS && html` <span class="badge warn" data-clock
      title="Compared with the median of the nodes' clocks. Synchronize this node's clock.">clock ${
      Math.round(Math.abs(node.clock_offset_ms) / 1000)} s ${node.clock_offset_ms > 0 ? 'ahead' : 'behind'}</span>`}
    ${node.draining && html` <span class="badge warn">draining</span>`}
    ${node.reassigning > 0 && html` <span class="badge warn">${count(node.reassigning)} reassigning</span>`}
    ${node.voter === false && html` <span class="badge">learner</span>`}
    ${node.id === cluster.node_id && html` <span class="muted small">this node</span>`}`;
}

// ConsoleLink links to another node's console.
function ConsoleLink({node, here}) {
  if (here || !node.http) return html`<code>${node.http}</code>`;
  return html`<a href=${`${location.protocol}//${node.http}/`} rel="noreferrer"><code>${node.http}</code></a>`;
}

function Raft({cluster}) {
  const {raft} = cluster;
  const rows = [
    ['Controller', cluster.controller || 'none'],
    ['Term', count(raft.term)],
    ['Voters', raft.voters.join(', ')],
    ['Learners', raft.learners.join(', ') || 'none'],
    ['Last index', count(raft.last_index)],
    ['Commit index', count(raft.commit)],
    ['Applied index', count(raft.applied)],
  ];
  return html`
    <h2>Metadata quorum (Raft), as seen by node ${cluster.node_id}</h2>
    <dl class="facts" data-raft>${rows.map(([name, value]) => html`<div><dt>${name}</dt><dd>${value}</dd></div>`)}</dl>
    <dl class="facts">
      <div><dt>Cluster ID</dt><dd><code>${cluster.cluster_id}</code></dd></div>
      <div><dt>Version</dt><dd><code>${cluster.version}</code></dd></div>
    </dl>`;
}
