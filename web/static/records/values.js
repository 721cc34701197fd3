// The Values tab of a compacted topic: the latest record of each key that has a value.
import {getDecoded} from '../api/decoded.js';
import {FilterInput, Loaded, PageLink} from '../ui/components.js';
import {curl, CurlButton} from '../ui/curl.js';
import {html} from '../ui/html.js';
import {useLoad} from '../ui/load.js';
import {href, navigate} from '../ui/route.js';
import {pageLength} from './position.js';
import {Rows} from './table.js';

const keysPath = '/v1/topics/{topic}/keys';

// The API adds the cluster's defaults in effective_configs, if the user may see them.
export const isCompacted = (/** @type {API.Topic} */ {configs, effective_configs: all}) =>
  /compact/.test(all?.find(({name}) => name === 'cleanup.policy')?.value ?? configs['cleanup.policy'] ?? '');

// Values takes prefix, cursor, open and cols from the URL.
export function Values(/** @type {{topic: API.Topic, query: UI.Query, version: number}} */ {topic, query, version}) {
  const {prefix, cursor, cols} = query;
  const to = (/** @type {UI.Params} */ change) => href(['topics', topic.name, 'values'], {prefix, cols, ...change});
  const request = {vars: {topic: topic.name}, query: {prefix, cursor, limit: pageLength}};
  const load = useLoad((signal) => getDecoded(keysPath, {...request, signal}), [prefix, cursor, version]);
  const shown = (/** @type {API.TopicPage} */ {records, more, cursor: next}) => html`
    <div class=${load.loading ? 'stale' : ''} data-values>
      ${records.length > 0
        ? html`<${Rows} ...${{topic, query, to, records}} partition="all" label="Current values" />`
        : html`<p class="empty">${more ? 'No values so far. The next page may have some.' : 'No values to show.'}</p>`}
      <nav class="pages" aria-label="Pages">
        <${PageLink} name="First" shortcut="data-prev" href=${cursor && to({})} />
        <${PageLink} name="Next" shortcut="data-next" href=${more && to({cursor: next})} />
      </nav>
    </div>`;
  return html`
    <div class="bar">
      <${FilterInput} label="Key prefix" value=${prefix ?? ''}
        changed=${(/** @type {string} */ text) => navigate(to({prefix: text}), true)} />
      <button type="button" onClick=${load.reload}>Reload</button>
      <${CurlButton} commands=${[['List these values', curl('GET', keysPath, request)]]} />
    </div>
    <${Loaded} load=${load}>${shown}<//>`;
}
