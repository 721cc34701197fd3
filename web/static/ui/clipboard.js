// Copying to the clipboard.
import {useState} from 'preact/hooks';
import {html} from './html.js';

// copyText resolves to true on success. navigator.clipboard requires a secure origin, so over plain HTTP it selects
// the text and runs the copy command.
export async function copyText(/** @type {string} */ text) {
  try {
    await navigator.clipboard.writeText(text);
    return true;
  } catch {
    const focused = /** @type {HTMLElement} */ (document.activeElement), field = document.createElement('textarea');
    Object.assign(field, {value: text, readOnly: true, className: 'unseen'});
    (focused.closest('dialog') ?? document.body).append(field); // an open dialog makes the rest of the page inert
    field.select();
    const done = document.execCommand('copy');
    field.remove();
    focused.focus();
    return done;
  }
}

// CopyButton copies a text and shows the result in its label.
export function CopyButton(/** @type {{text: string, children: unknown}} */ {text, children}) {
  const [status, setStatus] = useState('');
  const copy = async () => setStatus(await copyText(text) ? 'Copied' : 'Copy failed');
  return html`<button type="button" onClick=${copy}>${status || children}</button>`;
}
