// Erasing a key, and the progress of that: "#/topics/NAME/erasure?id=ID".
import {useState} from 'preact/hooks';
import {del, get} from '../api/client.js';
import {Facts, Loaded, Minute, Table} from '../ui/components.js';
import {curl} from '../ui/curl.js';
import {TypedConfirm} from '../ui/forms.js';
import {html} from '../ui/html.js';
import {useLoad} from '../ui/load.js';
import {GuardedButton} from '../ui/permissions.js';
import {href, navigate} from '../ui/route.js';
import {newIdempotencyKey} from './produce.js';
import {isCompacted} from './values.js';

const recordsPath = '/v1/topics/{topic}/records';
const progressMs = 2000;

// EraseButton asks for a confirmation, erases the key, and opens the progress.
export function EraseButton(/** @type {{topic: API.Topic, name: string}} */ {topic, name}) {
  const [open, setOpen] = useState(false);
  return html`
    <${GuardedButton} needs=${['Delete', 'Topic', topic.name]} class="danger"
      disabled=${topic.internal || Boolean(topic.configs['chronik.mirror'])}
      onClick=${() => setOpen(true)}>Erase key<//>
    ${open && html`<${EraseKey} topic=${topic.name} name=${name} compacted=${isCompacted(topic)}
      close=${() => setOpen(false)} />`}`;
}

// A retry keeps the Idempotency-Key, so that it spares the records written in between.
function EraseKey(/** @type {UI.Dialog & {topic: string, name: string, compacted: boolean}} */
  {topic, name, compacted, close}) {
  const [purge, setPurge] = useState(false), [attempt] = useState(newIdempotencyKey);
  const request = {vars: {topic}, query: {key: name, purge: purge || undefined}};
  const submit = async () => {
    const {id} = await del(recordsPath, {...request, headers: {'Idempotency-Key': `${attempt}-${purge}`}});
    navigate(href(['topics', topic, 'erasure'], {id}));
  };
  return html`
    <${TypedConfirm} title="Erase key" name=${name} button="Erase permanently" submit=${submit} close=${close}
      commands=${[['Erase the key', curl('DELETE', recordsPath, request)]]}>
      <p>This erases all records of the key in all partitions, and cancels their unfinished jobs. Reads of the whole
        topic may return them until they have left the files, by default within a day.</p>
      ${compacted && html`<p class="notice warn">An erasure writes no tombstone, so consumers that keep a copy of the
        values still have this key.</p>`}
      <label class="check"><input type="checkbox" name="purge" checked=${purge}
        onChange=${() => setPurge(!purge)} /> Remove them from the files now, which rewrites segments</label>
    <//>`;
}

// Erasure shows what still has the records, until nothing does.
export function Erasure(/** @type {{topic: string, id: string}} */ {topic, id}) {
  const vars = {topic, erasure: id};
  const load = useLoad((signal) => get('/v1/topics/{topic}/erasures/{erasure}', {vars, signal}), [id],
    (data) => (data?.state === 'done' ? 0 : progressMs));
  const shown = (/** @type {API.Erasure} */ {state, requested_at: requested, due_at: due, remaining}) => html`
    <${Facts} title="Erasure of a key" facts=${[
      ['State', html`<span class=${'badge ' + (state === 'done' ? 'good' : 'warn')} data-erasure>${state}</span>`],
      ['Requested', html`<${Minute} at=${requested} />`], ['Due', html`<${Minute} at=${due} />`],
    ]} />
    <p class="muted">Reads by key no longer return the records. Keep this page's link to check again later.</p>
    ${remaining.length > 0 && html`
      <${Table} label="Remaining copies" head=${['Still in', 'Partition', 'Node', 'Until', 'Detail']}>
        ${remaining.map(({kind, name, partition, node, until, detail}) => html`
          <tr><th scope="row">${kind.replace('_', ' ')} ${name}</th><td>${partition}</td><td>${node}</td>
            <td>${until && html`<${Minute} at=${until} />`}</td><td>${detail}</td></tr>`)}
      <//>`}`;
  return html`<${Loaded} load=${load}>${shown}<//>`;
}
