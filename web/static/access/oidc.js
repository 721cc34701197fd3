// Single sign-on with the OpenID Connect authorization code flow and PKCE. The verifier stays in this tab, so any
// node can exchange the code.
import {get, post, Problem} from '../api/client.js';

const storageKey = 'chronik.provider';

// redirectURI must be registered with the provider.
const redirectURI = () => location.origin + '/';

const base64url = (/** @type {Uint8Array} */ bytes) =>
  btoa(String.fromCharCode(...bytes)).replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '');

const random = () => base64url(crypto.getRandomValues(new Uint8Array(32)));

// startOIDCLogin redirects to the provider. It takes the response of GET /v1/login/oidc.
export async function startOIDCLogin(/** @type {Record<string, string>} */ provider) {
  const {authorization_endpoint: page, client_id, scope} = provider;
  if (!crypto.subtle) {
    throw new Problem({title: 'Single sign-on requires TLS', detail: 'Open the console with an https:// address.'});
  }
  const state = random(), verifier = random();
  const digest = await crypto.subtle.digest('SHA-256', new TextEncoder().encode(verifier));
  sessionStorage.setItem(storageKey, JSON.stringify({state, verifier, hash: location.hash}));
  const to = new URL(page);
  const query = {
    response_type: 'code', client_id, scope, state, redirect_uri: redirectURI(),
    code_challenge: base64url(new Uint8Array(digest)), code_challenge_method: 'S256',
  };
  for (const [name, value] of Object.entries(query)) to.searchParams.set(name, value);
  location.assign(to);
}

// finishOIDCLogin resolves to [token, principal] if the provider has redirected to this page, and otherwise to
// undefined. It restores the route that the user left.
export async function finishOIDCLogin() {
  const {state, code, error, error_description: detail} = Object.fromEntries(new URLSearchParams(location.search));
  const pending = JSON.parse(sessionStorage.getItem(storageKey) ?? 'null');
  if (!pending || state !== pending.state) return undefined; // prevents login CSRF
  sessionStorage.removeItem(storageKey);
  history.replaceState(null, '', '/' + pending.hash);
  if (error) throw new Problem({title: 'The identity provider denied the login', detail: detail ?? error});
  const body = {code, code_verifier: pending.verifier, redirect_uri: redirectURI()};
  const {token} = await post('/v1/login/oidc', {body, quiet: true});
  const {principal} = await get('/v1/login', {headers: {Authorization: 'Bearer ' + token}, quiet: true});
  return [token, principal];
}
