// The Account screen: the current user, their password and their API tokens.
import {useState} from 'preact/hooks';
import {del, Problem} from '../api/client.js';
import {pinPage, requireLogin} from '../api/session.js';
import {Minute, Notice} from '../ui/components.js';
import {curl, CurlButton} from '../ui/curl.js';
import {html} from '../ui/html.js';
import {useAction} from '../ui/load.js';
import {isAuthenticated, useIdentity, userName} from '../ui/permissions.js';
import {Tokens} from './tokens.js';
import {ChangePassword} from './users.js';

// logOutEverywhere revokes all sessions of the user. If this one has already expired, the login page opens as it
// does after a success, so it must say that the other sessions remain.
async function logOutEverywhere() {
  const release = pinPage(); // another request's 401 must not open the login page without that notice
  let prompt;
  try {
    await del('/v1/login', {quiet: true});
  } catch (/** @type {any} */ error) {
    if (error.status !== 401) throw error;
    prompt = {code: error.code, problem: new Problem({
      title: 'No sessions were revoked',
      detail: 'This session had expired, but others may be valid. Log in and select "Log out everywhere" again.',
    })};
  } finally {
    release();
  }
  requireLogin(prompt);
}

// Account requires a session: without one, loading the tokens opens the login page.
export function Account() {
  const identity = useIdentity(), external = identity?.principal.startsWith('User:oidc:');
  const method = identity?.token ? `token ${identity.token}` : external ? 'identity provider' : 'password';
  const personal = isAuthenticated(identity) && !identity.token && !external;
  const [changing, setChanging] = useState(false);
  const {act, busy, error} = useAction();
  return html`
    <div class="title">
      <h1>Account</h1>
      <${CurlButton} commands=${[['Show the current user', curl('GET', '/v1/login')]]} />
      <button type="button" disabled=${!personal} onClick=${() => setChanging(true)}>Change password</button>
      <button type="button" disabled=${!(personal || external) || busy}
        onClick=${() => act(logOutEverywhere)}>Log out everywhere</button>
    </div>
    <${Notice} problem=${error} />
    ${isAuthenticated(identity) && html`
      <dl class="facts" data-account>
        <div><dt>Principal</dt><dd>${identity.principal}</dd></div>
        <div><dt>Roles</dt><dd>${identity.roles.join(', ') || 'none'}</dd></div>
        <div><dt>Authenticated with</dt><dd>${method}</dd></div>
        <div><dt>Expires</dt>
          <dd>${identity.expires_at ? html`<${Minute} at=${identity.expires_at} />` : 'never'}</dd></div>
      </dl>`}
    <h2>Your API tokens</h2>
    <${Tokens} own />
    ${changing && html`
      <${ChangePassword} user=${{name: userName(/** @type {API.Login} */ (identity).principal)}} old
        close=${() => setChanging(false)} />`}`;
}
