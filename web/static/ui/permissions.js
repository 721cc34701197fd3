// The current user and their permissions. Only the API enforces them: these checks let the console explain a denial
// in advance. A permission (needs) is [operation, resource type, name], or 'admin' for the role.
import {createContext} from 'preact';
import {useContext, useEffect, useState} from 'preact/hooks';
import {get, post, Problem} from '../api/client.js';
import {sessionToken} from '../api/session.js';
import {Advice, Modal, Notice} from './components.js';
import {shellQuote} from './format.js';
import {html} from './html.js';

// IdentityContext holds the response of GET /v1/login, or undefined until it has arrived.
export const IdentityContext = createContext(/** @type {UI.Identity} */ (undefined));

export const useIdentity = () => useContext(IdentityContext);

/**
 * @param {UI.Identity} identity
 * @returns {identity is API.Login & {principal: `User:${string}`}}
 */
export const isAuthenticated = (identity) => identity !== undefined && identity.principal !== 'User:ANONYMOUS';
export const isAdmin = (/** @type {UI.Identity} */ identity) =>
  isAuthenticated(identity) && identity.roles.includes('admin') && !identity.token;

export const userName = (/** @type {string} */ principal) => principal.replace(/^User:/, '');

/** @type {(operation: string) => UI.Permission} */
export const onCluster = (operation) => [operation, 'Cluster', 'kafka-cluster'];

// isAllowed resolves to true if the check itself fails: the API still decides on the real request.
async function isAllowed(/** @type {API.Login} */ identity, /** @type {UI.Permission} */ needs) {
  if (needs === 'admin' || isAdmin(identity)) return isAdmin(identity);
  return (await checkACL(identity.principal, needs)).allowed;
}

/** @type {(principal: string, needs: string[]) => Promise<{allowed: boolean, reason?: string}>} */
const checkACL = (principal, [operation, type, name]) =>
  post('/v1/acls/check', {body: {principal, operation, type, name}, quiet: true}).catch(() => ({allowed: true}));

/** @typedef {Map<string, Promise<boolean>>} Results By permission. */

// permissionCache avoids one check for each button of a table. Its key is the identity, which is fetched again
// every minute, so entries expire with it.
/** @type {WeakMap<API.Login, Results>} */
const permissionCache = new WeakMap();

function isAllowedCached(/** @type {API.Login} */ identity, /** @type {UI.Permission} */ needs) {
  if (!permissionCache.has(identity)) permissionCache.set(identity, new Map());
  const results = /** @type {Results} */ (permissionCache.get(identity)), key = String(needs);
  if (!results.has(key)) results.set(key, isAllowed(identity, needs));
  return /** @type {Promise<boolean>} */ (results.get(key));
}

// usePermission reports whether the user has a permission. It returns undefined until that is known, for an
// anonymous user, and without needs.
export function usePermission(/** @type {UI.Permission | undefined} */ needs) {
  const identity = useIdentity();
  const [has, setHas] = /** @type {UI.State<boolean | undefined>} */ (useState());
  useEffect(() => {
    let unmounted = false;
    if (!isAuthenticated(identity) || !needs) return undefined;
    isAllowedCached(identity, needs).then((allowed) => unmounted || setHas(allowed));
    return () => { unmounted = true; };
  }, [identity, String(needs)]);
  return has;
}

// denialMessage resolves to the message that the API would send. For a scoped token, it does not check whether the
// owner has the permission.
async function denialMessage(/** @type {API.Login} */ {principal, token, roles}, /** @type {UI.Permission} */ needs) {
  const [operation, type, resource] = needs, name = userName(principal);
  if (needs === 'admin') {
    return token && roles.includes('admin')
      ? `API tokens cannot perform administrator operations: log in as ${principal} with a password`
      : `${principal} lacks the role admin; an administrator can grant it with: chronik user alter ${
        shellQuote(name)} --role admin`;
  }
  const cluster = type === 'Cluster', kind = type.toLowerCase();
  const what = `${operation} on ${kind}${cluster ? '' : ` "${resource}"`}`;
  if (token && await hasScope(token)) {
    const scope = type === 'Topic' ? ` --topic ${shellQuote(resource)} --operation ${operation.toLowerCase()}`
      : type === 'Group' ? ` --group ${shellQuote(resource)} --topic TOPIC` : '';
    return `the scope of token ${token} of ${principal} does not include ${what}; ` +
      `create another token with: chronik token create${scope}`;
  }
  if ((await checkACL(principal, needs)).reason === 'deny_acl') {
    return `${principal} lacks ${what}: an ACL denies it; an administrator can find the ACL with: chronik acl list`;
  }
  return `${principal} lacks ${what}; an administrator can grant it with: chronik acl allow ${shellQuote(name)} ${
    operation.toLowerCase()} ${shellQuote(kind + (cluster ? '' : ':' + resource))}`;
}

