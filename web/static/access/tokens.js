// The API tokens tab, and the text form of ACL resources and token scopes.
import {useState} from 'preact/hooks';
import {del, get, post} from '../api/client.js';
import {Field, Loaded, Minute, Table} from '../ui/components.js';
import {curl, CurlButton} from '../ui/curl.js';
import {FormDialog, TypedConfirm, useForm} from '../ui/forms.js';
import {html} from '../ui/html.js';
import {useLoad} from '../ui/load.js';
import {isAdmin, isAuthenticated, useIdentity, userName} from '../ui/permissions.js';
import {SecretDialog} from './secret.js';

// Tokens lists all tokens for an administrator, and their own for other users. own shows only the user's own in
// both cases.
export function Tokens(/** @type {{own?: boolean}} */ {own}) {
  const load = useLoad((signal) => get('/v1/tokens', {signal}), [], 10_000);
  const identity = useIdentity();
  const [creating, setCreating] = useState(false);
  const [revoking, setRevoking] = /** @type {UI.State<API.Token | undefined>} */ (useState());
  const close = () => { setCreating(false); setRevoking(undefined); load.reload(); };
  const shown = (/** @type {{tokens: API.Token[]}} */ {tokens}) =>
    tokens.filter((t) => !own || t.owner === userName(identity?.principal ?? ''));
  return html`
    <div class="bar"><span class="grow"></span>
      <${CurlButton} commands=${[['List API tokens', curl('GET', '/v1/tokens')]]} />
      <button type="button" class="main" disabled=${!isAuthenticated(identity) || Boolean(identity.token)}
        title=${identity?.token ? 'An API token cannot create tokens. Log in with a password.' : ''}
        onClick=${() => setCreating(true)}>New token</button></div>
    <${Loaded} load=${load}>${(/** @type {{tokens: API.Token[]}} */ list) => (shown(list).length === 0
      ? html`<p class="empty">No API tokens.</p>`
      : html`<${Table} label="API tokens" head=${['Token ID', 'Owner', 'Note', 'Scope', 'Expires', 'Actions']}>
        ${shown(list).map((token) => html`<${Row} key=${token.id} token=${token} revoke=${setRevoking} />`)}<//>`)}<//>
    ${creating && html`<${NewToken} close=${close} />`}
    ${revoking && html`<${RevokeToken} token=${revoking} close=${close} />`}`;
}

function Row(/** @type {{token: API.Token, revoke: (token: API.Token) => void}} */ {token, revoke}) {
  const {id, owner, note, scope, expires_at: expires} = token;
  return html`
    <tr data-token=${id}>
      <th scope="row"><code>${id}</code></th>
      <td>${owner}</td>
      <td>${note}</td>
      <td>${scope ? scope.map((grant) => html`<div><code>${grantText(grant)}</code></div>`) : 'same as the owner'}</td>
      <td>${expires ? html`<${Minute} at=${expires} />` : html`<span class="warn">never</span>`}</td>
      <td><button type="button" class="plain bad" aria-label=${'Revoke token ' + id}
        onClick=${() => revoke(token)}>Revoke</button></td>
    </tr>`;
}

// resourceText formats a resource as the CLI does: topic:orders*.
export const resourceText = (/** @type {API.Resource} */ {type, name, pattern}) =>
  (type === 'Cluster' ? 'cluster' : `${type.toLowerCase()}:${nameText(name, pattern === 'prefixed')}`);

// nameText writes a * that is part of a name as \*, and doubles the backslashes before any *.
function nameText(/** @type {string} */ name, /** @type {boolean} */ prefixed) {
  if (name === '*' && !prefixed) return name;
  const text = name.replace(/(\\*)\*/g, '$1$1\\*');
  return prefixed ? text.replace(/\\*$/, '$&$&*') : text;
}

const grantText = (/** @type {API.Grant} */ grant) =>
  `${grant.operations.join(',').toLowerCase()} ${resourceText(grant)}`;

// parseResource is the inverse of resourceText, and returns undefined for invalid input. A lone * matches every
// name.
export function parseResource(/** @type {string} */ text) {
  if (text === 'cluster') return {type: 'Cluster', name: 'kafka-cluster'};
  const [, type, written] = /^([\w-]+):(.+)$/.exec(text) ?? [];
  if (!type || written === '\\*') return undefined;
  const prefixed = written !== '*' && /(^|[^\\])(\\\\)*\*$/.test(written);
  const name = written.replace(/(\\*)\*/g, (_, run) => run.slice(0, Math.floor(run.length / 2)) + '*');
  return prefixed ? {type, name: name.slice(0, -1), pattern: 'prefixed'} : {type, name};
}

// parseScope parses lines such as "read,write topic:orders*". It throws on an invalid line.
function parseScope(/** @type {string} */ text) {
  return text.split('\n').map((line) => line.trim()).filter(Boolean).map((line) => {
    const [operations, name, more] = line.split(/\s+/);
    const on = parseResource(name ?? '');
    if (!on || more) throw new Error(`Invalid scope “${line}”. Use the form “read,write topic:orders*”.`);
    return {operations: operations.split(','), ...on};
  });
}

const secondsPerDay = 24 * 3600;

function NewToken(/** @type {UI.Dialog} */ {close}) {
  const identity = useIdentity();
  const [form, set] = useForm({owner: userName(identity?.principal ?? ''), note: '', scope: '', days: '90'});
  const [secret, setSecret] = /** @type {UI.State<string | undefined>} */ (useState());
  const bodyOf = () => {
    /** @type {API.TokenSpec} */
    const body = {owner: form.owner.trim(), expires_in_seconds: Number(form.days) * secondsPerDay};
    const scope = parseScope(form.scope);
    if (form.note.trim()) body.note = form.note.trim();
    if (scope.length > 0) body.scope = scope;
    return body;
  };
  const submit = async () => setSecret((await post('/v1/tokens', {body: bodyOf()})).token);
  if (secret) return html`<${SecretDialog} title="API token" text=${secret} close=${close} />`;
  return html`
    <${FormDialog} title="New API token" button="Create" submit=${submit} close=${close}>
      <${Field} label="Note"><input name="note" autofocus autocomplete="off" value=${form.note}
        onInput=${set('note')} /><//>
      <div class="fields">
        <${Field} label="Owner" hint="A token has at most its owner's permissions.">
          <input name="owner" required autocomplete="off" autocapitalize="off" disabled=${!isAdmin(identity)}
            value=${form.owner} onInput=${set('owner')} /><//>
        <${Field} label="Expires">
          <select name="days" value=${form.days} onChange=${set('days')}>
            <option value="1">in 1 day</option><option value="30">in 30 days</option>
            <option value="90">in 90 days</option><option value="365">in 1 year</option>
            <option value="0">never</option>
          </select><//>
      </div>
      <${Field} label="Scope"
        hint="One per line, for example read,write topic:orders*. Leave empty for all of the owner's permissions.">
        <textarea name="scope" rows="3" spellcheck=${false} value=${form.scope}
          onInput=${set('scope')}></textarea><//>
    <//>`;
}

function RevokeToken(/** @type {UI.Dialog & {token: API.Token}} */ {token, close}) {
  const vars = {token: token.id};
  const submit = () => del('/v1/tokens/{token}', {vars}).then(close);
  return html`
    <${TypedConfirm} title="Revoke API token" name=${token.id} button="Revoke permanently" submit=${submit}
      close=${close}>
      <p>Clients that use this token lose access immediately.</p>
      <${CurlButton} commands=${[['Revoke the token', curl('DELETE', '/v1/tokens/{token}', {vars})]]} />
    <//>`;
}
