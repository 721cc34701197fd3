// What is shown once: a password or a token that was made.
import {useEffect} from 'preact/hooks';
import {Command} from '../ui/curl.js';
import {html} from '../ui/html.js';
import {hold} from '../api/session.js';
import {Modal} from '../ui/components.js';

// Secret stays until it is closed, even if the login ends meanwhile.
export function Secret({title, text, close}) {
  useEffect(hold, []);
  return html`
    <${Modal} title=${title} firm close=${close}>
      <p>Copy it now. It cannot be shown again.</p>
      <div data-secret><${Command} what=${title} command=${text} /></div>
      <footer><button type="button" class="main" onClick=${close}>Done</button></footer>
    <//>`;
}
