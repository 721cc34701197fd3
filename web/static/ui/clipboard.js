// Copying to the clipboard.
import {useState} from 'preact/hooks';
import {html} from './html.js';

// copyText resolves to whether the text is in the clipboard. A page that is not from a
// secure origin, as a node in a network is, has only the old way: to select and copy.
export async function copyText(text) {
  try {
    await navigator.clipboard.writeText(text);
    return true;
  } catch {
    const focused = document.activeElement, field = document.createElement('textarea');
    Object.assign(field, {value: text, readOnly: true, className: 'unseen'});
    (focused.closest('dialog') ?? document.body).append(field); // outside of an open dialog nothing can be selected
    field.select();
    const done = document.execCommand('copy');
    field.remove();
    focused.focus();
    return done;
  }
}

// Copier is a button that copies a text, and says that it did.
export function Copier({text, children}) {
  const [said, setSaid] = useState('');
  const copy = async () => setSaid(await copyText(text) ? 'Copied' : 'Copy failed');
  return html`<button type="button" onClick=${copy}>${said || children}</button>`;
}
