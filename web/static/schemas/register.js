// The dialog that checks a schema's compatibility and registers it.
import {useMemo, useState} from 'preact/hooks';
import {ifNotFound, registry} from '../api/registry.js';
import {Field, Modal, Notice} from '../ui/components.js';
import {CurlButton} from '../ui/curl.js';
import {useForm} from '../ui/forms.js';
import {html} from '../ui/html.js';
import {useAction} from '../ui/load.js';
import {href, navigate} from '../ui/route.js';
import {registryCurl} from './links.js';
import {formatted, typeNames, typeOf} from './text.js';

/** @typedef {{is_compatible: boolean, messages?: string[], first?: boolean}} Verdict */

const checkPath = '/compatibility/subjects/{subject}/versions';
const registerPath = '/subjects/{subject}/versions';

// maxFormatted keeps indentation from pushing a large schema over the registry's size limit.
const maxFormatted = 256 << 10;

/** @returns {{subject: string, schemaType: string, schema: string, references: API.SchemaReference[]}} */
function initialForm(/** @type {API.SchemaVersion | undefined} */ base) {
  if (!base) return {subject: '', schemaType: 'AVRO', schema: '', references: []};
  const {subject, schema, references = []} = base, text = formatted(base);
  return {subject, schemaType: typeOf(base), schema: text.length > maxFormatted ? schema : text, references};
}

// Register starts with a copy of base, if given, and opens the version that it registers.
export function Register(/** @type {UI.Dialog & {base?: API.SchemaVersion}} */ {base, close}) {
  const [form, set, setForm] = useForm(useMemo(() => initialForm(base), []));
  // A verdict is shown only for the form that was checked.
  const [checked, setChecked] = /** @type {UI.State<{form: object, verdict: Verdict} | undefined>} */ (useState());
  const {act, busy, error} = useAction();
  const {subject: typed, ...body} = form, subject = base?.subject ?? typed.trim();
  const options = {vars: {subject}, body}, verbose = {...options, query: {verbose: true}};
  const check = async () => {
    const verdict = /** @type {Verdict} */ (await registry('POST', checkPath, verbose));
    // A misspelled subject passes too, so say that nothing was compared.
    verdict.first = !await registry('GET', registerPath, {vars: {subject}}).catch(ifNotFound(undefined));
    setChecked({form, verdict});
    return verdict.is_compatible;
  };
  const register = async () => {
    try {
      const {version} = await registry('POST', registerPath, options);
      navigate(href(['schemas', subject], {version}));
      close();
    } catch (/** @type {any} */ problem) {
      if (problem.status !== 409 || await check()) throw problem; // the check lists the reasons one by one
    }
  };
  const submit = (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    setChecked(undefined);
    act(async () => (event.submitter?.matches('.main') ? register() : check()));
  };
  const commands = [
    ['Check the schema', registryCurl('POST', checkPath, verbose)],
    ['Register it', registryCurl('POST', registerPath, options)],
  ];
  return html`
    <${Modal} title=${base ? 'New version' : 'Register a schema'} wide persistent close=${close}>
      <form onSubmit=${submit}>
        <div class="fields">
          <${Field} label="Subject" hint=${!base && 'For a topic’s records: TOPIC-value or TOPIC-key'}>
            <input name="subject" required autofocus=${!base} disabled=${Boolean(base)} autocomplete="off"
              spellcheck=${false} value=${typed} onInput=${set('subject')} />
          <//>
          <${Field} label="Type">
            <select name="type" value=${form.schemaType} onChange=${set('schemaType')}>${
              Object.entries(typeNames).map(([type, name]) => html`<option value=${type}>${name}</option>`)}</select>
          <//>
        </div>
        <${Field} label="Schema">
          <textarea name="schema" required autofocus=${Boolean(base)} rows="14" spellcheck=${false}
            value=${form.schema} onInput=${set('schema')}></textarea>
        <//>
        <${References} references=${form.references}
          changed=${(/** @type {API.SchemaReference[]} */ references) => setForm({...form, references})} />
        <${Notice} problem=${error} />
        ${checked?.form === form && html`<${Result} ...${checked.verdict} />`}
        <footer>
          <${CurlButton} commands=${subject ? commands : []} />
          <button type="button" onClick=${close}>Cancel</button>
          <button disabled=${busy || !subject}>Check</button>
          <button class="main" disabled=${busy || !subject}>Register</button>
        </footer>
      </form>
    <//>`;
}

function References(/** @type {{references: API.SchemaReference[], changed: (all: API.SchemaReference[]) => void}} */
  {references, changed}) {
  /** @type {(i: number, field: keyof API.SchemaReference, label: string) => UI.Children} */
  const input = (i, field, label) => {
    const numeric = field === 'version';
    const edit = (/** @type {UI.InputEvent} */ {target: {value}}) =>
      changed(references.with(i, {...references[i], [field]: numeric ? Number(value) : value}));
    return html`<${Field} label=${label}><input name=${`reference_${field}_${i}`} required autocomplete="off"
      ...${numeric && {type: 'number', min: 1}} value=${references[i][field] || ''} onInput=${edit} /><//>`;
  };
  return html`
    ${references.map((_, i) => html`
      <div class="fields referenced" role="group" aria-label=${`Reference ${i + 1}`}>
        ${input(i, 'name', 'Type name, import or $ref')}${input(i, 'subject', 'Referenced subject')}
        ${input(i, 'version', 'Version')}
        <button type="button" onClick=${() => changed(references.toSpliced(i, 1))}>Remove</button>
      </div>`)}
    <button type="button" class="link"
      onClick=${() => changed([...references, {name: '', subject: '', version: 1}])}>Add a reference</button>`;
}

function Result(/** @type {Verdict} */ {is_compatible: compatible, messages = [], first}) {
  const passed = first ? 'valid. The subject has no versions to compare it with' : 'valid and compatible';
  if (compatible) return html`<p class="notice good" role="status">The schema is ${passed}.</p>`;
  return html`
    <div class="notice bad" role="alert" data-incompatible>
      <strong>The schema is incompatible</strong>
      <ul>${messages.map((message) => html`<li>${message}</li>`)}</ul>
      <p class="muted small">Change the schema, or the subject’s compatibility level.</p>
    </div>`;
}
