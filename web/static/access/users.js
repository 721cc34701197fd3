// The Users tab, and the dialogs that create, change and delete users.
import {useState} from 'preact/hooks';
import {del, get, patch, put} from '../api/client.js';
import {renewSession} from '../api/session.js';
import {Field, Loaded, Minute, Table} from '../ui/components.js';
import {curl, CurlButton} from '../ui/curl.js';
import {FormDialog, TypedConfirm, useForm} from '../ui/forms.js';
import {html} from '../ui/html.js';
import {useLoad} from '../ui/load.js';
import {GuardedButton, useIdentity} from '../ui/permissions.js';
import {href} from '../ui/route.js';
import {logInWithPassword} from './login.js';
import {SecretDialog} from './secret.js';

/**
 * @typedef {UI.Dialog & {user: API.User}} DialogProps
 * @typedef {[dialog: (props: DialogProps) => UI.Children, user?: API.User]} OpenDialog
 * @typedef {(field: string) => (event: UI.InputEvent) => void} SetField
 */

// Users is the tab's content.
export function Users() {
  const load = useLoad((signal) => get('/v1/users', {signal}), [], 10_000);
  const [open, setOpen] = /** @type {UI.State<OpenDialog | undefined>} */ (useState());
  const close = () => { setOpen(undefined); load.reload(); };
  return html`
    <div class="bar"><span class="grow"></span>
      <${CurlButton} commands=${[['List users', curl('GET', '/v1/users')]]} />
      <${GuardedButton} needs="admin" class="main" onClick=${() => setOpen([NewUser])}>New user<//></div>
    <${Loaded} load=${load}>${(/** @type {{users: API.User[]}} */ {users}) => (users.length === 0
      ? html`<p class="empty">No users yet.</p>`
      : html`<${Table} label="Users" head=${['Name', 'Roles', 'Password', 'Password changed', 'Actions']}>
        ${users.map((user) => html`<${Row} key=${user.name} user=${user} open=${setOpen} />`)}<//>`)}<//>
    ${open && html`<${open[0]} user=${open[1]} close=${close} />`}`;
}

const passwordKinds = {
  made: 'generated', none: 'none (API tokens only)',
  chosen: html`<span class="warn" title="Anyone with a backup can try to guess this password">user-chosen</span>`,
};

function Row(/** @type {{user: API.User, open: (dialog: OpenDialog) => void}} */ {user, open}) {
  const {name, roles, password, password_changed_at: changed} = user;
  const button = (/** @type {string} */ text, /** @type {OpenDialog[0]} */ dialog,
    /** @type {string} */ className) => html`
    <${GuardedButton} needs="admin" class=${className} aria-label=${`${text}: ${name}`}
      onClick=${() => open([dialog, user])}>${text}<//>`;
  return html`
    <tr data-of-user=${name}>
      <th scope="row">
        <a data-row title="Show ACLs" href=${href(['access', 'rights'], {who: 'User:' + name})}>${name}</a></th>
      <td>${roles.map((role) => html`<span class="badge">${role}</span> `)}</td>
      <td>${passwordKinds[password]}</td>
      <td>${changed ? html`<${Minute} at=${changed} />` : '–'}</td>
      <td class="line">${button('Edit roles', EditRoles, 'plain')}${button('Reset password', ChangePassword, 'plain')}${
        button('Delete', DeleteUser, 'plain bad')}</td>
    </tr>`;
}

