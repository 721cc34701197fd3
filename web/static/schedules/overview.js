// The part of the Overview screen about schedules.
import {fetchAll, maxItems} from '../api/bulk.js';
import {count} from '../ui/format.js';
import {html} from '../ui/html.js';
import {listPollMs} from '../ui/lists.js';
import {useLoad} from '../ui/load.js';
import {href} from '../ui/route.js';
import {ScheduleTable} from './list.js';

const maxRows = 10;

// FailingSchedules lists the schedules that cannot write their record. Without any, it shows nothing.
export function FailingSchedules() {
  const {data, error} = useLoad((signal) => fetchAll('/v1/schedules', 'schedules', signal), [],
    (list) => listPollMs(list?.items.length ?? 0));
  /** @type {API.Schedule[]} */
  const schedules = data?.items ?? [];
  const failing = schedules.filter((schedule) => schedule.error && !schedule.paused);
  return html`
    ${failing.length > 0 && html`
      <h2>Failing schedules</h2>
      <${ScheduleTable} label="Failing schedules" schedules=${failing.slice(0, maxRows)} />`}
    ${failing.length > maxRows && html`<p class="muted small">${count(failing.length - maxRows)} more are failing.
      ${' '}<a href=${href(['schedules'])}>See all schedules</a>.</p>`}
    ${data?.more && html`<p class="muted small">Only the first ${count(maxItems)} schedules were checked.</p>`}
    ${error && data && html`<p class="muted small">The state of the schedules is unknown: ${error.detail}</p>`}`;
}
