// Names, times and links that the screens of a queue share.
import {PageLink} from '../ui/components.js';
import {clock} from '../ui/format.js';
import {html} from '../ui/html.js';
import {href} from '../ui/route.js';

// jobName is the form that the command line and the clients accept.
export const jobName = (/** @type {API.JobID} */ {topic, partition, offset}) => `${topic}/${partition}/${offset}`;

/** @type {(queue: string, job: API.JobID, query?: UI.Params) => string} */
export const jobHref = (queue, {topic, partition, offset}, query) =>
  href(['queues', queue, 'jobs', topic, String(partition), String(offset)], query);

// jobsHref links to the tab of a state. The queue's own address shows its dead jobs.
/** @type {(queue: string, state: string, query?: UI.Params) => string} */
export const jobsHref = (queue, state, query) => href(['queues', queue, ...(state === 'dead' ? [] : [state])], query);

export const timeOf = (/** @type {string | undefined} */ at) =>
  at && html`<time title=${at}>${clock(Date.parse(at))}</time>`;

// TokenPages links to the first and the next page of a list whose position is the URL parameter page_token.
export function TokenPages(/** @type {{query: UI.Query, next?: string, to: UI.Link, names?: string[]}} */
  {query, next, to, names = ['Newest', 'Older']}) {
  return (query.page_token || next) && html`
    <nav class="pages" aria-label="Pages">
      <${PageLink} name=${names[0]} shortcut="data-prev" href=${query.page_token && to({page_token: ''})} />
      <${PageLink} name=${names[1]} shortcut="data-next" href=${next && to({page_token: next})} />
    </nav>`;
}
