// The screen for one queue: its counts, failures, settings and partitions, with pause and redrive.
import {useState} from 'preact/hooks';
import {get, patch, post} from '../api/client.js';
import {Facts, Field, Loaded, NameHeading, Notice, Table} from '../ui/components.js';
import {curl, CurlButton} from '../ui/curl.js';
import {clock, count} from '../ui/format.js';
import {FormDialog, useForm} from '../ui/forms.js';
import {html} from '../ui/html.js';
import {useAction, useLoad} from '../ui/load.js';
import {GuardedButton} from '../ui/permissions.js';
import {href} from '../ui/route.js';
import {valueText} from '../ui/units.js';
import {CountCells, countColumns, CountTiles} from './counts.js';
import {DeadLetters} from './deadletters.js';
import {describeBlocked, Status} from './status.js';

// Queue refreshes every two seconds.
export function Queue(/** @type {{name: string}} */ {name}) {
  const vars = {queue: name};
  const load = useLoad((signal) => get('/v1/queues/{queue}', {vars, signal}), [], 2000);
  const [redriving, setRedriving] = useState(false);
  const [redriven, setRedriven] = /** @type {UI.State<number | undefined>} */ (useState());
  const {act, error} = useAction();
  /** @type {API.Queue | undefined} */
  const current = load.data;
  const change = {vars, body: {paused: !current?.paused}};
  const togglePause = () => act(() => patch('/v1/queues/{queue}', change).then(load.reload));
  const close = () => { setRedriving(false); load.reload(); };
  const toggleName = current?.paused ? 'Resume' : 'Pause';
  const canRedrive = current && (current.dead > 0 || current.incomplete);
  const commands = [
    ['Describe the queue', curl('GET', '/v1/queues/{queue}', {vars})],
    [`${toggleName} it`, curl('PATCH', '/v1/queues/{queue}', change)],
  ];
  return html`
    <p class="crumbs"><a href=${href(['queues'])}>Queues</a> /</p>
    <div class="title">
      <${NameHeading} name=${name} />
      <${CurlButton} commands=${commands} />
      <${GuardedButton} needs=${['Read', 'Group', name]} disabled=${!current} onClick=${togglePause}>${toggleName}<//>
      <${GuardedButton} needs=${['Read', 'Group', name]} disabled=${!canRedrive}
        title=${current && !canRedrive ? 'No dead records' : ''} onClick=${() => setRedriving(true)}>Redrive<//>
    </div>
    <${Notice} problem=${error} />
    ${redriven !== undefined && html`<p role="status" class="notice good">Redriven records: ${count(redriven)}</p>`}
    <${Loaded} load=${load}>${(/** @type {API.Queue} */ queue) => html`
      <${Warnings} queue=${queue} />
      <${CountTiles} of=${queue} />
      <${Settings} queue=${queue} />
      ${queue.push && html`<${PushSettings} queue=${name} push=${queue.push} changed=${load.reload} />`}
      <${Partitions} partitions=${queue.partitions ?? []} />
      <${DeadLetters} key=${queue.dead_letter_topic} queue=${queue} />`}
    <//>
    ${redriving && html`<${Redrive} queue=${current} done=${setRedriven} close=${close} />`}`;
}

function Warning(/** @type {{title: string, cause: string, action: string}} */ {title, cause, action}) {
  return html`
    <section class="notice warn" aria-label=${title}>
      <strong>${title}</strong>
      <dl class="means"><div><dt>Cause</dt><dd>${cause}</dd></div><div><dt>Action</dt><dd>${action}</dd></div></dl>
    </section>`;
}

function Warnings(/** @type {{queue: API.Queue}} */ {queue: {push, blocked, incomplete}}) {
  const since = push?.error_since ? ` since ${clock(Date.parse(push.error_since))}` : '';
  return html`
    ${push?.error && html`<${Warning} title=${'Push delivery is failing' + since} cause=${push.error}
      action=${push.probing ? 'Fix the cause. Delivery resumes when a probe succeeds.' : 'Fix the cause.'} />`}
    ${blocked && html`<${Warning} title="New records are not delivered" ...${describeBlocked(blocked)} />`}
    ${incomplete && html`<${Warning} title="The counts are incomplete"
      cause="The leader of a partition did not respond." action="Check that all nodes are running." />`}`;
}

const span = (/** @type {number} */ ms) => valueText('.ms', String(ms));

const topicLink = (/** @type {string} */ topic) => html`<a href=${href(['topics', topic])}>${topic}</a>`;

