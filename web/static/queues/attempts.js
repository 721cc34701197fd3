// The webhook attempts of a queue or of one job, and the test request. Responses are untrusted, and shown as text.
import {useState} from 'preact/hooks';
import {get, post} from '../api/client.js';
import {Loaded, Table} from '../ui/components.js';
import {curl, CurlButton} from '../ui/curl.js';
import {clock, count, escapeBidi} from '../ui/format.js';
import {FormDialog} from '../ui/forms.js';
import {useFrozen} from '../ui/freeze.js';
import {html} from '../ui/html.js';
import {useLoad} from '../ui/load.js';
import {href, navigate} from '../ui/route.js';
import {requireRead} from './access.js';
import {jobHref, jobName, TokenPages} from './links.js';

const queuePath = '/v1/queues/{queue}/attempts';
const jobPath = '/v1/queues/{queue}/jobs/{topic}/{partition}/{offset}/attempts';

// testTimeoutMarginMs is how much longer than the endpoint's timeout the console waits for a test's result.
const testTimeoutMarginMs = 30_000;

// useHasAttempts reports whether the queue, or its job, has attempts to show. They outlast the queue's webhook.
export function useHasAttempts(/** @type {API.Queue | undefined} */ queue,
  /** @type {API.JobID | undefined} */ job = undefined) {
  const {data} = useLoad(async (signal) => {
    if (!queue || queue.push) return Boolean(queue);
    await requireRead(queue);
    const page = await get(job ? jobPath : queuePath, {vars: {queue: queue.name, ...job}, query: {limit: 1}, signal});
    return page.attempts.length > 0;
  }, [Boolean(queue), Boolean(queue?.push)]);
  return Boolean(queue?.push || data);
}

// Attempts lists those of the queue, or of job. URL parameters: result, page_token.
export function Attempts(/** @type {{queue: API.Queue, job?: API.JobID, query: UI.Query}} */ {queue, job, query}) {
  const {result, page_token: token} = query;
  /** @type {UI.Link} */
  const to = (change) => (job ? jobHref(queue.name, job, {result, ...change})
    : href(['queues', queue.name, 'attempts'], {result, ...change}));
  const path = job ? jobPath : queuePath;
  const target = {vars: {queue: queue.name, ...job}, query: {result, page_token: token}};
  const load = useLoad(async (signal) => {
    await requireRead(queue);
    return {...await get(path, {...target, signal}), view: to({page_token: token})};
  }, [result, token], 2000);
  return html`
    <div class="bar">
      <label class="grow">Show${' '}
        <select name="result" value=${result ?? ''}
          onChange=${(/** @type {UI.InputEvent} */ event) => navigate(to({result: event.target.value}))}>
          <option value="">all attempts</option>
          <option value="failed">failed attempts</option>
          <option value="succeeded">successful attempts</option>
        </select></label>
      <${CurlButton} commands=${[['List the attempts', curl('GET', path, target)]]} />
    </div>
    <${Loaded} load=${load}>${(/** @type {API.Attempts & {view: string}} */ page) => html`
      ${page.attempts.length === 0 ? html`<p class="empty">No such attempts in the recent history.</p>`
        : html`<${List} key=${page.view} queue=${queue} attempts=${page.attempts} linked=${!job} />`}
      <${TokenPages} query=${query} next=${page.next_page_token} to=${to} />`}
    <//>`;
}

// A busy queue replaces all rows at each refresh, so its list is frozen under the pointer.
function List(/** @type {{queue: API.Queue, attempts: API.Attempt[], linked: boolean}} */ {queue, attempts, linked}) {
  const {shown, hoverHandlers} = useFrozen(attempts);
  const head = [...(linked ? ['Job'] : []), 'Time', 'Status', '#Duration', '#Delivery', 'Details'];
  return html`
    <div ...${linked && hoverHandlers}><${Table} label="Webhook attempts" lines head=${head}>
      ${shown.map((/** @type {API.Attempt} */ attempt) => html`
        <tr key=${attempt.time + attempt.webhook_id} data-attempt=${attempt.result}>
          ${linked && html`<th scope="row" class="job"><${JobLink} queue=${queue.name} attempt=${attempt} /></th>`}
          <td><time title=${attempt.time}>${clock(Date.parse(attempt.time))}</time></td>
          <td><${Result} of=${attempt} /></td>
          <td class="number" data-of="Duration">${count(attempt.duration_ms)} ms</td>
          <td class="number" data-of="Delivery">${count(attempt.delivery)}</td>
          <td class="outcome"><${Outcome} of=${attempt} url=${queue.push?.url} /></td>
        </tr>`)}
    <//></div>`;
}

function JobLink(/** @type {{queue: string, attempt: API.Attempt}} */ {queue, attempt}) {
  const {topic, partition = 0, offset = 0} = attempt;
  if (topic === undefined) return 'Test request';
  const job = {topic, partition, offset};
  return html`<a data-row href=${jobHref(queue, job)}>${jobName(job)}</a>`;
}

function Result(/** @type {{of: API.Attempt}} */ {of: {result, status}}) {
  return html`<span class=${'badge ' + (result === 'succeeded' ? 'good' : 'bad')}>${status} ${result}</span>`;
}

// Outcome names the attempt's URL only if it is not the queue's current one.
function Outcome(/** @type {{of: API.Attempt, url?: string}} */ {of: attempt, url}) {
  return html`
    ${attempt.error && html`<div>${escapeBidi(attempt.error)}</div>`}
    ${attempt.response && html`<pre class="response" tabindex="0">${escapeBidi(attempt.response)}</pre>`}
    <div class="muted small">
      ${attempt.response_truncated && 'The response is truncated. '}
      ${attempt.url && attempt.url !== url && html`Sent to <code>${attempt.url}</code> · `}
      node ${attempt.node} · <code>${attempt.webhook_id}</code>
    </div>`;
}

// TestRequest stays open to show the result.
export function TestRequest(/** @type {UI.Dialog & {queue: API.Queue}} */ {queue: {name, push}, close}) {
  const [attempt, setAttempt] = /** @type {UI.State<API.Attempt | undefined>} */ (useState());
  const vars = {queue: name};
  const submit = async () => {
    setAttempt(undefined);
    setAttempt(await post('/v1/queues/{queue}/test', {vars, timeout: (push?.timeout_ms ?? 0) + testTimeoutMarginMs}));
  };
  return html`
    <${FormDialog} title="Send a test request" button="Send" submit=${submit} close=${close} dismiss="Close"
      commands=${[['Send a test request', curl('POST', '/v1/queues/{queue}/test', {vars})]]}>
      <p>This sends one signed request with the header <code>Log-Test: true</code> to <code>${push?.url}</code>. No
        ${' '}job is affected.</p>
      ${push && (push.content_type ?? 'record') === 'record' && push.value !== 'decoded' && html`
        <p>Unlike this test, JSON records without a content type are sent as <code>application/octet-stream</code>. To
          ${' '}change that, set the queue's content type to <code>auto</code>.</p>`}
      <div role="status" class="outcome">${attempt && html`
        <p><${Result} of=${attempt} /> after ${count(attempt.duration_ms)} ms</p>
        <${Outcome} of=${attempt} url=${push?.url} />`}</div>
    <//>`;
}
