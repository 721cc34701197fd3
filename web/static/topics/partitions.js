// The Partitions tab of a topic: leaders, in-sync replicas and offsets.
import {useRef} from 'preact/hooks';
import {get} from '../api/client.js';
import {useCluster} from '../cluster/context.js';
import {ReplicaRacks} from '../cluster/racks.js';
import {blockedOffset, stillBlocked} from '../transactions/state.js';
import {Loaded, Table} from '../ui/components.js';
import {curl, CurlButton} from '../ui/curl.js';
import {bytes, count} from '../ui/format.js';
import {html} from '../ui/html.js';
import {useLoad} from '../ui/load.js';
import {href} from '../ui/route.js';

const head = (racks, tiered) => [
  'Partition', 'Leader', '#Epoch', 'Replicas', ...(racks ? ['Racks'] : []), 'In sync (ISR)', '#Start offset',
  '#End offset', '#Records', '#Size on this node', ...(tiered ? ['#First local offset', '#Remote size'] : []),
];

// Partitions refreshes every two seconds.
export function Partitions({name}) {
  const vars = {topic: name};
  const cluster = useCluster();
  const before = useRef([]);
  const load = useLoad(async (signal) => {
    const {partitions} = await get('/v1/topics/{topic}/partitions', {vars, signal});
    const blocked = stillBlocked(partitions, before.current);
    before.current = partitions;
    return {partitions, blocked, tiered: partitions.some((p) => p.remote_bytes !== undefined)};
  }, [], 2000);
  return html`
    <div class="bar"><span class="grow"></span>
      <${CurlButton} commands=${[['List partitions', curl('GET', '/v1/topics/{topic}/partitions', {vars})]]} /></div>
    <${Loaded} load=${load}>${({partitions, blocked, tiered}) => html`
      <${Table} label="Partitions" head=${head(cluster?.racks, tiered)}>
        ${partitions.map((p) => html`
          <${Row} key=${p.partition} name=${name} p=${p} cluster=${cluster} tiered=${tiered} />`)}
      <//>
      ${blocked.length > 0 && html`<${BlockedNotice} partitions=${blocked} />`}
      <p class="muted small">The end offset is the high watermark. Records is the end offset minus the start offset, so
        it includes transaction markers and records that compaction has removed.</p>`}
    <//>`;
}

// BlockedNotice shows where an open transaction blocks consumers.
function BlockedNotice({partitions: [first, ...others]}) {
  return html`
    <p class="notice warn" data-held>An <a href=${href(['transactions'])}>open transaction</a> blocks read-committed
      consumers in partition ${first.partition} at offset ${count(blockedOffset(first))}${
        others.length > 0 && `, and in ${count(others.length)} more`}.</p>`;
}

function Row({name, p, cluster, tiered}) {
  const outOfSync = p.replicas.filter((id) => !p.isr.includes(id));
  const length = p.high_watermark === undefined ? undefined : p.high_watermark - p.log_start_offset;
  return html`
    <tr data-partition=${p.partition}>
      <th scope="row"><a data-row href=${href(['topics', name], {partition: p.partition})}>${p.partition}</a></th>
      <td class="line">${p.leader ? `node ${p.leader}` : html`<span class="badge bad">offline</span>`}</td>
      <td class="number">${count(p.leader_epoch)}</td>
      <td class="line">${p.replicas.join(', ')}
        ${p.target && html` <span class="badge warn">reassigning to ${p.target.join(', ')}</span>`}</td>
      ${cluster?.racks && html`<td data-racks><${ReplicaRacks} partition=${p} nodes=${cluster.nodes} /></td>`}
      <td class="line">${p.isr.join(', ')}
        ${outOfSync.length > 0 && html` <span class="badge warn">out of sync: ${outOfSync.join(', ')}</span>`}</td>
      <td class="number">${count(p.log_start_offset)}</td>
      <td class="number">${count(p.high_watermark)}</td>
      <td class="number">${count(length)}</td>
      <td class="number">${p.bytes > 0 || length === 0 ? bytes(p.bytes ?? 0) : '–'}</td>
      ${tiered && html`<td class="number">${count(p.local_start_offset)}</td>
        <td class="number" data-remote>${p.remote_bytes === undefined ? '–' : bytes(p.remote_bytes)}</td>`}
    </tr>`;
}
