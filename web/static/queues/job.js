// The screen for one job, and the dialog that looks one up.
import {useState} from 'preact/hooks';
import {get, post} from '../api/client.js';
import {getDecoded, parseJobs} from '../api/decoded.js';
import {HighlightedJSON} from '../records/content.js';
import {RecordDetails} from '../records/details.js';
import {Facts, Loaded, NameHeading} from '../ui/components.js';
import {curl, CurlButton} from '../ui/curl.js';
import {count, escapeBidi, prettyJSON} from '../ui/format.js';
import {FormDialog} from '../ui/forms.js';
import {html} from '../ui/html.js';
import {useInputs} from '../ui/inputs.js';
import {useLoad} from '../ui/load.js';
import {GuardedButton} from '../ui/permissions.js';
import {href, navigate} from '../ui/route.js';
import {requireRead, toOperate} from './access.js';
import {Attempts, useHasAttempts} from './attempts.js';
import {jobHref, jobName, timeOf} from './links.js';

const path = '/v1/queues/{queue}/jobs/{topic}/{partition}/{offset}';

/** @type {Record<string, [severity: string, meaning: string]>} */
const states = {
  waiting: ['', 'The job is due, and waits for its delivery.'],
  delayed: ['warn', 'The job waits for its time of delivery or for a retry.'],
  locked: ['', 'A worker or a webhook request holds the job.'],
  accepted: ['good', 'A worker or the endpoint has accepted the job.'],
  dead: ['bad', 'The job has failed, and is not delivered again unless you resend it.'],
  canceled: ['', 'The job was canceled, by itself or by a purge.'],
  skipped: ['', 'The queue does not deliver this record.'],
  done: ['', 'The job has ended, and the queue no longer knows how.'],
};

/** @typedef {{name: string, button: string, path: string, states: string[], effect: string, done: string}} Action */

/** @type {Action[]} */
const actions = [{
  name: 'Cancel job', button: 'Cancel the job', states: ['waiting', 'delayed', 'locked', 'dead'],
  path: '/v1/queues/{queue}/jobs/{topic}/{partition}/{offset}/cancel', done: 'The job was canceled.',
  effect: 'The job is not delivered again, and its record stays in the topic. Work in flight is not undone.',
}, {
  name: 'Deliver now', button: 'Deliver', states: ['delayed'],
  path: '/v1/queues/{queue}/jobs/{topic}/{partition}/{offset}/deliver-now', done: 'The delay was ended.',
  effect: 'This ends the delay or the backoff of the job. It keeps its count of deliveries.',
}, {
  name: 'Resend', button: 'Deliver again', states: ['accepted', 'dead', 'canceled', 'done'],
  path: '/v1/queues/{queue}/jobs/{topic}/{partition}/{offset}/resend', done: 'The job was queued again.',
  effect: 'This delivers the job again, to this queue only. It gets a new count of deliveries and a new ' +
    'webhook-id, so an endpoint does not recognize it as a duplicate.',
}];

