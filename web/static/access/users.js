// The users, and what administrators do with them.
import {useState} from 'preact/hooks';
import {del, get, patch, put} from '../api/client.js';
import {CurlButton, curl} from '../ui/curl.js';
import {byPassword} from './login.js';
import {html} from '../ui/html.js';
import {useAct, useLoad} from '../ui/load.js';
import {renew} from '../api/session.js';
import {href} from '../ui/route.js';
import {Secret} from './secret.js';
import {Field, Loaded, Minute, Modal, Notice, Table, TypedConfirm} from '../ui/components.js';
import {Guarded, useWho} from '../ui/permissions.js';

// Users is a part of the page for administrators.
export function Users() {
  const load = useLoad((signal) => get('/v1/users', {signal}), [], 10_000);
  const [open, setOpen] = useState();
  const close = () => { setOpen(undefined); load.reload(); };
  return html`
    <div class="bar"><span class="grow"></span>
      <${CurlButton} commands=${[['List users', curl('GET', '/v1/users')]]} />
      <${Guarded} needs="admin" class="main" onClick=${() => setOpen([NewUser])}>New user<//></div>
    <${Loaded} load=${load}>${({users}) => (users.length === 0
      ? html`<p class="empty">No users yet.</p>`
      : html`<${Table} label="Users" head=${['Name', 'Roles', 'Password', 'Password changed', 'Actions']}>
        ${users.map((user) => html`<${Row} key=${user.name} user=${user} open=${setOpen} />`)}<//>`)}<//>
    ${open && html`<${open[0]} user=${open[1]} close=${close} />`}`;
}

const kinds = {
  made: 'generated', none: 'none (API tokens only)',
  chosen: html`<span class="warn" title="Anyone with a backup can try to guess this password">user-chosen</span>`,
};

function Row({user, open}) {
  const {name, roles, password, password_changed_at: changed} = user;
  const button = (text, dialog, look) => html`
    <${Guarded} needs="admin" class=${look} aria-label=${`${text}: ${name}`}
      onClick=${() => open([dialog, user])}>${text}<//>`;
  return html`
    <tr data-of-user=${name}>
      <th scope="row">
        <a data-row title="Show ACLs" href=${href(['access', 'rights'], {who: 'User:' + name})}>${name}</a></th>
      <td>${roles.map((role) => html`<span class="badge">${role}</span> `)}</td>
      <td>${kinds[password]}</td>
      <td>${changed ? html`<${Minute} at=${changed} />` : '–'}</td>
      <td class="line">${button('Edit roles', Roles, 'plain')}${button('Reset password', Password, 'plain')}${
        button('Delete', Delete, 'plain bad')}</td>
    </tr>`;
}

// Choice asks for a password, or has one made, which is best: nobody can guess it.
function Choice({choice, password, set, none}) {
  return html`
    <div class="fields">
      <${Field} label="Password">
        <select name="choice" value=${choice} onChange=${(e) => set({choice: e.target.value})}>
          <option value="made">generate (shown once)</option>
          <option value="chosen">enter a password</option>
          ${none && html`<option value="none">none (API tokens only)</option>`}
        </select><//>
      ${choice === 'chosen' && html`<${Field} label="New password" hint="At least 12 characters">
        <input name="password" type="password" required autocomplete="new-password" value=${password}
          onInput=${(e) => set({password: e.target.value})} /><//>`}
    </div>`;
}

const rolesOf = (text) => text.split(/[\s,]+/).filter(Boolean);

function NewUser({close}) {
  const [form, setForm] = useState({name: '', roles: '', choice: 'made', password: ''});
  const [made, setMade] = useState();
  const {act, busy, error} = useAct();
  const set = (change) => setForm({...form, ...change});
  const vars = {user: form.name.trim()}, body = {};
  const commands = vars.user ? [['Create the user', curl('PUT', '/v1/users/{user}', {vars, body})]] : [];
  if (rolesOf(form.roles).length > 0) body.roles = rolesOf(form.roles);
  if (form.choice === 'none') body.no_password = true;
  const submit = async (event) => {
    event.preventDefault();
    const sent = form.choice === 'chosen' ? {...body, password: form.password} : body;
    const user = await act(() => put('/v1/users/{user}', {vars, body: sent}));
    if (user?.password) setMade(user.password);
    else if (user) close();
  };
  if (made) return html`<${Secret} title=${'Password for ' + vars.user} text=${made} close=${close} />`;
  return html`
    <${Modal} title="New user" close=${close}>
      <form onSubmit=${submit}>
        <${Field} label="Name" hint="Letters, digits, “.”, “_”, “@” and “-”">
          <input name="name" autofocus required autocomplete="off" autocapitalize="off" spellcheck=${false}
            value=${form.name} onInput=${(e) => set({name: e.target.value})} /><//>
        <${RolesField} value=${form.roles} set=${set} />
        <${Choice} ...${form} set=${set} none />
        <${Notice} problem=${error} />
        <footer>
          <${CurlButton} commands=${commands} />
          <button type="button" onClick=${close}>Cancel</button>
          <button class="main" disabled=${busy}>Create</button>
        </footer>
      </form>
    <//>`;
}

