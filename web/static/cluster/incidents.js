// The card on top of the overview while something is wrong: what, since when, what it
// means for reads and writes, and what to do.
import {eachOf} from '../groups/fetch.js';
import {get} from '../api/client.js';
import {count} from '../ui/format.js';
import {html} from '../ui/html.js';
import {useLoad} from '../ui/load.js';
import {everything} from '../ui/lists.js';
import {href} from '../ui/route.js';
import {Runbook} from './runbook.js';
import {downSince, since} from './incidentstart.js';
import {Table} from '../ui/components.js';

// mostTopics bounds the topics that are looked through, mostRows what is shown.
const mostTopics = 200;
const mostRows = 50;

// troubled are the partitions without a leader or a replica. blocked are those that
// take no writes with acks=all, since fewer replicas are in sync than the topic asks for.
// partial is true if some topics were not examined.
async function troubled(signal) {
  const {items} = await everything('/v1/topics', 'topics', signal);
  const own = [...items.filter((t) => !t.internal), ...items.filter((t) => t.internal)].slice(0, mostTopics);
  const lists = await eachOf(own, async ({name}) => {
    const vars = {topic: name};
    try {
      const {partitions} = await get('/v1/topics/{topic}/partitions', {vars, signal});
      const found = partitions.filter((p) => !p.leader || p.isr.length < p.replicas.length);
      if (found.length === 0) return [];
      const {effective_configs: configs} = await get('/v1/topics/{topic}', {vars, signal});
      const least = Number(configs?.find((entry) => entry.name === 'min.insync.replicas')?.value ?? 1);
      return found.map((p) => ({name, ...p, blocked: !p.leader || p.isr.length < least}));
    } catch (error) {
      if (error.retryable || !error.code) throw error;
      return []; // deleted meanwhile, or hidden: the others tell enough
    }
  });
  return {list: lists.flat(), partial: own.length < items.length};
}

const worksBut = (n, partial) => (n === 0 ? 'work'
  : partial ? `fail for at least ${partitionsText(n)}` : `fail for ${partitionsText(n)} and work for all others`);
const nodesText = (ids) => `Node${ids.length > 1 ? 's' : ''} ${ids.join(', ')}`;
const partitionsText = (n) => `${count(n)} ${n === 1 ? 'partition' : 'partitions'}`;

// causesOf are what is wrong, {title, began, advice, alert} each: nodes that are down and
// disks that are full, else what partitions lack.
function causesOf({nodes, offline_partitions: offline, under_replicated_partitions: under}, full, blocked) {
  const down = nodes.filter((node) => !node.alive), who = nodesText(down.map((node) => node.id));
  const causes = [];
  if (down.length > 0) {
    causes.push({
      title: `${who} ${down.length > 1 ? 'are' : 'is'} down`, began: downSince(down),
      advice: `Restart ${who.toLowerCase()} with the existing data directory. Replicas catch up automatically.`,
      alert: offline > 0 ? 'ChronikOfflinePartitions' : blocked > 0 ? 'ChronikUnderMinISR' : 'ChronikNodeDown',
    });
  }
  if (full.length > 0) {
    causes.push({
      title: `${nodesText(full)} ${full.length > 1 ? 'have' : 'has'} no disk space left`, began: since('disk'),
      advice: 'Free disk space: reduce retention, delete topics, or enlarge the disk.',
      alert: 'ChronikDiskFull',
    });
  }
  if (causes.length > 0) return causes;
  return [offline > 0 ? {
    title: `${partitionsText(offline)} without a leader`, began: since('offline'),
    advice: 'No usable replica can become the leader. The runbook explains which node or disk to restore.',
    alert: 'ChronikOfflinePartitions',
  } : {
    title: `${partitionsText(under)} under-replicated`, began: since('under'),
    advice: 'If the number is falling, replicas are catching up. Otherwise, check the log of the lagging node.',
    alert: blocked > 0 ? 'ChronikUnderMinISR' : 'ChronikUnderReplicated',
  }];
}

// Trouble is the card. The cluster counts some partitions that lack something, a node is
// down, or has a full disk; full are the ids of those.
export function Trouble({cluster, full}) {
  const {list = [], partial} = useLoad(troubled, [], 5000).data ?? {};
  const offline = cluster.offline_partitions;
  // It knows some topics only. Nodes without space refuse what no other could lead.
  const blocked = Math.max(offline, list.filter((p) => p.blocked).length) +
    cluster.nodes.filter((node) => full.includes(node.id)).reduce((sum, node) => sum + node.leaders, 0);
  const causes = causesOf(cluster, full, blocked);
  return html`
    <section class=${`notice ${blocked > 0 ? 'bad' : 'warn'}`} aria-label="Cluster problems" data-card>
      ${causes.map(({title, began}) => html`<div><strong>${title}</strong> <span class="muted">${began}</span></div>`)}
      <dl class="means">
        <div><dt>Reads</dt><dd>${worksBut(offline)}</dd></div>
        <div><dt>Writes</dt><dd>${worksBut(blocked, partial)}</dd></div>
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
        ${list.slice(0, mostRows).map((p) => html`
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
      ${list.length > mostRows && html`<p class="muted small">Showing ${mostRows} of ${count(list.length)}.</p>`}
    </details>`;
}