function Settings(/** @type {{queue: API.Queue}} */ {queue}) {
  const deadLetters = queue.dead_letter_topic;
  return html`<${Facts} title="Settings" facts=${[
    ['Status', html`<${Status} of=${queue} />`],
    ['Topics', queue.topics.map((topic, i) => html`${i > 0 && ', '}${topicLink(topic)}`)],
    ['From', queue.from],
    ['Lock', span(queue.lock_ms)],
    ['Max deliveries', count(queue.max_deliveries)],
    ['Max locked', count(queue.max_locked)],
    ['Backoff', queue.backoff_ms.map(span).join(', ') || 'none'],
    ['Ordering', queue.ordering],
    ['Dead-letter topic', deadLetters ? topicLink(deadLetters) : deadLetters === null ? 'none' : '–'],
    ['Dead-letter owner', queue.dead_letter_owner ?? '–'],
  ]} />`;
}

function PushSettings(/** @type {{queue: string, push: API.QueuePush, changed: () => void}} */ {queue, push, changed}) {
  const [editing, setEditing] = useState(false);
  const value = push.value ?? 'raw', close = () => { setEditing(false); changed(); };
  return html`<${Facts} title="Push delivery" facts=${[
    ['URL', html`<code>${push.url}</code>`],
    ['Concurrency per node', count(push.concurrency)],
    ['Timeout', span(push.timeout_ms)],
    ['Authorization header', push.has_authorization ? 'set' : 'none'],
    ['Runs as', push.owner ?? '–'],
    ['Value', html`${value} <${GuardedButton} needs=${['Read', 'Group', queue]} class="link"
      onClick=${() => setEditing(true)}>Change<//>`],
  ]} />
  ${editing && html`<${PushValue} queue=${queue} value=${value} close=${close} />`}`;
}

function PushValue(/** @type {UI.Dialog & {queue: string, value: string}} */ {queue, value, close}) {
  const [push, set] = useForm({value});
  const change = {vars: {queue}, body: {push}};
  return html`
    <${FormDialog} title="Push delivery" button="Save" close=${close}
      submit=${() => patch('/v1/queues/{queue}', change).then(close)}
      commands=${[['Change the setting', curl('PATCH', '/v1/queues/{queue}', change)]]}>
      <${Field} label="Value" hint="What the endpoint receives for Avro, Protobuf and JSON Schema records">
        <select name="value" autofocus value=${push.value} onChange=${set('value')}>
          <option value="raw">raw: the stored bytes</option>
          <option value="decoded">decoded: JSON</option>
        </select>
      <//>
    <//>`;
}

function Partitions(/** @type {{partitions: API.QueuePartition[]}} */ {partitions}) {
  if (partitions.length === 0) return html`<h2>Partitions</h2><p class="empty">This queue reads no partitions.</p>`;
  return html`
    <h2>Partitions</h2>
    <${Table} label="Partitions" lines head=${['Topic', '#Partition', 'Status', ...countColumns, 'Last failure']}>
      ${partitions.map((p) => html`
        <tr key=${p.topic + '/' + p.partition}>
          <th scope="row"><a data-row href=${href(['topics', p.topic], {partition: p.partition})}>${p.topic}</a></th>
          <td class="number" data-of="Partition">${p.partition}</td>
          <td><${Status} of=${p} /></td>
          <${CountCells} of=${p} />
          <td class="name" data-of="Last failure">${p.last_failure_at && html`
            <time class="muted">${clock(Date.parse(p.last_failure_at))}</time>${' '}`}${p.last_failure ?? '–'}</td>
        </tr>`)}
    <//>`;
}

function Redrive(/** @type {UI.Dialog & {queue: API.Queue, done: (records: number) => void}} */ {queue, done, close}) {
  const vars = {queue: queue.name};
  const submit = async () => {
    done((await post('/v1/queues/{queue}/redrive', {vars})).redriven);
    close();
  };
  return html`
    <${FormDialog} title="Redrive dead records" button="Deliver again" submit=${submit} close=${close}
      commands=${[['Redrive the queue', curl('POST', '/v1/queues/{queue}/redrive', {vars})]]}>
      <p>This delivers ${count(queue.dead)} dead ${queue.dead === 1 ? 'record' : 'records'} again, with a new delivery
        count. Fix the cause of the failures first.</p>
      <p>Other readers of the queue's topics see no duplicates, and the dead-letter topic keeps its copies.</p>
    <//>`;
}
