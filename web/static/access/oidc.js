// Logging in by the page of an identity provider (OpenID Connect: a code, with PKCE).
// What the code is good for only together with stays in this tab, so that any node can
// exchange it.
import {get, post, Problem} from '../api/client.js';

const key = 'chronik.provider';

// redirectURI is where the provider sends its users back to; it must know it.
const redirectURI = () => location.origin + '/';

const base64url = (bytes) =>
  btoa(String.fromCharCode(...bytes)).replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '');

const random = () => base64url(crypto.getRandomValues(new Uint8Array(32)));

// leave goes to the provider's page, as GET /v1/login/oidc describes it.
export async function leave({authorization_endpoint: page, client_id, scope}) {
  if (!crypto.subtle) {
    throw new Problem({title: 'Single sign-on requires TLS', detail: 'Open the console with an https:// address.'});
  }
  const state = random(), verifier = random();
  const digest = await crypto.subtle.digest('SHA-256', new TextEncoder().encode(verifier));
  sessionStorage.setItem(key, JSON.stringify({state, verifier, hash: location.hash}));
  const to = new URL(page);
  const query = {
    response_type: 'code', client_id, scope, state, redirect_uri: redirectURI(),
    code_challenge: base64url(new Uint8Array(digest)), code_challenge_method: 'S256',
  };
  for (const [name, value] of Object.entries(query)) to.searchParams.set(name, value);
  location.assign(to);
}

// back resolves to the login of who comes from there, and whose it is, undefined if
// nobody does. The page is again the one that was left.
export async function back() {
  const {state, code, error, error_description: detail} = Object.fromEntries(new URLSearchParams(location.search));
  const begun = JSON.parse(sessionStorage.getItem(key) ?? 'null');
  if (!begun || state !== begun.state) return undefined; // else others could log somebody in
  sessionStorage.removeItem(key);
  history.replaceState(null, '', '/' + begun.hash);
  if (error) throw new Problem({title: 'The identity provider denied the login', detail: detail ?? error});
  const body = {code, code_verifier: begun.verifier, redirect_uri: redirectURI()};
  const {token} = await post('/v1/login/oidc', {body, quiet: true});
  const {principal} = await get('/v1/login', {headers: {Authorization: 'Bearer ' + token}, quiet: true});
  return [token, principal];
}