function RolesField({value, set}) {
  return html`
    <${Field} label="Roles" hint="Separate roles with spaces. The admin role has all permissions and manages users.">
      <input name="roles" autocomplete="off" autocapitalize="off" spellcheck=${false} value=${value}
        onInput=${(e) => set({roles: e.target.value})} /><//>`;
}

function Roles({user, close}) {
  const [roles, setRoles] = useState(user.roles.join(' '));
  const {act, busy, error} = useAct();
  const vars = {user: user.name}, body = {roles: rolesOf(roles)};
  const type = 'application/json';
  const submit = async (event) => {
    event.preventDefault();
    if (await act(() => patch('/v1/users/{user}', {vars, body, type}))) close();
  };
  const command = curl('PATCH', '/v1/users/{user}', {vars, body});
  return html`
    <${Modal} title=${'Roles for ' + user.name} close=${close}>
      <form onSubmit=${submit}>
        <${RolesField} value=${roles} set=${(change) => setRoles(change.roles)} />
        <${Notice} problem=${error} />
        <footer>
          <${CurlButton} commands=${[['Set the roles', command]]} />
          <button type="button" onClick=${close}>Cancel</button>
          <button class="main" disabled=${busy}>Save</button>
        </footer>
      </form>
    <//>`;
}

// Password gives a user another one. The user's own needs the old one, unless it is
// an administrator's.
export function Password({user, close, old}) {
  const who = useWho(), own = who?.principal === 'User:' + user.name;
  const [form, setForm] = useState({old: '', choice: 'made', password: ''});
  const [made, setMade] = useState();
  const {act, busy, error} = useAct();
  const set = (change) => setForm({...form, ...change});
  const change = async () => {
    const body = {};
    if (old) body.old_password = form.old;
    if (form.choice === 'chosen') body.password = form.password;
    const answer = await put('/v1/users/{user}/password', {vars: {user: user.name}, body, quiet: own});
    setMade(answer.password);
    return own ? byPassword(user.name, answer.password ?? form.password) : undefined;
  };
  const submit = async (event) => {
    event.preventDefault();
    const done = await act(async () => {
      await (own ? renew(change) : change());
      return true;
    });
    if (done && form.choice === 'chosen') close();
  };
  if (made) return html`<${Secret} title=${'Password for ' + user.name} text=${made} close=${close} />`;
  return html`
    <${Modal} title=${'New password for ' + user.name} close=${close}>
      <form onSubmit=${submit}>
        <p>Sessions and connections that use the old password are closed. API tokens remain valid.</p>
        ${old && html`<${Field} label="Current password">
          <input name="old" type="password" autofocus required autocomplete="current-password" value=${form.old}
            onInput=${(e) => set({old: e.target.value})} /><//>`}
        <${Choice} ...${form} set=${set} />
        <${Notice} problem=${error} />
        <footer>
          <button type="button" onClick=${close}>Cancel</button>
          <button class="main" disabled=${busy}>Save</button>
        </footer>
      </form>
    <//>`;
}

function Delete({user, close}) {
  const {act, busy, error} = useAct();
  const vars = {user: user.name};
  const confirm = async () => {
    if (await act(() => del('/v1/users/{user}', {vars})) !== undefined) close();
  };
  return html`
    <${TypedConfirm} title="Delete user" name=${user.name} button="Delete permanently" confirm=${confirm}
      close=${close} busy=${busy} problem=${error}>
      <p>The user loses access immediately, and their API tokens are revoked. The user's ACLs remain, and would apply
        to a new user with the same name.</p>
      <${CurlButton} commands=${[['Delete the user', curl('DELETE', '/v1/users/{user}', {vars})]]} />
    <//>`;
}
