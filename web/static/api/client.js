// The HTTP API, which is all that the console talks to. Paths are written as
// openapi.yaml has them, with {names} to be filled in: a test compares the two.
import {askFor, login} from './session.js';
import {heard} from '../ui/banners.js';
import {reportUnconfirmed} from '../ui/unconfirmed.js';

// requestTimeout in ms bounds every request but the live streams.
const requestTimeout = 40_000;

const contentType = 'Content-Type';

// typeOf is the media type of an answer.
export const typeOf = (response) => response.headers.get(contentType) ?? '';

// Problem is why a request failed: the members of problem+json (code, title,
// detail, retryable, outcome, trace_id) where the node answered; reads says that the
// request was to change nothing.
export class Problem extends Error {
  constructor(members) {
    super(members.detail || members.title);
    Object.assign(this, members);
  }
}

// url fills a path's {names} in and adds the query; undefined is left out.
export function url(path, {vars = {}, query = {}} = {}) {
  const filled = path.replace(/\{(\w+)\}/g, (_, name) => encodeURIComponent(vars[name]));
  const kept = Object.entries(query).filter(([, value]) => value !== undefined);
  const search = new URLSearchParams(kept).toString();
  return filled + (search && '?' + search);
}

// ask is fetch with the login, if there is one. The mark keeps browsers from asking
// for a password themselves. Who is not known has to log in, unless the call is
// quiet: it proves another password, or can do without the answer.
export async function ask(address, {headers, quiet, ...options}) {
  const sent = login();
  const response = await fetch(address, {
    ...options, cache: 'no-store',
    headers: {'X-Requested-With': 'console', ...(sent && {Authorization: 'Bearer ' + sent}), ...headers},
  });
  if (response.status === 401 && !quiet) askFor(await response.clone().json().catch(() => ({})), sent);
  return response;
}

// request answers what the node did: a document, text, or nothing at all.
// Options: vars, query, body (sent as JSON), type (of the body), headers, signal, quiet,
// and patience in ms, for what is answered at once: no answer then means that the node
// is gone.
async function request(method, path, options = {}) {
  const {body, type = 'application/json', signal, quiet, patience} = options;
  const headers = {Accept: 'application/json', ...options.headers};
  if (body !== undefined) headers[contentType] = type;
  const limit = AbortSignal.timeout(patience ?? requestTimeout);
  let response, text;
  try {
    response = await ask(url(path, options), {
      method, headers, quiet, body: body === undefined ? undefined : JSON.stringify(body),
      signal: signal ? AbortSignal.any([signal, limit]) : limit,
    });
    text = await response.text();
  } catch (error) {
    if (signal?.aborted) throw error;
    const slow = error.name === 'TimeoutError' && !patience;
    if (!slow) heard(false);
    throw slow ? late(method) : unreachable(method, error);
  }
  heard(true);
  reportUnconfirmed(response);
  if (!response.ok) throw Object.assign(problemOf(response, text), {reads: method === 'GET'});
  return /[/+]json\b/.test(typeOf(response)) ? JSON.parse(text) : text;
}

// late is the problem of a request whose answer takes too long.
function late(method) {
  return new Problem({
    code: 'timeout', title: 'The request timed out', retryable: true,
    outcome: method === 'GET' ? 'not_applied' : 'unknown',
    detail: `${location.host} did not respond within ${requestTimeout / 1000} seconds.`,
  });
}

// unreachable is the problem of a request that reached nobody.
export function unreachable(method, error) {
  return new Problem({
    code: 'unreachable', title: 'The node is unreachable', retryable: true, reads: method === 'GET',
    outcome: method === 'GET' ? 'not_applied' : 'unknown',
    detail: `${location.host} did not respond (${error.name}). Check that the node is running.`,
  });
}

// problemOf reads the answer of a request that failed.
export function problemOf(response, text) {
  try {
    return new Problem(JSON.parse(text));
  } catch {
    return new Problem({
      code: 'http_' + response.status, title: `HTTP status ${response.status}`, retryable: false, outcome: 'unknown',
      detail: text.slice(0, 300),
    });
  }
}

export const get = (path, options) => request('GET', path, options);
export const post = (path, options) => request('POST', path, options);
export const put = (path, options) => request('PUT', path, options);
export const del = (path, options) => request('DELETE', path, options);

// patch sends a merge patch unless type says otherwise.
export const patch = (path, options) =>
  request('PATCH', path, {type: 'application/merge-patch+json', ...options});
