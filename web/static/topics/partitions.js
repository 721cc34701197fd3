// A topic's partitions: who leads, who is in sync, how far each goes.
import {useRef} from 'preact/hooks';
import {get} from '../api/client.js';
import {CurlButton, curl} from '../ui/curl.js';
import {bytes, count} from '../ui/format.js';
import {heldAt, stuck} from '../transactions/state.js';
import {html} from '../ui/html.js';
import {useLoad} from '../ui/load.js';
import {href} from '../ui/route.js';
import {Loaded, Table} from '../ui/components.js';

const head = [
  'Partition', 'Leader', '#Epoch', 'Replicas', 'In sync (ISR)', '#Start offset', '#End offset', '#Records',
  '#Size on this node',
];

// Partitions is a part of the topic's view.
export function Partitions({name}) {
  const vars = {topic: name};
  const before = useRef([]);
  const load = useLoad(async (signal) => {
    const {partitions} = await get('/v1/topics/{topic}/partitions', {vars, signal});
    const held = stuck(partitions, before.current);
    before.current = partitions;
    return {partitions, held};
  }, [], 2000);
  return html`
    <div class="bar"><span class="grow"></span>
      <${CurlButton} commands=${[['List partitions', curl('GET', '/v1/topics/{topic}/partitions', {vars})]]} /></div>
    <${Loaded} load=${load}>${({partitions, held}) => html`
      <${Table} label="Partitions" head=${head}>
        ${partitions.map((p) => html`<${Row} key=${p.partition} name=${name} p=${p} />`)}
      <//>
      ${held.length > 0 && html`<${Held} partitions=${held} />`}
      <p class="muted small">The end offset is the high watermark. Records is the end offset minus the start offset, so
        it includes transaction markers and records that compaction has removed.</p>`}
    <//>`;
}

// Held says where readers wait for a transaction, and leads to those that are open.
function Held({partitions: [first, ...others]}) {
  return html`
    <p class="notice warn" data-held>An <a href=${href(['transactions'])}>open transaction</a> blocks read-committed
      consumers in partition ${first.partition} at offset ${count(heldAt(first))}${
        others.length > 0 && `, and in ${count(others.length)} more`}.</p>`;
}

function Row({name, p}) {
  const away = p.replicas.filter((id) => !p.isr.includes(id));
  const length = p.high_watermark === undefined ? undefined : p.high_watermark - p.log_start_offset;
  return html`
    <tr data-partition=${p.partition}>
      <th scope="row"><a data-row href=${href(['topics', name], {partition: p.partition})}>${p.partition}</a></th>
      <td class="line">${p.leader ? `node ${p.leader}` : html`<span class="badge bad">offline</span>`}</td>
      <td class="number">${count(p.leader_epoch)}</td>
      <td class="line">${p.replicas.join(', ')}
        ${p.target && html` <span class="badge warn">reassigning to ${p.target.join(', ')}</span>`}</td>
      <td class="line">${p.isr.join(', ')}
        ${away.length > 0 && html` <span class="badge warn">out of sync: ${away.join(', ')}</span>`}</td>
      <td class="number">${count(p.log_start_offset)}</td>
      <td class="number">${count(p.high_watermark)}</td>
      <td class="number">${count(length)}</td>
      <td class="number">${p.bytes > 0 || length === 0 ? bytes(p.bytes ?? 0) : '–'}</td>
    </tr>`;
}
