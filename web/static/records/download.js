// Files to download. The browser saves what it navigates to while it comes, however
// much it is, but a link sends no login: with one, a form has it in its body.
import {ask, problemOf} from '../api/client.js';
import {html} from '../ui/html.js';
import {useAct} from '../ui/load.js';
import {login} from '../api/session.js';
import {Notice} from '../ui/components.js';

// send has the browser save what the API has at an address. The page stays.
function send(path, name) {
  const form = document.createElement('form');
  form.method = 'post';
  form.action = '/download';
  for (const [field, value] of Object.entries({path, name, login: login()})) {
    const input = document.createElement('input');
    Object.assign(input, {type: 'hidden', name: field, value});
    form.append(input);
  }
  document.body.append(form);
  form.submit();
  form.remove();
}

// Save is a link to what the API has at an address, or a button that sends a form for
// it. What would be refused is said here: the browser would only say that it failed.
export function Save({href, name, children, ...link}) {
  const {act, busy, error} = useAct();
  if (!login()) return html`<a ...${link} download=${name} href=${href}>${children}</a>`;
  const save = () => act(async () => {
    const response = await ask(href, {method: 'HEAD'});
    if (!response.ok) throw problemOf(response, await (await ask(href)).text());
    send(href, name);
  });
  return html`
    <button type="button" ...${link} data-file=${name} disabled=${busy} onClick=${save}>${children}</button>
    <${Notice} problem=${error} />`;
}
