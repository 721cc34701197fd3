// The account of who has logged in: who he is to the node, his password and tokens.
import {useState} from 'preact/hooks';
import {del} from './api.js';
import {CurlButton, curl} from './curl.js';
import {html} from './html.js';
import {useAct} from './load.js';
import {askFor} from './login.js';
import {Tokens} from './tokens.js';
import {Minute, Notice} from './ui.js';
import {Password} from './users.js';
import {known, nameOf, useWho} from './who.js';

// Account needs a login: what it loads leads to one.
export function Account() {
  const who = useWho(), elsewhere = who?.principal.startsWith('User:oidc:');
  const by = who?.token ? `token ${who.token}` : elsewhere ? 'identity provider' : 'password';
  const personal = known(who) && !who.token && !elsewhere;
  const [changing, setChanging] = useState(false);
  const {act, busy, error} = useAct();
  const leave = async () => {
    if (await act(() => del('/v1/login')) !== undefined) askFor();
  };
  return html`
    <div class="title">
      <h1>Account</h1>
      <${CurlButton} commands=${[['Who you are', curl('GET', '/v1/login')]]} />
      <button type="button" disabled=${!personal} onClick=${() => setChanging(true)}>New password</button>
      <button type="button" disabled=${!(personal || elsewhere) || busy} onClick=${leave}>Log out everywhere</button>
    </div>
    <${Notice} problem=${error} />
    ${known(who) && html`
      <dl class="facts" data-account>
        <div><dt>You are</dt><dd>${who.principal}</dd></div>
        <div><dt>Roles</dt><dd>${who.roles.join(', ') || 'none'}</dd></div>
        <div><dt>By</dt><dd>${by}</dd></div>
        <div><dt>Until</dt><dd>${who.expires_at ? html`<${Minute} at=${who.expires_at} />` : 'you log out'}</dd></div>
      </dl>`}
    <h2>Your tokens</h2>
    <${Tokens} own />
    ${changing && html`<${Password} user=${{name: nameOf(who.principal)}} old close=${() => setChanging(false)} />`}`;
}
