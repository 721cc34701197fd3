// The dialog that writes a new record, or replays an existing one.
import {useState} from 'preact/hooks';
import {fetchAll} from '../api/bulk.js';
import {post} from '../api/client.js';
import {kafkaAddress, useCluster} from '../cluster/context.js';
import {Field, Modal, Notice} from '../ui/components.js';
import {curl, CurlButton, kcatWriteCommands} from '../ui/curl.js';
import {count, time} from '../ui/format.js';
import {html} from '../ui/html.js';
import {useAction, useLoad} from '../ui/load.js';
import {href} from '../ui/route.js';
import {deadInQueue, originalTopic, withoutErrorHeaders} from './deadletterheaders.js';
import {expiryOf} from './keys.js';
import {RedriveNotice} from './redrivenotice.js';
import {useEncoding} from './schemas.js';

// newIdempotencyKey avoids crypto.randomUUID, which is missing over plain HTTP.
export const newIdempotencyKey = () => 'console-' + Array.from(crypto.getRandomValues(new Uint8Array(12)),
  (b) => b.toString(16).padStart(2, '0')).join('');

// parseHeaders parses "Name: value" lines, and headersText formats them.
function parseHeaders(text) {
  return text.split('\n').filter((line) => line.trim()).map((line) => {
    const at = line.indexOf(':');
    if (at < 0) return {name: line.trim(), value: null};
    return {name: line.slice(0, at).trim(), value: line.slice(at + 1).trim()};
  });
}

export const headersText = (headers) =>
  headers.map(({name, value}) => (value === null ? name : `${name}: ${value}`)).join('\n');

