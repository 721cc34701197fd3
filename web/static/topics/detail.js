// The screen for one topic: its tabs, and the actions that write to, empty or delete it.
import {useState} from 'preact/hooks';
import {mapConcurrently} from '../api/bulk.js';
import {del, get} from '../api/client.js';
import {Records} from '../records/page.js';
import {Erasure} from '../records/erase.js';
import {ImportCSV} from '../records/import.js';
import {Produce} from '../records/produce.js';
import {searchOf} from '../records/search/query.js';
import {isCompacted, Values} from '../records/values.js';
import {Loaded, NameHeading, Tabs} from '../ui/components.js';
import {curl, CurlButton} from '../ui/curl.js';
import {count} from '../ui/format.js';
import {TypedConfirm} from '../ui/forms.js';
import {html} from '../ui/html.js';
import {useLoad} from '../ui/load.js';
import {GuardedButton} from '../ui/permissions.js';
import {href, navigate} from '../ui/route.js';
import {Configs} from './configs.js';
import {Consumers} from './consumers.js';
import {TopicFigures} from './figures.js';
import {Partitions} from './partitions.js';

// Topic shows the tab named in the path: "#/topics/NAME/partitions".
export function Topic(/** @type {{name: string, part?: string, query: UI.Query}} */ {name, part = 'records', query}) {
  const vars = {topic: name};
  const load = useLoad((signal) => get('/v1/topics/{topic}', {vars, signal}), [part]);
  const [version, setVersion] = useState(0);
  const changed = () => setVersion(version + 1);
  const tabs = [
    ['records', 'Records', href(['topics', name])],
    ...(load.data && isCompacted(load.data) ? [['values', 'Values', href(['topics', name, 'values'])]] : []),
    ['partitions', 'Partitions', href(['topics', name, 'partitions'])],
    ['consumers', 'Consumers', href(['topics', name, 'consumers'])],
    ['configs', 'Configs', href(['topics', name, 'configs'])],
  ];
  const renderTab = (/** @type {API.Topic} */ topic) => {
    if (part === 'values') return html`<${Values} topic=${topic} query=${query} version=${version} />`;
    if (part === 'erasure') return html`<${Erasure} topic=${name} id=${query.id} />`;
    if (part === 'partitions') return html`<${Partitions} name=${name} />`;
    if (part === 'consumers') return html`<${Consumers} name=${name} />`;
    if (part === 'configs') return html`<${Configs} topic=${topic} changed=${() => { load.reload(); changed(); }} />`;
    return html`<${Records} topic=${topic} query=${query} version=${version} />`;
  };
  return html`
    <p class="crumbs"><a href=${href(['topics'])}>Topics</a> /</p>
    <div class="title">
      <${NameHeading} name=${name} />
      <${Actions} ...${{name, query}} topic=${load.data} changed=${changed} />
    </div>
    <${TopicFigures} name=${name} version=${version} />
    ${load.data && html`<${MirrorNote} topic=${load.data} />`}
    <${Tabs} tabs=${tabs} at=${part} />
    <${Loaded} load=${load}>${renderTab}<//>`;
}

function MirrorNote(/** @type {{topic: API.Topic}} */ {topic: {name, configs}}) {
  const mirror = configs['chronik.mirror'];
  return mirror && html`
    <p class="notice" data-mirrored>This topic is a read-only mirror. Mirror${' '}
      <a href=${href(['mirrors', mirror, name])}>${mirror}</a> copies its records and configs until promotion.</p>`;
}

