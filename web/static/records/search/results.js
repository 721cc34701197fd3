// What a search finds, as it comes.
import {count} from '../../ui/format.js';
import {html} from '../../ui/html.js';
import {Led} from '../noleader.js';
import {readOf} from '../position.js';
import {Rows} from '../rows.js';
import {useSearch} from './scan.js';
import {Tools} from '../actions.js';
import {Notice} from '../../ui/components.js';
import {conditions, faultOf, nothing, wantedOf} from './query.js';

// Found begins to search as soon as it is shown, so that a link to it finds the same.
export function Found({topic, partition, query, to, turn}) {
  const wanted = wantedOf(query);
  const [path, options] = readOf(topic, partition, query);
  const {found, go, end, anew} = useSearch(path, {...options, query: {...options.query, ...conditions(wanted)}}, turn);
  const {state, records, problem} = found;
  const fault = faultOf(problem);
  return html`
    <${Tools} ...${{topic, partition, query, to, fault}} reload=${anew} />
    ${!fault && html`<${Progress} ...${found} end=${end} /><${Notice} problem=${problem} />
      ${partition === 'all' && html`<${Led} ...${{topic, to, problem}} />`}`}
    ${records.length > 0 && html`<${Rows} ...${{topic, partition, query, to, records}} label="Search results" />`}
    ${!fault && ['full', 'stopped', 'failed'].includes(state) && html`
      <nav class="pages" aria-label="Pages">
        <button type="button" data-next onClick=${go}>Continue search</button></nav>`}
    ${state === 'done' && records.length === 0 && html`<p class="empty">${nothing(wanted)}</p>`}`;
}

// Progress is how far the search is, and what stops it. That an expression can't be judged
// for a record is told: if that is so for each of them, it has a wrong name.
function Progress({state, records, scanned, left, failed, failure, end}) {
  const all = left === undefined ? undefined : scanned + left;
  const searching = state === 'searching';
  return html`
    <div class="bar searched" data-search-state=${state} data-scanned=${scanned} aria-busy=${searching}>
      <strong>${count(records.length)} found</strong>
      <span class="muted">${all === undefined ? searching && 'searching…'
        : left > 0 ? `searched ${count(scanned)} of ${count(all)} records` : `in ${count(all)} records`}</span>
      ${searching && html`
        <progress value=${all && scanned} max=${all} aria-label="Search progress"></progress>
        <button type="button" class="stop" onClick=${end}>■ Stop</button>`}
      <span class="unseen" role="status">${!searching && `${count(records.length)} found`}</span>
    </div>
    ${failed > 0 && html`<p class=${failed === scanned ? 'notice warn' : 'muted small'} data-unjudged=${failed}>
      ${failed === scanned ? 'The expression could not be evaluated for any record. Check the field names.'
        : `Skipped ${count(failed)} ${failed === 1 ? 'record' : 'records'} that could not be evaluated.`
      } First error: ${failure}.</p>`}`;
}