// jsonWarning returns the syntax error of a value that looks like JSON. It can still be written, as any text can.
function jsonWarning(value) {
  if (!/^\s*[[{]/.test(value)) return '';
  try {
    JSON.parse(value);
    return '';
  } catch (error) {
    return `Not valid JSON: ${error.message}`;
  }
}

// copyOf returns a record for writing again, byte for byte. It gets a new partition, offset and timestamp.
export function copyOf({key, key_encoding, value, encoding, headers}) {
  const copy = {value, headers};
  if (value !== null) copy.encoding = encoding;
  if (key !== null) Object.assign(copy, {key, key_encoding});
  return copy;
}

// readOnlyFields reports which parts of a record would not survive editing as text.
export function readOnlyFields(record) {
  if (!record) return {};
  const plain = JSON.stringify(record.headers.map(({name, value}) => ({name, value})));
  return {
    key: record.key_encoding === 'base64' || record.key_schema_id !== undefined,
    value: record.encoding === 'base64' || record.schema_id !== undefined,
    headers: record.headers.some((h) => h.encoding === 'base64') ||
      JSON.stringify(parseHeaders(headersText(record.headers))) !== plain,
  };
}

export const readOnlyHint = 'Cannot be edited as text; copied unchanged';

// In the form, changed lists the fields that the user has edited.
function initialForm(target, record) {
  const form = {
    target, partition: '', key: '', value: '', headers: '', expected: '', ttl: '', none: false, closes: false,
    changed: [], idempotencyKey: newIdempotencyKey(),
  };
  if (!record) return form;
  const readOnly = readOnlyFields(record);
  return {
    ...form, none: record.value === null,
    key: (readOnly.key ? record.key_json : record.key) ?? '',
    value: (readOnly.value ? record.json : record.value) ?? '',
    headers: readOnly.headers ? '' : headersText(record.headers),
  };
}

// recordOf builds the record to write. Fields that were not edited are copied from the original.
export function recordOf({partition, key, value, headers, none, changed}, original) {
  const kept = original ? copyOf(original) : {};
  const edited = (field) => !original || changed.includes(field);
  if (edited('value') || none !== (original.value === null)) {
    delete kept.encoding;
    kept.value = none ? null : value;
  }
  if (edited('key')) {
    delete kept.key_encoding;
    delete kept.key;
    if (key !== '') kept.key = key;
  }
  if (edited('headers')) {
    delete kept.headers;
    if (headers.trim()) kept.headers = parseHeaders(headers);
  }
  if (partition !== '') kept.partition = Number(partition);
  return kept;
}

// Produce writes records to a topic until it is closed. Given a record, it replays that to any topic. Each edit and
// each successful write gets a new Idempotency-Key. A retry keeps the key, so it cannot write the record twice.
export function Produce({topic, record: stored, close}) {
  const dead = stored && deadInQueue(stored);
  const original = dead ? {...stored, headers: withoutErrorHeaders(stored.headers)} : stored;
  const [form, setForm] = useState(() => initialForm((stored && originalTopic(stored)) ?? topic.name, original));
  const [written, setWritten] = useState();
  const {act, busy, error} = useAction();
  const readOnly = readOnlyFields(original);
  const set = (field, value) => setForm({
    ...form, [field]: value, changed: [...new Set([...form.changed, field])], idempotencyKey: newIdempotencyKey(),
  });
  const text = (field) => (event) => set(field, event.target.value);
  const record = recordOf(form, original);
  const renewKey = () => setForm({...form, idempotencyKey: newIdempotencyKey()});
  const {inputs, query: schemas, loading} = useEncoding(original ? undefined : topic, record, renewKey);
  const expected = form.expected.trim() || undefined, ttl = form.ttl.trim() || undefined;
  const query = {...schemas, expect_key_offset: expected, ttl, close: form.closes || undefined};
  const expiry = expiryOf(record);
  const vars = {topic: form.target.trim()}, body = {records: [record]};
  const submit = async (event) => {
    event.preventDefault();
    setWritten(undefined);
    const response = await act(() =>
      post('/v1/topics/{topic}/batches', {vars, query, body, headers: {'Idempotency-Key': form.idempotencyKey}}));
    if (!response) return;
    setWritten({topic: vars.topic, ...response.results[0]});
    renewKey();
  };
  const address = kafkaAddress(useCluster());
  const commands = [
    ['Write this record', curl('POST', '/v1/topics/{topic}/batches', {vars, query, body})],
    ...(original || query.schema || query.key_schema || expected || ttl || form.closes
      ? [] : kcatWriteCommands(address, vars.topic, record)),
  ];
  return html`
    <${Modal} title=${original ? 'Replay record' : 'Write a record to ' + topic.name} close=${close}>
      <form onSubmit=${submit}>
        <div class="fields">
          ${original ? html`<${TopicInput} value=${form.target} changed=${text('target')} />` : html`
            <${Field} label="Partition">
              <select name="partition" value=${form.partition} onChange=${text('partition')}>
                <option value="">automatic (by key, if set)</option>
                ${Array.from({length: topic.partitions}, (_, i) => html`<option value=${String(i)}>${i}</option>`)}
              </select>
            <//>`}
          <${Field} label="Key" hint=${readOnly.key ? readOnlyHint : 'Optional'}>
            <input name="key" autocomplete="off" value=${form.key} disabled=${readOnly.key} onInput=${text('key')} />
          <//>
        </div>
        <${Field} label="Value" hint=${readOnly.value && readOnlyHint}>
          <textarea name="value" autofocus=${!original} rows="6" spellcheck=${false} value=${form.value}
            disabled=${form.none || readOnly.value} onInput=${text('value')}></textarea>
        <//>
        <p class="warn small" role="status" data-json>${!form.none && jsonWarning(form.value)}</p>
        ${inputs}
        <label class="check"><input type="checkbox" name="none" checked=${form.none}
          onChange=${(e) => set('none', e.target.checked)} /> Null value (a tombstone, which deletes the key)</label>
        <${Field} label="Headers" hint=${readOnly.headers ? readOnlyHint : 'One per line, for example Source: test'}>
          <textarea name="headers" rows="2" spellcheck=${false} value=${form.headers} disabled=${readOnly.headers}
            onInput=${text('headers')}></textarea>
        <//>
        ${(record.key !== undefined || expected || ttl || form.closes) && html`<div class="fields">
          <${Field} label="Expected key offset" hint="Optional: that of the key's last record, or -1 for none">
            <input name="expected" autocomplete="off" value=${form.expected} onInput=${text('expected')} />
          <//>
          <${Field} label="TTL" hint="Optional, for example 30s. Without compaction, it erases the key's history">
            <input name="ttl" autocomplete="off" value=${form.ttl} onInput=${text('ttl')} />
          <//>
        </div>
        <label class="check"><input type="checkbox" name="closes" checked=${form.closes}
          onChange=${(e) => set('closes', e.target.checked)} /> Close the key's stream with this record</label>`}
        ${expiry !== undefined && !ttl && !form.none && html`
          <p class="notice warn">This record keeps the expiry time ${time(expiry)}. Set a TTL to replace it.</p>`}
        <${RedriveNotice} queues=${dead?.queue ? [dead.queue] : []} />
        <${Notice} problem=${error} />
        ${written && html`<${Written} topic=${written.topic} at=${written} close=${close} />`}
        <footer>
          <${CurlButton} commands=${commands} />
          <button type="button" onClick=${close}>Close</button>
          <button class="main" disabled=${busy || loading || !vars.topic}>${original ? 'Replay' : 'Write'}</button>
        </footer>
      </form>
    <//>`;
}

function TopicInput({value, changed}) {
  const names = useLoad((signal) => fetchAll('/v1/topics', 'topics', signal), []);
  return html`
    <${Field} label="Topic">
      <input name="target" autofocus required list="replay-topics" autocomplete="off" spellcheck=${false}
        value=${value} onInput=${changed} />
    <//>
    <datalist id="replay-topics">${(names.data?.items ?? [])
      .filter((t) => !t.internal && !t.configs['chronik.mirror'])
      .map((t) => html`<option value=${t.name} />`)}</datalist>`;
}

// Written links to the record that was written.
function Written({topic, at, close}) {
  const {partition, offset} = at;
  return html`
    <p class="notice good" role="status">Written to partition ${partition} at offset${' '}
      <a href=${href(['topics', topic], {partition, offset, open: offset})} onClick=${close}>${count(offset)}</a>.
      ${at.duplicate && ' An earlier attempt had already written it.'}</p>`;
}
