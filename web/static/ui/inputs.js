// Inputs for a form whose fields are all strings.
import {useState} from 'preact/hooks';
import {Field} from './components.js';
import {html} from './html.js';

/** @typedef {{hint?: string, rows?: number, [attribute: string]: unknown}} Options With rows, it is a text area. */

// useInputs returns the form, and functions that render its inputs by name. A checkbox's field is 'on' or ''.
export function useInputs(/** @type {Record<string, string>} */ initial) {
  const [form, setForm] = useState(initial);
  const set = (/** @type {string} */ name, /** @type {string} */ value) => setForm((old) => ({...old, [name]: value}));
  const copy = (/** @type {UI.InputEvent} */ {target}) => set(target.name, target.value);
  return {
    form,
    /** @type {(name: string, label: string, options?: Options) => UI.Children} */
    text: (name, label, {hint, ...attributes} = {}) => html`
      <${Field} label=${label} hint=${hint}>
        <${attributes.rows ? 'textarea' : 'input'} name=${name} autocomplete="off" spellcheck=${false}
          ...${attributes} value=${form[name]} onInput=${copy} />
      <//>`,
    /** @type {(name: string, label: string, choices: Record<string, string>, hint?: string) => UI.Children} */
    select: (name, label, choices, hint) => html`
      <${Field} label=${label} hint=${hint}>
        <select name=${name} value=${form[name]} onChange=${copy}>
          ${Object.entries(choices).map(([value, text]) => html`<option value=${value}>${text}</option>`)}
        </select>
      <//>`,
    /** @type {(name: string, label: string) => UI.Children} */
    checkbox: (name, label) => html`
      <label class="check"><input type="checkbox" name=${name} checked=${Boolean(form[name])}
        onChange=${(/** @type {UI.InputEvent} */ {target}) => set(name, target.checked ? 'on' : '')} /> ${
        label}</label>`,
  };
}
