// One topic: its records, partitions and configs, and its end.
import {useState} from 'preact/hooks';
import {del, get} from '../api/client.js';
import {Configs} from './configs.js';
import {Consumers} from './consumers.js';
import {CurlButton, curl} from '../ui/curl.js';
import {Empty} from './empty.js';
import {count} from '../ui/format.js';
import {html} from '../ui/html.js';
import {useAct, useLoad} from '../ui/load.js';
import {Partitions} from './partitions.js';
import {Produce} from '../records/produce.js';
import {Records} from '../records/page.js';
import {go, href} from '../ui/route.js';
import {Loaded, Name, Tabs, TypedConfirm} from '../ui/components.js';
import {wantedOf} from '../records/search/query.js';
import {Guarded} from '../ui/permissions.js';

// Topic has its part in the path: "#/topics/NAME/partitions". The records are
// what it begins with.
export function Topic({name, part = 'records', query}) {
  const vars = {topic: name};
  const load = useLoad((signal) => get('/v1/topics/{topic}', {vars, signal}), [part]);
  const [turn, setTurn] = useState(0);
  const tabs = [
    ['records', 'Records', href(['topics', name])],
    ['partitions', 'Partitions', href(['topics', name, 'partitions'])],
    ['consumers', 'Consumers', href(['topics', name, 'consumers'])],
    ['configs', 'Configs', href(['topics', name, 'configs'])],
  ];
  const shown = (topic) => {
    if (part === 'partitions') return html`<${Partitions} name=${name} />`;
    if (part === 'consumers') return html`<${Consumers} name=${name} />`;
    if (part === 'configs') return html`<${Configs} topic=${topic} changed=${load.reload} />`;
    return html`<${Records} topic=${topic} query=${query} turn=${turn} />`;
  };
  return html`
    <p class="crumbs"><a href=${href(['topics'])}>Topics</a> /</p>
    <div class="title">
      <${Name} name=${name} />
      <${Actions} ...${{name, query}} topic=${load.data} changed=${() => setTurn(turn + 1)} />
    </div>
    <${Tabs} tabs=${tabs} at=${part} />
    <${Loaded} load=${load}>${shown}<//>`;
}

// Actions are the topic's buttons. They have their places from the start, but do
// nothing before the topic is known, nor for those of the broker itself. changed
// is called when there may be other records.
function Actions({name, query, topic, changed}) {
  const [open, setOpen] = useState('');
  const close = () => { setOpen(''); if (open !== 'delete') changed(); };
  const off = !topic || topic.internal;
  const busy = query.tail || wantedOf(query); // with a button to stop that
  const why = topic?.internal ? 'Chronik manages this internal topic' : '';
  return html`
    <${Guarded} needs=${['Delete', 'Topic', name]} class="danger" disabled=${off} title=${why}
      onClick=${() => setOpen('delete')}>Delete<//>
    <${Guarded} needs=${['Delete', 'Topic', name]} disabled=${off} title=${why}
      onClick=${() => setOpen('empty')}>Empty<//>
    <${Guarded} needs=${['Write', 'Topic', name]} class=${busy ? '' : 'main'} disabled=${off} title=${why}
      onClick=${() => setOpen('produce')}>Write a record<//>
    ${open === 'delete' && html`<${Delete} topic=${topic} close=${close} />`}
    ${open === 'empty' && html`<${Empty} topic=${topic} close=${close} emptied=${close} />`}
    ${open === 'produce' && html`<${Produce} topic=${topic} close=${close} />`}`;
}

function Delete({topic, close}) {
  const {act, busy, error} = useAct();
  const vars = {topic: topic.name};
  const confirm = async () => {
    const done = await act(() => del('/v1/topics/{topic}', {vars}));
    if (done !== undefined) go(href(['topics']));
  };
  return html`
    <${TypedConfirm} title="Delete topic" name=${topic.name} button="Delete permanently" confirm=${confirm}
      close=${close} busy=${busy} problem=${error}>
      <p>This deletes the topic and all records in its ${count(topic.partitions)}${' '}
        ${topic.partitions === 1 ? 'partition' : 'partitions'} on every node. It cannot be undone.</p>
      <${CurlButton} commands=${[['Delete the topic', curl('DELETE', '/v1/topics/{topic}', {vars})]]} />
    <//>`;
}
