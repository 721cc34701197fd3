// Search results, shown as they arrive.
import {Notice} from '../../ui/components.js';
import {count} from '../../ui/format.js';
import {html} from '../../ui/html.js';
import {ActionsToolbar} from '../actions.js';
import {EraseButton} from '../erase.js';
import {AvailablePartitions} from '../noleader.js';
import {readRequest} from '../position.js';
import {Rows} from '../table.js';
import {filterParams, noMatchText, searchErrorOf, searchOf} from './query.js';
import {useSearch} from './scan.js';

/** @import {ScanProgress} from './scan.js' */

// SearchResults starts searching when it is mounted, so that a link to a search repeats it.
export function SearchResults(/** @type {UI.RecordsView} */ {topic, partition, query, to, version}) {
  const search = /** @type {import('./query.js').Search} */ (searchOf(query));
  const [path, options] = readRequest(topic, partition, query);
  const filtered = {...options, query: {...options.query, ...filterParams(search)}};
  const {progress, resume, stop, restart} = useSearch(path, filtered, version);
  const {state, records, problem} = progress;
  const fault = searchErrorOf(problem);
  return html`
    <${ActionsToolbar} ...${{topic, partition, query, to, fault}} reload=${restart} />
    ${!fault && html`<${Progress} ...${progress} stop=${stop} /><${Notice} problem=${problem} />
      ${partition === 'all' && html`<${AvailablePartitions} ...${{topic, to, problem}} />`}`}
    ${search.kind === 'key' && html`<${KeyStatus} topic=${topic} name=${search.text} ...${progress} />`}
    ${records.length > 0 && html`<${Rows} ...${{topic, partition, query, to, records}} label="Search results" />`}
    ${!fault && ['full', 'stopped', 'failed'].includes(state) && html`
      <nav class="pages" aria-label="Pages">
        <button type="button" data-next onClick=${resume}>Continue search</button></nav>`}
    ${state === 'done' && records.length === 0 && html`<p class="empty">${noMatchText(search)}</p>`}`;
}

// KeyStatus offers to erase only a key that was found. Erasing the JSON of an encoded key would succeed without effect.
function KeyStatus(/** @type {ScanProgress & {topic: API.Topic, name: string}} */
  {topic, name, records, closed, truncated}) {
  return html`
    <div class="bar" data-key>
      ${records.length > 0 && html`<${EraseButton} topic=${topic} name=${name} />`}
      ${closed && html`<span class="badge" data-closed>closed</span>
        <span class="muted">This key takes no more records.</span>`}
    </div>
    ${truncated && html`<p class="notice warn" data-truncated>The beginning of this key's history may have been deleted
      by retention, a trim or compaction.</p>`}`;
}

// Progress also reports records for which the expression failed. If it fails for all, a field name is probably
// wrong.
function Progress(/** @type {ScanProgress & {stop: () => void}} */
  {state, records, scanned, left, failed, failure, mismatch, stop}) {
  const all = left === undefined ? undefined : scanned + left;
  const searching = state === 'searching';
  return html`
    <div class="bar searched" data-search-state=${state} data-scanned=${scanned} aria-busy=${searching}>
      <strong>${count(records.length)} found</strong>
      <span class="muted">${all === undefined ? searching && 'searching…'
        : /** @type {number} */ (left) > 0
          ? `searched ${count(scanned)} of ${count(all)} records` : `in ${count(all)} records`}</span>
      ${searching && html`
        <progress value=${all && scanned} max=${all} aria-label="Search progress"></progress>
        <button type="button" class="stop" onClick=${stop}>■ Stop</button>`}
      <span class="unseen" role="status">${!searching && `${count(records.length)} found`}</span>
    </div>
    ${mismatch && html`<p class="notice warn" data-mismatch>The search compares different types. ${mismatch}.</p>`}
    ${failed > 0 && html`<p class=${failed === scanned ? 'notice warn' : 'muted small'} data-unjudged=${failed}>
      ${failed === scanned ? 'The expression could not be evaluated for any record. Check the field names.'
        : `Skipped ${count(failed)} ${failed === 1 ? 'record' : 'records'} that could not be evaluated.`
      } First error: ${failure}.</p>`}`;
}
