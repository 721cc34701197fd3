// The schemas of a topic's keys and values: for marking records that do not decode, and for encoding new ones.
import {useState} from 'preact/hooks';
import {ifNotFound, readVersion, registry} from '../api/registry.js';
import {Field, Notice} from '../ui/components.js';
import {html} from '../ui/html.js';
import {useLoad} from '../ui/load.js';

const requiredSubject = (/** @type {API.Topic} */ topic) => topic.configs['chronik.value.schema'];

// subjectsOf resolves to the topic's subjects that exist and that the user may read. It lists them, because a
// denied request for one would be audited.
async function subjectsOf(/** @type {API.Topic} */ topic, /** @type {AbortSignal} */ signal) {
  const find = async (/** @type {string} */ name) =>
    ((await registry('GET', '/subjects', {query: {subjectPrefix: name}, signal})).includes(name) ? name : undefined);
  const [key, value] =
    await Promise.all([topic.name + '-key', requiredSubject(topic) || topic.name + '-value'].map(find));
  return {key, value};
}

const hasGUID = (/** @type {API.Record} */ record, /** @type {'key' | 'value'} */ part) =>
  record.headers.some(({name}) => name === `__${part}_schema_id`);

/** @typedef {{key: boolean, value: boolean}} Expected */

/** @returns {Expected} */
// useExpectedSchemas reports whether keys and values should decode. Elsewhere a schema error means little: every
// value that is not JSON has one.
export function useExpectedSchemas(/** @type {API.Topic} */ topic, /** @type {API.Record[]} */ records) {
  const failed = records.some((record) => record.schema_error || record.key_schema_error);
  const {data} = useLoad(async (signal) => (failed ? subjectsOf(topic, signal) : undefined), [failed]);
  return {
    key: Boolean(data?.key) || records.some((record) => record.key_schema_id || hasGUID(record, 'key')),
    value: Boolean(data?.value || requiredSubject(topic)) ||
      records.some((record) => record.schema_id || hasGUID(record, 'value')),
  };
}

async function readEncoding(/** @type {API.Topic} */ topic, /** @type {AbortSignal} */ signal) {
  const {key, value} = await subjectsOf(topic, signal), required = requiredSubject(topic);
  const latest = value ? await readVersion(value, 'latest', signal).catch(ifNotFound(undefined)) : undefined;
  const validated = Boolean(required || topic.write_rules?.validated); // a writer may be unable to see the configs
  // The consumers of a topic that requires a JSON Schema may expect plain JSON, without a schema ID.
  const byDefault = latest !== undefined && !(validated && latest.schemaType === 'JSON');
  return {key, value: value ?? (required || validated), byDefault, protobuf: latest?.schemaType === 'PROTOBUF'};
}

// useEncoding returns the inputs that choose how a new record is encoded, and the query for writing it. Without a
// topic it offers nothing. changed is called on each edit.
export function useEncoding(/** @type {API.Topic | undefined} */ topic, /** @type {API.NewRecord} */ record,
  /** @type {() => void} */ changed) {
  const {data = {}, loading, error} = useLoad(async (signal) => topic && readEncoding(topic, signal), []);
  const [edits, setEdits] = useState({});
  const form = {key: Boolean(data.key), value: Boolean(data.byDefault), message: '', ...edits};
  const edit = (/** @type {Partial<typeof form>} */ change) => {
    setEdits({...edits, ...change});
    changed();
  };
  const checkbox = (/** @type {'key' | 'value'} */ part) => data[part] && html`
    <label class="check"><input type="checkbox" name=${'encode_' + part} checked=${form[part]}
      onChange=${() => edit({[part]: !form[part]})} /> Encode the JSON ${part} with the latest schema of${' '}
      ${data[part] === true ? 'the topic' : html`<code>${data[part]}</code>`}</label>`;
  const inputs = html`
    <${Notice} problem=${error && {title: 'Could not look up the topic’s schemas', detail: error.message}} />
    ${checkbox('key')}${checkbox('value')}
    ${form.value && data.protobuf && html`
      <${Field} label="Protobuf message" hint="Optional. The default is the schema’s first message.">
        <input name="message" autocomplete="off" spellcheck=${false} value=${form.message}
          onInput=${(/** @type {UI.InputEvent} */ event) => edit({message: event.target.value})} />
      <//>`}`;
  const query = {
    ...(form.key && record.key !== undefined && {key_schema: 'latest'}),
    ...(form.value && record.value !== null && {schema: 'latest', schema_message: form.message.trim() || undefined}),
  };
  return {inputs, query, loading};
}
