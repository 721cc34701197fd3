// Writing a record by hand: a new one, or one that there is once more.
import {useState} from 'preact/hooks';
import {post} from '../api/client.js';
import {kafkaAddress, useCluster} from '../cluster/context.js';
import {CurlButton, curl, kcatWrite} from '../ui/curl.js';
import {count} from '../ui/format.js';
import {html} from '../ui/html.js';
import {useAct, useLoad} from '../ui/load.js';
import {everything} from '../ui/lists.js';
import {originOf} from './deadletterheaders.js';
import {href} from '../ui/route.js';
import {Field, Modal, Notice} from '../ui/components.js';

// freshKey is a random Idempotency-Key. crypto.randomUUID exists on secure
// origins only, which a node in a network is not.
export const freshKey = () => 'console-' + Array.from(crypto.getRandomValues(new Uint8Array(12)),
  (b) => b.toString(16).padStart(2, '0')).join('');

// headersOf reads "Name: value" lines, textOf writes them.
function headersOf(text) {
  return text.split('\n').filter((line) => line.trim()).map((line) => {
    const at = line.indexOf(':');
    if (at < 0) return {name: line.trim(), value: null};
    return {name: line.slice(0, at).trim(), value: line.slice(at + 1).trim()};
  });
}

const textOf = (headers) => headers.map(({name, value}) => (value === null ? name : `${name}: ${value}`)).join('\n');

