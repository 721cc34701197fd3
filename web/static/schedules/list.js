// The list of schedules.
import {useState} from 'preact/hooks';
import {fetchAll} from '../api/bulk.js';
import {FilterInput, Loaded, Minute, Table} from '../ui/components.js';
import {curl, CurlButton} from '../ui/curl.js';
import {html} from '../ui/html.js';
import {filterByName, listPollMs, pageOf, Pagination, TruncationNote} from '../ui/lists.js';
import {useLoad} from '../ui/load.js';
import {href, navigate} from '../ui/route.js';
import {ScheduleForm} from './form.js';
import {Status} from './status.js';

const head = ['Name', 'Status', 'Cron', 'Time zone', 'Topic', 'Next run', 'Last run'];

// Schedules lists the schedules by name. URL parameters: q (part of a name), page.
export function Schedules(/** @type {{query: UI.Query}} */ {query}) {
  const {q = '', page} = query;
  const load = useLoad((signal) => fetchAll('/v1/schedules', 'schedules', signal), [],
    (list) => listPollMs(list?.items.length ?? 0));
  const [creating, setCreating] = useState(false);
  return html`
    <div class="title">
      <h1>Schedules</h1>
      <${CurlButton} commands=${[['List schedules', curl('GET', '/v1/schedules')]]} />
      <button type="button" class="main" onClick=${() => setCreating(true)}>New schedule</button>
    </div>
    <${FilterInput} label="Filter by name" value=${q}
      changed=${(/** @type {string} */ value) => navigate(href(['schedules'], {q: value}), true)} />
    <${Loaded} load=${load}>${(/** @type {{items: API.Schedule[], more: boolean}} */ {items, more}) => {
      if (items.length === 0) {
        return html`<p class="empty">No schedules yet. A schedule writes a record at the times of a cron expression,
          ${' '}and a queue turns it into a recurring job or webhook.</p>`;
      }
      const found = filterByName(items, (schedule) => schedule.name, q);
      return html`
        ${found.length === 0 ? html`<p class="empty">No schedules match “${q}”.</p>` : html`
          <${ScheduleTable} label="Schedules" schedules=${pageOf(found, page)} />
          <p class="muted small">Runs are shown in your local time.</p>`}
        <${Pagination} section="schedules" q=${q} page=${page} length=${found.length} />
        <${TruncationNote} more=${more} />`;
    }}<//>
    ${creating && html`<${ScheduleForm} close=${() => setCreating(false)}
      saved=${(/** @type {string} */ name) => navigate(href(['schedules', name]))} />`}`;
}

// ScheduleTable shows the status and the runs of schedules.
export function ScheduleTable(/** @type {{label: string, schedules: API.Schedule[]}} */ {label, schedules}) {
  return html`<${Table} label=${label} lines head=${head}>
    ${schedules.map((schedule) => html`<${Row} key=${schedule.name} schedule=${schedule} />`)}<//>`;
}

function Row(/** @type {{schedule: API.Schedule}} */ {schedule}) {
  const {name, topic, next_runs: [next], last_runs: [last]} = schedule;
  return html`
    <tr data-schedule=${name}>
      <th scope="row"><a data-row href=${href(['schedules', name])}>${name}</a></th>
      <td><${Status} of=${schedule} /></td>
      <td data-of="Cron"><code>${schedule.cron}</code></td>
      <td data-of="Time zone">${schedule.timezone}</td>
      <td class="name" data-of="Topic"><a href=${href(['topics', topic])}>${topic}</a></td>
      <td data-of="Next run">${next ? html`<${Minute} at=${next} />` : '–'}</td>
      <td data-of="Last run">${last ? html`<${Minute} at=${last.written_at} />` : '–'}</td>
    </tr>`;
}
