// The part of the Overview screen about queues.
import {fetchAll} from '../api/bulk.js';
import {count} from '../ui/format.js';
import {html} from '../ui/html.js';
import {listPollMs} from '../ui/lists.js';
import {useLoad} from '../ui/load.js';
import {href} from '../ui/route.js';
import {QueueTable} from './list.js';

const maxRows = 10;

const isFailing = (/** @type {API.Queue} */ queue) =>
  Boolean(queue.push?.error || queue.filter_error || queue.blocked || queue.incomplete);

// QueueHealth lists the queues that are failing, and then those with the most dead letters. Without queues it shows
// nothing.
export function QueueHealth() {
  const {data, error} = useLoad((signal) => fetchAll('/v1/queues', 'queues', signal), [],
    (list) => listPollMs(list?.items.length ?? 0));
  /** @type {API.Queue[]} */
  const queues = data?.items ?? [];
  const note = error && html`<p class="muted small">The state of the queues is unknown: ${error.detail}</p>`;
  if (queues.length === 0) return note;
  const failing = queues.filter(isFailing).length, dead = queues.reduce((sum, queue) => sum + queue.dead, 0);
  const affected = queues.filter((queue) => isFailing(queue) || queue.dead > 0)
    .sort((a, b) => Number(isFailing(b)) - Number(isFailing(a)) || b.dead - a.dead);
  /** @type {[name: string, value: number, severity: string][]} */
  const tiles = [
    ['Queues', queues.length, ''],
    ['Failing queues', failing, failing > 0 ? 'bad' : 'good'],
    ['Dead letters', dead, dead > 0 ? 'bad' : 'good'],
  ];
  return html`
    <h2>Queues</h2>
    ${note}
    <dl class="tiles spaced">${tiles.map(([name, value, severity]) => html`
      <div class=${'tile ' + severity} data-tile=${name}><dt>${name}</dt><dd>${count(value)}</dd></div>`)}</dl>
    ${affected.length > 0 && html`<${QueueTable} label="Queues that need attention"
      queues=${affected.slice(0, maxRows)} />`}
    ${affected.length > maxRows && html`<p class="muted small">${count(affected.length - maxRows)} more are failing or
      ${' '}have dead letters. <a href=${href(['queues'])}>See all queues</a>.</p>`}`;
}
