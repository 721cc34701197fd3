// The list of topics.
import {useState} from 'preact/hooks';
import {CurlButton, curl} from '../ui/curl.js';
import {bytes, count} from '../ui/format.js';
import {html} from '../ui/html.js';
import {useLoad} from '../ui/load.js';
import {containing, everything, More, pageOf, Pages, pause} from '../ui/lists.js';
import {NewTopic} from './create.js';
import {go, href} from '../ui/route.js';
import {useStill} from '../ui/freeze.js';
import {configsText, headOf, sortingOf, sortTopics, statOf} from './sort.js';
import {Loaded, Minute, Search, Table} from '../ui/components.js';
import {admin, useWho} from '../ui/permissions.js';

// Behind a load balancer, a node of an earlier release may respond. It rejects the stats parameter.
const readTopics = (signal) => everything('/v1/topics', 'topics', signal, {stats: true}).catch((error) => {
  if (error.code !== 'unknown_parameter') throw error;
  return everything('/v1/topics', 'topics', signal);
});

// Topics lists the topics with their size. In the URL: q (a part of the name), page, and
// the sorting (see sort.js), which applies to the whole list.
export function Topics({query}) {
  const {q = '', page} = query, sorting = sortingOf(query);
  const [making, setMaking] = useState(false);
  const load = useLoad(readTopics, [], (list) => pause(list?.items.length ?? 0));
  return html`
    <div class="title">
      <h1>Topics</h1>
      <${CurlButton} commands=${[['List topics', curl('GET', '/v1/topics', {query: {limit: 1000, stats: true}})]]} />
      <button type="button" class="main" onClick=${() => setMaking(true)}>New topic</button>
    </div>
    <${Search} label="Filter by name" value=${q}
      changed=${(value) => go(href(['topics'], {q: value, ...sorting}), true)} />
    <${Loaded} load=${load}>${({items, more}) => html`
      <${List} ...${{items, q, page, sorting}} />
      <${More} more=${more} />`}<//>
    ${making && html`<${NewTopic} close=${() => setMaking(false)} />`}`;
}

// List updates the numbers while the pointer is on it, but keeps the rows in place.
function List({items, q, page, sorting}) {
  const {shown, aimed} = useStill(items), who = useWho();
  const none = who?.enforced && !admin(who) ? 'No topics that you have permission to see.'
    : 'No topics yet. Select New topic to create one.';
  const latest = new Map(items.map((topic) => [topic.id, topic])), placed = new Set(shown.map((topic) => topic.id));
  const arrange = (topics) => sortTopics(containing(topics, (topic) => topic.name, q), sorting);
  const topics = [...arrange(shown).flatMap(({id}) => latest.get(id) ?? []),
    ...arrange(items.filter(({id}) => !placed.has(id)))];
  const head = headOf(sorting, (next) => href(['topics'], {q, ...next}));
  return html`
    <div ...${aimed}>${topics.length === 0
      ? html`<p class="empty">${q ? `No topics match “${q}”.` : none}</p>`
      : html`<${Table} label="Topics" lines head=${head}>
        ${pageOf(topics, page).map((topic) => html`<${Row} key=${topic.id} topic=${topic} />`)}<//>`}</div>
    <${Pages} section="topics" q=${q} kept=${sorting} page=${page} length=${topics.length} />`;
}

function Row({topic}) {
  return html`
    <tr data-topic=${topic.name}>
      <th scope="row">
        <a data-row href=${href(['topics', topic.name])}>${topic.name}</a>
        ${topic.internal && html` <span class="badge">internal</span>`}
      </th>
      <${Stat} topic=${topic} label="Records" value=${statOf(topic, 'records')} show=${count} />
      <${Stat} topic=${topic} label="Size" value=${statOf(topic, 'bytes')} show=${bytes} />
      <td class="number" data-of="Partitions">${count(topic.partitions)}</td>
      <td class="number" data-of="Replicas">${count(topic.replication_factor)}</td>
      <td class="clip spare">${configsText(topic)}</td>
      <td class="spare"><${Minute} at=${topic.created_at} /></td>
    </tr>`;
}

// Stat marks a sum that lacks partitions as a lower bound.
function Stat({topic, label, value, show}) {
  const missing = topic.stats?.unavailable_partitions ?? 0;
  const title = missing > 0 ? `Partitions that did not report: ${missing} of ${topic.partitions}` : undefined;
  return html`<td class="number" data-of=${label} title=${title}>${
    value === undefined ? '–' : (missing > 0 ? '≥ ' : '') + show(value)}</td>`;
}
