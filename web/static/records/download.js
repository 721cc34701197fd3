// Downloads. A browser streams a navigation to disk, whatever its size, but a link cannot send a token. With a
// session, a form therefore posts the token to /download.
import {authFetch, problemOf} from '../api/client.js';
import {sessionToken} from '../api/session.js';
import {Notice} from '../ui/components.js';
import {html} from '../ui/html.js';
import {useAction} from '../ui/load.js';

// submitDownload saves an API path as a file, without leaving the page.
function submitDownload(/** @type {string} */ path, /** @type {string} */ name) {
  const form = document.createElement('form');
  form.method = 'post';
  form.action = '/download';
  for (const [field, value] of Object.entries({path, name, login: sessionToken()})) {
    const input = document.createElement('input');
    Object.assign(input, {type: 'hidden', name: field, value});
    form.append(input);
  }
  document.body.append(form);
  form.submit();
  form.remove();
}

// DownloadButton is a plain link without a session. With one, it sends HEAD first to show any error, because the
// browser would only report a failed download.
export function DownloadButton(/** @type {{href: string, name: string, children: unknown}} */ props) {
  const {href, name, children, ...link} = props;
  const {act, busy, error} = useAction();
  if (!sessionToken()) return html`<a ...${link} download=${name} href=${href}>${children}</a>`;
  const save = () => act(async () => {
    const response = await authFetch(href, {method: 'HEAD'});
    if (!response.ok) throw problemOf(response, await (await authFetch(href)).text());
    submitDownload(href, name);
  });
  return html`
    <button type="button" ...${link} data-file=${name} disabled=${busy} onClick=${save}>${children}</button>
    <${Notice} problem=${error} />`;
}
