// The screen for one queue: its counts, failures, settings and activity, the actions on it, and tabs for its jobs,
// webhook attempts and partitions.
import {useState} from 'preact/hooks';
import {get, patch} from '../api/client.js';
import {Facts, Loaded, NameHeading, Notice, Table, Tabs} from '../ui/components.js';
import {curl, CurlButton} from '../ui/curl.js';
import {clock, count, escapeBidi} from '../ui/format.js';
import {html} from '../ui/html.js';
import {useAction, useLoad} from '../ui/load.js';
import {PauseButton} from '../ui/pause.js';
import {GuardedButton} from '../ui/permissions.js';
import {href} from '../ui/route.js';
import {toOperate} from './access.js';
import {DeleteQueue, Purge, RotateSecret} from './actions.js';
import {Activity} from './activity.js';
import {Attempts, TestRequest, useHasAttempts} from './attempts.js';
import {Redrive} from './bulk.js';
import {CountCells, countColumns, CountTiles} from './counts.js';
import {QueueForm} from './form.js';
import {FindJob} from './job.js';
import {Jobs, jobViews} from './jobs.js';
import {jobsHref} from './links.js';
import {rateText, span} from './settings.js';
import {describeBlocked, Status} from './status.js';

// Queue refreshes every two seconds, and shows the tab named in the path: "#/queues/NAME/attempts".
export function Queue(/** @type {{name: string, part?: string, query: UI.Query}} */ {name, part = 'dead', query}) {
  const vars = {queue: name};
  const [version, setVersion] = useState(0);
  const load = useLoad((signal) => get('/v1/queues/{queue}', {vars, signal}), [version], 2000);
  const [open, setOpen] = /** @type {UI.State<{dialog: Function} | undefined>} */ (useState());
  const [result, setResult] = useState('');
  const {act, error} = useAction();
  /** @type {API.Queue | undefined} */
  const current = load.data;
  const reload = () => setVersion((n) => n + 1);
  const change = {vars, body: {paused: !current?.paused}};
  const togglePause = () => act(() => patch('/v1/queues/{queue}', change).then(reload));
  const opens = (/** @type {Function} */ dialog) => () => { setOpen({dialog}); setResult(''); };
  const close = () => { setOpen(undefined); reload(); };
  const report = (/** @type {string} */ text) => { setResult(text); reload(); };
  const toggleName = current?.paused ? 'Resume' : 'Pause';
  const canRedrive = current && (current.dead > 0 || current.incomplete);
  const operates = {needs: toOperate(name), disabled: !current};
  const deletes = {needs: ['Delete', 'Group', name], disabled: !current};
  const commands = [
    ['Describe the queue', curl('GET', '/v1/queues/{queue}', {vars})],
    [`${toggleName} it`, curl('PATCH', '/v1/queues/{queue}', change)],
    ['Get its workers and recent throughput', curl('GET', '/v1/queues/{queue}/activity', {vars})],
  ];
  const hasAttempts = useHasAttempts(current);
  const state = Object.hasOwn(jobViews, part) ? part : 'dead';
  const search = {q: query.q, key: query.key, where: query.where, input: query.input}; // to find a job in any state
  const tabs = [
    ...Object.entries(jobViews).map(([id, {tab}]) => [id, tab, jobsHref(name, id, search)]),
    ...(hasAttempts || part === 'attempts' ? [['attempts', 'Attempts', href(['queues', name, 'attempts'])]] : []),
    ['partitions', 'Partitions', href(['queues', name, 'partitions'])],
  ];
  return html`
    <p class="crumbs"><a href=${href(['queues'])}>Queues</a> /</p>
    <div class="title">
      <${NameHeading} name=${name} />
      <${CurlButton} commands=${commands} />
      <${GuardedButton} ...${deletes} class="danger" onClick=${opens(DeleteQueue)}>Delete<//>
      <${GuardedButton} ...${deletes} onClick=${opens(Purge)}>Purge<//>
      <${PauseButton} ...${operates} paused=${current?.paused} onClick=${togglePause} />
      <${GuardedButton} ...${operates} disabled=${!canRedrive}
        title=${current && !canRedrive ? 'No dead records' : ''} onClick=${opens(Redrive)}>Redrive<//>
      <${GuardedButton} ...${operates} disabled=${!current?.topics.length} onClick=${opens(FindJob)}>Look up a job<//>
      <${GuardedButton} ...${operates} class="main" onClick=${opens(QueueForm)}>Edit<//>
    </div>
    <${Notice} problem=${error} />
    ${result && html`<p role="status" class="notice good name">${result}</p>`}
    <${Loaded} load=${load}>${(/** @type {API.Queue} */ queue) => html`
      <${Warnings} queue=${queue} />
      <${CountTiles} of=${queue} />
      <${Settings} queue=${queue} />
      ${queue.push && html`
        <${PushSettings} push=${queue.push} />
        <div class="bar">
          <${GuardedButton} ...${operates} onClick=${opens(TestRequest)}>Send a test request<//>
          <${GuardedButton} ...${operates} onClick=${opens(RotateSecret)}>Rotate secret<//>
        </div>`}
      <${Activity} queue=${queue} />
      <div class="spaced tabbed">
        <${Tabs} tabs=${tabs} at=${part} />
        ${part === 'partitions' ? html`<${Partitions} partitions=${queue.partitions ?? []} />`
          : part === 'attempts' ? html`<${Attempts} queue=${queue} query=${query} />`
            : html`<${Jobs} key=${state} ...${{queue, state, query, version, reload}} />`}
      </div>`}
    <//>
    ${open && html`<${open.dialog} queue=${current} report=${report} saved=${close} close=${close} />`}`;
}

