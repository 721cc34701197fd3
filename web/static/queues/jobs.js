// The jobs of a queue in one state: pages, search, and changes of the selected or matching jobs.
import {useLayoutEffect, useState} from 'preact/hooks';
import {get} from '../api/client.js';
import {parseJobs} from '../api/decoded.js';
import {keyOf, Preview, tooltipOf, valueOf} from '../records/content.js';
import {SearchForm} from '../records/search/form.js';
import {filterParams, searchErrorOf, searchOf} from '../records/search/query.js';
import {Loaded, Table} from '../ui/components.js';
import {curl, CurlButton} from '../ui/curl.js';
import {clock, count, escapeBidi} from '../ui/format.js';
import {useFrozen} from '../ui/freeze.js';
import {html} from '../ui/html.js';
import {useLoad} from '../ui/load.js';
import {GuardedButton} from '../ui/permissions.js';
import {requireRead, toOperate} from './access.js';
import {cancel, ChangeJobs, deliverNow, failureText, redrive} from './bulk.js';
import {jobHref, jobName, jobsHref, timeOf, TokenPages} from './links.js';

/**
 * @typedef {import('./bulk.js').Change} Change
 * @typedef {[heading: string, cell: (job: API.Job) => UI.Children, className?: string]} Column
 * @typedef {{tab: string, noun: string, columns: Column[], changes: Change[]}} View
 * @typedef {API.JobList & {slow?: boolean}} Page slow is true if it has taken maxRequests.
 */

/** @type {Column} */
const due = ['Due', (job) => timeOf(job.due_at) ?? 'now'];
/** @type {Column} */
const reason = ['Reason', (job) => escapeBidi(job.last_error), 'name'];

// jobViews has the tab of each state.
/** @type {Record<string, View>} */
export const jobViews = {
  waiting: {tab: 'Waiting', noun: 'waiting job', changes: [cancel], columns: [
    ['Written', ({record}) => record && html`<time>${clock(record.timestamp)}</time>`],
    ['Details', (job) => escapeBidi(job.detail), 'name'],
  ]},
  delayed: {tab: 'Delayed', noun: 'delayed job', changes: [deliverNow, cancel], columns: [due]},
  locked: {tab: 'Locked', noun: 'locked job', changes: [cancel], columns: [
    ['Worker', (job) => escapeBidi(job.worker), 'name worker'],
    ['Started', (job) => timeOf(job.started_at)],
    ['Progress', (job) => html`<${Preview} text=${escapeBidi(job.progress)} none="–" />`, 'clip'],
  ]},
  retrying: {tab: 'Retrying', noun: 'retrying job', changes: [deliverNow, cancel], columns: [due, reason]},
  dead: {tab: 'Dead letters', noun: 'dead letter', changes: [redrive, cancel], columns: [
    ['Time', (job) => timeOf(job.last_error_at)], reason,
  ]},
};

const pageLength = 50;

// maxRequests limits the requests for one page.
const maxRequests = 20;

// listOf uses the older route for dead jobs, because that also works during a rolling upgrade.
const listOf = (/** @type {string} */ state) =>
  (state === 'dead' ? {path: '/v1/queues/{queue}/dead-letters'} : {path: '/v1/queues/{queue}/jobs', params: {state}});

// whereOf returns the expression for the search in a URL, if it has one.
function whereOf(/** @type {UI.Query} */ query) {
  const search = searchOf(query);
  return search?.kind === 'key' ? `key == ${JSON.stringify(search.text)}` : filterParams(search).where;
}

// readPage joins responses, because they can be short or empty.
/** @type {(queue: API.Queue, state: string, query: UI.Query, signal: AbortSignal) => Promise<Page>} */
async function readPage(queue, state, query, signal) {
  await requireRead(queue);
  const where = whereOf(query), {path, params} = listOf(state);
  /** @type {API.JobList} */
  let all = {jobs: [], next_page_token: query.page_token};
  for (let i = 0; i < maxRequests; i++) {
    /** @type {API.JobList} */
    const page = await get(path, {vars: {queue: queue.name}, signal, parse: parseJobs, query:
      {...params, where, value: 'decoded', limit: pageLength - all.jobs.length, page_token: all.next_page_token}});
    all = {jobs: [...all.jobs, ...page.jobs], failed: (all.failed ?? 0) + (page.failed ?? 0),
      first_failure: all.first_failure ?? page.first_failure, next_page_token: page.next_page_token};
    if (all.jobs.length >= pageLength || !all.next_page_token) return all;
  }
  return {...all, slow: true};
}

// sampledTopic returns the topic from which the search learns field names. It must not be an empty topic.
function sampledTopic(/** @type {API.Queue} */ queue, /** @type {string} */ state) {
  if (state === 'dead' && queue.dead_letter_topic) return queue.dead_letter_topic;
  const size = (/** @type {API.QueuePartition} */ {waiting = 0, delayed = 0, locked = 0, dead = 0}) =>
    ({waiting, delayed, locked, dead}[state] ?? waiting + delayed);
  return queue.partitions?.toSorted((a, b) => size(b) - size(a))[0]?.topic ?? queue.topics[0];
}

/** @typedef {{queue: API.Queue, state: string, query: UI.Query, version: number, reload: () => void}} Props */

