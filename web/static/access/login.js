// The login page. It replaces the screen that needs a session but keeps the URL, so the user returns to that
// screen.
import {useEffect} from 'preact/hooks';
import {get, post, Problem} from '../api/client.js';
import {endSession, startSession} from '../api/session.js';
import {Field, Notice, useModalDialog} from '../ui/components.js';
import {useForm} from '../ui/forms.js';
import {html} from '../ui/html.js';
import {useAction, useLoad} from '../ui/load.js';
import {isAuthenticated} from '../ui/permissions.js';
import {href, navigate} from '../ui/route.js';
import {startOIDCLogin} from './oidc.js';

// basicAuth builds the Authorization header. btoa takes bytes, so the text is encoded as UTF-8 first.
const basicAuth = (/** @type {string} */ user, /** @type {string} */ password) =>
  'Basic ' + btoa(String.fromCharCode(...new TextEncoder().encode(`${user}:${password}`)));

// logInWithPassword resolves to a session token that is valid for 12 hours.
export async function logInWithPassword(/** @type {string} */ user, /** @type {string} */ password) {
  const {token} = await post('/v1/login', {headers: {Authorization: basicAuth(user, password)}, quiet: true});
  return token;
}

const incorrect = (/** @type {string} */ what) =>
  new Problem({title: 'Authentication failed', detail: `The ${what} is incorrect.`});

// verifyToken resolves to the owner of an API token, which then serves as the session token. Without enforcement, a
// node treats an invalid token as anonymous instead of rejecting it.
async function verifyToken(/** @type {string} */ token) {
  const identity = await get('/v1/login', {headers: {Authorization: 'Bearer ' + token}, quiet: true});
  if (!isAuthenticated(identity)) throw incorrect('token');
  return identity.principal;
}

// messages explain the login page, by error code.
/** @type {Record<string, string>} */
const messages = {
  credentials_expired: 'Your session has expired. Log in to continue.',
  invalid_credentials: 'Your session is no longer valid. Log in to continue.',
};

// The browser does not send a token that it knows has expired, so any error code with a stored principal means
// expiry.
const messageFor = (/** @type {UI.Prompt} */ {code, principal}) =>
  messages[/** @type {string} */ (code)] ?? (code && principal && messages.credentials_expired);

// LoginPage is the form. prompt is the problem that caused it.
export function LoginPage(/** @type {{prompt: UI.Prompt}} */ {prompt}) {
  const [form, set, setForm] = useForm({user: '', password: '', token: /** @type {string | undefined} */ (undefined)});
  const {act, busy, error} = useAction();
  const anonymousAccess = useLoad((signal) => get('/v1/login', {signal, quiet: true}), []).data;
  const provider = useLoad((signal) => get('/v1/login/oidc', {signal, quiet: true}), []).data;
  const withPassword = form.token === undefined;
  useEffect(() => {
    const before = document.title;
    document.title = 'Log in · Chronik';
    addEventListener('hashchange', endSession); // the new screen may not need a session
    return () => {
      document.title = before;
      removeEventListener('hashchange', endSession);
    };
  }, []);
  const submit = async (/** @type {Event} */ event) => {
    event.preventDefault();
    const user = form.user.trim(), token = /** @type {string} */ (form.token?.trim());
    /** @type {[token: string, principal: string] | undefined} */
    const session = await act(async () => {
      try {
        if (withPassword) return [await logInWithPassword(user, form.password), 'User:' + user];
        return [token, await verifyToken(token)];
      } catch (caught) {
        const problem = /** @type {UI.Problem} */ (caught);
        if (problem.status !== 401 || problem.code === 'credentials_expired') throw problem;
        throw incorrect(withPassword ? 'username or password' : 'token');
      }
    });
    if (session) startSession(...session);
  };
  const continueAnonymously = () => (location.hash.length > 2 ? navigate(href([])) : endSession());
  return html`
    <form class="enter" onSubmit=${submit}>
      <h1>Log in</h1>
      ${messageFor(prompt) && html`<p role="status">${messageFor(prompt)}</p>`}
      ${withPassword ? html`
        <${Field} label="Username">
          <input name="user" autofocus required autocomplete="username" autocapitalize="off" spellcheck=${false}
            value=${form.user} onInput=${set('user')} /><//>
        <${Field} label="Password">
          <input name="password" type="password" required autocomplete="current-password" value=${form.password}
            onInput=${set('password')} /><//>`
      : html`
        <${Field} label="API token" hint="Starts with chronik_. This browser stores it for 12 hours.">
          <input name="token" type="password" required autocomplete="off" value=${form.token}
            onInput=${set('token')} /><//>`}
      <${Notice} problem=${error ?? prompt.problem} />
      <footer class="bar">
        <button class="main" disabled=${busy}>${busy ? 'Logging in…' : 'Log in'}</button>
        <button type="button" onClick=${() => setForm({...form, token: withPassword ? '' : undefined})}>${
          withPassword ? 'Use an API token' : 'Use a password'}</button>
        ${provider && html`
          <button type="button" data-provider disabled=${busy}
            onClick=${() => act(() => startOIDCLogin(provider))}>Log in with ${
            new URL(provider.authorization_endpoint).hostname}</button>`}
        ${anonymousAccess && html`
          <button type="button" onClick=${continueAnonymously}>Continue without logging in</button>`}
      </footer>
      <p class="muted small">An administrator can create a user with <code>chronik user create NAME</code> and reset a
        password with <code>chronik user alter NAME --new-password</code>.</p>
    </form>`;
}

// LoginOverlay shows the form above a page that has an unfinished form, and hides that page.
export function LoginOverlay(/** @type {{prompt: UI.Prompt}} */ {prompt}) {
  const ref = useModalDialog();
  return html`
    <dialog ref=${ref} class="over" aria-label="Log in"
      onCancel=${(/** @type {Event} */ event) => event.preventDefault()}
      onClose=${() => ref.current?.showModal()}><div class="dialog"><${LoginPage} prompt=${prompt} /></div></dialog>`;
}
