// The topics of a mirror, and the partitions of one of them.
import {Facts, FilterInput, Table} from '../ui/components.js';
import {count} from '../ui/format.js';
import {html} from '../ui/html.js';
import {filterByName, pageOf, Pagination} from '../ui/lists.js';
import {href, navigate} from '../ui/route.js';
import {Commands} from './commands.js';
import {LagCells, lagColumns, lagRecords, lagTime, offsetText, Status, Texts, worstFirst} from './status.js';

const hasProblem = (/** @type {API.MirrorPartition} */ p) => p.detail || p.lost?.length || p.needs_verify;

const verifyNote = 'Tombstones may be missing: verify before promoting.';

// Topics puts those with problems on the first page. Lag does not affect the order, so rows stay in place.
export function Topics(/** @type {{mirror: API.Mirror, query: UI.Query}} */ {mirror, query: {q = '', page}}) {
  const {name, topics = []} = mirror, path = ['mirrors', name];
  if (topics.length === 0) return html`<h2>Topics</h2><p class="empty">The mirror has found no matching topic.</p>`;
  const found = worstFirst(filterByName(topics, (topic) => topic.name, q), (t) => t.partitions.some(hasProblem));
  return html`
    <h2>Topics</h2>
    <${FilterInput} label="Filter by name" value=${q}
      changed=${(/** @type {string} */ value) => navigate(href(path, {q: value}), true)} />
    ${found.length === 0 ? html`<p class="empty">No topics match “${q}”.</p>` : html`
      <${Table} label="Topics" lines head=${['Name', 'Status', '#Partitions', ...lagColumns, 'Details']}>
        ${pageOf(found, page).map((topic) => html`
          <tr key=${topic.name} data-topic=${topic.name}>
            <th scope="row"><a data-row href=${href([...path, topic.name])}>${topic.name}</a></th>
            <td><${Status} of=${topic} /></td>
            <td class="number" data-of="Partitions">${count(topic.partitions.length || undefined)}</td>
            <${LagCells} of=${topic} />
            <td class="name"><${TopicNotes} topic=${topic} /></td>
          </tr>`)}
      <//>`}
    <${Pagination} section=${path} q=${q} page=${page} length=${found.length} />`;
}

function TopicNotes(/** @type {{topic: API.MirrorTopic}} */ {topic: {detail, partitions, skipped_configs: skipped}}) {
  const lost = partitions.flatMap((p) => p.lost ?? []).reduce((sum, {from, to}) => sum + to - from, 0);
  return html`
    ${detail && html`<div><bdi>${detail}</bdi></div>`}
    ${lost > 0 && html`<div class="warn">Lost offsets: ${count(lost)}</div>`}
    ${partitions.some((p) => p.needs_verify) && html`<div class="warn">${verifyNote}</div>`}
    ${skipped && html`<div class="muted">Skipped configs: ${count(skipped.length)}</div>`}`;
}

// MirroredTopic shows the partitions of one topic.
export function MirroredTopic(/** @type {{mirror: API.Mirror, name: string, page: string}} */ {mirror, name, page}) {
  const topic = mirror.topics?.find((t) => t.name === name);
  if (!topic) return html`<p class="empty">The mirror has no topic of this name.</p>`;
  const {partitions, reason, detail} = topic, promoted = topic.state === 'promoted';
  const head = ['Partition', 'Status', '#Local end', '#Source end', ...lagColumns, 'Details'];
  return html`
    ${reason && html`<div class="notice bad" role="status" data-reason><p><bdi>${detail}</bdi></p></div>`}
    <${Facts} title="Topic" facts=${[
      ['Status', html`<${Status} of=${topic} />`],
      ['Lag, in records', promoted ? '–' : lagRecords(topic.lag_records)],
      ['Behind', promoted ? '–' : lagTime(topic.lag_seconds)],
      ['Local topic', partitions.length > 0 ? html`<a href=${href(['topics', name])}>${name}</a>` : '–'],
    ]} />
    <${Texts} title="Skipped configs" texts=${topic.skipped_configs} />
    ${partitions.length > 0 && html`
      <h2>${promoted ? 'Partitions at the promotion' : 'Partitions'}</h2>
      <${Table} label="Partitions" lines head=${head}>
        ${pageOf(worstFirst(partitions, hasProblem), page).map((p) => html`
          <${PartitionRow} key=${p.partition} topic=${name} p=${p} />`)}
      <//>
      <${Pagination} section=${['mirrors', mirror.name, name]} q="" page=${page} length=${partitions.length} />`}
    <${Commands} mirror=${mirror} topic=${topic} />`;
}

const rangeText = (/** @type {API.OffsetRange} */ {from, to}) =>
  (to - from === 1 ? count(from) : `${count(from)} to ${count(to - 1)}`);

function PartitionRow(/** @type {{topic: string, p: API.MirrorPartition}} */ {topic, p}) {
  return html`
    <tr data-partition=${p.partition}>
      <th scope="row"><a data-row href=${href(['topics', topic], {partition: p.partition})}>${p.partition}</a></th>
      <td><${Status} of=${p} /></td>
      <td class="number" data-of="Local end">${offsetText(p.local_end)}</td>
      <td class="number" data-of="Source end">${offsetText(p.source_end)}</td>
      <${LagCells} of=${p} />
      <td class="name">
        ${p.detail && html`<div><bdi>${p.detail}</bdi></div>`}
        ${p.lost && html`<div class="warn">Lost offsets: ${p.lost.map(rangeText).join('; ')}</div>`}
        ${p.needs_verify && html`<div class="warn">${verifyNote}</div>`}
      </td>
    </tr>`;
}