// Job shows "#/queues/NAME/jobs/TOPIC/PARTITION/OFFSET". The API validates these parts, so they stay text.
export function Job(/** @type {{name: string, parts: string[], query: UI.Query}} */ {name, parts, query}) {
  const [topic = '-', partition = '-', offset = '-'] = parts, id = {topic, partition, offset};
  const vars = {queue: name, ...id};
  const load = useLoad(async (signal) => {
    const queue = await get('/v1/queues/{queue}', {vars, signal});
    await requireRead(queue);
    return {queue, job: await get(path, {vars, signal, parse: parseJobs})};
  }, [], (data) => (data?.job.result ? 30_000 : 2000)); // a result can be large, and counts toward the user's quota
  const [open, setOpen] = /** @type {UI.State<Action | undefined>} */ (useState());
  const [result, setResult] = useState('');
  const hasAttempts = useHasAttempts(load.data?.queue, id);
  const submit = async (/** @type {Action} */ action) => {
    await post(action.path, {vars});
    setResult(action.done);
    setOpen(undefined);
    load.reload();
  };
  return html`
    <p class="crumbs name"><a href=${href(['queues'])}>Queues</a> / <a href=${href(['queues', name])}>${name}</a> /</p>
    <div class="title">
      <${NameHeading} name=${jobName(id)} />
      <${CurlButton} commands=${[['Look up the job', curl('GET', path, {vars})]]} />
      ${actions.map((action) => html`
        <${GuardedButton} needs=${toOperate(name)} disabled=${!action.states.includes(load.data?.job.state)}
          title=${`For ${action.states.join(', ')} jobs`} onClick=${() => setOpen(action)}>${action.name}<//>`)}
    </div>
    ${result && html`<p role="status" class="notice good">${result}</p>`}
    <${Loaded} load=${load}>${(/** @type {{queue: API.Queue, job: API.Job}} */ {queue, job}) => html`
      <${State} queue=${queue} job=${job} />
      ${hasAttempts && html`<h2>Webhook attempts</h2><${Attempts} queue=${queue} job=${id} query=${query} />`}
      <h2>Record</h2>
      <${JobRecord} queue=${name} job=${job} />`}
    <//>
    ${open && html`
      <${FormDialog} title=${open.name} button=${open.button} submit=${() => submit(open)} dismiss="Close"
        close=${() => setOpen(undefined)} commands=${[[open.name, curl('POST', open.path, {vars})]]}>
        <p>${open.effect}</p>
      <//>`}`;
}

function State(/** @type {{queue: API.Queue, job: API.Job}} */ {queue, job}) {
  const [severity, meaning] = states[job.state] ?? ['', ''];
  const facts = [
    ['State', html`<span class=${'badge ' + severity} data-state>${job.state}</span>`],
    ['Deliveries', count(job.deliveries)],
    ['Redrives and resends', count(job.redrives ?? 0)],
    ['Due', timeOf(job.due_at)],
    ['Worker', escapeBidi(job.worker)],
    ['Started', timeOf(job.started_at)],
    ['Locked until', timeOf(job.locked_until)],
    ['Last error', job.last_error &&
      html`${timeOf(job.last_error_at)} <span class="bad">${escapeBidi(job.last_error)}</span>`],
    ['Details', escapeBidi(job.detail)],
  ];
  const held = queue.paused && ['waiting', 'delayed'].includes(job.state);
  return html`
    <${Facts} title="Delivery" facts=${facts.filter(([, value]) => value)} />
    <p class="muted">${meaning}${held && ' The queue is paused.'}</p>
    <${Document} title="Progress" json=${job.progress} />
    <${Document} title="Result" json=${job.result} />
    ${job.result_error && html`<h2>Result</h2>
      <p class="notice warn" data-result-error>No result is available: ${escapeBidi(job.result_error)}</p>`}
    ${job.last_traceback && html`<h2>Traceback</h2>
      <div class="details panel"><pre tabindex="0" data-traceback>${escapeBidi(job.last_traceback)}</pre></div>`}
    ${queue.push && job.last_error && html`<p class="muted small">Deliveries omits the failed attempts that do not count
      ${' '}toward the limit, such as those while the endpoint is down.</p>`}`;
}

// Document shows JSON text from a worker or an endpoint.
function Document(/** @type {{title: string, json?: string}} */ {title, json}) {
  return json !== undefined && html`
    <h2>${title}</h2>
    <div class="details panel"><pre tabindex="0" data-document=${title}><${HighlightedJSON}
      json=${escapeBidi(prettyJSON(json) ?? json)} /></pre></div>`;
}

function JobRecord(/** @type {{queue: string, job: API.Job}} */ {queue, job: {topic, partition, offset, state}}) {
  const load = useLoad(async (signal) => {
    const {records: [record]} = await getDecoded('/v1/topics/{topic}/partitions/{partition}/records',
      {vars: {topic, partition}, query: {offset, limit: 1, clamp: true}, signal});
    return record?.offset === offset ? record : null;
  }, []);
  const where = `topic == ${JSON.stringify(topic)} && partition == ${partition} && offset == ${offset}`;
  return html`<${Loaded} load=${load}>${(/** @type {API.Record | null} */ record) => (record
    ? html`<div class="details panel"><${RecordDetails} topic=${topic} record=${record} expected=${{}}
        noReplay /></div>`
    : html`<p class="empty">The topic no longer has this record. ${
      state === 'dead' && html`<a href=${href(['queues', queue], {where})}>Find its dead letter</a>`}</p>`)}<//>`;
}

// FindJob opens the screen of a job.
export function FindJob(/** @type {UI.Dialog & {queue: API.Queue}} */ {queue: {name, topics}, close}) {
  const {form, text, select} = useInputs({topic: topics[0], partition: '0', offset: ''});
  const submit = async () => navigate(jobHref(name,
    {topic: form.topic, partition: form.partition, offset: form.offset.replace(/[\s,]/g, '')}));
  return html`
    <${FormDialog} title="Look up a job" button="Look up" submit=${submit} close=${close}>
      ${select('topic', 'Topic', Object.fromEntries(topics.map((topic) => [topic, topic])))}
      <div class="fields">
        ${text('partition', 'Partition', {type: 'number', min: 0, required: true})}
        ${text('offset', 'Offset', {required: true, autofocus: true, inputmode: 'numeric', pattern: '\\s*\\d[\\d,\\s]*',
          hint: 'As the write returned it'})}
      </div>
    <//>`;
}
