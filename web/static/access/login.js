// The page for logging in. It takes the place of the view that needs a login, whose
// URL stays, so that it is there again afterwards.
import {useEffect, useRef, useState} from 'preact/hooks';
import {get, post, Problem} from '../api/client.js';
import {html} from '../ui/html.js';
import {useAct, useLoad} from '../ui/load.js';
import {forget, remember} from '../api/session.js';
import {leave} from './oidc.js';
import {go, href} from '../ui/route.js';
import {Field, Notice} from '../ui/components.js';
import {known} from '../ui/permissions.js';

// basic is the header for a password. The text is UTF-8, of which btoa wants bytes.
const basic = (user, password) =>
  'Basic ' + btoa(String.fromCharCode(...new TextEncoder().encode(`${user}:${password}`)));

// byPassword resolves to a login for twelve hours.
export async function byPassword(user, password) {
  const {token} = await post('/v1/login', {headers: {Authorization: basic(user, password)}, quiet: true});
  return token;
}

const wrong = (what) => new Problem({title: 'Authentication failed', detail: `The ${what} is incorrect.`});

// byToken resolves to whose a token is, which is a login itself, once it has been tried.
// An open cluster refuses nobody, but does not know him either.
async function byToken(token) {
  const who = await get('/v1/login', {headers: {Authorization: 'Bearer ' + token}, quiet: true});
  if (!known(who)) throw wrong('token');
  return who.principal;
}

// reasons for being here that are worth a word.
const reasons = {
  credentials_expired: 'Your session has expired. Log in to continue.',
  invalid_credentials: 'Your session is no longer valid. Log in to continue.',
};

// reasonOf is one of them. A login that this browser has forgotten in time is not sent.
const reasonOf = ({code, principal}) => reasons[code] ?? (code && principal && reasons.credentials_expired);

// Enter is the page; why is the problem that led to it.
export function Enter({why}) {
  const [form, setForm] = useState({user: '', password: '', token: undefined});
  const {act, busy, error} = useAct();
  const open = useLoad((signal) => get('/v1/login', {signal, quiet: true}), []).data;
  const provider = useLoad((signal) => get('/v1/login/oidc', {signal, quiet: true}), []).data;
  const set = (member) => (event) => setForm({...form, [member]: event.target.value});
  const byName = form.token === undefined;
  useEffect(() => {
    const before = document.title;
    document.title = 'Log in · Chronik';
    addEventListener('hashchange', forget); // another page may need no login
    return () => {
      document.title = before;
      removeEventListener('hashchange', forget);
    };
  }, []);
  const submit = async (event) => {
    event.preventDefault();
    const user = form.user.trim(), token = form.token?.trim();
    const made = await act(async () => {
      try {
        return byName ? [await byPassword(user, form.password), 'User:' + user] : [token, await byToken(token)];
      } catch (problem) {
        if (problem.status !== 401 || problem.code === 'credentials_expired') throw problem;
        throw wrong(byName ? 'username or password' : 'token');
      }
    });
    if (made) remember(...made);
  };
  const without = () => (location.hash.length > 2 ? go(href([])) : forget());
  return html`
    <form class="enter" onSubmit=${submit}>
      <h1>Log in</h1>
      ${reasonOf(why) && html`<p role="status">${reasonOf(why)}</p>`}
      ${byName ? html`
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
      <${Notice} problem=${error ?? why.problem} />
      <footer class="bar">
        <button class="main" disabled=${busy}>${busy ? 'Logging in…' : 'Log in'}</button>
        <button type="button" onClick=${() => setForm({...form, token: byName ? '' : undefined})}>${
          byName ? 'Use an API token' : 'Use a password'}</button>
        ${provider && html`
          <button type="button" data-provider disabled=${busy}
            onClick=${() => act(() => leave(provider))}>Log in with ${
            new URL(provider.authorization_endpoint).hostname}</button>`}
        ${open && html`<button type="button" onClick=${without}>Continue without logging in</button>`}
      </footer>
      <p class="muted small">An administrator can create a user with <code>chronik user create NAME</code> and reset a
        password with <code>chronik user alter NAME --new-password</code>.</p>
    </form>`;
}

// Over is the same over a page with a form that is half filled in, and hides it.
export function Over({why}) {
  const ref = useRef();
  useEffect(() => {
    const dialog = ref.current, before = document.activeElement;
    dialog.showModal();
    return () => {
      dialog.close();
      before?.focus();
    };
  }, []);
  return html`
    <dialog ref=${ref} class="over" aria-label="Log in" onCancel=${(event) => event.preventDefault()}
      onClose=${() => ref.current?.showModal()}><div class="dialog"><${Enter} why=${why} /></div></dialog>`;
}
