// The dialog that deletes a subject or one version.
import {registry} from '../api/registry.js';
import {TypedConfirm} from '../ui/forms.js';
import {html} from '../ui/html.js';
import {registryCurl} from './links.js';

/** @typedef {UI.Dialog & {subject: string, version?: number, permanent: boolean, done: () => void}} Props */

// Delete deletes all versions unless it is given one. The registry allows permanent only after a soft deletion.
export function Delete(/** @type {Props} */ {subject, version = 0, permanent, done, close}) {
  const path = version ? '/subjects/{subject}/versions/{version}' : '/subjects/{subject}';
  const options = {vars: {subject, version}, query: {permanent: permanent || undefined}};
  const title = version ? `Delete version ${version}` : 'Delete subject';
  const what = version ? `version ${version}` : 'all versions';
  return html`
    <${TypedConfirm} title=${title} name=${subject} button=${permanent ? 'Delete permanently' : 'Delete'} close=${close}
      submit=${() => registry('DELETE', path, options).then(done)}
      commands=${[[title, registryCurl('DELETE', path, options)]]}>
      <p>${permanent
        ? `This permanently deletes ${what}. Records cannot be decoded once no subject has their schema. ` +
          'It cannot be undone.'
        : `This hides ${what} from producers and compatibility checks (a soft delete). ` +
          'Existing records can still be decoded.'}</p>
    <//>`;
}
