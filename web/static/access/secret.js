// The dialog that shows a generated password or token once.
import {useEffect} from 'preact/hooks';
import {pinPage} from '../api/session.js';
import {Modal} from '../ui/components.js';
import {Command} from '../ui/curl.js';
import {html} from '../ui/html.js';

// SecretDialog stays open until the user closes it, even if the session expires.
export function SecretDialog(/** @type {{title: string, text: string, close: () => void}} */ {title, text, close}) {
  useEffect(pinPage, []);
  return html`
    <${Modal} title=${title} persistent close=${close}>
      <p>Copy it now. It cannot be shown again.</p>
      <div data-secret><${Command} what=${title} command=${text} /></div>
      <footer><button type="button" class="main" onClick=${close}>Done</button></footer>
    <//>`;
}
