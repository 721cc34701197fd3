// The login of this browser: a token that is sent as a header with each call. It
// is kept for this origin alone; a cookie would go to every port of the host.
import {useEffect, useState} from 'preact/hooks';

const key = 'chronik.login';

// longest is the ms after which the browser forgets a login. Those of a password
// end then in any case; the token of a program would be kept for ever.
const longest = 12 * 3600_000;

let unkept = {}; // where the browser keeps nothing, a login lasts until the page is left
let holds = 0; // while there are any, nothing takes the page away
let asks = false;

function kept() {
  try {
    return JSON.parse(localStorage.getItem(key)) ?? unkept;
  } catch {
    return unkept; // not ours, or no storage
  }
}

// login is the token, undefined without one.
export function login() {
  const {token, until} = kept();
  return Date.now() < until ? token : undefined;
}

// asking tells whether somebody has to log in before anything else can be asked for.
export const asking = () => asks;

function keep(token, principal) {
  const fresh = {token, principal, until: Date.now() + longest};
  unkept = {};
  try {
    localStorage.setItem(key, JSON.stringify(fresh));
  } catch {
    unkept = fresh;
  }
}

// remember keeps a login. The page begins anew with it, but for a form that is half
// filled in, if its user comes back.
export function remember(token, principal) {
  keep(token, principal);
  tell();
}

// hold keeps the page as it is, with a login or without, until the function that it
// returns is called: it shows what is not shown again.
export function hold() {
  holds++;
  return () => { holds--; };
}

// renew replaces the login by what change resolves to, undefined if there is none,
// while the page stays: a new password ends the login by the old one.
export async function renew(change) {
  const release = hold();
  try {
    const token = await change();
    if (token) keep(token, kept().principal);
  } finally {
    release();
  }
}

// drop forgets the login, but for whose it was, if it has ended by itself: he may come
// back, in other tabs, too.
function drop(ended) {
  unkept = {};
  try {
    if (ended) localStorage.setItem(key, JSON.stringify({principal: ended}));
    else localStorage.removeItem(key);
  } catch {
    // the browser keeps nothing
  }
}

// forget ends the login in this browser.
export function forget() {
  drop();
  tell();
}

// tell has the page ask for a login; why is the problem that led to it.
const tell = (why) => dispatchEvent(new CustomEvent('login', {detail: why}));

// askFor shows the page for logging in, because somebody wants that, or a call that
// was sent with a login, undefined if without, was refused.
export function askFor(why = {}, sent = login()) {
  if (holds > 0 || sent !== login()) return; // an old call: there is another login by now
  const {principal} = kept();
  drop(why.code && principal);
  tell({...why, principal});
}

// next is the state after a change of the login; why, if somebody has to log in.
function next({turn, why: before, half}, why) {
  if (why && before) return {turn, why: before, half}; // another call of the same page
  if (why) {
    const begun = why.code && why.principal && document.querySelector('dialog[open] form');
    return {turn: begun ? turn : turn + 1, why, half: Boolean(begun)};
  }
  const back = half && login() && kept().principal === before.principal;
  return {turn: back ? turn : turn + 1, why: undefined, half: false};
}

// useLogin is {turn, why, half}: turn is another number after each change of the
// login, why is set while somebody has to log in. With half, the page has a form that
// is half filled in, and goes on with the same turn if its user comes back. first is
// why at the begin.
export function useLogin(first) {
  const [state, setState] = useState({turn: 0, why: first, half: false});
  asks = state.why !== undefined;
  useEffect(() => {
    const changed = ({detail}) => setState((now) => next(now, detail ?? undefined));
    const elsewhere = (event) => { // another tab logged in or out, or saw the login end
      if (holds > 0 || event.key !== key && event.key !== null) return;
      const {principal} = kept();
      changed({detail: principal && !login() ? {code: 'credentials_expired', principal} : undefined});
    };
    addEventListener('login', changed);
    addEventListener('storage', elsewhere);
    return () => {
      removeEventListener('login', changed);
      removeEventListener('storage', elsewhere);
    };
  }, []);
  return state;
}