// Jobs reloads when version changes. URL parameters: those of a search of records, and page_token.
export function Jobs(/** @type {Props} */ {queue, state, query, version, reload}) {
  const {tab, columns, changes} = jobViews[state];
  const where = whereOf(query), view = JSON.stringify([where, query.page_token]);
  /** @type {UI.Link} */
  const to = (change) => jobsHref(queue.name, state, {...query, page_token: '', ...change});
  const [selected, setSelected] = useState(/** @type {string[]} */ ([]));
  const [result, setResult] = useState('');
  useLayoutEffect(() => setSelected([]), [view, version]);
  useLayoutEffect(() => setResult(''), [view]);
  const loaded = useLoad(async (signal) => ({view, page: await readPage(queue, state, query, signal)}),
    [view, version], (data) => (where || data?.page.slow ? 0 : 5000));
  // A refresh would take selected jobs off the page.
  const {shown} = useFrozen(loaded.data ?? {}, selected.length > 0);
  // The rows of an earlier search must not appear as the matches of this search.
  const load = {...loaded, data: shown.view === view ? shown.page : undefined};
  const [open, setOpen] = /** @type {UI.State<{change: Change, jobs?: API.JobID[], where?: string} | undefined>} */ (
    useState());
  /** @type {API.Job[]} */
  const jobs = load.data?.jobs ?? [];
  const chosen = jobs.filter((job) => selected.includes(jobName(job)))
    .map(({topic, partition, offset}) => ({topic, partition, offset}));
  const fault = searchErrorOf(load.error), sampled = sampledTopic(queue, state);
  const all = jobs.length > 0 && chosen.length === jobs.length, {path, params} = listOf(state);
  const mayMatch = jobs.length > 0 || load.data?.next_page_token || load.data && query.page_token;
  const command = curl('GET', path,
    {vars: {queue: queue.name}, query: {...params, where, page_token: query.page_token}});
  const head = ['Job', ...columns.map(([heading]) => heading), '#Deliveries', 'Key', 'Value'];
  return html`
    <div class="bar tools">
      ${sampled && html`<${SearchForm} topic=${{name: sampled}} ...${{query, to, fault}} retry=${load.reload} />`}
      <${CurlButton} commands=${[[`List the ${state} jobs`, command]]} />
    </div>
    <div class="bar">
      <label class="grow line"><input type="checkbox" name="all" checked=${all} disabled=${jobs.length === 0}
        onChange=${() => setSelected(all ? [] : jobs.map(jobName))} /> Select all on this page</label>
      ${changes.map((change) => html`
        <${GuardedButton} needs=${toOperate(queue.name)} disabled=${chosen.length === 0}
          onClick=${() => setOpen({change, jobs: chosen})}>${change.label('selected')}<//>
        <${GuardedButton} needs=${[change.searchNeeds, 'Group', queue.name]} disabled=${!mayMatch}
          onClick=${() => setOpen({change, where})}>${change.label(where ? 'all matches' : 'all')}<//>`)}
    </div>
    ${result && html`<p role="status" class="notice good name">${result}</p>`}
    ${!fault && html`<${Loaded} load=${load}>${(/** @type {Page} */ page) => html`
      ${jobs.length === 0 ? html`<p class="empty">${emptyText(state, query, page)}</p>` : html`
        <${Table} label=${tab} lines head=${head}>
          ${jobs.map((job) => html`
            <${Row} key=${jobName(job)} queue=${queue.name} ...${{job, columns, selected, setSelected}} />`)}
        <//>`}
      ${Boolean(page.failed) && html`<p class="muted small name">${failureText(page)}</p>`}
      <${TokenPages} query=${query} next=${page.next_page_token} to=${to} names=${pageNames(state)} />`}
    <//>`}
    ${state === 'dead' && queue.dead_letter_topic === null && html`<p class="muted small">This queue has no
      ${' '}dead-letter topic, so a dead job is kept only as long as its record.</p>`}
    ${open && html`<${ChangeJobs} ...${{queue, state, ...open}} close=${() => setOpen(undefined)}
      report=${setResult} changed=${reload} />`}`;
}

// Only dead jobs are listed by time.
const pageNames = (/** @type {string} */ state) => (state === 'dead' ? ['Newest', 'Older'] : ['First', 'Next']);

function emptyText(/** @type {string} */ state, /** @type {UI.Query} */ query, /** @type {Page} */ page) {
  if (page.next_page_token) return `No matches so far. Select ${pageNames(state)[1]} to continue the search.`;
  const subject = `No ${query.page_token ? 'further ' : ''}${jobViews[state].noun}`;
  return searchOf(query) ? `${subject} matches.` : `${subject}s.`;
}

/** @typedef {{selected: string[], setSelected: (names: string[]) => void}} Selection */

function Row(/** @type {Selection & {queue: string, job: API.Job, columns: Column[]}} */
  {queue, job, columns, selected, setSelected}) {
  const name = jobName(job), checked = selected.includes(name), {record} = job;
  const toggle = () => setSelected(checked ? selected.filter((other) => other !== name) : [...selected, name]);
  return html`
    <tr data-job=${job.state}>
      <th scope="row" class="job"><input type="checkbox" aria-label=${'Select ' + name} checked=${checked}
        onChange=${toggle} /> <a data-row href=${jobHref(queue, job)}>${name}</a></th>
      ${columns.map(([heading, cell, className]) =>
        html`<td class=${className} data-of=${heading}>${cell(job) || '–'}</td>`)}
      <td class="number" data-of="Deliveries">${count(job.deliveries)}</td>
      <td class="clip" data-of="Key" title=${record && tooltipOf(keyOf(record))}><${Preview}
        ...${record && keyOf(record)} none="–" /></td>
      <td class="clip" data-of="Value"><${Preview} ...${record && valueOf(record)}
        none=${record ? 'null' : 'no longer available'} /></td>
    </tr>`;
}