// PasswordChoice offers a generated password first, because it cannot be guessed.
function PasswordChoice(/** @type {{choice: string, password: string, set: SetField, none?: boolean}} */
  {choice, password, set, none}) {
  return html`
    <div class="fields">
      <${Field} label="Password">
        <select name="choice" value=${choice} onChange=${set('choice')}>
          <option value="made">generate (shown once)</option>
          <option value="chosen">enter a password</option>
          ${none && html`<option value="none">none (API tokens only)</option>`}
        </select><//>
      ${choice === 'chosen' && html`<${Field} label="New password" hint="At least 12 characters">
        <input name="password" type="password" required autocomplete="new-password" value=${password}
          onInput=${set('password')} /><//>`}
    </div>`;
}

const parseRoles = (/** @type {string} */ text) => text.split(/[\s,]+/).filter(Boolean);

function NewUser(/** @type {UI.Dialog} */ {close}) {
  const [form, set] = useForm({name: '', roles: '', choice: 'made', password: ''});
  const [generated, setGenerated] = /** @type {UI.State<string | undefined>} */ (useState());
  const vars = {user: form.name.trim()}, body = /** @type {API.UserSpec} */ ({});
  if (parseRoles(form.roles).length > 0) body.roles = parseRoles(form.roles);
  if (form.choice === 'none') body.no_password = true;
  const commands = vars.user ? [['Create the user', curl('PUT', '/v1/users/{user}', {vars, body})]] : [];
  const submit = async () => {
    const sent = form.choice === 'chosen' ? {...body, password: form.password} : body;
    const user = await put('/v1/users/{user}', {vars, body: sent});
    if (user.password) setGenerated(user.password);
    else close();
  };
  if (generated) return html`<${SecretDialog} title=${'Password for ' + vars.user} text=${generated} close=${close} />`;
  return html`
    <${FormDialog} title="New user" button="Create" submit=${submit} close=${close} commands=${commands}>
      <${Field} label="Name" hint="Letters, digits, “.”, “_”, “@” and “-”">
        <input name="name" autofocus required autocomplete="off" autocapitalize="off" spellcheck=${false}
          value=${form.name} onInput=${set('name')} /><//>
      <${RolesField} value=${form.roles} set=${set} />
      <${PasswordChoice} ...${form} set=${set} none />
    <//>`;
}

function RolesField(/** @type {{value: string, set: SetField}} */ {value, set}) {
  return html`
    <${Field} label="Roles" hint="Separate roles with spaces. The admin role has all permissions and manages users.">
      <input name="roles" autocomplete="off" autocapitalize="off" spellcheck=${false} value=${value}
        onInput=${set('roles')} /><//>`;
}

function EditRoles(/** @type {DialogProps} */ {user, close}) {
  const [{roles}, set] = useForm({roles: user.roles.join(' ')});
  const vars = {user: user.name}, body = {roles: parseRoles(roles)};
  const submit = () => patch('/v1/users/{user}', {vars, body, type: 'application/json'}).then(close);
  const commands = [['Set the roles', curl('PATCH', '/v1/users/{user}', {vars, body})]];
  return html`
    <${FormDialog} title=${'Roles for ' + user.name} button="Save" submit=${submit} close=${close}
      commands=${commands}>
      <${RolesField} value=${roles} set=${set} />
    <//>`;
}

// ChangePassword sets a user's password. With old it asks for the current one, which the API requires from users
// who are not administrators.
export function ChangePassword(/** @type {UI.Dialog & {user: {name: string}, old?: boolean}} */ {user, close, old}) {
  const identity = useIdentity(), own = identity?.principal === 'User:' + user.name;
  const [form, set] = useForm({old: '', choice: 'made', password: ''});
  const [generated, setGenerated] = /** @type {UI.State<string | undefined>} */ (useState());
  const change = async () => {
    const body = /** @type {{old_password?: string, password?: string}} */ ({});
    if (old) body.old_password = form.old;
    if (form.choice === 'chosen') body.password = form.password;
    const response = await put('/v1/users/{user}/password', {vars: {user: user.name}, body, quiet: own});
    setGenerated(response.password);
    return own ? logInWithPassword(user.name, response.password ?? form.password) : undefined;
  };
  const submit = async () => {
    await (own ? renewSession(change) : change());
    if (form.choice === 'chosen') close();
  };
  if (generated) return html`<${SecretDialog} title=${'Password for ' + user.name} text=${generated} close=${close} />`;
  return html`
    <${FormDialog} title=${'New password for ' + user.name} button="Save" submit=${submit} close=${close}>
      <p>Sessions and connections that use the old password are closed. API tokens remain valid.</p>
      ${old && html`<${Field} label="Current password">
        <input name="old" type="password" autofocus required autocomplete="current-password" value=${form.old}
          onInput=${set('old')} /><//>`}
      <${PasswordChoice} ...${form} set=${set} />
    <//>`;
}

function DeleteUser(/** @type {DialogProps} */ {user, close}) {
  const vars = {user: user.name};
  const submit = () => del('/v1/users/{user}', {vars}).then(close);
  return html`
    <${TypedConfirm} title="Delete user" name=${user.name} button="Delete permanently" submit=${submit}
      close=${close}>
      <p>The user loses access immediately, and their API tokens are revoked. The user's ACLs remain, and would apply
        to a new user with the same name.</p>
      <${CurlButton} commands=${[['Delete the user', curl('DELETE', '/v1/users/{user}', {vars})]]} />
    <//>`;
}