// faultOf tells what keeps a value that begins like JSON from being it. It is
// written all the same: a value can be any text.
function faultOf(value) {
  if (!/^\s*[[{]/.test(value)) return '';
  try {
    JSON.parse(value);
    return '';
  } catch (error) {
    return `Not valid JSON: ${error.message}`;
  }
}

// copyOf is a record as it is written again, byte for byte; partition, offset and time
// are new.
export function copyOf({key, key_encoding, value, encoding, headers}) {
  const copy = {value, headers};
  if (value !== null) copy.encoding = encoding;
  if (key !== null) Object.assign(copy, {key, key_encoding});
  return copy;
}

// locked tells which parts of a record are no text that a field could hold.
function locked(record) {
  if (!record) return {};
  const plain = JSON.stringify(record.headers.map(({name, value}) => ({name, value})));
  return {
    key: record.key_encoding === 'base64', value: record.encoding === 'base64',
    headers: record.headers.some((h) => h.encoding === 'base64') ||
      JSON.stringify(headersOf(textOf(record.headers))) !== plain,
  };
}

const asIs = 'Cannot be edited as text; copied unchanged';

// begin is the form before anything is changed; changed names the fields that were.
function begin(topic, record) {
  const form = {
    target: topic.name, partition: '', key: '', value: '', headers: '', none: false, changed: [], token: freshKey(),
  };
  if (!record) return form;
  const held = locked(record);
  return {
    ...form, target: originOf(record) ?? topic.name, none: record.value === null,
    key: held.key ? '' : record.key ?? '', value: held.value ? '' : record.value ?? '',
    headers: held.headers ? '' : textOf(record.headers),
  };
}

// recordOf is what the form describes: what was not changed in it is as it was in the
// record that it began with.
function recordOf({partition, key, value, headers, none, changed}, original) {
  const kept = original ? copyOf(original) : {};
  const has = (...fields) => !original || fields.some((field) => changed.includes(field));
  if (has('value', 'none')) {
    delete kept.encoding;
    kept.value = none ? null : value;
  }
  if (has('key')) {
    delete kept.key_encoding;
    delete kept.key;
    if (key !== '') kept.key = key;
  }
  if (has('headers')) {
    delete kept.headers;
    if (headers.trim()) kept.headers = headersOf(headers);
  }
  if (partition !== '') kept.partition = Number(partition);
  return kept;
}

// Produce writes records of one topic until it is closed, or with a record, that one
// again, to any topic. A record that was changed, or written, gets a new
// Idempotency-Key; a repeat after a failure has the same one, so that it can't be
// written twice.
export function Produce({topic, record: original, close}) {
  const [form, setForm] = useState(() => begin(topic, original));
  const [written, setWritten] = useState();
  const {act, busy, error} = useAct();
  const held = locked(original);
  const set = (field, value) =>
    setForm({...form, [field]: value, changed: [...new Set([...form.changed, field])], token: freshKey()});
  const text = (field) => (event) => set(field, event.target.value);
  const record = recordOf(form, original);
  const vars = {topic: form.target.trim()}, body = {records: [record]};
  const submit = async (event) => {
    event.preventDefault();
    setWritten(undefined);
    const answer = await act(() =>
      post('/v1/topics/{topic}/batches', {vars, body, headers: {'Idempotency-Key': form.token}}));
    if (!answer) return;
    setWritten({topic: vars.topic, ...answer.results[0]});
    setForm({...form, token: freshKey()});
  };
  const address = kafkaAddress(useCluster());
  const commands = [
    ['Write this record', curl('POST', '/v1/topics/{topic}/batches', {vars, body})],
    ...(original ? [] : kcatWrite(address, vars.topic, record)),
  ];
  return html`
    <${Modal} title=${original ? 'Replay record' : 'Write a record to ' + topic.name} close=${close}>
      <form onSubmit=${submit}>
        <div class="fields">
          ${original ? html`<${Target} value=${form.target} changed=${text('target')} />` : html`
            <${Field} label="Partition">
              <select name="partition" value=${form.partition} onChange=${text('partition')}>
                <option value="">automatic (by key, if set)</option>
                ${Array.from({length: topic.partitions}, (_, i) => html`<option value=${String(i)}>${i}</option>`)}
              </select>
            <//>`}
          <${Field} label="Key" hint=${held.key ? asIs : 'Optional'}>
            <input name="key" autocomplete="off" value=${form.key} disabled=${held.key} onInput=${text('key')} />
          <//>
        </div>
        <${Field} label="Value" hint=${held.value && asIs}>
          <textarea name="value" autofocus=${!original} rows="6" spellcheck=${false} value=${form.value}
            disabled=${form.none || held.value} onInput=${text('value')}></textarea>
        <//>
        <p class="warn small" role="status" data-json>${!form.none && faultOf(form.value)}</p>
        <label class="check"><input type="checkbox" name="none" checked=${form.none}
          onChange=${(e) => set('none', e.target.checked)} /> Null value (a tombstone, which deletes the key)</label>
        <${Field} label="Headers" hint=${held.headers ? asIs : 'One per line, for example Source: test'}>
          <textarea name="headers" rows="2" spellcheck=${false} value=${form.headers} disabled=${held.headers}
            onInput=${text('headers')}></textarea>
        <//>
        <${Notice} problem=${error} />
        ${written && html`<${Written} topic=${written.topic} at=${written} close=${close} />`}
        <footer>
          <${CurlButton} commands=${commands} />
          <button type="button" onClick=${close}>Close</button>
          <button class="main" disabled=${busy || !vars.topic}>${original ? 'Replay' : 'Write'}</button>
        </footer>
      </form>
    <//>`;
}

// Target is the topic that a record goes to.
function Target({value, changed}) {
  const names = useLoad((signal) => everything('/v1/topics', 'topics', signal), []);
  return html`
    <${Field} label="Topic">
      <input name="target" autofocus required list="replay-topics" autocomplete="off" spellcheck=${false}
        value=${value} onInput=${changed} />
    <//>
    <datalist id="replay-topics">${(names.data?.items ?? []).filter((t) => !t.internal)
      .map((t) => html`<option value=${t.name} />`)}</datalist>`;
}

// Written tells where a record went.
export function Written({topic, at, close}) {
  const {partition, offset} = at;
  return html`
    <p class="notice good" role="status">Written to partition ${partition} at offset${' '}
      <a href=${href(['topics', topic], {partition, offset, open: offset})} onClick=${close}>${count(offset)}</a>.
      ${at.duplicate && ' An earlier attempt had already written it.'}</p>`;
}
