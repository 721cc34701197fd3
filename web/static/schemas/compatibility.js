// The compatibility level of a subject or of the registry, and the dialog that changes it.
import {useState} from 'preact/hooks';
import {ifNotFound, registry} from '../api/registry.js';
import {Field, Notice} from '../ui/components.js';
import {FormDialog, useForm} from '../ui/forms.js';
import {html} from '../ui/html.js';
import {useLoad} from '../ui/load.js';
import {GuardedButton} from '../ui/permissions.js';
import {onSubject, registryCurl} from './links.js';

/** @type {Record<string, string>} */
const levels = {
  BACKWARD: 'A new schema must read data of the latest version. Upgrade consumers first.',
  BACKWARD_TRANSITIVE: 'A new schema must read data of all versions. Upgrade consumers first.',
  FORWARD: 'The latest version must read data of a new schema. Upgrade producers first.',
  FORWARD_TRANSITIVE: 'All versions must read data of a new schema. Upgrade producers first.',
  FULL: 'A new schema and the latest version must read each other’s data.',
  FULL_TRANSITIVE: 'A new schema and all versions must read each other’s data.',
  NONE: 'Any valid schema is accepted.',
};

const configPath = (/** @type {string} */ subject) => (subject ? '/config/{subject}' : '/config');

// Compatibility shows the level that applies to a subject, or without one the registry's default.
export function Compatibility(/** @type {{subject?: string}} */ {subject = ''}) {
  const {data, error, reload} = useLoad((signal) =>
    registry('GET', configPath(subject), {vars: {subject}, query: {defaultToGlobal: true}, signal}), []);
  const [open, setOpen] = useState(false);
  const level = data?.compatibilityLevel;
  return html`
    <span data-level title=${levels[level]}>${level ?? '–'}</span>${' '}
    <${GuardedButton} needs=${subject && onSubject('AlterConfigs', subject)} class="link" disabled=${!data}
      onClick=${() => setOpen(true)}>Change<//>
    <${Notice} problem=${error} />
    ${open && html`<${Change} subject=${subject} current=${level} close=${() => { setOpen(false); reload(); }} />`}`;
}

function Change(/** @type {UI.Dialog & {subject: string, current: string}} */ {subject, current, close}) {
  const [{level}, set] = useForm({level: current});
  /** @type {[string, string, UI.Target & {body?: object}]} */
  const request = [level ? 'PUT' : 'DELETE', configPath(subject),
    {vars: {subject}, body: level ? {compatibility: level} : undefined}];
  // A subject that already follows the default has no config to delete.
  const submit = () => registry(...request).catch(level ? undefined : ifNotFound(undefined)).then(close);
  return html`
    <${FormDialog} title=${subject ? 'Compatibility of ' + subject : 'Default compatibility'} button="Save"
      submit=${submit} close=${close} commands=${[['Change the level', registryCurl(...request)]]}>
      <${Field} label="Level" hint=${levels[level] ?? 'Deletes the subject’s own config, including its level.'}>
        <select name="level" autofocus value=${level} onChange=${set('level')}>
          ${Object.keys(levels).map((name) => html`<option value=${name}>${name}</option>`)}
          ${subject && html`<option value="">Use the default</option>`}
        </select>
      <//>
      <p>The level applies to new versions${!subject && ' of every subject that has no level of its own'}.</p>
    <//>`;
}
