// The recent throughput of a queue, and its workers. Workers choose their names, which are shown as text.
import {useMemo} from 'preact/hooks';
import {get} from '../api/client.js';
import {Plot} from '../cluster/plot.js';
import {Table} from '../ui/components.js';
import {count, escapeBidi, short} from '../ui/format.js';
import {html} from '../ui/html.js';
import {useLoad} from '../ui/load.js';
import {requireRead} from './access.js';

// isUnavailable is true if the user may not read the queue, or if a node runs an earlier release.
const isUnavailable = (/** @type {UI.Problem | undefined} */ error) =>
  error?.code === 'forbidden' || error?.code === 'not_upgraded' || error?.status === 404;

// Activity has its full height while it loads, so that the tabs below it do not move.
export function Activity(/** @type {{queue: API.Queue}} */ {queue}) {
  const load = useLoad(async (signal) => {
    await requireRead(queue);
    return get('/v1/queues/{queue}/activity', {vars: {queue: queue.name}, signal});
  }, [], 5000);
  /** @type {API.QueueActivity} */
  const {workers, history, incomplete} = load.data ?? {workers: [], history: []};
  const columns = useMemo(() => [
    history.map((m) => Date.parse(m.time) / 1000), history.map((m) => m.completed), history.map((m) => m.failed),
  ], [load.data]);
  if (isUnavailable(load.error)) return null;
  const [completed, failed] = columns.slice(1)
    .map((column) => count(load.data && column.reduce((sum, n) => sum + n, 0)));
  return html`
    <h2>Activity</h2>
    <div class="plots activity">
      <${Plot} title="Jobs per minute" columns=${columns} barSeconds=${60} whole allTimes
        summary=${`${completed} completed and ${failed} failed in the last hour`}
        show=${(/** @type {number | null} */ n) => (n === null ? '–' : short(n))}
        series=${[['completed', '--plot1'], ['failed', '--plot2']]} />
      <${Table} label="Workers" head=${[load.data ? `Workers (${count(workers.length)})` : 'Workers', '#Locked jobs']}>
        ${workers.map(({name, locked}) => html`
          <tr key=${name} data-worker>
            <th scope="row" class="name">${escapeBidi(name)}</th><td class="number">${count(locked)}</td>
          </tr>`)}
        ${load.data && workers.length === 0 && html`<tr><td colspan="2" class="muted">${
          queue.push ? 'No webhook request is in flight.' : 'No worker is connected.'}</td></tr>`}
      <//>
    </div>
    ${load.error ? html`<p class="muted small name">The activity could not be refreshed: ${load.error.detail}</p>`
      : incomplete && html`<p class="muted small">A node did not respond, so its workers and counts are missing.</p>`}`;
}
