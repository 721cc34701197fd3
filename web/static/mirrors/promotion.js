// The progress or the report of a mirror's latest promotion.
import {Facts, Table} from '../ui/components.js';
import {clock, count} from '../ui/format.js';
import {html} from '../ui/html.js';
import {href} from '../ui/route.js';
import {offsetText, Texts} from './status.js';

const maxRows = 20;

/** @type {Record<string, string>} */
const severities = {running: 'warn', complete: 'good', failed: 'bad'};

const timeText = (/** @type {string | undefined} */ at) => (at ? clock(Date.parse(at)) : '–');

// mayLackRecords reports whether a promotion or an earlier one was forced. A planned one loses nothing.
const mayLackRecords = (/** @type {API.MirrorPromotion} */ p) =>
  p.partitions?.some((at) => p.force || !p.topics.includes(at.topic));

// Promotion shows the progress or the report of the latest promotion.
export function Promotion(/** @type {{mirror: string, promotion: API.MirrorPromotion}} */ {mirror, promotion: p}) {
  return html`
    <section aria-label="Promotion" data-promotion>
      <${Facts} title=${p.force ? 'Forced promotion' : 'Planned promotion'} facts=${[
        ['State', html`<span class=${'badge ' + (severities[p.state] ?? '')}>${p.state}</span>`],
        ['Topics', count(p.topics.length)],
        ['Started', timeText(p.started_at)],
        ['Ended', timeText(p.ended_at)],
        ...(p.schemas_synced_at ? [['Last schema import', timeText(p.schemas_synced_at)]] : []),
      ]} />
      <${Texts} title=${p.state === 'running' ? 'Waiting for' : 'Blockers'} texts=${p.blockers} />
      <${Texts} title="Warnings" texts=${p.warnings} />
      <${Texts} title="Groups whose offsets were lowered to the local end" texts=${p.clamped_groups} />
      ${mayLackRecords(p) && html`<${Partitions} mirror=${mirror} partitions=${p.partitions} />`}
    </section>`;
}

const isUnknown = (/** @type {API.PromotedPartition} */ p) => p.local_end < 0 || p.source_end < 0;

function Partitions(/** @type {{mirror: string, partitions: API.PromotedPartition[]}} */ {mirror, partitions}) {
  const sorted = partitions.toSorted((a, b) => b.missing - a.missing || Number(isUnknown(b)) - Number(isUnknown(a)));
  const head = ['Topic', '#Partition', '#Local end', '#Source end', '#Missing', 'Source last seen'];
  return html`
    <${Table} label="Promoted partitions" lines head=${head}>
      ${sorted.slice(0, maxRows).map((p) => html`
        <tr key=${p.topic + '/' + p.partition} data-promoted=${p.topic + '/' + p.partition}>
          <th scope="row"><a data-row href=${href(['mirrors', mirror, p.topic])}>${p.topic}</a></th>
          <td class="number" data-of="Partition">${p.partition}</td>
          <td class="number" data-of="Local end">${offsetText(p.local_end)}</td>
          <td class="number" data-of="Source end">${offsetText(p.source_end)}</td>
          <td class=${p.missing ? 'number bad' : 'number'} data-of="Missing">${
            isUnknown(p) ? 'unknown' : count(p.missing)}</td>
          <td class="line" data-of="Source last seen">${timeText(p.source_seen_at)}</td>
        </tr>`)}
    <//>
    ${sorted.length > maxRows && html`<p class="muted small">Showing the ${maxRows} of ${count(sorted.length)
      } partitions that miss the most. <code>chronik mirror describe</code> prints the whole report.</p>`}`;
}