async function hasScope(/** @type {string} */ token) {
  try {
    const {tokens} = await get('/v1/tokens', {quiet: true});
    return tokens.some((/** @type {API.Token} */ {id, scope}) => id === token && scope);
  } catch {
    return true;
  }
}

// cacheMs is how long requirePermission reuses an identity and its permissions.
const cacheMs = 30_000;

/** @type {{token?: string, until: number, identity: Promise<API.Login>, permissions: Results} | undefined} */
let cached;

// requirePermission throws the API's Problem if the user lacks a permission. Call it before a request that the user
// has not asked for: its denial would be audited, and the security status would advise granting the permission.
// Without enforcement, a node would serve the request but list the user; unlessOpen accepts that.
export async function requirePermission(/** @type {UI.Permission} */ needs, {unlessOpen = false} = {}) {
  if (!cached || cached.token !== sessionToken() || cached.until < performance.now()) {
    const until = performance.now() + cacheMs;
    cached = {token: sessionToken(), until, identity: get('/v1/login'), permissions: new Map()};
  }
  const entry = cached, key = String(needs);
  const identity = await entry.identity.catch((error) => {
    entry.until = 0;
    throw error;
  });
  if (!isAuthenticated(identity) || unlessOpen && !identity.enforced) return;
  if (!entry.permissions.has(key)) entry.permissions.set(key, isAllowed(identity, needs));
  if (await entry.permissions.get(key)) return;
  entry.permissions.delete(key); // it may be granted at any time
  throw new Problem({code: 'forbidden', reads: true, detail: await denialMessage(identity, needs)});
}

// PermissionNotice replaces content that the user may not see.
export function PermissionNotice(/** @type {{needs: UI.Permission}} */ {needs}) {
  const identity = useIdentity();
  const [detail, setDetail] = /** @type {UI.State<string | undefined>} */ (useState());
  useEffect(() => {
    let unmounted = false;
    if (isAuthenticated(identity)) denialMessage(identity, needs).then((text) => unmounted || setDetail(text));
    return () => { unmounted = true; };
  }, [identity, String(needs)]);
  return detail && html`<${Notice} problem=${{code: 'forbidden', reads: true, detail}} />`;
}

/**
 * @typedef {{needs: UI.Permission, onClick: () => void, title?: string, children: UI.Children, class?: string}} Props
 */

// GuardedButton is a button that needs a permission. If the user lacks it, a click checks again and then explains
// how to get it. Without enforcement, only the admin role is checked.
export function GuardedButton(/** @type {Props} */
  {needs, onClick, title, children, class: className = '', ...button}) {
  const identity = useIdentity();
  const enforced = isAuthenticated(identity) && (identity.enforced || needs === 'admin');
  const lacks = usePermission(enforced ? needs : undefined) === false;
  const [denial, setDenial] = /** @type {UI.State<string | undefined>} */ (useState());
  const press = async () => {
    if (lacks && !await isAllowed(/** @type {API.Login} */ (identity), needs))
      setDenial(await denialMessage(/** @type {API.Login} */ (identity), needs));
    else onClick();
  };
  const missing = lacks ? `Requires the ${needs === 'admin' ? 'admin role' : needs[0] + ' permission'}` : title;
  return html`
    <button type="button" ...${button} class=${className + (lacks ? ' lacking' : '')} title=${missing}
      data-lacking=${lacks} onClick=${press}>${children}</button>
    ${denial && html`<${Modal} title="Permission denied" close=${() => setDenial(undefined)}>
      <${Advice} text=${denial} /><//>`}`;
}
