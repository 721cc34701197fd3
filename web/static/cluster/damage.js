// The notice about damaged records that no node could repair.
import {Table} from '../ui/components.js';
import {count} from '../ui/format.js';
import {html} from '../ui/html.js';
import {href} from '../ui/route.js';
import {Runbook} from './runbook.js';

const maxRows = 20;

// DamageNotice names the damaged offsets of the topics that the user may see.
export function DamageNotice(/** @type {{cluster: API.Cluster}} */ {cluster}) {
  const {damaged_ranges: total = 0, damage = []} = cluster;
  if (total === 0) return null;
  const shown = damage.slice(0, maxRows);
  return html`
    <section class="notice bad" aria-label="Damaged records" data-damage>
      <div><strong>Records are damaged in ${count(total)} ${total === 1 ? 'range' : 'ranges'}</strong></div>
      <div>No intact copy has been found, so readers stop there. To see what would be lost,
        run <code>chronik cluster recover --dry-run</code>. <${Runbook} alert="ChronikDamagedRecords" /></div>
      ${shown.length > 0 && html`<${Table} label="Damaged ranges" lines
        head=${['Topic', '#Partition', 'Offsets', 'Node']}>
        ${shown.map((d) => html`
          <tr key=${[d.topic, d.partition, d.node, d.first_offset].join('/')}>
            <th scope="row"><a data-row href=${href(['topics', d.topic, 'partitions'])}>${d.topic}</a></th>
            <td class="number" data-of="partition">${d.partition}</td>
            <td class="line" data-of="offsets">${d.first_offset} to ${d.last_offset}</td>
            <td class="line" data-of="node">node ${d.node}</td>
          </tr>`)}
      <//>`}
      ${shown.length < total && html`<p class="muted small">Showing ${shown.length} of ${count(total)}.</p>`}
    </section>`;
}
