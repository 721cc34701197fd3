// The card at the top of the overview during an incident: its cause, start, impact on reads and writes, and remedy.
import {fetchAll, mapConcurrently} from '../api/bulk.js';
import {get} from '../api/client.js';
import {Table} from '../ui/components.js';
import {count} from '../ui/format.js';
import {html} from '../ui/html.js';
import {useLoad} from '../ui/load.js';
import {href} from '../ui/route.js';
import {activeSince, downSince} from './incidentstart.js';
import {Runbook} from './runbook.js';

// maxTopics limits the topics that are examined, and maxRows the partitions that are shown.
const maxTopics = 200;
const maxRows = 50;

// fetchDegraded lists offline and under-replicated partitions. A blocked one rejects writes with acks=all, because
// it has no leader or is below min.insync.replicas. partial is true if some topics were not examined.
async function fetchDegraded(signal) {
  const {items} = await fetchAll('/v1/topics', 'topics', signal);
  const examined = [...items.filter((t) => !t.internal), ...items.filter((t) => t.internal)].slice(0, maxTopics);
  const lists = await mapConcurrently(examined, async ({name}) => {
    const vars = {topic: name};
    try {
      const {partitions} = await get('/v1/topics/{topic}/partitions', {vars, signal});
      const found = partitions.filter((p) => !p.leader || p.isr.length < p.replicas.length);
      if (found.length === 0) return [];
      const {effective_configs: configs} = await get('/v1/topics/{topic}', {vars, signal});
      const minISR = Number(configs?.find((entry) => entry.name === 'min.insync.replicas')?.value ?? 1);
      return found.map((p) => ({name, ...p, blocked: !p.leader || p.isr.length < minISR}));
    } catch (error) {
      if (error.retryable || !error.code) throw error;
      return []; // the topic was deleted, or this user may not see it
    }
  });
  return {list: lists.flat(), partial: examined.length < items.length};
}

const impactText = (n, partial) => (n === 0 ? 'work'
  : partial ? `fail for at least ${partitionsText(n)}` : `fail for ${partitionsText(n)} and work for all others`);
const nodesText = (ids) => `Node${ids.length > 1 ? 's' : ''} ${ids.join(', ')}`;
const partitionsText = (n) => `${count(n)} ${n === 1 ? 'partition' : 'partitions'}`;

// causesOf returns [{title, began, advice, alert}] for nodes that are down or unhealthy, and disks that are full.
// If there are none, it describes the affected partitions.
function causesOf({nodes, offline_partitions: offline, under_replicated_partitions: under}, full, blocked) {
  const down = nodes.filter((node) => !node.alive), names = nodesText(down.map((node) => node.id));
  const causes = [];
  if (down.length > 0) {
    causes.push({
      title: `${names} ${down.length > 1 ? 'are' : 'is'} down`, began: downSince(down),
      advice: `Restart ${names.toLowerCase()} with the existing data directory. Replicas catch up automatically.`,
      alert: offline > 0 ? 'ChronikOfflinePartitions' : blocked > 0 ? 'ChronikUnderMinISR' : 'ChronikNodeDown',
    });
  }
  if (full.length > 0) {
    causes.push({
      title: `${nodesText(full)} ${full.length > 1 ? 'have' : 'has'} no disk space left`, began: activeSince('disk'),
      advice: 'Free disk space: reduce retention, delete topics, or enlarge the disk.',
      alert: 'ChronikDiskFull',
    });
  }
  for (const {id, health, health_reason: reason} of nodes.filter((node) => node.alive && node.health_reason)) {
    const slow = health !== 'probation';
    causes.push({
      title: `Node ${id} is ${slow ? 'slow' : 'on probation'}: ${reason}`,
      advice: `Check the ${slow ? health.replace('slow_', '') : 'log'} of node ${id}. ` +
        'It leads again after it has stayed healthy.',
      alert: 'ChronikNodeUnhealthy',
    });
  }
  if (causes.length > 0) return causes;
  return [offline > 0 ? {
    title: `${partitionsText(offline)} without a leader`, began: activeSince('offline'),
    advice: 'No usable replica can become the leader. The runbook explains which node or disk to restore.',
    alert: 'ChronikOfflinePartitions',
  } : {
    title: `${partitionsText(under)} under-replicated`, began: activeSince('under'),
    advice: 'If the number is falling, replicas are catching up. Otherwise, check the log of the lagging node.',
    alert: blocked > 0 ? 'ChronikUnderMinISR' : 'ChronikUnderReplicated',
  }];
}

// IncidentCard is shown if a partition is degraded, a node is down or unhealthy, or a disk is full. full lists the
// IDs of the nodes with a full disk.
export function IncidentCard({cluster, full}) {
  const {list = [], partial} = useLoad(fetchDegraded, [], 5000).data ?? {};
  const offline = cluster.offline_partitions;
  // The list may cover only some topics. A node with a full disk rejects writes to the partitions that it still
  // leads.
  const blocked = Math.max(offline, list.filter((p) => p.blocked).length) +
    cluster.nodes.filter((node) => full.includes(node.id)).reduce((sum, node) => sum + node.leaders, 0);
  const causes = causesOf(cluster, full, blocked);
  return html`
    <section class=${`notice ${blocked > 0 ? 'bad' : 'warn'}`} aria-label="Cluster problems" data-card>
      ${causes.map(({title, began}) => html`<div><strong>${title}</strong> <span class="muted">${began}</span></div>`)}
      <dl class="means">
        <div><dt>Reads</dt><dd>${impactText(offline)}</dd></div>
        <div><dt>Writes</dt><dd>${impactText(blocked, partial)}</dd></div>
        <div><dt>Action</dt><dd>${causes.map(({advice, alert}) => html`
          <div>${advice} <${Runbook} alert=${alert} /></div>`)}</dd></div>
      </dl>
      ${list.length > 0 && html`<${List} list=${list}
        partial=${partial || list.length < Math.max(offline, cluster.under_replicated_partitions)} />`}
    </section>`;
}

function List({list, partial}) {
  const head = ['Topic', '#Partition', 'Leader', 'Out of sync', 'Writes'];
  return html`
    <details>
      <summary>${partial && 'At least '}${partitionsText(list.length)} affected</summary>
      <${Table} label="Partitions that need attention" lines head=${head}>
        ${list.slice(0, maxRows).map((p) => html`
          <tr key=${p.name + '/' + p.partition} data-trouble=${p.name + '/' + p.partition}>
            <th scope="row"><a data-row href=${href(['topics', p.name, 'partitions'])}>${p.name}</a></th>
            <td class="number" data-of="partition">${p.partition}</td>
            <td class="line" data-of="leader">${
              p.leader ? `node ${p.leader}` : html`<span class="badge bad">none</span>`}</td>
            <td class="line" data-of="out of sync">${
              p.replicas.filter((id) => !p.isr.includes(id)).map((id) => `node ${id}`).join(', ')}</td>
            <td data-of="writes">${p.blocked ? 'fail' : 'work'}</td>
          </tr>`)}
      <//>
      ${list.length > maxRows && html`<p class="muted small">Showing ${maxRows} of ${count(list.length)}.</p>`}
    </details>`;
}
