// Dialogs that send a form to the API.
import {useLayoutEffect, useRef, useState} from 'preact/hooks';
import {Field, Modal, Notice} from './components.js';
import {CurlButton} from './curl.js';
import {html} from './html.js';
import {useAction} from './load.js';

/**
 * @typedef {object} DialogProps
 * @property {string} title
 * @property {string} button The label of the submit button.
 * @property {() => Promise<unknown>} submit Sends the request. If it throws, the dialog shows the error.
 * @property {() => Promise<string[] | undefined>} [validate] Returns the request's warnings, which must be confirmed.
 * @property {() => void} close
 * @property {UI.Children} children
 * @property {UI.Command[]} [commands] For CurlButton.
 * @property {string} [dismiss] The label of the button that closes the dialog. Defaults to Cancel.
 * @property {boolean} [wide] The form is long, so it is wide and a click on the backdrop does not discard it.
 * @property {boolean} [danger] The action destroys something.
 * @property {boolean} [disabled] The form cannot be submitted yet.
 * @property {Error} [problem] An error to show while the request has none.
 */

/** @template {object} Form */
// useForm returns [form, set, setForm]. set(field) is the event handler that copies an input's value to a field.
export function useForm(/** @type {Form} */ initial) {
  const [form, setForm] = useState(initial);
  const set = (/** @type {string} */ field) => (/** @type {UI.InputEvent} */ event) =>
    setForm({...form, [field]: event.target.value});
  return /** @type {const} */ ([form, set, setForm]);
}

// FormDialog is a modal form with Cancel and submit buttons. It sends one request at a time.
export function FormDialog(/** @type {DialogProps} */ props) {
  const {title, button, submit, close, children, commands, danger, disabled, problem, dismiss, wide, validate} = props;
  const [warnings, setWarnings] = useState(/** @type {string[] | undefined} */ (undefined));
  const {act, busy, error} = useAction();
  const form = /** @type {UI.Ref<HTMLFormElement>} */ (useRef());
  useLayoutEffect(() => { // a frame later, the form would move under the next click
    if (!error && !warnings) return;
    form.current.querySelector('footer')?.previousElementSibling?.scrollIntoView({block: 'nearest'});
  }, [error, warnings]);
  const onSubmit = (/** @type {Event} */ event) => {
    event.preventDefault();
    if (disabled) return;
    act(async () => {
      const found = warnings ? undefined : await validate?.();
      if (found?.length) setWarnings(found);
      else await submit();
    });
  };
  return html`
    <${Modal} title=${title} close=${close} wide=${wide} persistent=${wide}>
      <form ref=${form} onSubmit=${onSubmit} onInput=${() => setWarnings(undefined)}>
        ${children}
        ${warnings && html`
          <div class="notice warn" role="alert" data-confirmation>
            <strong>Nothing has changed yet.</strong>
            ${warnings.map((warning) => html`<p>${warning}</p>`)}
          </div>`}
        <${Notice} problem=${error ?? problem} />
        <footer>
          ${commands && html`<${CurlButton} commands=${commands} />`}
          <button type="button" onClick=${close}>${dismiss ?? 'Cancel'}</button>
          <button class=${danger ? 'danger' : 'main'} disabled=${busy || disabled}>
            ${warnings ? button + ' anyway' : button}</button>
        </footer>
      </form>
    <//>`;
}

// TypedConfirm is a FormDialog for destructive actions: the user must type the name of what is affected.
export function TypedConfirm(/** @type {DialogProps & {name: string}} */ {name, children, disabled, ...dialog}) {
  const [typed, setTyped] = useState('');
  return html`
    <${FormDialog} ...${dialog} danger disabled=${disabled || typed !== name}>
      ${children}
      <${Field} label=${html`Type <code>${name}</code> to confirm`}>
        <input autofocus autocomplete="off" spellcheck=${false} value=${typed}
          onInput=${(/** @type {UI.InputEvent} */ event) => setTyped(event.target.value)} />
      <//>
    <//>`;
}
