// The account of who has logged in: who he is to the node, his password and tokens.
import {useState} from 'preact/hooks';
import {del, Problem} from '../api/client.js';
import {CurlButton, curl} from '../ui/curl.js';
import {html} from '../ui/html.js';
import {useAct} from '../ui/load.js';
import {askFor, hold} from '../api/session.js';
import {Tokens} from './tokens.js';
import {Minute, Notice} from '../ui/components.js';
import {Password} from './users.js';
import {known, nameOf, useWho} from '../ui/permissions.js';

// logOutEverywhere ends all sessions of the user. If this one has ended already, the
// login page follows as after a success, so it has to say that the others remain.
async function logOutEverywhere() {
  const release = hold(); // no other request's 401 shows the page without that notice
  let why;
  try {
    await del('/v1/login', {quiet: true});
  } catch (error) {
    if (error.status !== 401) throw error;
    why = {code: error.code, problem: new Problem({
      title: 'No sessions were revoked',
      detail: 'This session had expired, but others may be valid. Log in and select "Log out everywhere" again.',
    })};
  } finally {
    release();
  }
  askFor(why);
}

// Account needs a login: what it loads leads to one.
export function Account() {
  const who = useWho(), elsewhere = who?.principal.startsWith('User:oidc:');
  const by = who?.token ? `token ${who.token}` : elsewhere ? 'identity provider' : 'password';
  const personal = known(who) && !who.token && !elsewhere;
  const [changing, setChanging] = useState(false);
  const {act, busy, error} = useAct();
  return html`
    <div class="title">
      <h1>Account</h1>
      <${CurlButton} commands=${[['Show the current user', curl('GET', '/v1/login')]]} />
      <button type="button" disabled=${!personal} onClick=${() => setChanging(true)}>Change password</button>
      <button type="button" disabled=${!(personal || elsewhere) || busy}
        onClick=${() => act(logOutEverywhere)}>Log out everywhere</button>
    </div>
    <${Notice} problem=${error} />
    ${known(who) && html`
      <dl class="facts" data-account>
        <div><dt>Principal</dt><dd>${who.principal}</dd></div>
        <div><dt>Roles</dt><dd>${who.roles.join(', ') || 'none'}</dd></div>
        <div><dt>Authenticated with</dt><dd>${by}</dd></div>
        <div><dt>Expires</dt><dd>${who.expires_at ? html`<${Minute} at=${who.expires_at} />` : 'never'}</dd></div>
      </dl>`}
    <h2>Your API tokens</h2>
    <${Tokens} own />
    ${changing && html`<${Password} user=${{name: nameOf(who.principal)}} old close=${() => setChanging(false)} />`}`;
}
