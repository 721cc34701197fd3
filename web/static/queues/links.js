// Names and links that the screens of a queue share.
import {PageLink} from '../ui/components.js';
import {html} from '../ui/html.js';
import {href} from '../ui/route.js';

// jobName is the form that the command line and the clients accept.
export const jobName = (/** @type {API.JobID} */ {topic, partition, offset}) => `${topic}/${partition}/${offset}`;

/** @type {(queue: string, job: API.JobID, query?: UI.Params) => string} */
export const jobHref = (queue, {topic, partition, offset}, query) =>
  href(['queues', queue, 'jobs', topic, String(partition), String(offset)], query);

// TokenPages links to the first and the next page of a list whose position is the URL parameter page_token.
export function TokenPages(/** @type {{query: UI.Query, next?: string, to: UI.Link}} */ {query, next, to}) {
  return (query.page_token || next) && html`
    <nav class="pages" aria-label="Pages">
      <${PageLink} name="Newest" shortcut="data-prev" href=${query.page_token && to({page_token: ''})} />
      <${PageLink} name="Older" shortcut="data-next" href=${next && to({page_token: next})} />
    </nav>`;
}