// Actions are disabled until the topic is loaded, so that the layout does not shift, and for internal topics.
// changed is called when the records may have changed.
function Actions(/** @type {{name: string, query: UI.Query, topic?: API.Topic, changed: () => void}} */
  {name, query, topic, changed}) {
  const [open, setOpen] = useState('');
  const close = () => { setOpen(''); if (open !== 'delete') changed(); };
  const disabled = !topic || topic.internal;
  const mirrored = Boolean(topic?.configs['chronik.mirror']);
  const busy = query.tail || searchOf(query); // then Stop is the main button
  const tooltip = topic?.internal ? 'Chronik manages this internal topic' : '';
  const writeTooltip = mirrored ? 'The topic is a read-only mirror' : tooltip;
  return html`
    <${GuardedButton} needs=${['Delete', 'Topic', name]} class="danger" disabled=${disabled} title=${tooltip}
      onClick=${() => setOpen('delete')}>Delete<//>
    <${GuardedButton} needs=${['Delete', 'Topic', name]} disabled=${disabled} title=${tooltip}
      onClick=${() => setOpen('empty')}>Empty<//>
    <${GuardedButton} needs=${['Write', 'Topic', name]} disabled=${disabled || mirrored} title=${writeTooltip}
      onClick=${() => setOpen('import')}>Import CSV<//>
    <${GuardedButton} needs=${['Write', 'Topic', name]} class=${busy || mirrored ? '' : 'main'}
      disabled=${disabled || mirrored} title=${writeTooltip}
      onClick=${() => setOpen('produce')}>Write a record<//>
    ${open === 'delete' && html`<${DeleteTopic} topic=${topic} close=${close} />`}
    ${open === 'empty' && html`<${EmptyTopic} topic=${topic} close=${close} />`}
    ${open === 'import' && html`<${ImportCSV} topic=${topic} close=${close} />`}
    ${open === 'produce' && html`<${Produce} topic=${topic} close=${close} />`}`;
}

function DeleteTopic(/** @type {UI.Dialog & {topic: API.Topic}} */ {topic, close}) {
  const vars = {topic: topic.name};
  const submit = () => del('/v1/topics/{topic}', {vars}).then(() => navigate(href(['topics'])));
  return html`
    <${TypedConfirm} title="Delete topic" name=${topic.name} button="Delete permanently" submit=${submit}
      close=${close}>
      <p>This deletes the topic and all records in its ${count(topic.partitions)}${' '}
        ${topic.partitions === 1 ? 'partition' : 'partitions'} on every node. Only a backup can restore it.</p>
      <${CurlButton} commands=${[['Delete the topic', curl('DELETE', '/v1/topics/{topic}', {vars})]]} />
    <//>`;
}

const recordsPath = '/v1/topics/{topic}/partitions/{partition}/records';

// EmptyTopic deletes the records that exist when the dialog opens.
function EmptyTopic(/** @type {UI.Dialog & {topic: API.Topic}} */ {topic: {name}, close}) {
  const vars = {topic: name};
  const {data, error} = useLoad((signal) => get('/v1/topics/{topic}/partitions', {vars, signal}), []);
  /** @type {API.Partition[]} */
  const nonEmpty = (data?.partitions ?? []).filter((/** @type {API.Partition} */ p) =>
    p.high_watermark > p.log_start_offset);
  const length = nonEmpty.reduce((sum, p) => sum + p.high_watermark - p.log_start_offset, 0);
  /** @type {(p: API.Partition) => [string, UI.Target]} */
  const request = (p) =>
    [recordsPath, {vars: {...vars, partition: p.partition}, query: {before: p.high_watermark}}];
  const submit = () => mapConcurrently(nonEmpty, (p) => del(...request(p))).then(close);
  return html`
    <${TypedConfirm} title="Empty topic" name=${name} button="Delete records" submit=${submit}
      close=${close} disabled=${!data} problem=${error}>
      <p>This permanently deletes ${data ? `${count(length)} ${length === 1 ? 'record' : 'records'}` : 'all records'} on
        every node. The topic and any records written from now on are kept. Offsets do not restart at 0.</p>
      <${CurlButton} commands=${nonEmpty.map((p) => [`Partition ${p.partition}`, curl('DELETE', ...request(p))])} />
    <//>`;
}
