// The browser's session: a bearer token that is sent with each request. It is in localStorage, which belongs to one
// origin; a cookie would be sent to every port of the host.
import {useEffect, useState} from 'preact/hooks';

/**
 * @typedef {{token?: string, principal?: string, until?: number}} Session
 * @typedef {{generation: number, prompt: UI.Prompt | undefined, keepPage: boolean}} State
 */

const storageKey = 'chronik.login';

// maxSessionMs is how long the browser keeps a token. Password sessions expire then anyway, but an API token would
// stay forever.
const maxSessionMs = 12 * 3600_000;

/** @type {Session} */
let inMemory = {}; // the session, if localStorage is unavailable
let pins = 0; // while positive, the login page cannot replace the current page
let prompting = false;

/** @returns {Session} */
function stored() {
  try {
    return JSON.parse(/** @type {string} */ (localStorage.getItem(storageKey))) ?? inMemory;
  } catch {
    return inMemory; // invalid JSON, or no storage
  }
}

// sessionToken returns the token, or undefined without a valid session.
export function sessionToken() {
  const {token, until} = stored();
  return Date.now() < /** @type {number} */ (until) ? token : undefined;
}

// isLoginPending reports whether the login page is shown. Polling pauses meanwhile.
export const isLoginPending = () => prompting;

function store(/** @type {string} */ token, /** @type {string | undefined} */ principal) {
  const session = {token, principal, until: Date.now() + maxSessionMs};
  inMemory = {};
  try {
    localStorage.setItem(storageKey, JSON.stringify(session));
  } catch {
    inMemory = session;
  }
}

// startSession stores a token. The page is reset, unless the same user returns to an unfinished form.
export function startSession(/** @type {string} */ token, /** @type {string} */ principal) {
  store(token, principal);
  notify();
}

// pinPage keeps the current page, even if the session expires, until the returned function is called. Use it for
// content that cannot be shown again.
export function pinPage() {
  pins++;
  return () => { pins--; };
}

// renewSession replaces the token with the result of change, if any, and keeps the page. A password change revokes
// the session of the old password.
export async function renewSession(/** @type {() => Promise<string | undefined>} */ change) {
  const release = pinPage();
  try {
    const token = await change();
    if (token) store(token, stored().principal);
  } finally {
    release();
  }
}

// clear removes the token. It keeps the principal of an expired session, so that every tab can recognize a
// returning user.
/** @param {string} [expiredPrincipal] */
function clear(expiredPrincipal) {
  inMemory = {};
  try {
    if (expiredPrincipal) localStorage.setItem(storageKey, JSON.stringify({principal: expiredPrincipal}));
    else localStorage.removeItem(storageKey);
  } catch {
    // No storage, so there is nothing to clear.
  }
}

// endSession logs out in this browser only.
export function endSession() {
  clear();
  notify();
}

// notify reports a session change to useSession. With a prompt, the login page opens.
/** @param {UI.Prompt} [prompt] */
const notify = (prompt) => dispatchEvent(new CustomEvent('login', {detail: prompt}));

// requireLogin opens the login page, on the user's request or after a 401. prompt is the problem that caused it,
// and sent is the token of the rejected request.
export function requireLogin(/** @type {UI.Prompt} */ prompt = {}, sent = sessionToken()) {
  if (pins > 0 || sent !== sessionToken()) return; // pinned, or the request used an earlier session
  const {principal} = stored();
  clear(prompt.code && principal);
  notify({...prompt, principal});
}

function nextState(/** @type {State} */ {generation, prompt: before, keepPage},
  /** @type {UI.Prompt | undefined} */ prompt) {
  if (prompt && before) return {generation, prompt: before, keepPage}; // another 401 on the same page
  if (prompt) {
    const hasOpenForm = prompt.code && prompt.principal && document.querySelector('dialog[open] form');
    return {generation: hasOpenForm ? generation : generation + 1, prompt, keepPage: Boolean(hasOpenForm)};
  }
  const sameUser = keepPage && sessionToken() && stored().principal === /** @type {UI.Prompt} */ (before).principal;
  return {generation: sameUser ? generation : generation + 1, prompt: undefined, keepPage: false};
}

// useSession returns {generation, prompt, keepPage}. generation changes with the session, and prompt is set while
// the user must log in. keepPage means that the page has an unfinished form: it stays mounted, and generation does
// not change if the same user logs in again.
export function useSession(/** @type {UI.Prompt | undefined} */ initialPrompt) {
  const [state, setState] = useState({generation: 0, prompt: initialPrompt, keepPage: false});
  prompting = state.prompt !== undefined;
  useEffect(() => {
    const changed = (/** @type {{detail?: UI.Prompt | null}} */ {detail}) =>
      setState((now) => nextState(now, detail ?? undefined));
    const changedInOtherTab = (/** @type {StorageEvent} */ event) => { // a login, logout or expiry
      if (pins > 0 || event.key !== storageKey && event.key !== null) return;
      const {principal} = stored();
      changed({detail: principal && !sessionToken() ? {code: 'credentials_expired', principal} : undefined});
    };
    addEventListener('login', changed);
    addEventListener('storage', changedInOtherTab);
    return () => {
      removeEventListener('login', changed);
      removeEventListener('storage', changedInOtherTab);
    };
  }, []);
  return state;
}