function Warning(/** @type {{title: string, cause: string, action: string}} */ {title, cause, action}) {
  return html`
    <section class="notice warn" aria-label=${title}>
      <strong>${title}</strong>
      <dl class="means">
        <div><dt>Cause</dt><dd>${escapeBidi(cause)}</dd></div><div><dt>Action</dt><dd>${action}</dd></div>
      </dl>
    </section>`;
}

function Warnings(/** @type {{queue: API.Queue}} */ {queue: {push, blocked, incomplete, filter_error: filterError}}) {
  const since = push?.error_since ? ` since ${clock(Date.parse(push.error_since))}` : '';
  return html`
    ${push?.error && html`<${Warning} title=${'Push delivery is failing' + since} cause=${push.error}
      action=${push.probing ? 'Fix the cause. Delivery resumes when a probe succeeds.' : 'Fix the cause.'} />`}
    ${filterError && html`<${Warning} title="The filter is failing" cause=${filterError}
      action=${'Fix the cause, or correct the filter with Edit.' +
        (blocked === 'filter_waiting' ? '' : ' Records for which it fails are skipped.')} />`}
    ${blocked && html`<${Warning} title="New records are not delivered" ...${describeBlocked(blocked)} />`}
    ${incomplete && html`<${Warning} title="The counts are incomplete"
      cause="The leader of a partition did not respond." action="Check that all nodes are running." />`}`;
}

const topicLink = (/** @type {string} */ topic) => html`<a href=${href(['topics', topic])}>${topic}</a>`;

function Settings(/** @type {{queue: API.Queue}} */ {queue}) {
  const deadLetters = queue.dead_letter_topic, separator = queue.priority ? ', then ' : ', ';
  return html`<${Facts} title="Settings" facts=${[
    ['Status', html`<${Status} of=${queue} />`],
    ['Topics', queue.topics.map((topic, i) => html`${i > 0 && separator}${topicLink(topic)}`)],
    ['Priority', queue.priority ?? 'none'],
    ['Filter', queue.where ? html`<code>${queue.where}</code>` : 'none'],
    ['From', queue.from],
    ['Rate limit', queue.rate_limit ? rateText(queue.rate_limit) : 'none'],
    ['Lock', span(queue.lock_ms)],
    ['Time limit', span(queue.timeout_ms) || 'none'],
    ['Max age', span(queue.max_age_ms) || 'none'],
    ['Max deliveries', count(queue.max_deliveries)],
    ['Max locked', count(queue.max_locked)],
    ['Backoff', queue.backoff_ms.map(span).join(', ') || 'none'],
    ['Ordering', queue.ordering],
    ['Latest per key', queue.latest_per_key ? 'yes' : 'no'],
    ['Result TTL', span(queue.result_ttl_ms) || 'no results'],
    ['Dead-letter topic', deadLetters ? topicLink(deadLetters) : deadLetters === null ? 'none' : '–'],
    ['Dead-letter owner', queue.dead_letter_owner ?? '–'],
  ]} />`;
}

function PushSettings(/** @type {{push: API.QueuePush}} */ {push}) {
  return html`<${Facts} title="Push delivery" facts=${[
    ['URL', html`<code>${push.url}</code>`],
    ['Concurrency per node', count(push.concurrency)],
    ['Timeout', span(push.timeout_ms)],
    ['Authorization header', push.has_authorization ? 'set' : 'none'],
    ['Custom headers', push.header_names?.join(', ') || 'none'],
    ['Runs as', push.owner ?? '–'],
    ['Value', push.value ?? 'raw'],
    ['Content type', push.content_type ?? 'record'],
  ]} />`;
}

function Partitions(/** @type {{partitions: API.QueuePartition[]}} */ {partitions}) {
  if (partitions.length === 0) return html`<p class="empty">This queue reads no partitions.</p>`;
  return html`
    <${Table} label="Partitions" lines head=${['Topic', '#Partition', 'Status', ...countColumns, 'Last failure']}>
      ${partitions.map((p) => html`
        <tr key=${p.topic + '/' + p.partition}>
          <th scope="row"><a data-row href=${href(['topics', p.topic], {partition: p.partition})}>${p.topic}</a></th>
          <td class="number" data-of="Partition">${p.partition}</td>
          <td><${Status} of=${p} /></td>
          <${CountCells} of=${p} />
          <td class="name" data-of="Last failure">${p.last_failure_at && html`
            <time class="muted">${clock(Date.parse(p.last_failure_at))}</time>${' '}`}${
            escapeBidi(p.last_failure) ?? '–'}</td>
        </tr>`)}
    <//>`;
}
