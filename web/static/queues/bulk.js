// The dialog that redrives, cancels or delivers several jobs.
import {useEffect, useRef} from 'preact/hooks';
import {post} from '../api/client.js';
import {curl} from '../ui/curl.js';
import {count, escapeBidi} from '../ui/format.js';
import {FormDialog, TypedConfirm} from '../ui/forms.js';
import {html} from '../ui/html.js';

/**
 * @typedef {object} Change
 * @property {string} path
 * @property {(which: string) => string} label The button that opens the dialog.
 * @property {string} title
 * @property {string} button The button that submits it.
 * @property {string} noun
 * @property {(jobs: UI.Children) => UI.Children} effect
 * @property {string} done Precedes the number of changed jobs.
 * @property {string} searchNeeds The operation on the group that a request needs unless it names the jobs.
 */

/** @type {Change} */
export const redrive = {
  path: '/v1/queues/{queue}/redrive', label: (which) => `Redrive ${which}`, title: 'Redrive dead records',
  button: 'Deliver again', noun: 'record', done: 'Redriven records', searchNeeds: 'Read',
  effect: (jobs) => html`
    <p>This delivers ${jobs} again, with a new delivery count. Fix the cause of the failures first.</p>
    <p>Other readers of the queue's topics see no duplicates, and the dead-letter topic keeps its copies.</p>`,
};

/** @type {Change} */
export const deliverNow = {
  path: '/v1/queues/{queue}/deliver-now', label: (which) => `Deliver ${which} now`, title: 'Deliver jobs now',
  button: 'Deliver', noun: 'job', done: 'Jobs that were made due', searchNeeds: 'Read',
  effect: (jobs) => html`<p>This ends the delay or the backoff of ${jobs}. Each job keeps its count of deliveries.</p>`,
};

/** @type {Change} */
export const cancel = {
  path: '/v1/queues/{queue}/cancel', label: (which) => `Cancel ${which}`, title: 'Cancel jobs',
  button: 'Cancel the jobs', noun: 'job', done: 'Canceled jobs', searchNeeds: 'Delete',
  effect: (jobs) => html`
    <p>This cancels ${jobs}.</p>
    <p>A canceled job is not delivered again, and its record stays in the topic. Work in flight is not undone.</p>`,
};

// failureText describes the jobs that a search or a change has left out because its expression failed.
export const failureText = (/** @type {{failed?: number, first_failure?: string}} */ {failed, first_failure: first}) =>
  `Records for which the expression could not be evaluated: ${count(failed)}. The first: ${escapeBidi(first)}`;

/**
 * @typedef {{change: Change, state: string, jobs?: API.JobID[], where?: string}} Selection
 * @typedef {{queue: API.Queue, report: (result: string) => void, changed?: () => void}} Props
 * @typedef {{changed: number, failed: number, first_failure?: string, token?: string, closed: boolean}} Progress
 */

// ChangeJobs changes the given jobs, or those of a state that match where, or else all of that state. A search takes
// several requests: closing the dialog stops it, and after an error it continues where it was. changed is called when
// the requests have ended, even with an error, because a failed request may have changed some jobs.
export function ChangeJobs(/** @type {UI.Dialog & Props & Selection} */
  {queue, change, state, jobs, where, report, changed, close}) {
  const vars = {queue: queue.name};
  const body = jobs ? {jobs} : change !== redrive ? {state, where} : where ? {where} : undefined;
  const progress = useRef(/** @type {Progress} */ ({changed: 0, failed: 0, closed: false})).current;
  useEffect(() => () => { progress.closed = true; }, []);
  const send = async () => {
    do {
      const page = await post(change.path, {vars, body: body && {...body, page_token: progress.token}});
      progress.changed += page.changed ?? page.redriven;
      progress.failed += page.failed ?? 0;
      progress.first_failure ??= page.first_failure;
      progress.token = page.next_page_token;
      report([`${change.done}: ${count(progress.changed)}`, progress.token && 'The search is not finished',
        jobs && progress.changed < jobs.length && 'The change did not apply to the other selected jobs',
        progress.failed && failureText(progress)].filter(Boolean).join('. '));
    } while (progress.token && !progress.closed);
    if (!progress.closed) close();
  };
  const known = jobs?.length ?? (state === 'dead' && !where ? queue.dead : undefined), noun = `${state} ${change.noun}`;
  const subject = known === undefined ? html`every ${noun}${where && html` that matches <code>${where}</code>`}`
    : `${count(known)} ${noun}${known === 1 ? '' : 's'}`;
  const destroys = change === cancel;
  return html`
    <${destroys && !jobs ? TypedConfirm : FormDialog} title=${change.title} button=${change.button} name=${queue.name}
      danger=${destroys} dismiss=${destroys ? 'Close' : undefined} submit=${() => send().finally(changed)}
      close=${close} commands=${[[change.title, curl('POST', change.path, {vars, body})]]}>
      ${change.effect(subject)}
    <//>`;
}

// Redrive delivers all dead jobs again.
export function Redrive(/** @type {UI.Dialog & Props} */ props) {
  return html`<${ChangeJobs} ...${props} change=${redrive} state="dead" />`;
}
