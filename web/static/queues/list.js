// The list of queues.
import {useState} from 'preact/hooks';
import {fetchAll} from '../api/bulk.js';
import {FilterInput, Loaded, Table} from '../ui/components.js';
import {curl, CurlButton, Example} from '../ui/curl.js';
import {html} from '../ui/html.js';
import {filterByName, listPollMs, pageOf, Pagination, TruncationNote} from '../ui/lists.js';
import {useLoad} from '../ui/load.js';
import {href, navigate} from '../ui/route.js';
import {CountCells, countColumns} from './counts.js';
import {QueueForm} from './form.js';
import {Status} from './status.js';

// Queues lists the queues by name. URL parameters: q (part of a name), page.
export function Queues(/** @type {{query: UI.Query}} */ {query}) {
  const {q = '', page} = query;
  const load = useLoad((signal) => fetchAll('/v1/queues', 'queues', signal), [],
    (list) => listPollMs(list?.items.length ?? 0));
  const [creating, setCreating] = useState(false);
  return html`
    <div class="title">
      <h1>Queues</h1>
      <${CurlButton} commands=${[['List queues', curl('GET', '/v1/queues')]]} />
      <button type="button" class="main" onClick=${() => setCreating(true)}>New queue</button>
    </div>
    <${FilterInput} label="Filter by name" value=${q}
      changed=${(/** @type {string} */ value) => navigate(href(['queues'], {q: value}), true)} />
    <${Loaded} load=${load}>${(/** @type {{items: API.Queue[], more: boolean}} */ {items, more}) => {
      if (items.length === 0) return html`<${GettingStarted} />`;
      const found = filterByName(items, (queue) => queue.name, q);
      return html`
        ${found.length === 0
          ? html`<p class="empty">No queues match “${q}”.</p>`
          : html`<${QueueTable} label="Queues" queues=${pageOf(found, page)} />`}
        <${Pagination} section="queues" q=${q} page=${page} length=${found.length} />
        <${TruncationNote} more=${more} />`;
    }}<//>
    ${creating && html`<${QueueForm} close=${() => setCreating(false)}
      saved=${(/** @type {string} */ name) => navigate(href(['queues', name]))} />`}`;
}

// QueueTable shows the status and the counts of queues.
export function QueueTable(/** @type {{label: string, queues: API.Queue[]}} */ {label, queues}) {
  return html`<${Table} label=${label} lines head=${['Name', 'Status', ...countColumns, '~Topics']}>
    ${queues.map((queue) => html`<${Row} key=${queue.name} queue=${queue} />`)}<//>`;
}

function Row(/** @type {{queue: API.Queue}} */ {queue}) {
  const {name, topics} = queue;
  return html`
    <tr data-queue=${name}>
      <th scope="row"><a data-row href=${href(['queues', name])}>${name}</a></th>
      <td><${Status} of=${queue} /></td>
      <${CountCells} of=${queue} />
      <td class="topics">${topics.slice(0, 3).join(', ')}${topics.length > 3 && ` and ${topics.length - 3} more`}</td>
    </tr>`;
}

function GettingStarted() {
  const write = curl('POST', '/v1/topics/{topic}/records', {vars: {topic: 'jobs'}, body: {resize: '17.png'}});
  const receive = curl('POST', '/v1/queues/{queue}/receive',
    {vars: {queue: 'workers'}, body: {topics: ['jobs'], wait_ms: 20_000}});
  return html`
    <p class="empty">No queues yet. A queue gives each record of a topic to one worker, and retries it until the worker
      accepts it.</p>
    <h2>Try a queue</h2>
    <${Example} what="Write a job" command=${write} />
    <${Example} what="Receive it, which creates the queue" command=${receive} />`;
}
