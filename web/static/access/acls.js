// The ACLs tab.
import {useState} from 'preact/hooks';
import {del, get, post} from '../api/client.js';
import {Field, Loaded, Modal, Notice, Table} from '../ui/components.js';
import {curl, CurlButton} from '../ui/curl.js';
import {FormDialog, useForm} from '../ui/forms.js';
import {html} from '../ui/html.js';
import {useAction, useLoad} from '../ui/load.js';
import {GuardedButton} from '../ui/permissions.js';
import {href} from '../ui/route.js';
import {parseResource, resourceText} from './tokens.js';

// ACLs lists all ACLs, or those of the principal in the URL parameter who ("User:alice").
export function ACLs(/** @type {{query: UI.Query}} */ {query}) {
  const {who} = query;
  const options = {query: {principal: who}};
  const load = useLoad((signal) => get('/v1/acls', {...options, signal}), [who], 10_000);
  const [creating, setCreating] = useState(false);
  const [deleting, setDeleting] = /** @type {UI.State<API.ACL | undefined>} */ (useState());
  const close = () => { setCreating(false); setDeleting(undefined); load.reload(); };
  return html`
    <div class="bar">
      ${who && html`<span>ACLs for <strong>${who}</strong></span>
        <a class="button" href=${href(['access', 'rights'])}>All ACLs</a>`}
      <span class="grow"></span>
      <${CurlButton} commands=${[['List ACLs', curl('GET', '/v1/acls', options)]]} />
      <${GuardedButton} needs="admin" class="main" onClick=${() => setCreating(true)}>New ACL<//></div>
    <${Loaded} load=${load}>${(/** @type {{acls: API.ACL[]}} */ {acls}) => (acls.length === 0
      ? html`<p class="empty">No ACLs. Users other than administrators need an ACL for every operation.</p>`
      : html`<${Table} label="ACLs" head=${['Principal', 'Permission', 'Operation', 'Resource', 'Host', 'Actions']}>
        ${acls.map((acl) => html`<${Row} key=${JSON.stringify(acl)} acl=${acl} remove=${setDeleting} />`)}<//>`)}<//>
    <p class="muted small">Deny overrides allow. Allowing Read, Write, Delete or Alter also allows Describe.</p>
    ${creating && html`<${NewACL} who=${who} close=${close} />`}
    ${deleting && html`<${DeleteACL} acl=${deleting} close=${close} />`}`;
}

const aclText = (/** @type {API.ACL} */ acl) => `${acl.principal} ${acl.operation.toLowerCase()} ${resourceText(acl)}`;

function Row(/** @type {{acl: API.ACL, remove: (acl: API.ACL) => void}} */ {acl, remove}) {
  return html`
    <tr data-rule=${aclText(acl)}>
      <th scope="row"><a data-row href=${href(['access', 'rights'], {who: acl.principal})}>${acl.principal}</a></th>
      <td>${acl.deny ? html`<span class="badge bad">deny</span>` : html`<span class="badge good">allow</span>`}</td>
      <td>${acl.operation}</td>
      <td><code>${resourceText(acl)}</code></td>
      <td>${acl.host ?? html`<span class="muted">any</span>`}</td>
      <td><${GuardedButton} needs="admin" class="plain bad" aria-label=${'Delete ACL ' + aclText(acl)}
        onClick=${() => remove(acl)}>Delete<//></td>
    </tr>`;
}

const operations = ['Read', 'Write', 'Create', 'Delete', 'Alter', 'Describe', 'DescribeConfigs', 'AlterConfigs', 'All'];

// NewACL is the dialog that creates an ACL. The caller can prefill it, for example from a denied request.
export function NewACL(/** @type {UI.Dialog & {who?: string, operation?: string, on?: string}} */
  {who = 'User:', operation = 'Read', on = '', close}) {
  const [form, set] = useForm({who, verb: 'allow', operation, on, host: ''});
  const resource = parseResource(form.on.trim());
  /** @type {Partial<API.ACL>} */
  const body = {principal: form.who.trim(), operation: form.operation, ...resource};
  if (form.verb === 'deny') body.deny = true;
  if (form.host.trim()) body.host = form.host.trim();
  const commands = resource ? [['Create the ACL', curl('POST', '/v1/acls', {body})]] : [];
  const submit = () => post('/v1/acls', {body}).then(close);
  return html`
    <${FormDialog} title="New ACL" button="Create" submit=${submit} close=${close}
      commands=${commands} disabled=${!resource}>
      <${Field} label="Principal" hint="User:NAME, Role:NAME, or User:* for all authenticated users">
        <input name="who" autofocus required autocomplete="off" autocapitalize="off" spellcheck=${false}
          value=${form.who} onInput=${set('who')} /><//>
      <div class="fields">
        <${Field} label="Permission"><select name="verb" value=${form.verb} onChange=${set('verb')}>
          <option value="allow">allow</option><option value="deny">deny</option></select><//>
        <${Field} label="Operation"><select name="operation" value=${form.operation} onChange=${set('operation')}>
          ${operations.map((name) => html`<option>${name}</option>`)}</select><//>
      </div>
      <${Field} label="Resource" hint="topic:orders, topic:orders* (a prefix), group:billing or cluster">
        <input name="on" required autocomplete="off" autocapitalize="off" spellcheck=${false} value=${form.on}
          onInput=${set('on')} /><//>
      <${Field} label="Host" hint="The client's IP address. Leave empty for any host.">
        <input name="host" autocomplete="off" value=${form.host} onInput=${set('host')} /><//>
    <//>`;
}

// DeleteACL filters by every field of the ACL, so that similar ones are not deleted.
function DeleteACL(/** @type {UI.Dialog & {acl: API.ACL}} */ {acl, close}) {
  const {act, busy, error} = useAction();
  const {principal, operation, type, name, pattern, host = '*', deny = false} = acl;
  const options = {query: {principal, operation, type, name, pattern, host, deny}};
  const confirm = async () => {
    if (await act(() => del('/v1/acls', options))) close();
  };
  return html`
    <${Modal} title="Delete ACL" close=${close}>
      <p><code>${deny ? 'deny' : 'allow'} ${aclText(acl)}</code></p>
      <p>The change applies on all nodes, including to requests and streams in flight.</p>
      <${Notice} problem=${error} />
      <footer>
        <${CurlButton} commands=${[['Delete the ACL', curl('DELETE', '/v1/acls', options)]]} />
        <button type="button" onClick=${close}>Cancel</button>
        <button type="button" class="danger" disabled=${busy} onClick=${confirm}>Delete</button>
      </footer>
    <//>`;
}
